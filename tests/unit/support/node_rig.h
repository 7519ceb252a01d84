/* SPDX-License-Identifier: Apache-2.0
 *
 * A few whole nodes for unit tests and bench_core. Links, datagrams and clients are in memory, the
 * disks and the clock are simulated. Unlike in the simulator, nothing is random, takes time or
 * fails by itself: the test says what stalls, freezes or is cut. Set NODE_RIG_LOG to see the logs.
 *
 *     node_rig_init(&rig, 3, 2);
 *     node_rig_form(&rig);
 *     request = node_rig_put(&rig, 0, key, "v", &options);
 *     node_rig_run(&rig, 100);
 *     node_rig_answer(&rig, request)
 */
#pragma once

#include "proto/wire/message.h"
#include "tests/sim/world/disk.h"
#include "tests/unit/support/whole.h"

#include <sys/queue.h>

enum {
    NODE_RIG_NODES = 9,
    NODE_RIG_LINKS = 1024,
    NODE_RIG_ANSWERS = 4096,
    NODE_RIG_KEY_SIZE = 16,
    NODE_RIG_CLIENT = 1, /* every node has one client, by this number */
};

/* An event on its way, or an effect that waits for the disk. It owns `event.bytes`. */
struct node_rig_item {
    struct event event;
    struct effect effect;
    uint64_t at_ms; /* when the event is due, or since when the effect waits */
    TAILQ_ENTRY(node_rig_item) next;
};
TAILQ_HEAD(node_rig_queue, node_rig_item);

struct node_rig_machine {
    struct node *node; /* NULL: not running */
    struct whole whole;
    struct disk disk;
    struct effects effects;
    uint64_t written;
    struct node_rig_queue inbox;
    struct node_rig_queue held; /* effects that wait for the disk, writes and reads under way */
    bool alone;                 /* configured without `expect` and seeds */
    unsigned wipes;             /* a new store gets another id after each */
    bool frozen;                /* the process stands still; what arrives waits */
    bool refuses;               /* dials that fail are refused, and do not time out */
    unsigned reads_done;
    bool writes_stall, reads_stall;
    bool syncs_stall;     /* Writes go on, but none is reported as synced. */
    uint64_t unsynced;    /* the first write whose sync has stalled, or 0 */
    bool reads_fail;      /* for a while: what is on the disk is whole */
    unsigned writes_fail; /* so many of the next writes */
    unsigned syncs_fail; /* and so many of the next syncs: what was written is there all the same */
    bool stopped, client_closed, client_paused;
    unsigned replaces_fail; /* and of the next replacements of small files; its disk has failed */
    uint64_t memory_max;    /* for its configuration; 0: the default */
    const struct node_bucket *bucket; /* with its defaults; NULL: none */
    uint64_t inflight_bytes_max;
    uint64_t busy_us; /* what its driver says of itself */
    bool answers_pile_up;
    uint32_t slow_request_ms;
    bool admin_shows_names;
    unsigned conflicts;   /* lines of the log that say "forming conflict" */
    unsigned state_lines; /* lines of the log on a member's state */
    unsigned slow_lines;  /* of the log, and the last of them */
    char slow_line[1024];
    char refused_line[512]; /* the last that says "request-refused" */
    uint64_t reload;        /* id of the request that asks for it: answer with EVENT_RELOADED */
};

struct node_rig_answer {
    unsigned count; /* how often it was answered */
    uint64_t at_ms;
    struct buffer bytes;
};

struct node_rig {
    unsigned count, n_max;
    unsigned asker; /* Requests come from the client NODE_RIG_CLIENT plus this number. */
    uint64_t now_ms;
    struct node_rig_machine machines[NODE_RIG_NODES];
    bool cut[NODE_RIG_NODES][NODE_RIG_NODES]; /* [from][to]: frames wait, datagrams are lost */
    uint32_t bytes_per_ms; /* each way of each link: TCP shares a line by connection; 0: no limit */
    unsigned fast;         /* machines, by bit: the links between two of these have no limit */
    uint32_t delay_ms;     /* each way, on the links between groups of `group_size` machines */
    unsigned group_size;
    uint16_t forwarded_port; /* a second port at which each machine is reached, as behind NAT */
    struct node_rig_link {
        unsigned ends[2]; /* [0] dialled */
        bool up[2];
        uint64_t peer;                    /* whom the dialler meant */
        unsigned lane;                    /* of the dialler */
        uint64_t dial_ms;                 /* dialling since; 0: no more */
        struct node_rig_queue waiting[2]; /* towards ends[i] */
        uint64_t busy_until_ms[2];        /* with what was sent there before */
        bool blocked[2];                  /* towards ends[i], by a frame that was too large */
    } links[NODE_RIG_LINKS];
    unsigned link_count;
    struct node_rig_answer answers[NODE_RIG_ANSWERS];
    uint32_t requests;
    unsigned frames[MESSAGE_KIND_END];     /* sent, by kind */
    struct message last[MESSAGE_KIND_END]; /* of each kind: numbers and flags, no bytes */
    unsigned gets_no_udp;                  /* machines, by bit: the datagrams to these are lost */
    /* Machines, by bit: a frame of over 1,450 bytes to or from these blocks its link for good. */
    unsigned small_mtu;
    bool no_exchange; /* questions about hash trees are lost: differences and lost votes stay */
    /* If set: false swallows the frame. */
    bool (*filter)(void *context, unsigned from, unsigned to, const struct message *message);
    void *filter_context;
    const char *auth_file;                         /* for the configuration of all; NULL: none */
    void (*configure)(struct node_config *config); /* if set, it has the last word at each start */
    void (*answered)(struct node_rig *rig, struct bytes answer); /* node_rig_take, by default */
};

