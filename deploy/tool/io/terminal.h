/* SPDX-License-Identifier: Apache-2.0
 *
 * The tool's standard output and standard error. */
#pragma once

#include "proto/base/base.h"

#include <stdio.h>

/* Replaces stdout and stderr with streams that do two things for every command:
 * - They remember the first failed write, so callers of printf need not check its result.
 * - On a terminal they show control characters and invalid UTF-8 as \xNN, except newline and tab.
 *   The characters that change the direction of text count as control characters.
 * False: the streams cannot be created. */
MUST_CHECK bool terminal_begin(void);

/* Flushes and closes the output. False: some of it was lost; the reason is on standard error. */
MUST_CHECK bool terminal_end(void);

bool terminal_is(FILE *file);    /* `file` is stdout or stderr */
unsigned terminal_columns(void); /* of standard error; 80 if it is no terminal */
void terminal_erase_line(void);  /* of standard error, which must be a terminal */
void terminal_new_page(void);    /* standard output: clears a terminal; else an empty line */

/* Whether the word has no control character, not even a newline or a tab, and is valid UTF-8. */
bool terminal_shows_unchanged(const char *word);
/* Prints one entry of a list or a table. A terminal also shows its newlines and tabs as \xNN, so
 * that it cannot pass for several entries. A file or a pipe gets the exact bytes. */
void terminal_print_cell(const void *data, size_t size);

/* Whether a person can be asked: standard input and standard error are both terminals. */
bool terminal_has_person(void);

int terminal_output_fd(
    void); /* of standard output; poll reports an error when its reader is gone */
/* Waits until `fd` is readable, or for so many milliseconds; -1 stands for none in both. False: the
 * reader of standard output is gone, and terminal_lose_reader was called. */
MUST_CHECK bool terminal_wait_with_reader(int fd, int ms);
/* Waits until the reader has taken all that was flushed into a pipe or a socket. False: as above.
 */
MUST_CHECK bool terminal_drain(void);
/* Does what a write without a reader does: raises SIGPIPE, and else makes terminal_end fail. */
void terminal_lose_reader(void);
