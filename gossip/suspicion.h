/* SPDX-License-Identifier: Apache-2.0
 *
 * How long a suspect has before it is taken for dead: Lifeguard's shrinking timeout. It starts long
 * and falls to its minimum as independent accusers agree, so that one slow node cannot get a
 * healthy one declared dead quickly. It uses only integers, so all machines compute the same. */
#pragma once

#include "proto/base/base.h"

enum {
    SUSPICION_CONFIRMATIONS_MAX = 3,
    SUSPICION_ACCUSERS_MAX = SUSPICION_CONFIRMATIONS_MAX + 1,
};

struct suspicion {
    uint64_t started_ms;
    uint32_t min_ms, max_ms;
    unsigned needed; /* further accusers that bring the timeout down to min_ms */
    unsigned accusers_count;
    uint32_t accusers[SUSPICION_ACCUSERS_MAX]; /* suspicion_accuser of their ids */
};

/* 1000 * log10(n), rounded down; `n` >= 1. */
uint32_t log10_milli(unsigned n);

/* `members` counts the possible accusers and the suspect, dead or alive. `window_ms` is the length
 * of one probe. */
void suspicion_start(struct suspicion *suspicion, unsigned members, uint32_t window_ms,
                     uint64_t now_ms);

/* A node's short name among accusers; a collision costs a confirmation, nothing else. */
static inline uint32_t suspicion_accuser(uint64_t id)
{
    return (uint32_t)(id ^ id >> 32);
}

/* True when the accuser is a new one that still counts. */
bool suspicion_accuse(struct suspicion *suspicion, uint32_t accuser);

/* Cuts the timeout to its minimum, for a death that was only reported in a push-pull. */
void suspicion_hasten(struct suspicion *suspicion);

/* When the suspect is dead unless it refutes. */
uint64_t suspicion_deadline_ms(const struct suspicion *suspicion);
