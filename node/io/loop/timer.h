/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include <ev.h>

/* Sets the timer to fire once, counted from now. By itself libev counts from the beginning of the
 * loop's turn, which may be seconds ago. */
static inline void timer_start(struct ev_loop *loop, ev_timer *timer, double seconds)
{
    ev_timer_stop(loop, timer);
    ev_now_update(loop);
    ev_timer_set(timer, seconds, 0.);
    ev_timer_start(loop, timer);
}
