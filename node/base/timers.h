/* SPDX-License-Identifier: Apache-2.0
 *
 * A heap of deadlines. Each timer is embedded in its owner and knows its position, so moving or
 * cancelling it costs O(log n). The heap holds the deadlines itself, so comparing them does not
 * touch the owners' memory. */
#pragma once

#include "proto/base/base.h"

struct timer {
    unsigned position; /* in the heap, from 1; 0: not in it */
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
