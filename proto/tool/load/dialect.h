/* SPDX-License-Identifier: Apache-2.0
 *
 * How the file of `shoal load` is written: decided from the flags, its name and its first lines. */
#pragma once

#include "proto/tool/cli/arguments.h"
#include "proto/tool/cli/lines.h"

enum format { FORMAT_LINES, FORMAT_KEYS, FORMAT_CSV, FORMAT_TSV, FORMAT_JSONL };

enum { DIALECT_ERROR_SIZE = 320 };

struct dialect {
    enum format format;
    char delimiter; /* is '\n' if the rows have only one column */
    char rival;     /* another delimiter that fits the file equally well, or 0 */
    /* For CSV and TSV: the delimiter if quotes were text. A stray quote may hide it from the guess.
     */
    char plain_delimiter;
    /* With `--format lines` alone: the delimiter that most rows have in place of ';', or 0. */
    char overlooked;
    /* The key's column, counted from 1. It is 0 if only `key_name` is known. */
    unsigned long column;
    const char *key_name; /* a column of the header, or a member of JSON objects */
    bool assumed;         /* the format is `lines` only because nothing has called for another */
    bool header;
    bool as_json;     /* the rows are those of a table, and are stored as JSON objects */
    bool spread;      /* JSON objects are in an array, or span lines */
    bool named_lines; /* the file's name says that it has JSON Lines, not one JSON document */
};

/* Decides the dialect. It only peeks at `lines`, except that it consumes Excel's first line
 * "sep=;", and comments above JSON. */
MUST_CHECK bool dialect_choose(const struct arguments *arguments, struct lines *lines,
                               struct dialect *ret_dialect,
                               char ret_error[static DIALECT_ERROR_SIZE]);

/* Returns the first lines of the file without consuming them. They are valid until `lines` is used
 * again. */
struct bytes dialect_sample(struct lines *lines);

const char *dialect_format_name(enum format format);

/* A delimiter, spelled as --delimiter takes it. */
struct delimiter_name {
    char text[sizeof("\\t")];
};
struct delimiter_name dialect_delimiter_name(char delimiter);
