/* SPDX-License-Identifier: Apache-2.0
 *
 * MessagePack as JSON. Byte arrays become base64; so do strings that are not UTF-8. Ids and
 * digests, which are 64-bit numbers to compare and not to count with, become 16 hexadecimal digits.
 */
#pragma once

#include "proto/base/bytes.h"

#include <jansson.h>

/* Converts one MessagePack value to JSON. The caller owns the result, which is never NULL.
 * Malformed input gives JSON's null. */
json_t *packed_json(struct bytes packed);

json_t *json_bytes(struct bytes bytes); /* base64 */
json_t *json_text(struct bytes text);   /* a string if it is UTF-8, else base64 */
