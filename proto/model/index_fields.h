/* SPDX-License-Identifier: Apache-2.0
 *
 * The fields of a secondary index. A field is a path into a JSON object, such as `address.city`.
 * With the mark `[]`, as in `tags[]` or `items[].sku`, the path also leads through arrays. A
 * backslash takes the special meaning from a `.`, `[`, `]` or `\` that follows it.
 *
 * It does not matter which name has the mark, so the *normal form* of a field has it at the end:
 * `items.sku[]`. The list of an index's fields is encoded as follows, and names the index within
 * its bucket:
 *
 *     the version of the rules for terms u8 | for each field: u8 size, normal form */
#pragma once

#include "proto/base/bytes.h"

/* Raise this if terms.h ever gives a value other terms. Stored indexes keep their rules. */
constexpr int INDEX_RULES = 1;
constexpr int INDEX_FIELDS_MAX = 3;
constexpr int INDEX_PATH_SIZE_MAX = 80; /* not counting the mark */
constexpr int INDEX_PATH_NAMES_MAX = 8;
constexpr int INDEX_FIELD_SIZE_MAX = INDEX_PATH_SIZE_MAX + 2;
constexpr int INDEX_FIELDS_SIZE_MAX = 1 + INDEX_FIELDS_MAX * (1 + INDEX_FIELD_SIZE_MAX);

struct index_field {
    struct bytes text; /* the normal form */
    struct bytes path; /* the same without the mark */
    bool is_array;
};

/* The functions that return a `const char *` return NULL, or a sentence that names the fault. */

/* Reads a field as a user has written it. The result points into `room`. */
const char *index_field_parse(struct bytes text, uint8_t room[static INDEX_FIELD_SIZE_MAX],
                              struct index_field *ret_field);
/* Adds a field, as a user has written it, to an encoded list. The list begins as an empty buffer.
 */
const char *index_fields_add(struct buffer *fields, struct bytes text);

/* Checks an encoded list that has come from the network or the disk. */
bool index_fields_are_valid(struct bytes fields);
/* Decodes a valid list, and returns the number of its fields. They point into `fields`. */
unsigned index_fields_decode(struct bytes fields,
                             struct index_field ret_at[static INDEX_FIELDS_MAX]);

/* Takes the first name from a path that is not empty. The result points into `room`. */
struct bytes index_path_take_name(struct bytes *path, uint8_t room[static INDEX_PATH_SIZE_MAX]);
