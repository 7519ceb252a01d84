/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the title rows that spreadsheets and reports put above the header of a table. */
#pragma once

#include "proto/base/bytes.h"

enum { TITLES_ROWS = 24 }; /* only so many rows at the top of a file are examined */

/* Describes what kinds of cells one row has. It begins as all zeroes. */
struct row_shape {
    unsigned long filled;
    /* Has a bit for each of the first 64 columns, which is set if the cell is a number. */
    uint64_t numbers;
    bool first_is_empty;
    bool has_usual_name; /* a cell has a common name of a column, such as "id" */
    bool has_key_name;   /* a cell has the name that --key gives */
};

void row_shape_add(struct row_shape *shape, unsigned long column, struct bytes cell);

struct titles {
    unsigned count; /* How many rows at the top look like titles. */
    bool certain;   /* the row after them is clearly a header */
};

/* Whether the cell is a word such as "total", as in the last row of a report. */
bool titles_is_total(struct bytes cell);

/* Finds the titles among the first rows of a file. `named` says that --key gives the name of a
 * column. */
struct titles titles_find(const struct row_shape *rows, unsigned count, bool named);
