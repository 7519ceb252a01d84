/* SPDX-License-Identifier: Apache-2.0
 *
 * The key of a JSON object for `shoal load`. */
#pragma once

#include "proto/base/bytes.h"

#include <jansson.h>

const char *json_key_default_name(json_t *object); /* lives as long as the object */

/* The member of this name. Dots lead into nested objects and arrays, as in "user.id" or "tags.0",
 * unless a member has them in its name. NULL: there is none. */
json_t *json_key_find(json_t *object, const char *name);

/* Appends a string, an integer, or the value in one of MongoDB's wrappers, such as {"$oid": ...}.
 * False: it is none of these. */
MUST_CHECK bool json_key_append(json_t *member, struct buffer *key);

/* Finds the longest array of objects among the members, or those of a member, and writes its path
 * as jq takes it: .features, .hits.hits. Returns its length; 0: there is none. */
size_t json_key_find_rows(json_t *object, char *ret_path, size_t path_size);
