/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the live records of each tag (tags.h), without hints, from the index alone. */
#pragma once

#include "node/store/index/tags.h"

enum { USAGE_TAGS = STORE_ALL_TAGS, USAGE_SAMPLES = 8 };

struct tag_usage {
    uint64_t keys, bytes;
    struct {
        uint64_t position;
        uint32_t fingerprint;
        /* The tag's first records in ring order, which is as good as random. */
    } samples[USAGE_SAMPLES];
};

/* Counts the next part of the index into `usages`, but only in the partitions that are `wanted`.
 * `*cursor` must be 0 at first. Returns false if that was the last part. */
bool store_count_tags(const struct store *store, unsigned *cursor, const bool *wanted,
                      unsigned partitions, struct tag_usage usages[static USAGE_TAGS]);
