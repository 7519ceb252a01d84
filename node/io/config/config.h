/* SPDX-License-Identifier: Apache-2.0
 *
 * The daemon's settings: flag over SHOAL_* variable over file over default. Each is kept with its
 * origin. Pure but for what it is given.
 *
 * Errors name where, which setting, the value and what is allowed. Unknown keys and flags are
 * errors; unknown SHOAL_* variables are warnings, and those that Kubernetes injects for a service
 * called shoal (SHOAL_PORT, SHOAL_SERVICE_HOST, ...) are neither used nor mentioned. */
#pragma once

#include "node/env/settings.h"
#include "node/io/config/auth_file.h"
#include "node/node.h"

enum {
    CONFIG_ERROR_SIZE = 4096, /* a line for each error, as far as there is room */
    CONFIG_ORIGIN_SIZE = 256,
    CONFIG_LINE_SIZE_MAX = 190,   /* libinih silently cuts longer lines */
    CONFIG_SECTION_SIZE_MAX = 48, /* and longer names of sections */
};

enum config_outcome { CONFIG_E_INVALID = 1 };

/* A later rank overrides an earlier one. */
enum config_rank { CONFIG_DEFAULT, CONFIG_FILE, CONFIG_VARIABLE, CONFIG_FLAG };

struct config_origin {
    enum config_rank rank;
    char text[CONFIG_ORIGIN_SIZE]; /* "default", "FILE:LINE", "SHOAL_NAME", "--name" */
};

struct config {
    struct node_config node; /* only the settings are filled in; owns the texts and the buckets */
    struct config_origin origins[SETTINGS_MAX]; /* in the order of the table */
    struct buffer warnings;                     /* lines, each ended by '\n' */
};

/* The actions of the command line. */
enum config_action {
    ACTION_RUN = 0,
    ACTION_HELP,
    ACTION_VERSION,
    ACTION_PRINT_CONFIG,
    ACTION_MAKE_KEY, /* argument: the file to make */
    ACTION_MAKE_TOKEN,
    ACTION_CHECK, /* argument: a stopped node's data directory */
};

struct config_arguments {
    enum config_action action;
    const char *argument;
    const char *config_file; /* NULL: none */
    struct auth_file_order token;
    bool trust_store; /* no setting, so that no file or variable makes it permanent */
    struct {
        bool wanted, until_eof;
        const char *port;      /* NULL: the default */
        const char *http_port; /* NULL: no gateway */
    } throwaway;
};

/* Fills in the defaults; `host_name` is the default of `name`. */
void config_init(struct config *config, const char *host_name);

/* Each gives 0, or CONFIG_E_INVALID with a line for each thing that is wrong. Call them in any
 * order. */
MUST_CHECK int config_read_text(struct config *config, const char *path, const char *text,
                                char ret_error[static CONFIG_ERROR_SIZE]);
MUST_CHECK int config_read_variables(struct config *config, char *const *variables,
                                     char ret_error[static CONFIG_ERROR_SIZE]);
MUST_CHECK int config_read_flags(struct config *config, int count, char *const *arguments,
                                 char ret_error[static CONFIG_ERROR_SIZE]);

/* Reads the flags that are not settings. It only checks that the others are known. */
MUST_CHECK int config_read_arguments(struct config_arguments *ret_arguments, int count,
                                     char *const *arguments,
                                     char ret_error[static CONFIG_ERROR_SIZE]);

/* Whether the setting was left at its default. */
bool config_is_default(const struct config *config, const char *key);

/* Checks that the settings fit together; call it last. Warns of settings that have no effect. */
MUST_CHECK int config_check(struct config *config, char ret_error[static CONFIG_ERROR_SIZE]);

/* Whether the names of nodes, zone and cluster are free of lookalikes (lookalike.h). */
MUST_CHECK int config_check_names(const struct config *config,
                                  char ret_error[static CONFIG_ERROR_SIZE]);

/* The set of the settings that `file` sets, and to which `all` gives another value. */
uint64_t config_overridden(const struct config *file, const struct config *all);
/* The settings that differ in `fresh`, and that only a start can change. */
uint64_t config_needs_restart(const struct config *config, const struct config *fresh);
/* Exchanges the live settings and the buckets of the two. Sets `applied` and `needs_restart`. */
void config_take_live(struct config *config, struct config *fresh, struct reload_report *report);

/* Appends each setting with its value and origin, in the form of a configuration file. */
void config_print(const struct config *config, struct buffer *text);
/* Appends the flags and their meanings. */
void config_help(struct buffer *text);
void config_fini(struct config *config);
