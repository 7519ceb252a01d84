/* SPDX-License-Identifier: Apache-2.0
 *
 * The second half of `restore --exact`: lists the cluster, and deletes the keys that are newer than
 * the backup. It spares buckets of which the backup has no key, and keys that the backup could not
 * read. */
#pragma once

#include "deploy/tool/backup/import/jobs.h"
#include "deploy/tool/backup/restore/positions.h"
#include "deploy/tool/backup/restore/records.h"

struct sweep {
    const struct backup_info *backup;
    struct selection selection;
    struct route layout;    /* of the cluster */
    struct positions saved; /* of the selected keys, in that ring */
    struct key_set buckets; /* the buckets in which the backup has a key */
    struct buffer damaged;  /* positions in the backup's ring, ascending */
    bool too_damaged;       /* `damaged` has overflowed */
    uint64_t foreign;       /* keys that stay because the backup has no key of their bucket */
};

/* It asks for the cluster's layout. False: the cause was printed. It needs sweep_fini in
 * either case. */
MUST_CHECK bool sweep_init(struct sweep *sweep, struct tool *tool, const struct backup_info *backup,
                           struct selection selection);
/* Call these while the backup is read. The first two take names as they are in the cluster. */
void sweep_note_bucket(struct sweep *sweep, struct shoal_bytes bucket);
void sweep_note_key(struct sweep *sweep, const struct export_key *key);
void sweep_note_damage(struct sweep *sweep, uint64_t backup_position);
/* Only after all of the backup was read. False: it has stopped, and printed the cause. */
MUST_CHECK bool sweep_run(struct sweep *sweep, struct import *import);
void sweep_fini(struct sweep *sweep);
