/* SPDX-License-Identifier: Apache-2.0
 *
 * A *damage marker* records that another owner's copy of a key is damaged. An owner that lacks the
 * key stores one, so that it does not answer "not found" (node/store/README.md). */
#pragma once

#include "node/replica/records.h"
#include "proto/base/map.h"
#include "repair/repair.h"

/* A record that cannot be read, and that a read of the other owners should replace. */
struct damaged_key {
    struct buffer names; /* bucket, then key */
    size_t bucket_size;  /* the size of the bucket in `names`; 0: no key is reported */
    uint64_t hint_for;   /* the owner for which the record is a hint, or 0 */
};

enum { DAMAGED_NAMES_MAX = 32 };

/* Some of the loop's own damaged records and markers, for `status`. */
struct damaged_names {
    struct damaged_name {
        struct merkle_item item;
        struct buffer names; /* bucket, then key; empty if the damage has destroyed them */
        size_t bucket_size;  /* the size of the bucket in `names`; 0 for a register */
    } at[DAMAGED_NAMES_MAX];
    unsigned count;
    uint64_t position, resume_ms; /* where and when the search goes on */
    struct replica_op read;
    bool reading;
};

struct damage {
    struct damaged_key reported;
    struct damaged_names names;
    /* The name of the unreadable record, valid while an operation's `run` handles
     * STORE_E_UNREADABLE. The key is empty if the damage has destroyed it. */
    struct bytes unreadable_bucket, unreadable_key;
    /* No markers are stored until then, because an operator has discarded the damaged keys. */
    uint64_t unmarked_until_ms;
    bool lost_unknown_keys; /* damage has destroyed unknown keys, and the store is catching up */
    struct map recovering_peers; /* by id: members that had lost data while this loop caught up */
    bool met_loss; /* a damaged record was asked for while another member had lost data */
};

/* A dot that stands for the unknown versions of a damaged key, so that a delete has something to
 * cover and leaves a tombstone. No real dot equals it, because no real actor has run 0. */
#define DAMAGE_DOT ((struct dot){.actor = {.run = 0, .e = 1}, .counter = 1})

/* Whether the object is a damage marker. Between nodes, that is the empty object. */
bool replica_is_marker(struct bytes object);
/* Appends a damage marker to send instead of the record that has just proved unreadable. */
void replica_append_marker(const struct replica *replica, uint64_t position, struct buffer *answer);
/* Whether the other owners may have purged the key whose record has just proved unreadable. */
bool replica_damage_is_old(struct replica *replica, const struct replica_op *op);
/* Handles a peer's damage marker for a key that may have been purged. Returns a tombstone to merge
 * instead if this owner knows that the key is gone, and otherwise `object`. */
struct bytes replica_answer_old_marker(const struct replica *replica, const struct store_key *key,
                                       struct bytes object, struct buffer *tombstone);
/* Stores a fetched record if it is a marker without a name. False: it is something else. */
bool replica_take_nameless_marker(struct replica *replica, const struct exchange_record *record);
/* Whether this loop may lack the same keys that the peer `asker` has lost. That is so while this
 * loop is catching up, or if it has just caught up at the same time as that peer. */
bool replica_may_share_loss(const struct replica *replica, uint64_t asker);
void replica_note_recovering_peer(struct replica *replica, uint64_t id);
/* Removes all own damaged records and markers, so that their keys count as absent. */
void replica_give_up_damaged(struct replica *replica);
void replica_report_damaged(struct replica *replica, const struct store_key *key,
                            uint64_t hint_for);
/* Returns the key that replica_report_damaged has noted, and clears the report. The names still
 * belong to the replica. */
struct damaged_key replica_take_damaged(struct replica *replica);
