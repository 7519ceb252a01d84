/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations that only the files of this folder use. */
#pragma once

#include "node/io/config/config.h"

/* The names of the log levels, indexed by enum log_level. */
extern const char *const config_level_names[];

/* Where a value comes from. */
struct source {
    enum config_rank rank;
    const char *text;
};

/* Returns the name of the setting that is most similar to a misspelt `key`, or NULL if none is
 * close. */
const char *setting_suggest(const char *key);

/* Parses a value and stores it, or adds it to a list. A valid value is ignored if a source of
 * higher rank has set this setting. */
int config_set(struct config *config, const struct setting *setting, const char *written,
               const struct source *source, char *errors);

/* Whether a section [bucket NAME] takes this key. */
bool config_is_bucket_key(const char *key);
/* Applies one line of a section [bucket NAME]. */
int config_set_bucket(struct config *config, const char *section, const char *key, const char *text,
                      const struct source *source, char *errors);

/* Warns that a setting or a variable has no effect. */
void config_warn(struct config *config, const char *what, const char *why);

/* Appends the bucket's settings as lines of a configuration file. */
void config_print_bucket(const struct node_bucket *bucket, struct buffer *text);

/* Appends a line to `errors` if there is room for it, and returns CONFIG_E_INVALID. */
__attribute__((format(printf, 2, 3))) int config_add_error(char *errors, const char *format, ...);
