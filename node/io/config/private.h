/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files that make up the configuration share: config.c, sources.c and
 * bucket.c. */
#pragma once

#include "node/io/config/config.h"

enum setting_kind {
    SETTING_TEXT = 1,
    SETTING_HOST_PORT,
    SETTING_NAMES,      /* list */
    SETTING_HOST_PORTS, /* list */
    SETTING_NUMBER,
    SETTING_SIZE,
    SETTING_DURATION,
    SETTING_PERCENT,
    SETTING_BOOLEAN,
    SETTING_LEVEL,
};

struct setting {
    const char *key;
    enum setting_kind kind;
    size_t offset;            /* in struct config */
    uint64_t min, max;        /* of numbers; of texts: the size */
    const char *default_text; /* NULL: none */
    const char *help;         /* "=..." begins a group: its title, then the setting's help */
};

extern const char *const config_level_names[]; /* by enum log_level */

/* Where a value comes from. */
struct source {
    enum config_rank rank;
    const char *text;
};

const struct setting *setting_find(const char *key); /* NULL: unknown */
const struct setting *setting_at(unsigned index);    /* NULL: past the last */
const char *setting_suggest(const char *key);        /* the closest key, or NULL */
bool setting_is_list(const struct setting *setting);

/* Sets a value, or adds to a list, unless a higher rank has set it. */
int config_set(struct config *config, const struct setting *setting, const char *written,
               const struct source *source, char *errors);

/* One line of a section [bucket NAME]. */
int config_set_bucket(struct config *config, const char *section, const char *key, const char *text,
                      const struct source *source, char *errors);

/* A setting that has no effect, or a variable. */
void config_warn(struct config *config, const char *what, const char *why);

/* Appends the bucket's lines. */
void config_print_bucket(const struct node_bucket *bucket, struct buffer *text);

/* Adds a line to the errors that there are, if there is room for it. */
__attribute__((format(printf, 2, 3))) int config_invalid(char *errors, const char *format, ...);
