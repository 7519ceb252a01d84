/* SPDX-License-Identifier: Apache-2.0
 *
 * The tables behind the command line: commands and flags, in the words that --help shows. */
#pragma once

#include "proto/tool/cli/arguments.h"

enum command_trait {
    /* The command learns the layout, and sends each request to an owner of its key. */
    ROUTES = 1 << 0,
    SIGNED = 1 << 1, /* The command takes negative numbers, so -1 is not a flag. */
    /* Every command accepts --verbose, --json and the connection flags, so that a script can pass
     * the same flags to all. The next three traits decide which of these flags a command's help
     * mentions. */
    VERBOSE = 1 << 2, /* --verbose makes the command say more */
    NO_JSON = 1 << 3, /* --json does not change the command's output */
    OFFLINE = 1 << 4, /* the command needs no cluster */
    /* The command always waits, but accepts --wait as the commands that change members do. */
    WAITS = 1 << 5,
};

struct command_text {
    unsigned traits;
    const char *name;
    const char *arguments; /* as the usage shows them, such as "BUCKET KEY" */
    unsigned min, max;     /* how many arguments the command takes */
    /* The names of the command's flags, separated by spaces. Flags that every command takes are not
     * listed. */
    const char *flags;
    const char *help;    /* a summary of one line */
    const char *example; /* a command line, without "shoal " */
    const char *more;    /* further lines of help, ending with a newline */
};

enum flag_type {
    FLAG_ON,       /* sets a bool to true */
    FLAG_OFF,      /* sets a bool to false */
    FLAG_TEXT,     /* const char *; a word that looks like a flag is not taken for it */
    FLAG_DATA,     /* users' keys and values: any word but a long flag of the command */
    FLAG_LEVEL,    /* enum shoal_consistency */
    FLAG_QUORUM,   /* int32_t */
    FLAG_NUMBER,   /* uint64_t */
    FLAG_NUMBER32, /* uint32_t, or int32_t with a maximum that fits */
    FLAG_INTEGER,  /* struct integer_flag; the value may be negative if the flag's `max` is 0 */
    FLAG_QUERY,    /* struct bytes; a part of a query, which may be neither empty nor repeated */
    FLAG_MISSING,
    FLAG_NUMBER_COLUMN,
    FLAG_NODE,
    FLAG_ACCEPT,
    FLAG_CONTEXT,
    FLAG_REQUEST_ID,
};

struct flag {
    const char *name;
    enum flag_type type;
    size_t offset;     /* where the value is stored in struct arguments */
    uint32_t option;   /* the enum shoal_option that the flag sets, or 0 */
    uint64_t min, max; /* the allowed range of a number */
    const char *value; /* the placeholder in the help, such as "NUMBER" */
    const char *help;  /* a description of one line */
};

extern const struct command_text help_commands[]; /* indexed by enum command */
extern const unsigned help_command_count;
extern const struct flag help_flags[];
extern const unsigned help_flag_count;

/* Whether the command accepts the flag. For COMMAND_NONE, whether every command accepts it. */
bool help_takes(enum command command, const struct flag *flag);
