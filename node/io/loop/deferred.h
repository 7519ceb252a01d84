/* SPDX-License-Identifier: Apache-2.0
 *
 * Effects that wait for the disk, as their `after` says (node/base/effect.h).
 *
 * Effects that become ready together keep their order. Usually all that wait for `written` become
 * ready at the end of a turn. Then two lists are swapped, and nothing is copied. */
#pragma once

#include "node/base/effect.h"

/* Private. The effects are in the order of their arrival. */
struct deferred_list {
    unsigned count, capacity;
    struct deferred_entry {
        struct effect effect; /* bytes_at is in `bytes` below */
        uint64_t order;
    } * at;
    struct buffer bytes;
    uint64_t first_write; /* the lowest write that an effect waits for; valid if count > 0 */
};

/* All zeroes is empty. */
struct deferred {
    struct deferred_list written, synced, ready;
    struct deferred_list spare; /* empty; its memory is used again */
    unsigned ready_next;
    uint64_t order;
};

/* Frees the empty lists that have room for more than so many bytes. */
void deferred_shrink(struct deferred *deferred, uint64_t bytes);

/* Copies the bytes. `effect->after.write` is not 0. */
void deferred_add(struct deferred *deferred, const struct effect *effect, struct bytes bytes);

/* Returns the next effect whose write is done. It is valid until the next call of deferred_next. */
MUST_CHECK bool deferred_next(struct deferred *deferred, uint64_t written, uint64_t synced,
                              const struct effect **ret_effect, struct bytes *ret_bytes);

/* True when something waits for a sync of `written` or of a write before it. */
bool deferred_wants_sync(const struct deferred *deferred, uint64_t written);

/* Gives the condition of the last held effect of this kind to this receiver. False: there is no
 * such effect. */
MUST_CHECK bool deferred_last(const struct deferred *deferred, enum effect_kind kind, uint64_t to,
                              struct after *ret_after);

/* One of the effects that wait, in no order; NULL past the last. */
const struct effect *held_at(const struct deferred *deferred, unsigned index);

/* Drops all waiting effects, except those that close a client: they become ready. */
void deferred_drop(struct deferred *deferred);

uint64_t deferred_count(const struct deferred *deferred);
void deferred_fini(struct deferred *deferred);
