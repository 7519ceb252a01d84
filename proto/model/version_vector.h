/* SPDX-License-Identifier: Apache-2.0
 *
 * Causality: actors, dots and version vectors.
 *
 * An actor is (run, e): 64 random bits drawn when the process starts, and a number that
 * counts up in memory. The dots of one actor are contiguous from 1, so a clock needs one counter
 * per actor. Source: dotted version vector sets (Almeida, Baquero, Goncalves, Preguica, Fonte,
 * DAIS 2014). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"

enum { VERSION_VECTOR_ENTRIES_MAX = 4096, DOT_SIZE = 20 };

/* Decoding refuses more, so that counting on from what a peer sent never wraps. */
#define VERSION_VECTOR_COUNTER_MAX UINT64_C(0x7fffffffffffffff)

struct actor {
    uint64_t run;
    uint32_t e; /* from 1; 0: no actor */
};

/* Counters, sets and maps are minted under two twins of the record's actor. So the clock itself
 * tells which entries belong to plain values, and which may be forgotten. */
enum twin { TWIN_ITEMS, TWIN_COUNTERS };
#define ACTOR_E_MAX (UINT32_MAX - 2) /* of an actor that is no twin */

static inline struct actor twin_of(struct actor actor, enum twin twin)
{
    return (struct actor){.run = prng_mix(actor.run) ^ actor.e, .e = ACTOR_E_MAX + 1 + twin};
}

static inline bool actor_is_twin(struct actor actor)
{
    return actor.e > ACTOR_E_MAX;
}

static inline bool actor_holds_items(struct actor actor)
{
    return actor.e == ACTOR_E_MAX + 1 + TWIN_ITEMS;
}

static inline bool actor_holds_counters(struct actor actor)
{
    return actor.e == ACTOR_E_MAX + 1 + TWIN_COUNTERS;
}

/* True of the twins of this run's actors, and of one other twin in 2^32. */
static inline bool twin_may_be_of(struct actor actor, uint64_t run)
{
    return actor_is_twin(actor) && (actor.run ^ prng_mix(run)) >> 32 == 0;
}

struct dot {
    struct actor actor;
    uint64_t counter; /* from 1 */
};

/* All zeroes is the empty clock. Sorted by actor, each once, counters > 0. */
struct version_vector {
    unsigned count, capacity;
    struct dot *at;
};

static inline bool actor_equal(struct actor a, struct actor b)
{
    return a.run == b.run && a.e == b.e;
}

int actor_compare(struct actor a, struct actor b);
int dot_compare(struct dot a, struct dot b);

void version_vector_fini(struct version_vector *clock);
void version_vector_copy(struct version_vector *clock,
                         const struct version_vector *other); /* `clock` is replaced */
uint64_t version_vector_counter(const struct version_vector *clock,
                                struct actor actor); /* 0: not in it */
bool version_vector_covers(const struct version_vector *clock, struct dot dot);
bool version_vector_descends(const struct version_vector *clock,
                             const struct version_vector *other);      /* >= everywhere */
void version_vector_add(struct version_vector *clock, struct dot dot); /* counter = max of both */
void version_vector_join(struct version_vector *clock,
                         const struct version_vector *other); /* least upper bound */

/* count u16, then per entry run u64, e u32, counter u64, little-endian. Encoding asserts
 * VERSION_VECTOR_ENTRIES_MAX. Decoding replaces `clock`, in its memory; it refuses what is not
 * canonical (false), and then leaves `clock` empty. */
void version_vector_encode(const struct version_vector *clock, struct buffer *buffer);
MUST_CHECK bool version_vector_decode(struct version_vector *clock, struct reader *reader);
