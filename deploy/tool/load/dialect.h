/* SPDX-License-Identifier: Apache-2.0
 *
 * How the file of `shoal load` is written: decided from the flags, its name and its first lines. */
#pragma once

#include "deploy/tool/cli/arguments.h"
#include "deploy/tool/cli/lines.h"

enum format { FORMAT_LINES, FORMAT_KEYS, FORMAT_CSV, FORMAT_TSV, FORMAT_JSONL };

enum { DIALECT_ERROR_SIZE = 256 };

struct dialect {
    enum format format;
    char delimiter;       /* '\n': rows have one column */
    char rival;           /* a delimiter that fits the file equally well; 0: none */
    unsigned long column; /* of the key, from 1; 0: `key_name` names it */
    const char *key_name; /* a column of the header, or a member of JSON objects */
    bool header;
    bool spread; /* JSON objects are in an array, or span lines */
};

/* Takes no line from `lines`, except Excel's "sep=;". */
MUST_CHECK bool dialect_choose(const struct arguments *arguments, struct lines *lines,
                               struct dialect *ret_dialect,
                               char ret_error[static DIALECT_ERROR_SIZE]);

/* The first lines of the file; a view until `lines` is used again. */
struct bytes dialect_sample(struct lines *lines);

const char *dialect_format_name(enum format format);

/* As --delimiter takes it. */
struct delimiter_name {
    char text[sizeof("\\t")];
};
struct delimiter_name dialect_delimiter_name(char delimiter);
