/* SPDX-License-Identifier: Apache-2.0
 *
 * The JSON documents of runs with --queries, and which queries they match. A *document* is a number
 * that chooses the fields `status`, `meta.rank` and `tags` from tables. The tables also say how the
 * scalars compare, so this model parses no JSON, and shares nothing with proto/model/terms.c. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"

enum {
    DOCUMENTS_MAX = 1000000,
    DOCUMENT_PLACES = 32, /* in the order of `meta.rank` */
    DOCUMENT_INDEXES = 4,
    DOCUMENT_FIELDS_MAX = 3,
    INQUIRY_BOUNDS = 5,
};

/* The fields of each index that a bucket may have. A NULL ends a shorter list. Each query fits
 * exactly one of them, and all give their results in the order of `meta.rank`. */
extern const char *const document_indexes[DOCUMENT_INDEXES][DOCUMENT_FIELDS_MAX];

/* What a query asks for. Each number is a row of a table, and 0 stands for no condition. */
struct inquiry {
    unsigned status, tag, rank;
    unsigned bounds[INQUIRY_BOUNDS];
    bool ordered; /* it names `order_by` */
};

/* All `steady` documents have the same status. */
unsigned document_draw(struct prng *prng, bool steady);
/* For scenarios: a document with the status "open" or "done", and a rank from 0 to 3. */
unsigned document_of(bool is_open, unsigned rank);
/* Appends the members and the closing brace to an object that has a member already. */
void document_finish(unsigned document, struct buffer *json);
/* Documents with a lower place come first in the results. Without `order_by`, long strings come in
 * the order of their digests. */
unsigned document_place(unsigned document, const struct inquiry *inquiry);

struct inquiry inquiry_draw(struct prng *prng);
struct inquiry inquiry_for_open(void);                 /* by rank */
struct inquiry inquiry_for_index(unsigned index);      /* with many results */
unsigned inquiry_index(const struct inquiry *inquiry); /* the one that fits */
void inquiry_write(const struct inquiry *inquiry, struct buffer *json);
bool inquiry_matches(const struct inquiry *inquiry, unsigned document);
/* Whether its range has the strings that an index cannot sort, so that a page may be refused. */
bool inquiry_sorts_long_strings(const struct inquiry *inquiry);
/* The same inquiry, but only for the ranks that are numbers from 0 on. */
struct inquiry inquiry_for_numbers(struct inquiry inquiry);
