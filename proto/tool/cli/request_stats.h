/* SPDX-License-Identifier: Apache-2.0
 *
 * What became of many requests: how many, how long they took, errors by code. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/tool/cli/histogram.h"

enum { REQUEST_STATS_CODES_MAX = 24 };

/* Zeroed statistics are empty. */
struct request_stats {
    struct histogram latencies; /* includes the requests that failed */
    uint64_t failed;
    unsigned code_count;
    struct {
        char code[SHOAL_CODE_SIZE];
        uint64_t count;
    } codes[REQUEST_STATS_CODES_MAX];
};

void request_stats_add(struct request_stats *stats, const struct shoal_reply *reply);
void request_stats_join(struct request_stats *stats, const struct request_stats *other);
/* Returns a text such as "timeout 3, unavailable 1", or "none". It may point into `text`. */
const char *request_stats_errors(const struct request_stats *stats, char *text, size_t size);
