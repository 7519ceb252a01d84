/* SPDX-License-Identifier: Apache-2.0
 *
 * What becomes of a loop's store when the node starts. A store is served only if its file `state`
 * shows how old it is, because an old one may hold values whose tombstones are purged. No fate
 * deletes anything. node/io/disk/store_start.c gathers the facts, and carries the decision out. */
#pragma once

#include "proto/base/bytes.h"

/* What the file `cluster` says about this node's membership. */
enum kept_standing {
    KEPT_NOTHING, /* The file `cluster` is missing, or the node has not joined yet. */
    KEPT_DAMAGED,
    KEPT_MEMBER,
    KEPT_RETURNING, /* The node was given up, and waits to be added again. */
};

/* What a start needs from the file `cluster`. Fields that the file lacks are zero. */
struct kept_cluster {
    enum kept_standing standing;
    bool single_replica;
    uint64_t incarnation;
    uint64_t store_id; /* the store with which the node became a member */
    /* The epoch in which the node decided to keep an outdated store, or 0. The store then counts as
     * being from that epoch (outdated.c). */
    uint64_t store_accepted_in;
    struct bytes layout, epoch; /* They are encoded, and point into the file. */
};

struct kept_cluster kept_cluster_read(struct bytes cluster_file, uint64_t node_id);

/* The condition of the store's file `state`. */
enum state_condition {
    STATE_MISSING,
    STATE_DAMAGED,
    STATE_EMPTIED,   /* An operator empties the file to say that it is lost. */
    STATE_NO_LAYOUT, /* The file was written before the store first served. */
    STATE_SERVED,
};

struct store_facts {
    enum kept_standing standing;
    enum state_condition state;
    bool single_replica; /* No other node could refill the store. */
    bool outdated;       /* `state` is at least OUTDATED_EPOCHS behind `cluster`. */
    bool has_records;    /* The log holds records, or may hold some. */
    bool log_is_known;   /* The log has the store id that `cluster` names. */
};

enum store_fate {
    STORE_SERVE,
    /* The store is served, with a new file `state` that says that it has lost writes. */
    STORE_CATCH_UP,
    STORE_RESCUE,    /* It becomes the loop's old store (node/background/rescue.h). */
    STORE_SET_ASIDE, /* It is kept for the operator, and the loop refills. */
    STORE_REFUSE,    /* It stays as it is, and the node does not start. */
};

/* Returns the facts that the files `cluster` and `state` show. The caller adds those about the
 * log. */
struct store_facts store_facts_of(const struct kept_cluster *cluster, struct bytes state_file);
enum store_fate store_decide_fate(const struct store_facts *facts);
