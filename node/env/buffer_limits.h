/* SPDX-License-Identifier: Apache-2.0
 *
 * Divides a loop's part of `memory_max`. The keys take what they need, up to `key_bytes`. What they
 * leave is the *room*, of which each kind of buffer gets a fixed share. So the limits fall as the
 * index grows, and in a large room none is lower than the fixed limit that its buffer has anyway.
 *
 * A single message or record may pass any of these limits, because waiting would not make more
 * room. */
#pragma once

#include "node/env/config.h"

enum { BUFFER_LIMITS_TLS_PART = 4 }; /* divides what the keys leave */

struct buffer_limits {
    uint64_t key_bytes; /* index and hints; past it new keys are refused */
    uint64_t room;
    uint64_t inflight; /* requests of clients; and as much for those of peers */
    uint64_t client;   /* the part of one connection in that */
    uint64_t unsent;   /* answers that clients have not read */
    uint64_t partial;  /* requests that have not arrived whole */
    uint64_t peer;     /* for one link: replies; read repair; calls whose sender has given up */
    uint64_t reads;    /* from the disk */
    uint64_t tls;      /* TLS connections of clients */
    uint64_t handshakes;
    uint64_t waiting; /* requests that wait for a change; half as much for subscriptions */
    uint64_t ids;     /* of recent puts */
    uint64_t spare;   /* an empty buffer, or a list of free structs, that is kept for reuse */
    struct store_memory_limits store;
};

/* `key_bytes`: what index and hints take now. */
struct buffer_limits buffer_limits_of(const struct node_config *config, uint64_t key_bytes);

/* `key_bytes`, and their part of the room that is reserved for buffers. `status` shows at least
 * this, so that its figure reaches `memory_max` when new keys are refused. */
uint64_t buffer_limits_key_claim(const struct node_config *config, uint64_t key_bytes);
