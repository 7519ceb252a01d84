/* SPDX-License-Identifier: Apache-2.0
 *
 * The lines of a text file as editors and spreadsheets save it. The file is converted to UTF-8 from
 * the encoding that its byte order mark or the caller names. If the caller names none, its bytes
 * pass unchanged, unless the mark is that of UTF-16 or UTF-32. Byte order marks are dropped. Lines
 * end in LF or CRLF, or in CR if the file has no LF. */
#pragma once

#include "proto/base/bytes.h"

#include <iconv.h>
#include <stdio.h>

enum { LINE_SIZE_MAX = 9 << 20, LONG_LINE_SIZE_MAX = 100 << 20 };

/* The caller sets `file`, `long_lines` and `encoding`, and zeroes the rest. */
struct lines {
    FILE *file;
    bool long_lines; /* Allows lines of up to LONG_LINE_SIZE_MAX bytes instead of LINE_SIZE_MAX. */
    const char *encoding; /* a name for iconv, which a byte order mark replaces, or NULL */
    iconv_t converter;    /* NULL if the bytes pass unchanged */
    uint64_t read;        /* counts the bytes that were read from the file */
    struct buffer raw;    /* bytes that were read, but not yet converted */
    struct buffer text;   /* the converted text */
    size_t at;            /* where the next line starts in `text` */
    uint64_t number;      /* the number of the last line returned, counting from 1 */
    /* The bytes of the file up to the end of that line. If it is converted, this is an estimate. */
    uint64_t consumed;
    char line_end;
    bool ended;
    bool marked;       /* the file's first bytes say what it is, as a byte order mark does */
    bool unended;      /* the last line returned had no line end */
    bool undecodable;  /* the error is that the file does not have its encoding */
    const char *error; /* why reading stopped early */
    char error_text[128];
};

/* Reads the next line, without its line end. The line is valid until the next call. Returns false
 * at the end of the file, or after a failure, which sets `lines->error`. */
MUST_CHECK bool lines_next(struct lines *lines, struct bytes *ret_line);

/* Returns the text from the next line on, without consuming it. It has at least `size` bytes unless
 * the file ends first, and is valid until the next call. */
struct bytes lines_peek(struct lines *lines, size_t size);

/* Skips `size` bytes of the text that lines_peek has returned, and counts their line ends. */
void lines_skip(struct lines *lines, size_t size);

/* Whether lines_next can return a line without reading from the file. */
bool lines_ready(const struct lines *lines);

/* Returns the size of a file that was just opened, or 0 if it has none, like a pipe. */
uint64_t lines_file_size(FILE *file);

void lines_fini(struct lines *lines); /* leaves the file open */

/* Removes the blanks at both ends, including the invisible ones that copying from a page adds. */
struct bytes line_trim(struct bytes line);
/* Removes leading byte order marks, which lines_peek leaves in the text. */
void line_drop_marks(struct bytes *line);
/* Whether the line is a Markdown code fence. Text that was copied from a web page or a chat may be
 * enclosed in such lines. */
bool line_is_fence(struct bytes line);
