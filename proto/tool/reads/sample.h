/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a sample of a bucket's values, and finds out what they have in a field. An index cannot
 * tell that, because it counts missing fields and all types alike. The sample is the first page of
 * a listing for each kind of key. Listings follow the ring, so it does not depend on the keys'
 * names. */
#pragma once

#include "proto/model/terms.h"
#include "proto/tool/cli/tool.h"

enum { SAMPLE_MS = 200 };

enum sample_size { SAMPLE_SMALL = 10, SAMPLE_FULL = 1000 }; /* the most keys of each kind */

struct values {
    const struct bytes *at;
    size_t count;
};

struct sample {
    struct values all, plain, registers; /* each sibling is a value of its own */
    bool is_whole;                       /* the bucket has no other values */
    struct shoal_reply replies[2];
    struct buffer views;
};

/* Returns false, and prints nothing, if a listing is refused or takes longer than SAMPLE_MS.
 * `ret_sample` must be all zeroes, and needs sample_fini either way. */
MUST_CHECK bool sample_take(const struct tool *tool, struct shoal_bytes bucket,
                            enum sample_size size, struct sample *ret_sample);
void sample_fini(struct sample *sample); /* leaves it all zeroes */

size_t sample_count_objects(struct values values);

enum field_type {
    FIELD_STRING,
    FIELD_NUMBER,
    FIELD_BOOLEAN,
    FIELD_ARRAY, /* only for a field without the mark [] */
    FIELD_OTHER,
    FIELD_MISSING, /* or null, as in a query */
    FIELD_TYPES
};

const char *field_type_name(enum field_type type);
enum field_type field_type_of(enum term_tag tag);

/* How many JSON objects have each type in a field, as an index sees it. A marked array counts once
 * for each type among its elements. */
struct field_types {
    size_t of[FIELD_TYPES];
    bool is_never_set; /* all objects have only FIELD_MISSING */
};

struct field_types sample_count_types(struct values values, struct bytes path, bool is_marked);

enum field_search { FIELD_NOT_FOUND, FIELD_FOUND, FIELD_FOUND_SIMILAR };

/* Searches the names in the values for a path, and also finds one that is null everywhere. If there
 * is only a similar field, `ret_similar` gets it, written as in a declaration. */
enum field_search sample_search_field(struct values values, struct bytes path,
                                      char ret_similar[static INDEX_FIELD_SIZE_MAX + 1]);
