/* SPDX-License-Identifier: Apache-2.0
 *
 * The key of a JSON object for `shoal load`. */
#pragma once

#include "proto/base/bytes.h"

#include <jansson.h>

/* Returns the name of the member to use as the key: "key", "id" or "_id", or else the first member.
 * The name is valid as long as the object is. */
const char *json_key_default_name(json_t *object);

/* Whether the object contains an array or an object, and has none of those three members. */
bool json_key_may_be_wrapper(json_t *object);

/* Returns the member of this name, or NULL. Dots lead into nested objects and arrays, as in
 * "user.id" or "tags.0", unless a member has them in its own name. */
json_t *json_key_find(json_t *object, const char *name);

/* Appends the member's value to `key`. It must be a string, an integer, or one of MongoDB's
 * wrappers, such as {"$oid": ...}. Returns false for anything else. */
MUST_CHECK bool json_key_append(json_t *member, struct buffer *key);

enum { JSON_KEY_PATH_SIZE = 128 };

/* Finds the member, at any depth of `object`, that holds the most rows. Writes its path in the
 * syntax of jq, such as .features or .hits.hits. Returns the number of its rows, or 0 if no member
 * has any. */
size_t json_key_find_rows(json_t *object, char ret_path[static JSON_KEY_PATH_SIZE]);
