/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds keys in the packed maps of an answer, without allocating. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/msgpack/read.h"

/* A key that the caller looks for in a map. If the key is missing or nil, `value` stays zero. */
struct wanted {
    const char *name;
    enum packed_type type; /* PACKED_NEGATIVE: a signed integer of 64 bits */
    bool found;
    struct packed value; /* for an array, `bytes` holds its packed elements */
};

/* Takes one map from `rest`, and fills in the wanted keys that it has. Returns false if there is no
 * map, or if a wanted key has another type. */
MUST_CHECK bool wanted_read(struct shoal_bytes *rest, struct wanted *wanted, unsigned count);

static inline struct shoal_bytes wanted_view(const struct wanted *wanted)
{
    return shoal_view(wanted->value.bytes.data, wanted->value.bytes.size);
}
