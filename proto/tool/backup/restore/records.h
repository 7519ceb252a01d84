/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the keys of a backup for a command. It goes on after damaged files, and tells the operator
 * what they have cost. */
#pragma once

#include "proto/tool/backup/reader.h"

#include <jansson.h>

/* Selects the keys that a command works on. An empty bucket or prefix matches all. */
struct selection {
    struct shoal_bytes bucket, prefix;
    /* The name that the bucket has in the cluster, which --as can change. */
    struct shoal_bytes target;
};

bool selection_has_bucket(const struct selection *selection, const struct export_key *key);
bool selection_has_key(const struct selection *selection, const struct export_key *key);
/* Whether the key existed, and could be read. A deleted register has neither values nor items. */
bool record_has_content(const struct backup_record *record);

/* The caller sets the members from `dir` to `omits_doubtful`, and zeroes the rest. */
struct records {
    struct backup_dir *dir;
    struct backup_reader *reader;
    struct selection selection;
    bool omits_doubtful; /* Treat keys with BACKUP_KEY_IN_DOUBT as missing. */

    bool is_preview; /* Damage is skipped in silence, because a later reading reports it. */
    bool may_lack_registers, may_be_torn; /* set by records_warn_if_incomplete */
    bool met_damage;
    bool stopped; /* A file cannot be read, and the cause has been printed. */
    /* `missing` counts the keys that were lost in damaged files. `nameless` counts those among them
     * whose names are lost too, and which may therefore lie outside the selection. */
    uint64_t missing, nameless;
    /* The names of the first missing keys, for --json. It is NULL if there are none. */
    json_t *named;
};

/* Opens the whole backup for a reading before the actual one. On failure, it prints the cause and
 * returns false. Call records_fini in either case. */
MUST_CHECK bool records_open_preview(struct records *records, struct backup_dir *dir,
                                     const struct backup_info *info);
void records_warn_if_incomplete(struct records *records);
/* Reads the next key, which the caller frees. Returns false at the end, or after a failure, which
 * sets `stopped`. */
MUST_CHECK bool records_next(struct records *records, struct backup_record *ret_record);
/* Prints a summary of what damaged files have cost. Call it after the last key. */
void records_print_damage(const struct records *records);
void records_fini(struct records *records);
