/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains the errors that a limit of the system causes. Their own texts, such as "Resource
 * temporarily unavailable", say neither which limit was reached nor how to raise it. */
#pragma once

struct limit_advice {
    char text[320];
};

/* The remedy for EMFILE or ENFILE. */
const char *system_limit_files_remedy(int error);

/* The remedy for memory that the system has refused. It allocates nothing. */
struct limit_advice system_limit_memory_remedy(void);

/* Returns the text of an errno, followed by the remedy if open files or memory have run out. */
struct limit_advice system_limit_explain(int error);

/* The same for an errno of pthread_create or fork. Call it at once, because it tests whether there
 * is memory for a thread. */
struct limit_advice system_limit_explain_thread(int error);

/* Returns EMFILE or ENFILE if the process cannot open `count` more files, and otherwise 0. */
int system_limit_try_files(unsigned count);
