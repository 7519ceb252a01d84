/* SPDX-License-Identifier: Apache-2.0
 *
 * The lines of a text file as editors and spreadsheets save it. UTF-16 is converted to UTF-8; other
 * bytes pass unchanged. Byte order marks are dropped. Lines end in LF or CRLF, or in CR if the file
 * has no LF. */
#pragma once

#include "proto/base/bytes.h"

#include <stdio.h>

enum { LINE_SIZE_MAX = 9 << 20, LONG_LINE_SIZE_MAX = 100 << 20 };

enum lines_encoding { LINES_UNREAD, LINES_BYTES, LINES_UTF16_LE, LINES_UTF16_BE };

/* To begin, set `file` and `long_lines`, and zero the rest. */
struct lines {
    FILE *file;
    bool long_lines; /* up to LONG_LINE_SIZE_MAX */
    enum lines_encoding encoding;
    struct buffer raw;  /* read, and not yet converted */
    struct buffer text; /* converted */
    size_t at;          /* where the next line starts in `text` */
    uint64_t number;    /* of the last line returned, from 1 */
    uint64_t consumed;  /* bytes of the file up to that line's end; an estimate for UTF-16 */
    char line_end;
    bool ended;
    const char *error; /* why reading stopped early */
};

/* The next line, without its end; a view until the next call. False: the file ended, or `error`. */
MUST_CHECK bool lines_next(struct lines *lines, struct bytes *ret_line);

/* The text from the next line on: at least `size` bytes, if there are so many. A view, likewise. */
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
void line_drop_marks(struct bytes *line); /* leading byte order marks, which lines_peek keeps */
/* Markdown's code fence. Text that was copied from a page or a chat may stand between two. */
bool line_is_fence(struct bytes line);
