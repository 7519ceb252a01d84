/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations that only the files of this folder use. */
#pragma once

#include "node/io/config/config.h"

extern const char *const config_level_names[]; /* by enum log_level */

/* Where a value comes from. */
struct source {
    enum config_rank rank;
    const char *text;
};

const char *setting_suggest(const char *key); /* the closest key, or NULL */

/* Sets a value, or adds to a list, unless a higher rank has set it. */
int config_set(struct config *config, const struct setting *setting, const char *written,
               const struct source *source, char *errors);

/* Whether a section [bucket NAME] takes this key. */
bool config_is_bucket_key(const char *key);
/* Applies one line of a section [bucket NAME]. */
int config_set_bucket(struct config *config, const char *section, const char *key, const char *text,
                      const struct source *source, char *errors);

/* Warns that a setting or a variable has no effect. */
void config_warn(struct config *config, const char *what, const char *why);

/* Appends the bucket's lines. */
void config_print_bucket(const struct node_bucket *bucket, struct buffer *text);

/* Appends a line to `errors`, if there is room for it. */
__attribute__((format(printf, 2, 3))) int config_invalid(char *errors, const char *format, ...);
