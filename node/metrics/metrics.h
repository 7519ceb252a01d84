/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node counts, and how it is shown to a monitoring system. The core adds to struct counters
 * where things happen, which costs a few instructions each; node_metrics copies everything out at
 * once, and only metrics_text makes names and text of it. So whoever shows them needs nothing of
 * the node but a copy, and several parts of one node are summed before they are shown. Pure. */
#pragma once

#include "node/background/survey.h"
#include "node/cluster/member_record.h"
#include "node/metrics/exposition.h"
#include "proto/message.h"
#include "proto/rpc.h"
#include "ring/layout.h"

enum {
    METRICS_METHODS = RPC_METHOD_LAST + 1, /* [0]: a method that this node does not know */
    METRICS_DATA_METHODS = 3,
    METRICS_UNSEEN = 5, /* behind enum gossip_state: in the layout, but not known from gossip */
    METRICS_MEMBER_STATES,
};

/* What peers ask. */
enum metrics_operation { METRICS_READ = 0, METRICS_APPLY, METRICS_FORWARD, METRICS_OPERATIONS };

/* [METRICS_DATA_METHODS]: get, put, delete. */
static inline unsigned metrics_data_method(enum rpc_method method)
{
    assert(method == RPC_GET || method == RPC_PUT || method == RPC_DELETE);
    return (unsigned)method - RPC_GET;
}

/* Since the start; every field is a uint64_t, so that parts are summed word by word. */
struct counters {
    uint64_t gets, puts, deletes, forwarded, errors, hedges, repairs, handed_off;
    uint64_t evidence; /* times this store was seen to be older than it should be */
    uint64_t fallback_reads, fallback_writes; /* fallbacks asked, by this coordinator */
    uint64_t hints_stored, hints_refused;
    uint64_t repair_records, repair_failures, repair_tree_bytes;
    uint64_t slow;
    uint64_t garbage; /* clients cut off because they spoke another protocol */
    uint64_t requests[METRICS_METHODS][RPC_ERROR_COUNT]; /* of clients, answered with this code */
    uint64_t operations[METRICS_OPERATIONS][MESSAGE_OUTCOME_END]; /* of peers */
    struct histogram request_us[METRICS_DATA_METHODS];
    struct histogram operation_us[METRICS_FORWARD]; /* METRICS_READ, METRICS_APPLY */
    struct histogram siblings[2];                   /* gets, puts */
    struct histogram get_bytes, put_bytes;          /* an answer; an encoded object */
};

/* What there is now: summed like the counters. */
struct metrics_load {
    uint64_t requests, request_bytes, requests_queued, calls, operation_bytes;
    uint64_t reads, locked_keys, unwritten, unsynced, memory_bytes;
    uint64_t keys, live_bytes, log_bytes, segments, unreadable_keys, corrupt_bytes, compactions;
    uint64_t scrubs, scrub_pending_bytes;
    uint64_t hints, hint_bytes;
    struct survey_copies copies;
};

struct metrics_peer {
    char name[NODE_NAME_SIZE_MAX + 1];
    bool routed_around;
    uint64_t mean_us, p95_us, outstanding, outstanding_bytes, clock_difference_us;
    uint64_t hints, hints_age_us;
};

struct metrics {
    struct counters counters;
    struct metrics_load load;
    struct survey_report repair;
    /* of the node as a whole, not of its parts */
    unsigned phase; /* enum node_phase */
    bool ready, catching_up, disk_failed;
    bool tokens_stale;
    unsigned floor; /* enum store_floor */
    uint64_t layout_version, memory_max, clients;
    uint64_t members[METRICS_MEMBER_STATES];
    uint64_t differing[MEMBER_SETTINGS]; /* running members, by the setting that differs */
    struct {
        uint64_t sent, received, malformed, wrong_version, wrong_cluster;
        uint64_t probes, probes_failed, refutations, twins, health;
    } gossip;
    unsigned peer_count;
    struct metrics_peer peers[LAYOUT_MEMBERS_MAX]; /* the layout's other members */
};

/* Adds what another part of the same node has counted and holds. */
void metrics_add(struct metrics *sum, const struct metrics *part);

/* Appends all of it in the text format of exposition.h. */
void metrics_text(const struct metrics *metrics, struct buffer *text);
