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

/* Makes standard error the log of a server: from now on, it neither blocks nor fails. */
void terminal_begin_log(void);

/* Flushes and closes the output. If some of it was lost, this returns false, and prints the reason
 * on standard error if it can. */
MUST_CHECK bool terminal_end(void);

/* Whether `file`, which must be stdout or stderr, goes to a terminal. */
bool terminal_is(FILE *file);
/* Returns the width of the terminal on standard error, or 80 if there is none. */
unsigned terminal_columns(void);
/* Erases the current line of standard error, which must be a terminal. */
void terminal_erase_line(void);
/* Clears the screen if standard output is a terminal, and otherwise prints an empty line. */
void terminal_new_page(void);

/* Whether the word has no control character, not even a newline or a tab, and is valid UTF-8. */
bool terminal_shows_unchanged(const char *word);
/* Prints one entry of a list or a table. A terminal also shows its newlines and tabs as \xNN, so
 * that it cannot pass for several entries. A file or a pipe gets the exact bytes. */
void terminal_print_cell(const void *data, size_t size);

/* Whether a person can be asked: standard input and standard error are both terminals. */
bool terminal_has_person(void);

/* Returns the descriptor of standard output. poll reports an error for it when its reader is
 * gone. */
int terminal_output_fd(void);
/* Waits until `fd` is readable or `ms` milliseconds have passed. Pass -1 for no descriptor or no
 * time limit. If the reader of standard output goes away meanwhile, it calls terminal_lose_reader
 * and returns false. */
MUST_CHECK bool terminal_wait_with_reader(int fd, int ms);
/* If standard output is a pipe or a socket, waits until its reader has taken all flushed output.
 * Returns false if the reader has gone, as terminal_wait_with_reader does. */
MUST_CHECK bool terminal_drain(void);
/* Acts as if a write had found no reader: it raises SIGPIPE. If the process survives that,
 * terminal_end will fail. */
void terminal_lose_reader(void);