void node_rig_init(struct node_rig *rig, unsigned count, unsigned n_max);
void node_rig_fini(struct node_rig *rig);
static inline uint64_t node_rig_id(unsigned machine)
{
    return 1000 + machine;
}
void node_rig_start(struct node_rig *rig, unsigned index); /* on what its disk holds */
void node_rig_add(struct node_rig *rig); /* starts one more machine, with an empty disk */
void node_rig_kill(struct node_rig *rig, unsigned index);
/* Starts all and runs until all serve and all links are up. */
void node_rig_form(struct node_rig *rig);

void node_rig_run(struct node_rig *rig, uint64_t ms);
static inline uint64_t node_rig_wall_ms(const struct node_rig *rig)
{
    return UINT64_C(1700000000000) + rig->now_ms;
}
/* After a change of frozen, stalls or cuts: lets happen what was held back. */
void node_rig_release(struct node_rig *rig);
/* Gives the event a turn of its own, and runs all that follows from it in this instant. */
void node_rig_feed(struct node_rig *rig, unsigned machine, struct event *event);
/* Only steps the node: its turn goes on, and the effects stay in `effects`. */
void node_rig_step(struct node_rig *rig, unsigned index, struct event *event);

/* For a caller that makes its own turns. node_rig_deliver adds to the inbox. After the caller has
 * stepped the node through the inbox, node_rig_flush empties it and carries out all effects at
 * once. The caller reports `written` to the node. */
void node_rig_deliver(struct node_rig *rig, unsigned machine, const struct event *event);
void node_rig_flush(struct node_rig *rig, unsigned index);

/* A key whose preference list begins with these machines (indexes; count of them), named after
 * `salt`. */
void node_rig_key(const struct node_rig *rig, const unsigned *machines, unsigned count,
                  unsigned salt, char ret_key[static NODE_RIG_KEY_SIZE]);

/* Sends a request to a machine as its client; the number names its answer. `options` may be
 * NULL. */
uint32_t node_rig_get(struct node_rig *rig, unsigned machine, const char *key,
                      const struct rpc_options *options);
uint32_t node_rig_put(struct node_rig *rig, unsigned machine, const char *key, struct bytes value,
                      const struct rpc_options *options);
uint32_t node_rig_delete(struct node_rig *rig, unsigned machine, const char *key,
                         const struct rpc_options *options);
uint32_t node_rig_put_register(struct node_rig *rig, unsigned machine, const char *key,
                               struct bytes value);
uint32_t node_rig_put_lease(struct node_rig *rig, unsigned machine, const char *key,
                            uint64_t ttl_ms);

/* A change of members, with its packed parameter. */
uint32_t node_rig_command(struct node_rig *rig, unsigned machine, enum rpc_method method,
                          struct bytes parameter, const struct rpc_options *options);
/* The methods that take no value; where they take a key, it is "k". */
uint32_t node_rig_ask(struct node_rig *rig, unsigned machine, enum rpc_method method,
                      const struct rpc_options *options);
/* `keys` is the packed array. */
uint32_t node_rig_batch(struct node_rig *rig, unsigned machine, enum rpc_method method,
                        struct bytes keys, const struct rpc_options *options);
uint32_t node_rig_status(struct node_rig *rig, unsigned machine);

/* Keeps a node's answer for the functions below. */
void node_rig_take(struct node_rig *rig, struct bytes bytes);

/* "" : a result; else the error's code; NULL: no answer yet. */
const char *node_rig_code(struct node_rig *rig, uint32_t request);
/* A number in the result's map or, if it is one of an error, in the details; `inner` may be NULL.
 * -1: not there. Booleans are 0 and 1. */
int64_t node_rig_number(struct node_rig *rig, uint32_t request, const char *key, const char *inner);
/* How many values the result shows; -1: no result. */
int node_rig_values(struct node_rig *rig, uint32_t request);
/* A field of the result, or its context, as a view; data NULL: nil or none. */
struct bytes node_rig_bytes(struct node_rig *rig, uint32_t request, const char *key);
struct bytes node_rig_context(struct node_rig *rig, uint32_t request);
