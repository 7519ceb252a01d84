/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients of counters, sets and maps. They work beside the other clients, on keys and with a
 * random stream of their own. A client has one request at a time, or sends several increments at
 * once. Some requests are those of an old client: a plain get, a put or a delete. draw.c draws the
 * requests, and the faults that aim at them. */
#pragma once

#include "tests/sim/types/checker.h"
#include "tests/sim/world/registers.h"

enum {
    TYPES_CLIENTS = 3,
    TYPES_ENDPOINT = REGISTERS_ENDPOINT + 1,
    TYPES_PIPELINE_MAX = 4,
    TYPES_CONTEXTS = 4, /* that are kept of a key: the first is the latest, the others are older */
};

enum types_event {
    TYPES_NEXT,   /* a client begins its next request, or repeats the present one */
    TYPES_LATE,   /* an attempt should have been answered by now */
    TYPES_REJOIN, /* a machine is no longer cut off */
    TYPES_EVENTS
};

struct types_style {
    unsigned first_key, keys;
    unsigned names; /* of elements and fields */
    uint32_t beat_us;
    uint32_t remove_per_million, ttl_per_million;
    uint32_t stray_per_million;    /* requests that do not go to the first owner */
    uint32_t odd_per_million;      /* requests with other quorums than the default */
    uint32_t foreign_per_million;  /* writes of another type than the key's, or puts */
    uint32_t blind_per_million;    /* removes without a context */
    uint32_t old_per_million;      /* removes with an old context */
    uint32_t hasty_per_million;    /* attempts that are repeated before their answer is due */
    uint32_t cut_per_million;      /* writes after which their coordinator is cut off */
    uint32_t lifetime_per_million; /* changes with a `key_ttl_ms` that outlasts the run */
    uint32_t shift_us;             /* not 0: adds first move on to the next name then */
    uint32_t period_us;            /* not 0: in each, a key is written, deleted and left alone */
};

struct types_client {
    unsigned node;
    network_stream stream; /* 0: none */
    struct buffer input, context;
    unsigned key, first_op;
    unsigned open;    /* the requests from first_op on that have not ended, by bit */
    bool waits;       /* for answers on `stream` */
    unsigned retries; /* that are left */
    uint32_t attempt;
    uint64_t sent_us;
};

struct types_clients {
    struct prng prng;
    struct types_style style;
    struct types_client clients[TYPES_CLIENTS];
    struct buffer contexts[TYPES_KEYS][TYPES_CONTEXTS];
    uint64_t id_ms[TYPES_KEYS]; /* the time in the last request id */
    struct types_shown shown;   /* by the last get */
    unsigned deleted;           /* keys, by bit, at the run's end */
    bool drawing;               /* clients go on by themselves */
};

struct types_order {
    unsigned client, node, key;
    struct types_op op;
    const struct buffer *context; /* NULL: none */
    unsigned more;                /* further increments that are sent with it */
    unsigned retries;
};

/* clients.c */
void types_start(struct sim_cluster *cluster);
void types_stop(struct sim_cluster *cluster);
bool types_idle(const struct types_clients *types);
void types_fini(struct types_clients *types);
void types_event(struct sim_cluster *cluster, const struct heap_event *event);
void types_network(struct sim_cluster *cluster, const struct network_event *event);
void types_issue(struct sim_cluster *cluster, const struct types_order *order);
/* One request, waited for; NULL: a promise was broken meanwhile. */
const struct types_op *types_call(struct sim_cluster *cluster, const struct types_order *order);

/* draw.c. The first decides whether the run has data types, and draws their settings. */
void types_init(struct sim_cluster *cluster);
/* A request of client 0 with default options. A get has `typed`, and a change is still empty. */
struct types_order types_order(struct sim_cluster *cluster, unsigned key, unsigned node,
                               enum rpc_method method);
void types_draw(struct sim_cluster *cluster, struct types_order *ret_order);
/* A machine has applied an add, or purges a typed key. */
void types_notice_applied(struct sim_cluster *cluster, unsigned machine);
void types_notice_purged(struct sim_cluster *cluster, unsigned machine, unsigned key);
void types_set_cut(struct sim_cluster *cluster, unsigned machine, bool is_cut);
