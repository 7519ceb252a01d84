/* SPDX-License-Identifier: Apache-2.0
 *
 * Where a loop's recent failures have come from. node/clients/blame.c finds that out, and
 * node/status/failures.c names it in the advice. */
#pragma once

#include "proto/wire/rpc.h"

enum {
    FAILURES_MIN = 5, /* Fewer failures than this are ignored, even of a rarely used method. */
    FAILURES_ATTENTION_PERCENT = 1,
    FAILURES_ALARM_PERCENT = 5,
};

static inline bool failures_are_many(uint64_t failures, uint64_t answers, unsigned percent)
{
    return failures >= FAILURES_MIN && 100 * failures >= percent * answers;
}

/* A bucket or a token. With no failures, all fields are 0. */
struct failure_source {
    uint64_t failures, name_size;
    uint64_t method, answers, codes; /* only for `failing` below */
    uint8_t name[BUCKET_SIZE_MAX + 1];
};

struct failure_sources {
    struct failure_source bucket, token; /* those with the most failures */
    struct failure_source failing;       /* a bucket in which a large share of one method fails */
};

static inline struct bytes failure_source_name(const struct failure_source *source)
{
    return bytes_of(source->name, source->name_size);
}

/* Adds up what two loops know of the same source. Of two different ones, it keeps the worse. */
static inline void failure_source_add(struct failure_source *sum, const struct failure_source *part)
{
    if (sum->method == part->method &&
        bytes_equal(failure_source_name(sum), failure_source_name(part))) {
        sum->failures += part->failures;
        sum->answers += part->answers;
        sum->codes |= part->codes;
    } else if (part->failures > sum->failures) {
        *sum = *part;
    }
}
