/* SPDX-License-Identifier: Apache-2.0
 *
 * The command line of `shoal`: one table of commands and one of flags say what there is, what
 * each takes and what --help shows. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_scan.h"
#include "proto/client/shoal_types.h"
#include "proto/client/shoal_watch.h"
#include "proto/gateway/settings.h"

enum command {
    COMMAND_NONE,
#define COMMAND(id, ...) COMMAND_##id,
#include "deploy/tool/cli/command_table.h"
};

enum exit_code {
    TOOL_OK = 0,
    TOOL_NOT_FOUND = 1,
    TOOL_ERROR = 2,
    TOOL_SIBLINGS = 3,
    TOOL_INCOMPLETE = 3, /* a backup lacks damaged keys; a reload needs a restart */
    TOOL_CONFLICT = 4,
    /* `shoal lock` passes on its command's exit code, so its own are those that few programs use.
     */
    TOOL_LOCK_BUSY = 123,
    TOOL_LOCK_LOST = 124,
    TOOL_LOCK_ERROR = 125,
};

struct integer_flag {
    bool given;
    int64_t value;
};

struct arguments {
    enum command command;
    const char **positional; /* optional arguments that were not given are NULL */
    unsigned positional_count;

    const char *nodes[SHOAL_NODES_MAX];
    unsigned node_count;
    bool nodes_from_variable; /* SHOAL_NODES has named them, and not --node */
    bool json, verbose, no_route, help, version;
    const char *region, *failover, *zone; /* NULL: not given */
    bool tls;
    struct shoal_tls tls_settings;

    struct shoal_options options;
    uint64_t after_us;
    struct buffer context; /* of --context, decoded; `options` looks into it */
    bool sibling;          /* put: no overwrite */
    const char *value, *file, *token_file;

    struct gateway_settings gateway;

    bool reset; /* map add */

    bool if_absent, if_exists, keep_ttl; /* register */
    struct integer_flag if_match, min, max;

    struct integer_flag wait_ms; /* lock, watch */
    const char *holder;
    char *const *program; /* lock: the program and its arguments, with NULL at the end */

    const char *format, *delimiter, *key; /* load; NULL: not given */
    bool header;

    const char *prefix; /* list, drop, export */
    bool count, registers;
    uint64_t retry_seconds;

    const char *encryption_key_file, *keep; /* backups */
    const char *copy, *verify_every;
    uint64_t copy_seconds, repeat_seconds; /* 0: not given */
    uint64_t deleted_backup;               /* its number; 0: not given */
    bool verify;
    const char *at, *as; /* restore */
    bool exact, diff, yes;
    const char *backup; /* get, list, export: the directory to read in place of the cluster */

    const char *after, *before; /* scan */
    const char *cursor_file;    /* follow */
    bool reverse, from_now, print_cursor;
    uint64_t limit; /* 0: none */

    /* They limit a run of bench. Other commands wait for at most `seconds`. */
    uint64_t seconds, requests;
    uint64_t depth; /* 0: not given */
    uint64_t connections, rate, keys, value_size, get_percent;
    uint64_t batch; /* bench: requests that are submitted together; 0: no batches */
    const char *bucket, *mode, *pace;
    uint64_t copies; /* region add; 0: not given */
    bool runs, wait, watch, plan, force, lost;
};

/* Fills `arguments` from the command line and the value of SHOAL_NODES (NULL: unset). False: a
 * sentence about what is wrong was printed. `arguments` is for arguments_fini either way. */
MUST_CHECK bool arguments_parse(struct arguments *arguments, int argc, char *const *argv,
                                const char *nodes);
void arguments_fini(struct arguments *arguments);

/* Whether a put's value is given in exactly one form. As an argument it has the index `at`. */
bool arguments_have_one_value(const struct arguments *arguments, unsigned at);
#define ARGUMENTS_VALUE_FORMS                                                                      \
    "as an argument, as '-' for standard input, with --value or with --file"

/* False: the text is no decimal integer of 64 bits. */
MUST_CHECK bool arguments_integer(const char *text, int64_t *ret_number);

/* Prints the help of one command, or with COMMAND_NONE the overview. */
void arguments_help(enum command command);
