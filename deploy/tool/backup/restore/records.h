/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the keys of a backup for a command. It goes on after damaged files, and tells the operator
 * what they have cost. */
#pragma once

#include "deploy/tool/backup/reader.h"

#include <jansson.h>

/* Which keys a command takes. Empty names stand for all. */
struct selection {
    struct shoal_bytes bucket, prefix;
    struct shoal_bytes target; /* the bucket's name in the cluster */
};

bool selection_has_bucket(const struct selection *selection, const struct export_key *key);
bool selection_has_key(const struct selection *selection, const struct export_key *key);

/* To begin, set the members up to `omits_doubtful`. */
struct records {
    struct backup_dir *dir;
    struct backup_reader *reader;
    struct selection selection;
    bool omits_doubtful; /* BACKUP_KEY_IN_DOUBT counts as missing */

    bool met_damage;
    bool stopped; /* a file cannot be read; that was printed */
    /* Keys in damaged files. Those whose names are lost may lie outside the selection. */
    uint64_t missing, nameless;
    json_t *named; /* the first missing keys that have names, for --json; NULL: none */
};

/* The caller frees the key. False: the end, or `stopped`. */
MUST_CHECK bool records_next(struct records *records, struct backup_record *ret_record);
void records_print_damage(const struct records *records); /* at the end */
void records_fini(struct records *records);
