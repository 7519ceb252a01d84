/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the file that the setting client_auth_file names, and makes new lines for it. That file
 * lists the digests of the clients' tokens, with their permissions (proto/wire/auth.h). */
#pragma once

#include "node/node.h"
#include "proto/wire/auth.h"

/* Reads and checks the file, and appends its content to `text`. On failure it returns
 * NODE_E_CONFIG, with a message in `ret_error`. */
MUST_CHECK int auth_file_read(const char *path, struct buffer *text,
                              char ret_error[static NODE_ERROR_SIZE]);

/* The arguments of `shoald --make-token`. */
struct auth_file_order {
    const char *name;
    const char *file;  /* where to save the token; NULL prints it on standard error */
    const char *allow; /* the permission; NULL means "read" */
    unsigned bucket_count;
    const char *buckets[AUTH_PREFIXES_MAX];
    bool exact[AUTH_PREFIXES_MAX];
    const char *per_s[AUTH_RATES]; /* the rate limits; NULL means no limit */
};

/* Makes a random token and appends it to `token`. It appends the matching line for client_auth_file
 * to `line`, which has only the token's digest. On failure it returns NODE_E_CONFIG, with a message
 * in `ret_error`. */
MUST_CHECK int auth_file_make_token(const struct auth_file_order *order, struct buffer *line,
                                    struct buffer *token, char ret_error[static NODE_ERROR_SIZE]);
