/* SPDX-License-Identifier: Apache-2.0
 *
 * client_auth_file: the tokens of clients (proto/wire/auth.h), kept where others cannot read them.
 */
#pragma once

#include "node/node.h"
#include "proto/wire/auth.h"

/* Appends the file's content, which node_new and EVENT_TOKENS take. NODE_E_CONFIG with a sentence.
 */
MUST_CHECK int auth_file_read(const char *path, struct buffer *text,
                              char ret_error[static NODE_ERROR_SIZE]);

/* The arguments of `shoald --make-token`. */
struct auth_file_order {
    const char *name;
    const char *file;  /* for the token; NULL: standard error */
    const char *allow; /* NULL: "read" */
    unsigned bucket_count;
    const char *buckets[AUTH_PREFIXES_MAX];
    bool exact[AUTH_PREFIXES_MAX];
    const char *per_s[AUTH_RATES]; /* NULL: no limit */
};

/* Draws a token: appends the line for client_auth_file, and the token itself, which is nowhere
 * else. NODE_E_CONFIG with a sentence. */
MUST_CHECK int auth_file_make(const struct auth_file_order *order, struct buffer *line,
                              struct buffer *token, char ret_error[static NODE_ERROR_SIZE]);
