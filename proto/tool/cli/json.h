/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers as JSON (proto/msgpack/json.h). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/msgpack/json.h"

/* Loops over a JSON array. It declares `element`, and the index `element_at`. If `array` is not an
 * array, the body does not run. */
#define JSON_EACH(element, array)                                                                  \
    for (size_t element##_at = 0, element##_once = 1; element##_once; element##_once = 0)          \
        for (json_t * (element); ((element) = json_array_get(array, element##_at)); element##_at++)

/* Converts MessagePack from libshoal to JSON, as packed_json does. */
json_t *json_of_packed(struct shoal_bytes packed);

/* Returns the reply as a JSON object. It has the members of the result, or `error` after a failure,
 * and in both cases `node`, `attempts` and `latency_us`. */
json_t *json_of_reply(const struct shoal_reply *reply);

/* Prints the JSON as one line on standard output, and drops the reference. */
void json_print(json_t *json);

/* Returns a new array with the maps of `array`, sorted by the string that each has under `key`. */
json_t *json_sorted(const json_t *array, const char *key);

const char *json_get_string(const json_t *map, const char *key); /* "" if there is none */
json_int_t json_get_number(const json_t *map, const char *key);  /* 0 if there is none */
bool json_get_bool(const json_t *map, const char *key);
bool json_has_string(const json_t *map, const char *key, const char *text);
