/* SPDX-License-Identifier: Apache-2.0
 *
 * The state that all modules of a loop may see: its settings, its identity, and the time of the
 * present event. node/node.c sets these. The modules add effects, count, and book memory and
 * budget. */
#pragma once

#include "node/env/buffer_limits.h"
#include "node/metrics/counters.h"
#include "proto/base/prng.h"
#include "repair/budget.h"

enum node_phase { NODE_OPENING, NODE_JOINING, NODE_SERVING, NODE_STOPPING, NODE_STOPPED };

enum { CLUSTER_ID_SIZE = 17 };

struct env {
    enum node_phase phase;
    uint64_t now_ms, now_us, busy_us, started_ms;
    uint64_t wall_ms, wall_us;    /* the cluster's time (node/peers/cluster_time.h) */
    uint64_t wall_uncertainty_ms; /* it may be so far ahead; UINT64_MAX: no other clock was heard */
    bool wall_is_known;           /* it rests on the clocks of most members, and is no guess */
    uint64_t store_id, incarnation; /* incarnation 0: not known yet */
    uint64_t start; /* INCARNATION_STEP times the loop's count of starts, plus a random part */
    struct node_config config; /* with its own copies of what it points to */
    unsigned unfit;            /* the whole node's verdict, as bits of enum unfit; 0: it is fit */
    struct tls_report tls;
    struct reload_report reload;
    struct buffer_limits limits; /* they also lower two limits in `config`: env_limit_buffers */
    uint64_t inflight_setting, client_setting; /* these two as they were configured */
    uint64_t intake_max;  /* with more `request_bytes`, requests wait in the clients' sockets */
    bool answers_pile_up; /* as the present event says */
    struct cluster_keys keys;
    uint32_t key_ids[CLUSTER_KEYS_MAX]; /* the primary first; none if insecure */
    unsigned key_count;
    char cluster_id[CLUSTER_ID_SIZE]; /* for clients: the first layout's digest in hexadecimal; "":
                                         none yet */

    /* Any module may change these. */
    struct effects *effects; /* of the present step */
    bool facts_changed;      /* the control gets a NOTE_FACTS when the step ends */
    struct prng prng;
    uint64_t backup_done_ms;   /* a backup tool last reported success then; 0: none has */
    uint64_t backup_failed_ms; /* the same for a failure */
    uint64_t purge_blocker;    /* the member that purging waits for, at the last tick; 0: none */
    uint64_t request_bytes;    /* held by requests */
    uint64_t peer_bytes;       /* held by peers' operations that wait for the disk or a key */
    struct budget budget;      /* of background work */
    struct buffer scratch;     /* for bytes that are used at once */
    struct counters counters;
};

/* A Unix time that has surely passed. Only what had expired by then may be destroyed. */
static inline uint64_t env_passed_ms(const struct env *env)
{
    return env->wall_ms - MIN(env->wall_ms, env->wall_uncertainty_ms);
}

void env_init(struct env *env, const struct node_config *config);
/* Takes the bytes of EVENT_SETTINGS. The caller then calls env_limit_buffers. */
void env_take_settings(struct env *env, struct bytes encoded);
/* Sets `limits` for keys that take so much memory, and with them `inflight_bytes_max` and
 * `client_bytes_max`. Call it between steps: it may free `scratch`. */
void env_limit_buffers(struct env *env, uint64_t key_bytes);
void env_fini(struct env *env);
