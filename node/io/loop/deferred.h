/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds back effects, such as the answer to a put, until a certain write to the log has been
 * written or synced. An effect's field `after` names that write (node/base/effect.h).
 *
 * Effects that become ready together keep their order. Usually the whole list `written` becomes
 * ready at the end of a turn. It is then swapped with the list `ready`, so nothing is copied. */
#pragma once

#include "node/base/effect.h"

/* A list of effects, in the order in which they were added. Only deferred.c uses its fields. */
struct deferred_list {
    unsigned count, capacity;
    struct deferred_entry {
        struct effect effect; /* its `bytes_at` is an offset into the list's `bytes` */
        uint64_t order;
    } *at;
    struct buffer bytes;
    uint64_t first_write; /* the lowest write that an effect waits for; valid if count > 0 */
};

/* A zeroed struct is a valid empty one. */
struct deferred {
    struct deferred_list written, synced, ready;
    struct deferred_list spare; /* an empty list, kept so that its memory can be reused */
    unsigned ready_next;
    uint64_t order;
};

/* Frees the memory of each empty list whose buffer is larger than `bytes`. */
void deferred_shrink(struct deferred *deferred, uint64_t bytes);

/* Holds back a copy of the effect and of its bytes. `effect->after.write` must not be 0. */
void deferred_add(struct deferred *deferred, const struct effect *effect, struct bytes bytes);

/* Takes the next effect that is ready, or returns false if none is. `written` and `synced` are the
 * numbers of the last write that was written, and of the last that was synced. The results are
 * valid until the next call. */
MUST_CHECK bool deferred_next(struct deferred *deferred, uint64_t written, uint64_t synced,
                              const struct effect **ret_effect, struct bytes *ret_bytes);

/* Returns true if some effect waits for the sync of a write whose number is at most `written`. */
bool deferred_wants_sync(const struct deferred *deferred, uint64_t written);

/* Looks for waiting effects that have this kind and this receiver, and returns false if there are
 * none. Otherwise it sets `*ret_after` so that an effect with that condition is released only after
 * all of them. */
MUST_CHECK bool deferred_find_condition(const struct deferred *deferred, enum effect_kind kind,
                                        uint64_t to, struct after *ret_after);

/* Returns the waiting effect with this index, or NULL if the index is past the end. The indexes do
 * not follow the order in which the effects were added. */
const struct effect *deferred_waiting_at(const struct deferred *deferred, unsigned index);

/* Drops all waiting effects. Only those that close a client's connection are kept, and become ready
 * at once. */
void deferred_drop(struct deferred *deferred);

uint64_t deferred_count(const struct deferred *deferred);
void deferred_fini(struct deferred *deferred);
