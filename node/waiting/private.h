/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this folder share. */
#pragma once

#include "node/waiting/waiting.h"

TAILQ_HEAD(waiter_queue, waiter);

struct waiting_client {
    uint64_t id;
    unsigned count;
    struct waiter_queue waiters;
};

/* A request. Reads are numbered for each watch, from 1. */
struct waiter {
    struct waiting_client *client;
    struct watch *watch;
    struct timer timer; /* the end of its wait, and then of its timeout */
    uint32_t id;
    bool owed;           /* it keeps a half-closed connection open */
    uint64_t first_read; /* earlier reads began before it arrived */
    uint64_t last_read;  /* the first that began after its wait had ended; 0: it still waits */
    TAILQ_ENTRY(waiter) in_watch, in_client;
};

struct watched_key {
    LIST_HEAD(, watch) watches;
};

/* The requests that differ only in their id and `wait_ms`. It exists while it has some. */
struct watch {
    LIST_ENTRY(watch) in_key;
    TAILQ_ENTRY(watch) in_due;
    struct waiter_queue waiting, ending; /* before and after the end of their wait */
    struct timer timer;
    uint64_t timer_ms;
    uint64_t position;
    unsigned partition;
    enum rpc_method method;
    uint32_t timeout_ms;
    bool has_version; /* false: only a context is known, and no read has confirmed it yet */
    uint64_t version;

    struct call *call; /* the read under way */
    bool is_due;       /* it is in waiting->due, or will be when that read ends */
    uint64_t reads;    /* begun so far */
    uint64_t read_us;  /* when the last one began */
    unsigned misses;   /* reads in quick succession that found no change */

    struct bytes bucket, key; /* in `request` */
    size_t size;
    uint8_t request[]; /* encoded, for the reads */
};

/* The answer to a read. The views look into it. */
struct finding {
    enum rpc_error error;
    bool failed;
    bool outdates_context;
    uint64_t version;
    uint64_t expires_ms; /* Unix time of the next expiry; 0: none */
    struct bytes rest;   /* all that follows the id */
    struct bytes message;
    struct bytes entries; /* of the result, without those meant for this module */
    uint32_t entry_count;
};

/* finding.c */
MUST_CHECK bool finding_decode(struct bytes answer, struct finding *ret_finding);
void finding_answer(const struct finding *finding, const struct rpc_request *request, bool changed,
                    struct buffer *answer);

/* watches.c */
/* Finds or adds the watch for a request, which the caller must add to it. */
struct watch *watch_for(struct waiting *waiting, const struct rpc_request *request);
void watch_want_read(struct waiting *waiting, struct watch *watch);
/* A read has ended, and left some waiters. `expires_ms`: as in struct finding. */
void watch_plan(struct waiting *waiting, struct watch *watch, uint64_t expires_ms);
void watch_free_if_empty(struct waiting *waiting, struct watch *watch);
/* Ends each call of this module: begins the reads that are due, and sets `wake_ms`. */
void watches_run(struct waiting *waiting);
