/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads records from the store, eight at a time, and allows only one read-modify-write per key at a
 * time. */
#pragma once

#include "node/cluster/cluster.h"
#include "node/store/places.h"

struct replica;

/* A read, or a read-modify-write, of one record through the store. `run` is called exactly once, at
 * the end of the event loop's turn or later. The bytes that `key` points to must live until
 * then. */
struct replica_op {
    struct store_key key;
    bool exclusive;
    bool only_reads; /* though it is exclusive, it need not wait for the pause of a cut */
    /* Set before `run` if the key has only a damage marker (damage/markers.h). The outcome is then
     * STORE_E_ABSENT for an exclusive operation, so that any write replaces the marker, and
     * otherwise STORE_E_UNREADABLE. */
    bool has_damage_marker;
    uint32_t disk_us; /* set before `run` if the record was not cached: how long the disk took */
    void (*run)(void *owner, struct replica_op *op, int outcome, const struct store_record *record);
    /* Optional. If it returns true, `item_hash` is enough, and `run` is called at once with
     * REPLICA_UNREAD. */
    bool (*skips_read)(void *owner, struct replica_op *op);
    const struct store_place *place; /* optional: it reads the record there, and has no key */
    uint64_t item_hash; /* the record's hash from the index, set before skips_read is called */
    void *owner;        /* the module that began the operation */
    uint64_t tag;
    uint64_t link;           /* for a peer's read: the link of the reply */
    uint64_t deadline_ms;    /* when the asker stops waiting, or 0 */
    uint64_t large;          /* the bytes that it adds to the link's `unsent` */
    struct replica_op *next; /* the next operation that waits for the same key */
    /* The operation that holds the key's lock points here to the last waiter, or to itself if
     * there is none. In a waiter it is NULL. */
    struct replica_op *last;
    struct replica_op *behind; /* the next in a struct replica_list */
};

struct replica_list {
    struct replica_op *first, *last;
    unsigned count;
};

/* Outcomes in addition to enum store_outcome. */
enum replica_outcome { REPLICA_E_OVERLOADED = 100, REPLICA_E_MEMORY, REPLICA_UNREAD };

/* Returns the store key: that of a record if this node is an owner, and otherwise that of a
 * hint. */
static inline struct store_key replica_key(const struct key_preflist *preflist, struct bytes bucket,
                                           struct bytes key)
{
    return (struct store_key){.space = preflist_is_own(preflist) ? STORE_OWN : STORE_HINT,
                              .partition = preflist->partition,
                              .position = preflist->position,
                              .bucket = bucket,
                              .key = key};
}

/* Chooses between the hint and the own record for a read. A former owner without a hint reads the
 * record that it has not handed over yet. Returns true if this node has both. */
bool replica_aim_read(const struct replica *replica, struct store_key *key);

void replica_begin(struct replica *replica, struct replica_op *op);
/* Whether the operation, which has begun, waits for another one's lock. */
static inline bool replica_op_waits(const struct replica_op *op)
{
    return op->last == NULL;
}
bool replica_locked(const struct replica *replica, const struct store_key *key);
/* The last exclusive operation of this position that has not run yet, or NULL. */
struct replica_op *replica_last_in_line(const struct replica *replica, const struct store_key *key);
void replica_turn_begin(struct replica *replica);
/* Starts the operations that were begun. Unless `all` is set, it waits until enough have gathered
 * to prefetch them together. */
void replica_start(struct replica *replica, bool all);
