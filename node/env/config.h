/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings of a node, and what the driver found at the start. */
#pragma once

#include "node/store/store.h"
#include "proto/wire/rpc.h"
#include "ring/layout.h"

enum {
    NODE_EXPECT_MAX = LAYOUT_MEMBERS_MAX,
    NODE_ADVERTISE_SIZE_MAX = 256,
    NODE_BUCKETS_MAX = 64,
    EPOCH_MS_DEFAULT = 60000,
};

/* Advice for a store that lacks a part. It never says to delete the rest: that may be the last
 * copy. */
#define NODE_STORE_LOST                                                                            \
    "restore it, or move the store away: this node then refills it from its peers"

/* Defaults of a bucket's requests, from the configuration. */
struct node_bucket {
    char name[BUCKET_SIZE_MAX + 1];
    struct rpc_options options; /* `set` says which */
};

struct node_config {
    /* identity */
    uint64_t node_id; /* from the identity file: never 0 */
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1];
    uint32_t weight;
    char commit[24];                                /* that the program was built from */
    struct address node_address;                    /* links and datagrams reach us here */
    char advertise_client[NODE_ADVERTISE_SIZE_MAX]; /* "host:port", for clients that route */
    unsigned loop, loops;    /* which this one is, and how many the node has; loops 0: 1 */
    uint32_t loop_port_step; /* loop i answers at both ports plus i times this; 0: 1 */

    /* the cluster: must agree everywhere */
    char cluster_name[CLUSTER_NAME_SIZE_MAX + 1];
    const uint8_t *cluster_key; /* CLUSTER_KEY_SIZE bytes, or NULL for insecure = true */
    unsigned partitions;        /* Q */
    unsigned n_max;
    unsigned expect_count;
    const char *expect[NODE_EXPECT_MAX]; /* names, any order */
    bool has_seeds;
    bool join;               /* it asks to be added to a cluster that has formed */
    uint32_t purge_delay_ms; /* 0: TIMEOUT_MS_MAX */
    uint32_t epoch_ms;       /* length of a stable epoch; 0: EPOCH_MS_DEFAULT */

    struct bytes auth_file; /* content of client_auth_file; data NULL: clients need no token */

    /* limits; 0 takes the default */
    uint32_t siblings_max;            /* 100 */
    uint64_t value_bytes_max;         /* 1 MiB */
    uint64_t object_bytes_max;        /* 8 MiB */
    uint64_t inflight_bytes_max;      /* 256 MiB */
    uint32_t client_requests_max;     /* 1,024 unanswered per connection */
    uint64_t client_bytes_max;        /* 8 MiB unanswered per connection */
    uint64_t memory_max;              /* of index and buffers (buffer_limits.h); 0: no limit */
    uint32_t read_repair_per_million; /* 100,000; UINT32_MAX: never */
    uint64_t repair_bytes_per_s;      /* of background work; 0: no limit */
    uint32_t slow_request_ms;         /* requests that take longer are logged; 0: none */
    struct {
        uint64_t inflight, client, unsynced;
    } chosen; /* these three limits again, if the operator has set them; else 0 */
    unsigned bucket_count;
    const struct node_bucket *buckets;
    struct store_options store; /* store_id and partitions are filled in by the node */

    /* chance: drawn by the driver at this start */
    uint64_t run;          /* R-actor */
    uint64_t seed;         /* of decisions that need not be secret */
    uint64_t new_store_id; /* used if the store is new */

    /* what the driver found */
    bool io_uring, aes; /* it uses io_uring; it can open AES records */
    char boot_id[64];   /* of this machine's boot; "" unknown */
    struct bytes cluster_file, format_file, state_file; /* data NULL: there is none */
    unsigned segment_count;
    const struct store_segment *segments;
};

/* Copies what the configuration points to, but for files, and fills in defaults. */
void node_config_copy(struct node_config *config, const struct node_config *from);
void node_config_fini(struct node_config *config);
/* A digest of the buckets' defaults. `status` shows the nodes at which it differs. */
uint64_t node_config_buckets(const struct node_config *config);

enum node_outcome { NODE_E_CONFIG = 1 };
