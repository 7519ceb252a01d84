/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster's settings allow one key. Concurrent writes and changed settings can leave keys
 * beyond these limits, so an export may contain such keys. */
#pragma once

#include "proto/client/shoal.h"

#include <jansson.h>

enum key_limit { LIMIT_VALUE_BYTES, LIMIT_OBJECT_BYTES, LIMIT_SIBLINGS, LIMIT_COUNT };

/* The limits, or what one key has of each. */
struct key_limits {
    uint64_t of[LIMIT_COUNT];
};

enum { KEY_LIMITS_TEXT_SIZE = 160 };

/* Reads the map `limits` of a hello or of an export. What is missing has its default. */
struct key_limits key_limits_of_json(const json_t *map);
json_t *key_limits_json(const struct key_limits *limits); /* NULL: all are the defaults */

void key_limits_add_value(struct key_limits *used, size_t size);
/* Returns the first limit that the key exceeds, or LIMIT_COUNT. With `source`, only those limits
 * count that are lower than the source's. */
enum key_limit key_limits_passed(const struct key_limits *limits, const struct key_limits *used,
                                 const struct key_limits *source);
const char *key_limits_explain(const struct key_limits *limits, const struct key_limits *used,
                               enum key_limit passed, char text[static KEY_LIMITS_TEXT_SIZE]);
