/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the live own records by their tags (tags.h), from the index alone. */
#pragma once

#include "node/store/index/tags.h"

enum { USAGE_TAGS = STORE_ALL_TAGS, USAGE_SAMPLES = 8 };

struct tag_usage {
    uint64_t keys, bytes;
    struct {
        uint64_t position;
        uint32_t fingerprint;
    } samples[USAGE_SAMPLES]; /* the first ones; the order of the ring is a random one */
};

/* Adds the next part of the index, of the partitions that are `wanted`. `cursor` begins as 0.
 * False: that was the last part. */
bool store_count_tags(const struct store *store, unsigned *cursor, const bool *wanted,
                      unsigned partitions, struct tag_usage usages[static USAGE_TAGS]);
