/* SPDX-License-Identifier: Apache-2.0
 *
 * Version vectors, which Dynamo calls vector clocks. They tell whether one write of a key has seen
 * another, or whether the two were concurrent. That decides whether a value is replaced or kept as
 * a sibling, and no wall clock is involved.
 *
 * Each write gets a *dot*: the *actor* that coordinated it, and the next number of that actor's
 * counter. An actor's dots have no gaps, so a version vector needs only the highest counter of each
 * actor. For example, {a: 2, b: 1} covers the dots a1, a2 and b1. Each value of a key keeps its own
 * dot (object.h), so a put replaces exactly the values that its client has read.
 *
 * Dynamo's actors are its nodes. But a node that has lost its disk would count from 1 again, and
 * one dot would then name two values. So our actors are drawn anew whenever a process starts
 * (node/replica/mint.c).
 *
 * Source: section 4.4 of the Dynamo paper, and the dotted version vector sets of Almeida, Baquero,
 * Goncalves, Preguica and Fonte (DAIS 2014). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"

enum { VERSION_VECTOR_ENTRIES_MAX = 4096, DOT_SIZE = 20 };

/* Decoding refuses a higher counter, so that a counter from a peer cannot overflow when it is
 * incremented. */
constexpr uint64_t VERSION_VECTOR_COUNTER_MAX = 0x7fffffffffffffff;

struct actor {
    /* A random number that the process has drawn. */
    uint64_t run;
    uint32_t e; /* Numbers the actors of one run, from 1. 0 means that there is no actor. */
};

/* Counters, sets and maps get their dots from two *twins*, which are actors derived from the
 * record's own actor. So the version vector itself shows which entries belong to plain values, and
 * which belong to data types and may be forgotten (node/TYPES.md). */
enum twin { TWIN_ITEMS, TWIN_COUNTERS };
constexpr uint32_t ACTOR_E_MAX = UINT32_MAX - 2; /* The numbers above this one mark twins. */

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

/* Returns true for the twins of this run's actors. One in 2^32 other twins is a false positive. */
static inline bool twin_may_be_of(struct actor actor, uint64_t run)
{
    return actor_is_twin(actor) && (actor.run ^ prng_mix(run)) >> 32 == 0;
}

/* A *mark* is an entry that dates another one (trimming.h), and never has a value. Its actor comes
 * from a reserved range. A process would have to draw one of the highest runs, and then create two
 * billion actors, to reach that range. */
constexpr uint64_t MARK_RUN_MIN = 0xffffffff00000000;
constexpr uint32_t MARK_E_MIN = 0x80000000;
constexpr uint32_t MARK_E_COUNT = 0x40000000;

static inline bool actor_is_mark(struct actor actor)
{
    return actor.run >= MARK_RUN_MIN && actor.e - MARK_E_MIN < MARK_E_COUNT;
}

struct dot {
    struct actor actor;
    uint64_t counter; /* An actor's first dot has the counter 1. */
};

/* The highest dot of each actor, sorted by actor. A zeroed struct is the empty version vector. */
struct version_vector {
    unsigned count, capacity;
    struct dot *at;
};

static inline bool actor_equal(struct actor a, struct actor b)
{
    return a.run == b.run && a.e == b.e;
}

/* Marks sort last, so one comparison tells that a version vector has none. */
static inline bool version_vector_may_have_marks(const struct version_vector *clock)
{
    return clock->count > 0 && clock->at[clock->count - 1].actor.run >= MARK_RUN_MIN;
}

int actor_compare(struct actor a, struct actor b);
int dot_compare(struct dot a, struct dot b);

void version_vector_fini(struct version_vector *clock);
void version_vector_copy(struct version_vector *clock, const struct version_vector *other);
/* Returns 0 for an unknown actor. */
uint64_t version_vector_counter(const struct version_vector *clock, struct actor actor);
/* Returns whether the write with this dot has been seen. */
bool version_vector_covers(const struct version_vector *clock, struct dot dot);
/* Returns whether `clock` covers every dot that `other` covers. If neither descends from the other,
 * the two are concurrent. */
bool version_vector_descends(const struct version_vector *clock,
                             const struct version_vector *other);
/* Makes `clock` cover the dot, and with it all earlier dots of its actor. */
void version_vector_add(struct version_vector *clock, struct dot dot);
/* Makes `clock` cover everything that either of the two covers. */
void version_vector_join(struct version_vector *clock, const struct version_vector *other);
void version_vector_drop_marks(struct version_vector *clock);

/* The encoding is the number of entries (u16), and then each entry's run (u64), e (u32) and counter
 * (u64), all little-endian. There may be at most VERSION_VECTOR_ENTRIES_MAX entries. Decoding
 * replaces `clock`. It accepts only sorted entries, so that equal version vectors have equal bytes.
 * Otherwise it returns false and leaves `clock` empty. */
void version_vector_encode(const struct version_vector *clock, struct buffer *buffer);
MUST_CHECK bool version_vector_decode(struct version_vector *clock, struct reader *reader);
