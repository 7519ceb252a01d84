/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the title rows that spreadsheets and reports put above the header of a table. */
#pragma once

#include "proto/base/bytes.h"

enum { TITLES_ROWS = 24 }; /* only so many rows at the top of a file are examined */

/* What kinds of cells one row has. All zeroes at first. */
struct row_shape {
    unsigned long filled;
    uint64_t numbers; /* a bit for each of the first 64 columns */
    bool first_is_empty;
    bool has_usual_name; /* such as "id" */
    bool has_key_name;   /* the one of --key */
};

void row_shape_add(struct row_shape *shape, unsigned long column, struct bytes cell);

struct titles {
    unsigned count; /* of rows at the top that are too sparse for a header */
    bool certain;   /* the next row is clearly a header */
};

/* Whether the cell is a word such as "total", as in the last row of a report. */
bool titles_names_total(struct bytes cell);

/* `named`: --key gives the name of a column. */
struct titles titles_find(const struct row_shape *rows, unsigned count, bool named);
