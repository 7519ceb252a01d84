/* SPDX-License-Identifier: Apache-2.0
 *
 * The command line of `shoal`: one table of commands and one of flags say what there is, what
 * each takes and what --help shows. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"
#include "proto/client/shoal_index.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_scan.h"
#include "proto/client/shoal_types.h"
#include "proto/client/shoal_watch.h"
#include "proto/gateway/settings.h"
#include "proto/model/index_fields.h"
#include "proto/model/query_parts.h"

enum command {
    COMMAND_NONE,
#define COMMAND(id, ...) COMMAND_##id,
#include "proto/tool/cli/command_table.h"
};

enum exit_code {
    TOOL_OK = 0,
    TOOL_NOT_FOUND = 1,
    TOOL_ERROR = 2,
    TOOL_SIBLINGS = 3,
    /* A backup lacks damaged keys, a reloaded setting needs a restart, or other work is only partly
     * done. */
    TOOL_INCOMPLETE = 3,
    TOOL_CONFLICT = 4,
    /* `shoal lock` passes on the exit code of its command. So for its own failures it uses codes
     * that few programs use. */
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
    bool has_dashes; /* "--" has ended the flags */

    const char *nodes[SHOAL_NODES_MAX];
    unsigned node_count;
    bool nodes_from_variable; /* The nodes come from SHOAL_NODES, and not from --node. */
    bool json, verbose, no_route, help, version;
    const char *region, *failover, *zone; /* NULL if not given */
    bool tls;
    struct shoal_tls tls_settings;

    struct shoal_options options;
    uint64_t after_us;
    struct buffer context; /* The decoded value of --context. `options.context` points into it. */
    bool sibling;          /* --sibling: a put does not overwrite */
    const char *value, *file, *token_file;

    struct gateway_settings gateway;

    bool reset; /* for `map add` */

    bool if_absent, if_exists, keep_ttl; /* for `register` */
    struct integer_flag if_match, min, max;

    struct integer_flag wait_ms; /* for `lock`, `watch` and `follow` */
    const char *holder;
    char *const *program; /* For `lock`: the program to run and its arguments, ending with NULL. */

    const char *format, *encoding, *delimiter, *key; /* for `load`; NULL if not given */
    bool header, as_json, keep_last, multiline;
    const char **numbers; /* the columns that --number names */
    unsigned number_count;

    const char *prefix; /* for commands that work on a whole bucket */
    bool count, registers;
    uint64_t retry_seconds;

    const char *encryption_key_file, *keep; /* for `backup` and `backups` */
    const char *copy, *verify_every;
    uint64_t copy_seconds, repeat_seconds; /* 0 if not given */
    uint64_t deleted_backup;               /* The number of the backup that --delete names, or 0. */
    bool verify;
    const char *at, *as; /* for `restore` */
    bool exact, diff, yes, mix_registers;
    /* With --backup, `get`, `list` and `export` read this directory instead of the cluster. */
    const char *backup;

    const char *after, *before; /* for `scan` */
    const char *cursor_file;    /* for `follow` */
    bool reverse, from_now, print_cursor;
    uint64_t limit; /* 0 means no limit */

    struct query_parts query; /* For `scan`. `query.missing` points to `missing`. */
    struct bytes missing[INDEX_FIELDS_MAX];
    struct bytes query_cursor; /* `data` is NULL if it is not given */
    bool drop;                 /* for `index` */

    /* `bench` stops after so many seconds or requests. Other commands wait for at most
     * `seconds`. */
    uint64_t seconds, requests;
    uint64_t depth; /* 0 if not given */
    uint64_t connections, rate, keys, value_size, get_percent;
    uint64_t batch; /* How many requests `bench` submits together, or 0 for no batches. */
    const char *bucket, *mode, *pace;
    uint64_t copies;          /* for `region add`; 0 if not given */
    const char *accepted[64]; /* for `doctor` and `gateway`: the names of checks */
    unsigned accepted_count;
    bool runs, wait, watch, plan, force, lost;
};

/* Fills `arguments` from the command line. `nodes` is the value of SHOAL_NODES, or NULL if that is
 * unset. On failure, it prints what is wrong and returns false. Call arguments_fini in either
 * case. */
MUST_CHECK bool arguments_parse(struct arguments *arguments, int argc, char *const *argv,
                                const char *nodes);
void arguments_fini(struct arguments *arguments);

/* Whether the value of a put is given in exactly one way: as the positional argument with the index
 * `at`, with --value, or with --file. */
bool arguments_have_one_value(const struct arguments *arguments, unsigned at);
#define ARGUMENTS_VALUE_FORMS                                                                      \
    "as an argument, as '-' for standard input, with --value or with --file"

/* Returns false unless the text is a decimal integer that fits into 64 bits. */
MUST_CHECK bool arguments_integer(const char *text, int64_t *ret_number);

/* Prints the help of one command, or with COMMAND_NONE the overview. */
void arguments_help(enum command command);
