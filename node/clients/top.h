/* SPDX-License-Identifier: Apache-2.0
 *
 * The busiest keys and the slowest clients of the last ten seconds.
 *
 * A loop keeps about a hundred answered requests of each second, whatever its load. Each sample
 * stands for the requests since the previous one. The gaps are random, so they cannot fall in step
 * with a client's pattern. Slow requests are sampled apart: a few among many fast ones are all
 * kept. Samples are grouped and sorted only when somebody asks.
 *
 * **top** [] returns estimates for the requests on keys at this port, in the token's buckets:
 *
 * - `window_ms`, `requests`: how far it looks back, and the requests in that time.
 * - `keys`: up to 20, the busiest first: `bucket`, `key`, `gets`, `writes`, `mean_us`, `max_us`.
 *   A register has a row of its own, with `register: true`.
 * - `clients`: up to 20 connections, the slowest first: `address`, `token` (its name, or empty) and
 *   the same four numbers. It is nil unless the token may operate the cluster.
 *
 * A token for `operate` sees no keys. */
#pragma once

#include "proto/base/address.h"
#include "proto/base/prng.h"
#include "proto/wire/auth.h"

enum { TOP_WINDOW_MS = 10000, TOP_SLOW_US = 10000, TOP_ROWS_MAX = 20 };

struct top_sampler {
    /* Numbers of requests: until the next sample, between the last sample and the next, and between
     * two samples on average. */
    uint64_t left, gap, mean_gap;
    uint64_t end_ms;            /* when the present second ends */
    uint64_t requests, samples; /* in that second */
    /* The samples of each recent second, used as a ring buffer. */
    struct buffer seconds[TOP_WINDOW_MS / 1000 + 1];
};

/* The samples of one loop. A zeroed struct is valid and empty. */
struct top {
    struct top_sampler samplers[2]; /* for fast requests, and for slow ones */
    struct prng prng;
};

struct top_request {
    uint64_t now_ms, took_us;
    bool write, on_register;
    struct bytes bucket, key;
    struct top_client {
        struct address address; /* port 0: the client has left */
        char token[AUTH_NAME_SIZE_MAX + 1];
    } client;
};

void top_begin_second(struct top *top, struct top_sampler *sampler, uint64_t now_ms);

/* Counts a request. True: the caller must pass it to top_add. */
static inline bool top_wants(struct top *top, uint64_t now_ms, uint64_t took_us)
{
    struct top_sampler *sampler = &top->samplers[took_us >= TOP_SLOW_US];

    if (now_ms >= sampler->end_ms)
        top_begin_second(top, sampler, now_ms);
    return --sampler->left == 0;
}

void top_add(struct top *top, const struct top_request *request);
void top_fini(struct top *top);

/* Appends the samples of the last TOP_WINDOW_MS. The samples of several loops may be
 * concatenated. */
void top_samples(const struct top *top, uint64_t now_ms, struct buffer *samples);

/* Reads the next sample that top_samples has appended. `ret_requests` gets the numbers of reads and
 * of writes that it stands for. Returns false at the end. */
bool top_next(struct reader *samples, struct bytes *ret_bucket, uint64_t ret_requests[static 2]);

struct top_viewer {
    const struct auth_token *token; /* Only this token's buckets are shown. With NULL, all are. */
    bool names;                     /* false: the rows have only numbers */
};

/* Only the operators of the whole cluster may learn about other clients. */
bool top_shows_clients(struct top_viewer viewer);
void top_pack(struct bytes samples, struct top_viewer viewer, struct buffer *packed);
