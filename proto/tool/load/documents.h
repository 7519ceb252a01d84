/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a JSON object of each row of a table, for `shoal load --as-json`. */
#pragma once

#include "proto/tool/load/dialect.h"
#include "proto/tool/load/numbers.h"

/* The cells of one row. It begins as all zeroes. */
struct cells {
    struct buffer encoded; /* for each cell: u32 size, text */
    size_t count;
    size_t used; /* the same, without the empty ones at the end */
    size_t size; /* of their text, with a delimiter for each */
};

void cells_add(struct cells *cells, struct bytes cell);
void cells_clear(struct cells *cells); /* keeps the memory */

/* What the numbers have shown so far. Each array has a line for each decimal mark, or 0. */
struct marks {
    uint64_t sure_line[MARK_COUNT]; /* the first in which it cannot be a thousands separator */
    uint64_t
        doubtful_line[MARK_COUNT]; /* the first in which it was read although it might be one */
};

struct column;

/* It begins as all zeroes. */
struct documents {
    struct column *columns;
    size_t count;       /* the header's cells */
    size_t named;       /* the same, without the empty ones at its end */
    bool commas_divide; /* the table's delimiter is the comma. The caller sets it. */
    struct marks marks; /* of all columns of numbers together */
    /* Rows may have this many cells, if those beyond the header are empty. The caller sets it. */
    size_t agreed;
    char why[DIALECT_ERROR_SIZE - sizeof("line 18446744073709551615: ")]; /* after a failure */
};

/* Takes the columns' names from the header, and their types from --number. */
MUST_CHECK bool documents_begin(struct documents *documents, const struct cells *header,
                                const struct arguments *arguments);
void documents_fini(struct documents *documents);

/* Notes which decimal marks a row has. Call it for the first rows before any of them is converted,
 * so that 1,5 in a later row explains 1,234 above it. */
void documents_preview(struct documents *documents, const struct cells *cells, uint64_t line);

enum document_result { DOCUMENT_MADE, DOCUMENT_FAULTY_ROW, DOCUMENT_FAULTY_FILE };

/* Appends the row's object to `json`. */
enum document_result documents_convert(struct documents *documents, const struct cells *cells,
                                       uint64_t line, struct buffer *json);

/* Shows the first names on standard error, because a title or a row of data can pass for a header.
 */
void documents_print_names(const struct documents *documents);

/* Tells on standard error of columns that a query may miss, because they hold numbers as strings
 * or have a special character in their name, and of numbers that may be misread. `key_column`
 * counts from 1. */
void documents_print_advice(const struct documents *documents, size_t key_column);
