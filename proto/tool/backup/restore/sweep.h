/* SPDX-License-Identifier: Apache-2.0
 *
 * The second half of `restore --exact`: lists the cluster, and deletes the keys that are newer than
 * the backup. It spares keys that the backup could not read. It also spares a bucket of which the
 * backup has no key, unless everything is restored and the user has agreed to that. */
#pragma once

#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/backup/restore/positions.h"
#include "proto/tool/backup/restore/records.h"

struct sweep {
    const struct backup_info *backup;
    struct selection selection;
    struct route layout; /* the layout of the cluster */
    /* The positions that the backup's selected keys have in the cluster's ring. */
    struct positions saved;
    /* The buckets in which the backup has a key, and those that have been named for emptying. */
    struct key_set buckets;
    bool empties_all; /* The user has agreed in advance to the emptying of any bucket. */
    /* The positions of the keys that the backup could not read. They refer to the backup's ring,
     * and are in ascending order. */
    struct buffer damaged;
    bool keeps_registers;  /* the backup may lack some, so none is known to be new */
    bool missed_registers; /* the cluster's listing may have lacked some */
    bool too_damaged;      /* `damaged` has overflowed */
    /* Counts the keys that are spared because the backup has no key of their bucket. */
    uint64_t foreign;
};

/* Asks for the cluster's layout. On failure, it prints the cause and returns false. Call sweep_fini
 * in either case. */
MUST_CHECK bool sweep_init(struct sweep *sweep, struct tool *tool, const struct backup_info *backup,
                           struct selection selection);
/* Whether the backup has all buckets, and the command names none. */
bool sweep_is_of_everything(const struct sweep *sweep);
/* Names the buckets that have keys only in the cluster, and counts them. sweep_run will empty them.
 * On failure, it prints the cause and returns false. */
MUST_CHECK bool sweep_name_emptied(struct sweep *sweep, const struct tool *tool,
                                   struct backup_dir *dir, uint64_t *ret_count);
/* Tells whether the backup has no key although the cluster has one. On failure, it prints the cause
 * and returns false. */
MUST_CHECK bool sweep_would_erase_all(const struct sweep *sweep, const struct tool *tool,
                                      struct backup_dir *dir, bool *ret_would);
/* Call these while the backup is read. sweep_note_bucket and sweep_note_key expect the name that
 * the bucket has in the cluster. */
void sweep_note_bucket(struct sweep *sweep, struct shoal_bytes bucket);
void sweep_note_key(struct sweep *sweep, const struct export_key *key);
void sweep_note_damage(struct sweep *sweep, uint64_t backup_position);
bool sweep_has_bucket(const struct sweep *sweep, struct shoal_bytes bucket);
/* Whether no such key was noted. After positions_rewind, ask in the order of a listing. */
bool sweep_is_new(struct sweep *sweep, const struct shoal_entry *entry, bool is_register);
/* Whether the answers of sweep_is_new can be trusted. If not, it prints the cause. */
MUST_CHECK bool sweep_may_go_on(const struct sweep *sweep);
/* Deletes the newer keys. Call it only after the whole backup has been read. If it has to stop, it
 * prints the cause and returns false. */
MUST_CHECK bool sweep_run(struct sweep *sweep, struct import *import);
void sweep_fini(struct sweep *sweep);
