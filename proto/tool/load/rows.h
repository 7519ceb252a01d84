/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the file of `shoal load`, each with its key. A row is a line, or several lines if a
 * quoted field contains line breaks. Empty rows, the header and titles above it are left out. */
#pragma once

#include "proto/tool/backup/export/json_key.h"
#include "proto/tool/backup/export/json_values.h"
#include "proto/tool/load/dialect.h"
#include "proto/tool/load/documents.h"
#include "proto/tool/load/titles.h"

struct row {
    uint64_t line; /* the number of the line on which the row starts */
    struct buffer text, key;
    struct bytes value; /* what is stored: `text`, or with --as-json the row's object */
    struct cells cells; /* is filled only with --as-json */
    unsigned long columns;
    unsigned long used;     /* the same, without the empty ones at the end */
    struct row_shape shape; /* is filled only for the rows at the top of the file */
    bool empty;
    bool tab_below;   /* a field has a line break, and a tab behind that */
    bool opens_quote; /* a cell begins with a quote which was read as text */
    bool may_escape;  /* a cell up to the key ends with a backslash, which may escape its quote */
    char problem[DIALECT_ERROR_SIZE]; /* why the row cannot be stored, or "" */
};

struct rows {
    struct lines lines;
    struct dialect dialect;
    struct row row;
    struct json_values values;
    struct documents documents;
    struct buffer document; /* the object of the current row */
    bool in_header;
    struct titles titles;
    uint64_t table_line;          /* The line number of the first row below the titles. */
    struct buffer header;         /* the text of the header row */
    unsigned long header_columns; /* its cells, also those without a name */
    /* The cells of a whole row: as many as the header names, or else as the narrowest row so far
     * has. It is 0 while that is unknown. */
    unsigned long width;
    bool multiline; /* --multiline was given */
    /* Counts the rows that repeat the header, as in joined files. They are left out. */
    uint64_t header_repeats;
    /* The name of the key's member, if it was guessed for JSON Lines without --key.
     * `dialect.key_name` then points to it. */
    char *member;
    uint64_t objects;     /* JSON objects read so far */
    uint64_t object_line; /* where the last of them began */
    bool in_array;        /* the first of them is an element of an array */
    bool may_wrap;        /* the first of them may be no row, but an object around the rows */
    /* The number of rows that the first JSON object seems to contain. */
    size_t inner_count;
    char inner_path[JSON_KEY_PATH_SIZE]; /* the path of those rows, in the syntax of jq */
    char error[DIALECT_ERROR_SIZE];      /* see rows_error */
};

void rows_init(struct rows *rows, FILE *file, const struct arguments *arguments);
void rows_fini(struct rows *rows); /* leaves the file open */

/* Returns the next row, which is valid until the next call. Returns NULL at the end of the file, or
 * after a failure, which rows_error then describes. */
const struct row *rows_next(struct rows *rows);

/* Returns why the rest of the file cannot be read, or NULL if nothing has failed. */
const char *rows_error(const struct rows *rows);
