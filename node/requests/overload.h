/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a loop is overloaded. admission.c then refuses new requests.
 *
 * A short queue smooths a burst. A standing queue delays every request until all answers come too
 * late (Nichols, Jacobson, "Controlling Queue Delay", 2012). So a loop is overloaded only while its
 * driver is never idle, and more requests are under way than it can answer in OVERLOAD_DELAY_MS at
 * its recent rate. Waiting for peers or the disk counts as idle. */
#pragma once

#include "proto/base/base.h"

enum overload_limits {
    OVERLOAD_BUSY_US = 20000, /* a shorter busy period is only a burst */
    OVERLOAD_DELAY_MS = 50,   /* roughly how long the requests under way may take to be answered */
    OVERLOAD_WINDOW_US = 100000, /* the period over which answers are counted */
};

/* To initialise it, zero it and set `least`. */
struct overload {
    unsigned least;     /* this many requests may be under way, however slow the node is */
    unsigned under_way; /* begun and not answered */
    unsigned far_away;  /* requests that wait for other regions, and so are slow without any load */
    unsigned answered;  /* the answers in this window */
    uint64_t window_us; /* when the window began */
    uint64_t per_s;     /* answers per second, smoothed */
};

void overload_began(struct overload *overload);
/* Counts an answer. Only successes (`done`) count toward the rate, because cheap failures would
 * inflate it. */
void overload_answered(struct overload *overload, bool done, uint64_t now_us);

/* Whether to refuse a new request. `busy_us` is the time since the driver was last idle. `times`
 * multiplies the limit, for preferred requests. */
bool overload_refuses(const struct overload *overload, uint64_t busy_us, unsigned times);
/* `refused_us`: when a client was last told `overloaded`; 0: never. */
bool overload_refused_lately(uint64_t refused_us, uint64_t now_us);
