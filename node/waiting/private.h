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

/* One waiting request. The reads of each watch are numbered from 1. */
struct waiter {
    struct waiting_client *client;
    struct watch *watch;
    struct timer timer; /* Fires at the end of the wait, and then at the timeout. */
    uint32_t id;
    bool owed;           /* It counts as unanswered, so a half-closed connection stays open. */
    uint64_t first_read; /* The number of the first read that began after it arrived. */
    /* The number of the first read that begins after its wait has ended, or 0 while it still
     * waits. */
    uint64_t last_read;
    TAILQ_ENTRY(waiter) in_watch, in_client;
};

struct watched_key {
    LIST_HEAD(, watch) watches;
};

/* A *watch* reads a key for all waiting requests that differ only in their id and `wait_ms`. It
 * exists as long as it has such requests. */
struct watch {
    LIST_ENTRY(watch) in_key;
    TAILQ_ENTRY(watch) in_due;
    /* The requests that still wait, and those whose wait has ended and that need one last read. */
    struct waiter_queue waiting, ending;
    struct timer timer;
    uint64_t timer_ms;
    uint64_t position;
    unsigned partition;
    enum rpc_method method;
    uint32_t timeout_ms;
    /* `version` is valid. It is not while the client has given only a context, and no read has
     * confirmed that yet. */
    bool has_version;
    uint64_t version;

    struct call *call; /* the read under way */
    bool is_due;       /* it is in waiting->due, or will be when that read ends */
    uint64_t reads;    /* how many reads have begun */
    uint64_t read_us;  /* when the last one began */
    /* How many notices have come in quick succession, without a change that ended the waits. */
    unsigned misses;

    struct bytes bucket, key; /* they point into `request` */
    size_t size;
    uint8_t request[]; /* the encoded request that each read sends */
};

/* The decoded answer to a watch's read. Its `struct bytes` point into the encoded answer. */
struct finding {
    enum rpc_error error;
    bool failed;
    bool outdates_context;
    uint64_t version;
    uint64_t expires_ms; /* Unix time of the next expiry; 0: none */
    struct bytes rest;   /* the encoded answer after its request id */
    struct bytes message;
    /* The entries of the result's map, without those that only this module uses. */
    struct bytes entries;
    uint32_t entry_count;
};

/* finding.c */
MUST_CHECK bool finding_decode(struct bytes answer, struct finding *ret_finding);
void finding_answer(const struct finding *finding, const struct rpc_request *request, bool changed,
                    struct buffer *answer);

/* watches.c */
/* Finds or creates the watch for a request. The caller must then add a waiter to it. */
struct watch *watch_for(struct waiting *waiting, const struct rpc_request *request);
void watch_want_read(struct waiting *waiting, struct watch *watch);
/* Plans the watch's next read, after one has ended. `expires_ms` is the Unix time of the key's next
 * expiry, or 0. */
void watch_plan(struct waiting *waiting, struct watch *watch, uint64_t expires_ms);
void watch_free_if_empty(struct waiting *waiting, struct watch *watch);
/* Begins the reads that are due, and sets `wake_ms`. The module's entry points call it last. */
void watches_run(struct waiting *waiting);
