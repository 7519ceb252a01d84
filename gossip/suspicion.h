/* SPDX-License-Identifier: Apache-2.0
 *
 * How long a suspect has before it is taken for dead: Lifeguard's shrinking timeout. It starts
 * long and falls to its minimum as independent accusers agree, so that one slow node cannot
 * bury a healthy one quickly. Arithmetic only, in integers, the same on every machine. */
#pragma once

#include "proto/base/base.h"

enum {
    SUSPICION_CONFIRMATIONS_MAX = 3,
    SUSPICION_ACCUSERS_MAX = SUSPICION_CONFIRMATIONS_MAX + 1,
};

struct suspicion {
    uint64_t started_ms;
    uint32_t min_ms, max_ms;
    unsigned needed; /* confirmations beyond the first accuser that reach min_ms */
    unsigned accusers_count;
    uint32_t accusers[SUSPICION_ACCUSERS_MAX]; /* suspicion_accuser of their ids */
};

/* 1000 * log10(n), rounded down; `n` >= 1. */
uint32_t log10_milli(unsigned n);

/* `members`: those that may accuse, and the suspect, dead ones included; `window_ms`: of one probe.
 */
void suspicion_start(struct suspicion *suspicion, unsigned members, uint32_t window_ms,
                     uint64_t now_ms);

/* A node's short name among accusers; a collision costs a confirmation, nothing else. */
static inline uint32_t suspicion_accuser(uint64_t id)
{
    return (uint32_t)(id ^ id >> 32);
}

/* True when the accuser is a new one that still counts. */
bool suspicion_accuse(struct suspicion *suspicion, uint32_t accuser);

/* As if all who are needed had agreed: for a death that is only hearsay. */
void suspicion_hasten(struct suspicion *suspicion);

/* When the suspect is dead unless it refutes. */
uint64_t suspicion_deadline_ms(const struct suspicion *suspicion);
