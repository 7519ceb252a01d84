/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the version vector of a busy key short. Each restart of a coordinator adds an entry, and a
 * purge strips only keys that rest. node/TRIMMING.md explains the rules, and why they are safe.
 *
 * An entry is *idle* if its actor has no live version. Its only job is then to remove replaced
 * values from older copies, so it may go once no such copy is left. To know when that is, a write
 * adds a *mark* for it: another entry, whose actor is a hash of the idle entry, and whose counter
 * holds an epoch. Marks spread with the object, and join like any entry.
 *
 * A *pending* mark says that the entry was idle in that epoch. A *final* mark says that the entry
 * has been obsolete since that epoch: no copy anywhere has one of its values. */
#pragma once

#include "proto/model/object.h"

enum {
    /* A final mark stays for this many epochs. Until then it drops its entry whenever an older copy
     * or a client's context brings that back. */
    TRIMMING_FINAL_EPOCHS = 8,
    /* A key whose version vector is longer than this, and mostly idle, has to rest until a purge
     * strips it. The remaining room lets the owners merge their last concurrent writes. */
    TRIMMING_ENTRIES_MAX = VERSION_VECTOR_ENTRIES_MAX - 16,
};

/* Whether something from this epoch is older than the *floor*, the epoch before which every copy in
 * the cluster has every change (node/replica/retries/horizon.h). Nodes can be one epoch apart. */
static inline bool trimming_is_settled(uint64_t epoch, uint64_t floor)
{
    return epoch + 2 <= floor;
}

/* The actor of this entry's mark. All releases must compute the same one. */
struct actor mark_of(struct dot entry);
/* Whether `clock` has a final mark for exactly this entry. */
bool trimming_is_obsolete(const struct version_vector *clock, struct dot entry);
/* As version_vector_descends, but marks need not be covered, and neither do the entries that either
 * side knows to be obsolete. */
bool trimming_descends(const struct version_vector *clock, const struct version_vector *other);

/* The entries of counters do not count as idle, because typed_trim drops them. */
struct idle_counts {
    unsigned idle;
    unsigned unmarked; /* idle entries without a mark */
    unsigned pending;  /* marks */
};
struct idle_counts object_count_idle(const struct object *object);
/* Gives the idle entries pending marks, as far as there is room. */
void object_mark_idle(struct object *object, uint64_t epoch);
/* Makes the pending marks final that are older than the floor. */
void object_settle_marks(struct object *object, uint64_t floor, uint64_t epoch);
/* Drops the entries that have a final mark or are listed in `obsolete`, which may be NULL, and the
 * final marks whose time is over. Returns whether it has dropped any. An actor that has left the
 * version vector must issue no more dots. A tombstone is left as it is. */
bool object_trim(struct object *object, const struct version_vector *obsolete, uint64_t epoch);
