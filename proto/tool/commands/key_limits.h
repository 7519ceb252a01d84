/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster's settings allow one key. Concurrent writes and changed settings can leave keys
 * beyond these limits, so an export may contain such keys. */
#pragma once

#include "proto/client/shoal.h"

#include <jansson.h>

enum key_limit { LIMIT_VALUE_BYTES, LIMIT_OBJECT_BYTES, LIMIT_SIBLINGS, LIMIT_COUNT };

/* Holds either a cluster's limits, or how much of each limit one key uses. */
struct key_limits {
    uint64_t of[LIMIT_COUNT];
};

enum { KEY_LIMITS_TEXT_SIZE = 160 };

/* Reads the map `limits` from a node's hello or an export's header. A limit that is missing gets
 * its default. */
struct key_limits key_limits_of_json(const json_t *map);
/* Returns a map of the limits that differ from their defaults, or NULL if none does. */
json_t *key_limits_json(const struct key_limits *limits);

void key_limits_add_value(struct key_limits *used, size_t size);
/* Returns the first limit that `used` exceeds, or LIMIT_COUNT if it exceeds none. If `source` is
 * not NULL, only the limits that are lower than those in `source` are checked. */
enum key_limit key_limits_exceeded(const struct key_limits *limits, const struct key_limits *used,
                                   const struct key_limits *source);
const char *key_limits_explain(const struct key_limits *limits, const struct key_limits *used,
                               enum key_limit passed, char text[static KEY_LIMITS_TEXT_SIZE]);
