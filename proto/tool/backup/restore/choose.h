/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the backup that a restore or a look takes, from --at and the bucket. A number in --at is
 * always obeyed. Otherwise it refuses a backup that is probably not what the operator expects. */
#pragma once

#include "proto/tool/backup/reader.h"
#include "proto/tool/cli/tool.h"

struct chosen {
    /* The caller sets this to refuse a backup that may have a part of a transaction. */
    bool must_be_whole;
    struct backup_info info;
    /* The number of a newer backup that was skipped with a warning, because it lacks files or has a
     * damaged manifest. It is 0 if none was skipped. */
    uint64_t passed_over;
    /* The directory also has backups with another encryption key, which were left out and may be
     * newer. */
    bool beside_other_keys;
    /* The same command with another bucket may choose another backup. It needs `must_be_whole`. */
    bool varies;
};

/* `bucket` is empty if all buckets are wanted. On failure, this prints the cause and returns
 * false. */
MUST_CHECK bool backup_choose(struct backup_dir *dir, const char *at, struct shoal_bytes bucket,
                              struct chosen *ret_chosen);
/* Says on standard error which backup this is: its number, age, cluster and buckets. */
void backup_describe(const char *doing, const struct backup_info *info);
