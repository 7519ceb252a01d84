/* SPDX-License-Identifier: Apache-2.0
 *
 * Divides a loop's part of `memory_max`. The keys of all loops take what they need, and each loop
 * is charged with the mean, up to `key_bytes`. What they leave is the *room*, of which each kind of
 * buffer gets a fixed share. So the limits fall as the index grows, and in a large room none is
 * lower than the fixed limit that its buffer has anyway.
 *
 * A single message or record may pass any of these limits, because waiting would not make more
 * room. */
#pragma once

#include "node/env/config.h"

enum { BUFFER_LIMITS_TLS_PART = 4 }; /* TLS connections get a quarter of the room */

/* Some work may use only a part of `inflight_bytes_max`, so that puts and gets keep the rest. Each
 * constant is the divisor, so 4 means a quarter. */
enum inflight_part {
    /* Such work begins only while the requests of clients hold no more than this part. */
    INFLIGHT_LISTINGS = 2,     /* pages of listings and scans, and rounds of followers */
    INFLIGHT_READ_REPAIRS = 2, /* also the gets with which a node mends its damaged records */
    INFLIGHT_BATCH_KEYS = 2,   /* further keys of a batch that has some under way */
    INFLIGHT_OUTGROWN = 2,     /* writes of keys that are larger than their admission expected */
    INFLIGHT_TRANSACTIONS = 2,
    INFLIGHT_READ_AHEAD = 4,

    /* Such questions of peers are answered only while all that peers ask holds no more. */
    INFLIGHT_PEER_REPAIR = 2,
    INFLIGHT_PEER_LISTINGS = 4, /* also scans, and the questions of followers and backups */

    /* These limit what the work itself holds. */
    INFLIGHT_PROPOSERS = 2,       /* the large records of registers */
    INFLIGHT_UNSENT = 2,          /* answers that clients have not read */
    INFLIGHT_ONE_READ_AHEAD = 8,  /* what one page reads ahead */
    INFLIGHT_WATCH_READS = 8,     /* reads that look for a change */
    INFLIGHT_WAITER_ANSWERS = 16, /* the answers that one such read gives at once */
};

static inline uint64_t inflight_share(const struct node_config *config, enum inflight_part part)
{
    return config->inflight_bytes_max / part;
}

/* The most bytes that each use of memory may take. */
struct buffer_limits {
    uint64_t key_bytes; /* what the loop adds to the node's memory for indexes and hints */
    uint64_t room;
    uint64_t inflight; /* clients' requests in progress; those of peers get as much again */
    uint64_t client;   /* the share of `inflight` that one connection may use */
    uint64_t unsent;   /* answers that clients have not read */
    uint64_t partial;  /* requests that have not arrived whole */
    /* The limit for each link, both on its unsent replies and on its calls that nobody waits for,
     * such as read repair. Other calls are refused only at twice as many such bytes. */
    uint64_t peer;
    uint64_t reads; /* disk reads in progress */
    uint64_t tls;   /* TLS connections of clients */
    uint64_t handshakes;
    uint64_t waiting; /* requests that wait for a change; subscriptions get half as much */
    uint64_t ids;     /* the request ids of recent puts */
    uint64_t spare;   /* an empty buffer, or a list of free structs, that is kept for reuse */
    struct store_memory_limits store;
};

/* Computes the limits for an index and hints that now take `key_bytes`. */
struct buffer_limits buffer_limits_of(const struct node_config *config, uint64_t key_bytes);

/* Returns `key_bytes` plus a proportional part of the memory that is reserved for buffers. `status`
 * shows at least this much, so that its figure reaches `memory_max` when new keys are refused. */
uint64_t buffer_limits_key_claim(const struct node_config *config, uint64_t key_bytes);
