/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the file of `shoal load`, each with its key. A row is a line, or several lines if a
 * quoted field contains line breaks. Empty rows, the header and titles above it are left out. */
#pragma once

#include "deploy/tool/backup/export/json_values.h"
#include "deploy/tool/load/dialect.h"
#include "deploy/tool/load/titles.h"

struct row {
    uint64_t line; /* where it starts */
    struct buffer text, key;
    unsigned long columns;
    struct row_shape shape; /* only at the top of the file */
    bool empty;
    char problem[DIALECT_ERROR_SIZE]; /* why it cannot be stored; "" if it can */
};

struct rows {
    struct lines lines;
    struct dialect dialect;
    struct row row;
    struct json_values values;
    bool in_header;
    struct titles titles;
    uint64_t table_line;  /* of the first row below the titles */
    struct buffer header; /* its text */
    /* Counts the rows that repeat the header, as in joined files. They are left out. */
    uint64_t header_repeats;
    char *member;                   /* JSON Lines without --key: `dialect.key_name` points here */
    uint64_t objects;               /* JSON objects read so far */
    size_t inner_count;             /* objects in an array of the first one */
    char inner_path[128];           /* of that array, for jq */
    char error[DIALECT_ERROR_SIZE]; /* see rows_error */
};

void rows_init(struct rows *rows, FILE *file, const struct arguments *arguments);
void rows_fini(struct rows *rows); /* leaves the file open */

/* Valid until the next call. NULL: the file ended, or rows_error. */
const struct row *rows_next(struct rows *rows);

/* Why the rest of the file cannot be read, or NULL. */
const char *rows_error(const struct rows *rows);
