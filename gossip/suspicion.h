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
    uint32_t accusers[SUSPICION_ACCUSERS_MAX]; /* ids, shortened by suspicion_accuser */
};

/* 1000 * log10(n), rounded down; `n` >= 1. */
uint32_t log10_milli(unsigned n);

/* Starts the timeout. `members` counts the suspect and all its possible accusers, dead or alive.
 * `window_ms` is the length of one probe. */
void suspicion_start(struct suspicion *suspicion, unsigned members, uint32_t window_ms,
                     uint64_t now_ms);

/* Shortens an accuser's id to 32 bits. Two accusers that collide merely count as one. */
static inline uint32_t suspicion_accuser(uint64_t id)
{
    return (uint32_t)(id ^ id >> 32);
}

/* Adds an accuser. Returns false if it is listed already, or no more are needed. */
bool suspicion_accuse(struct suspicion *suspicion, uint32_t accuser);

/* Cuts the timeout to its minimum. Used when a peer's table lists the suspect as dead. */
void suspicion_hasten(struct suspicion *suspicion);

/* Returns when the suspect will be declared dead, unless it refutes the suspicion. */
uint64_t suspicion_deadline_ms(const struct suspicion *suspicion);
