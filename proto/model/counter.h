/* SPDX-License-Identifier: Apache-2.0
 *
 * A counter: the increments that were added, and those that deletes have seen (node/TYPES.md).
 * Copies of a counter join in any order to the same result. Sums wrap at 64 bits. */
#pragma once

#include "proto/base/bytes.h"

/* The increments that one actor coordinated in one epoch. */
struct share {
    uint64_t epoch, actor;
    uint64_t count, total;
};

/* All increments of the epochs from `since` to `through`. With `through` 0 there is no base. */
struct tally_base {
    uint64_t since, through;
    uint64_t count, total;
};

struct counter_tally {
    struct tally_base base;
    unsigned count, capacity;
    struct share *shares; /* sorted by epoch and actor, all later than the base */
};

struct counter_reset {
    uint64_t epoch; /* in which the deletes were written */
    struct counter_tally seen;
};

/* All zeroes is the counter that nobody has written. */
struct counter {
    struct counter_tally added;
    unsigned reset_count, reset_capacity;
    struct counter_reset *resets; /* sorted by epoch, one for each */
};

struct counter_value {
    bool shows;  /* false: all increments were deleted, so the counter is empty */
    int64_t sum; /* of the increments that are not deleted */
};

void counter_clear(struct counter *counter); /* keeps the memory of its shares */
void counter_fini(struct counter *counter);

void counter_join(struct counter *counter, const struct counter *other);
struct counter_value counter_value(const struct counter *counter);
/* Adds the increments to the share with their epoch and actor. */
void counter_add(struct counter *counter, struct share increments);
/* Deletes those increments in `seen` that the counter has. Returns false if that changed
 * nothing. */
bool counter_reset(struct counter *counter, const struct counter_tally *seen, uint64_t epoch);
/* Moves the shares of all epochs up to `last` into the base. The counter must have all writes of
 * these epochs. Returns false if there was nothing to fold. */
bool counter_fold(struct counter *counter, uint64_t last);
/* Counts the shares and resets, which folding will eventually remove. */
unsigned counter_unfolded(const struct counter *counter);
/* The last epoch with an increment or a reset. */
uint64_t counter_last_epoch(const struct counter *counter);

/* Equal counters have equal bytes. Decoding replaces `counter`; false leaves it empty. */
void counter_encode(const struct counter *counter, struct buffer *buffer);
MUST_CHECK bool counter_decode(struct counter *counter, struct bytes bytes);
/* The size of the resets, with their count, at the end of an encoded counter. */
size_t counter_resets_size(struct bytes bytes);
/* Joins the encoded counter. Malformed bytes change nothing. */
void counter_join_encoded(struct counter *counter, struct bytes bytes);
