/* SPDX-License-Identifier: Apache-2.0
 *
 * What becomes of a loop's store when the node starts. A store is served only if its file `state`
 * shows how old it is, because an old one may hold values whose tombstones are purged. No fate
 * deletes anything. node/io/disk/store_start.c gathers the facts, and carries the decision out. */
#pragma once

#include "proto/base/bytes.h"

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
    uint64_t store_id;          /* With this store the node became a member. */
    uint64_t store_accepted_in; /* An older store counts as one of this epoch (outdated.c). */
    struct bytes layout, epoch; /* They are encoded, and point into the file. */
};

struct kept_cluster kept_cluster_read(struct bytes cluster_file, uint64_t node_id);

enum state_condition {
    STATE_MISSING,
    STATE_DAMAGED,
    STATE_EMPTIED,   /* That is how an operator says that the file is lost. */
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
    STORE_CATCH_UP,  /* It is served with a new `state`, which says that history is lost. */
    STORE_RESCUE,    /* It becomes the loop's old store (node/background/rescue.h). */
    STORE_SET_ASIDE, /* It is kept for the operator, and the loop refills. */
    STORE_REFUSE,    /* It stays as it is, and the node does not start. */
};

/* The facts that the two small files show. The caller adds those about the log. */
struct store_facts store_facts_of(const struct kept_cluster *cluster, struct bytes state_file);
enum store_fate store_decide_fate(const struct store_facts *facts);
