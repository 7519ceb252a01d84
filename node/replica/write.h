/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes records, and merges other nodes' objects into them. The folder kinds/ has the rules for
 * plain keys, for data types and for registers. */
#pragma once

#include "node/store/store.h"
#include "proto/model/typed.h"
#include "repair/repair.h"

struct replica;
struct replica_op;

/* The only way in which a record changes. A hint without targets is removed. */
MUST_CHECK int replica_write(struct replica *replica, const struct store_record *record);

/* Removes this owner's records that still have the hashes of these items. */
MUST_CHECK int replica_erase(struct replica *replica, const struct merkle_item *items,
                             unsigned count);

/* For purging: rewrites an owner's record without old version vector entries, request ids and
 * expired siblings. */
MUST_CHECK int replica_strip(struct replica *replica, const struct store_record *found,
                             uint64_t wall_ms);
/* Writes a record or a hint again without the values that had expired by `wall_ms`.
 * STORE_E_ABSENT: it has none. */
MUST_CHECK int replica_reclaim(struct replica *replica, const struct store_record *found,
                               uint64_t wall_ms);
/* Call it before a typed object is written: store/FORMAT must name the feature first. */
void replica_note_typed(struct replica *replica, const struct object *object);
/* Each of these notes that a write has left metadata that only a later epoch can remove, so that
 * node/epochs.c asks for one. "Unfolded" means that a counter has too many subtotals. "Unshed"
 * means that a key still holds a removed counter, and "crowded" that it holds many. */
void replica_note_unfolded(struct replica *replica, uint64_t epoch);
void replica_note_unshed(struct replica *replica, uint64_t epoch);
void replica_note_crowded(struct replica *replica, uint64_t epoch);

struct replica_merge {
    const struct store_key *key;
    struct bytes object; /* encoded */
    uint64_t target;     /* the owner for which it is a hint, or 0 */
    bool replaces;       /* replica_may_replace has agreed, so the record was not read */
    bool is_handoff;     /* a member delivers it as a hint, or hands it over */
    bool changed;        /* set if the record was written */
};

/* Whether the disk has room for an object that anti-entropy, handover or a hint brings. `found` is
 * the stored record, or NULL. */
bool replica_may_fetch(const struct replica *replica, const struct replica_merge *merge,
                       const struct store_record *found);
/* An object from another node. The fields are those of a MESSAGE_APPLY. */
struct replica_copy {
    struct bytes object;
    uint64_t target;
    uint32_t flags;
};

/* Merges the copy into the record. Call it from the `run` of an exclusive operation, with that
 * `outcome` and `record`. Returns 0, or an outcome of the store or the replica. */
MUST_CHECK int replica_apply(struct replica *replica, const struct replica_op *op,
                             const struct replica_copy *copy, int outcome,
                             const struct store_record *record);
/* Whether an object that was derived from this owner's record may replace it without a read.
 * Decodes the object into replica->incoming. */
bool replica_may_replace(struct replica *replica, struct bytes successor);
/* Merges the object into the record that was `found` (NULL: nothing readable), and fills
 * replica->news. For a register, both are register records. The object must not lie in
 * env->scratch. */
MUST_CHECK int replica_merge(struct replica *replica, struct replica_merge *merge,
                             const struct store_record *found);

/* Whether the object is empty or has only tombstones. Writing such an object frees space. */
bool object_has_no_live_value(const struct object *object);
/* Whether memory_max forbids this object. Tombstones and keys that exist are always let in. */
bool replica_no_room(const struct replica *replica, const struct store_key *key,
                     const struct object *object);
/* Whether the object fits in a frame, so that it may be stored and sent. */
bool object_fits(const struct object *object);

/* --- long version vectors (kinds/long_vectors.c) --- */

/* What trimming needs to know about a coordinator's write. */
struct trimmed_write {
    const struct store_key *key;
    bool is_damaged;                /* the write has found the record damaged */
    struct version_vector obsolete; /* entries of the write's context that need not be stored */
    struct actor mint;              /* the record's actor; cleared if it must not be used again */
};

/* Fills `write->obsolete` with the entries of an old context that the record has dropped since.
 * Call it before the write changes `object`. */
void replica_find_obsolete(const struct replica *replica, struct trimmed_write *write,
                           const struct object *object, const struct context *context);
/* Trims and marks the changed object. Returns false if the key has to rest until a purge has
 * stripped it, because its version vector has no room for marks. */
MUST_CHECK bool replica_trim_write(struct replica *replica, struct trimmed_write *write,
                                   struct object *object);

/* --- new dots (mint.c) --- */

struct actor replica_actor_for(struct replica *replica, const struct store_record *record);
void replica_detect_lost_history(struct replica *replica, const struct store_record *record,
                                 const struct object *local, const struct version_vector *incoming);

/* Call it before a write that this node may acknowledge alone. Returns true if the loop has no link
 * to any member. Its writes are then marked as *solo*, so that it can hand them to the owners if it
 * is removed meanwhile (proto/model/solo.h). */
bool replica_go_solo(struct replica *replica);

/* Unmarks the solo writes. Call it before another member can get a record: the others may then
 * delete and purge such a value, and handing it back later would revive it. */
void replica_end_solo(struct replica *replica);
