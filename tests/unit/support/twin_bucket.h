/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the names of buckets that have the same shared tag (node/store/index/tags.h). */
#pragma once

#include "node/store/index/tags.h"

#include <stdio.h>

struct twin_name {
    char text[24];
};

/* Each `skipped` gives another name. */
static inline struct twin_name twin_bucket(const char *bucket, bool registers, unsigned skipped)
{
    const unsigned tag = bucket_id_shared_tag(store_bucket_id(bytes_of_string(bucket), registers));
    struct twin_name name;

    for (unsigned i = 0;; i++) {
        (void)snprintf(name.text, sizeof(name.text), "twin-%u", i);
        if (bucket_id_shared_tag(store_bucket_id(bytes_of_string(name.text), registers)) == tag &&
            skipped-- == 0)
            return name;
    }
}
