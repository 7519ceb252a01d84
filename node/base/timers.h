/* SPDX-License-Identifier: Apache-2.0
 *
 * A heap of deadlines. Each timer is embedded in what it wakes and knows its place, so that moving
 * or cancelling it costs O(log n) and no search. The deadlines themselves lie in the heap: what is
 * compared is never what is woken, which is all over memory. */
#pragma once

#include "proto/base.h"

struct timer {
    unsigned place; /* in the heap, from 1; 0: not in it */
};

struct timers { /* all zeroes: none */
    unsigned count, capacity;
    struct timers_entry {
        uint64_t at_ms;
        struct timer *timer;
    } * at;
};

void timers_set(struct timers *timers, struct timer *timer, uint64_t at_ms); /* adds or moves */
void timers_cancel(struct timers *timers, struct timer *timer);              /* may be absent */
uint64_t timers_next_ms(const struct timers *timers);                        /* UINT64_MAX: none */
struct timer *timers_pop(struct timers *timers, uint64_t now_ms);            /* NULL: none is due */
void timers_fini(struct timers *timers);
