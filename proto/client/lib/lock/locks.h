/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the locks of a handle, and sends the requests of their leases through the client machine.
 * If several locks wait for the same register, only the oldest sends requests, and the others are
 * queued. */
#pragma once

#include "proto/client/lib/client.h"
#include "proto/client/lib/lock/lease.h"

enum { LOCK_HOLDER_SIZE_MAX = 255, LOCK_TTL_MS_MAX = 86400 * 1000 };

struct shoal_lock {
    struct shoal *shoal; /* the lock's handle; only the driver uses it */
    struct shoal_lock *next;
    struct lease lease;
    struct buffer bucket, key, value;
    uint32_t timeout_ms;
    bool has_turn;    /* later locks of its register are queued behind it */
    uint64_t request; /* the id of its request that is under way */
    struct shoal_reply last;
};

struct locks {
    struct client *client;
    struct client_effects *effects;
    struct shoal_lock *first;
};

/* The arguments of shoal_lock_open. */
struct lock_wish {
    struct shoal_bytes bucket, key;
    struct shoal_lock_options options;
    int64_t wait_ms;
};

/* `entropy` makes the lock's value unique. */
MUST_CHECK int locks_add(struct locks *locks, const struct lock_wish *wish, uint64_t entropy,
                         uint64_t now_us, struct shoal_lock **ret_lock);
void locks_remove(struct locks *locks, struct shoal_lock *lock);
void locks_fini(struct locks *locks);

/* Takes the replies for locks, and submits the requests that are due. */
void locks_step(struct locks *locks, uint64_t now_us);
uint64_t locks_wake_us(const struct locks *locks); /* UINT64_MAX: nothing will be due */
