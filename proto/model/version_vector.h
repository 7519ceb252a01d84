/* SPDX-License-Identifier: Apache-2.0
 *
 * Causality: actors, dots and version vectors.
 *
 * R-actor: an actor is (run, e): 64 random bits drawn when the process starts, and a number that
 * counts up in memory. The dots of one actor are contiguous from 1, so a clock needs one counter
 * per actor. Source: dotted version vector sets (Almeida, Baquero, Goncalves, Preguica, Fonte,
 * DAIS 2014). */
#pragma once

#include "proto/base/bytes.h"

enum { CLOCK_ENTRIES_MAX = 4096, ACTOR_SIZE = 12, DOT_SIZE = 20 };

/* Decoding refuses more, so that counting on from what a peer sent never wraps. */
#define CLOCK_COUNTER_MAX UINT64_C(0x7fffffffffffffff)

struct actor {
    uint64_t run;
    uint32_t e; /* from 1; 0: no actor */
};

struct dot {
    struct actor actor;
    uint64_t counter; /* from 1 */
};

/* All zeroes is the empty clock. Sorted by actor, each once, counters > 0. */
struct clock {
    unsigned count, capacity;
    struct dot *at;
};

int actor_compare(struct actor a, struct actor b);
int dot_compare(struct dot a, struct dot b);

void clock_fini(struct clock *clock);
void clock_copy(struct clock *clock, const struct clock *other);       /* `clock` is replaced */
uint64_t clock_counter(const struct clock *clock, struct actor actor); /* 0: not in it */
bool clock_covers(const struct clock *clock, struct dot dot);
bool clock_descends(const struct clock *clock, const struct clock *other); /* >= everywhere */
bool clock_equal(const struct clock *a, const struct clock *b);
void clock_add(struct clock *clock, struct dot dot);             /* counter = max of both */
void clock_join(struct clock *clock, const struct clock *other); /* least upper bound */
void clock_remove(struct clock *clock, struct actor actor);      /* R-settle's strip */

/* count u16, then per entry run u64, e u32, counter u64, little-endian. Encoding asserts
 * CLOCK_ENTRIES_MAX. Decoding replaces `clock`, in its memory; it refuses what is not canonical
 * (false), and then leaves `clock` empty. */
void clock_encode(const struct clock *clock, struct buffer *buffer);
MUST_CHECK bool clock_decode(struct clock *clock, struct reader *reader);
