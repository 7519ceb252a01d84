/* SPDX-License-Identifier: Apache-2.0
 *
 * A heap of deadlines. Each timer is embedded in its owner and knows its position, so moving or
 * cancelling it costs O(log n). The heap holds the deadlines itself, so comparing them does not
 * touch the owners' memory. */
#pragma once

#include "proto/base/base.h"

struct timer {
    unsigned position; /* its index in the heap plus 1; 0: the timer is not set */
};

struct timers { /* all zeroes is an empty heap */
    unsigned count, capacity;
    struct timers_entry {
        uint64_t at_ms;
        struct timer *timer;
    } *at;
};

/* Sets the timer's deadline, whether or not it had one. */
void timers_set(struct timers *timers, struct timer *timer, uint64_t at_ms);
/* Does nothing if the timer is not set. */
void timers_cancel(struct timers *timers, struct timer *timer);
/* Returns the earliest deadline, or UINT64_MAX if there is none. */
uint64_t timers_next_ms(const struct timers *timers);
/* Removes and returns the earliest timer if it is due, or else returns NULL. */
struct timer *timers_pop(struct timers *timers, uint64_t now_ms);
void timers_fini(struct timers *timers);
