/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the backup that a restore or a look takes, from --at and the bucket. A number in --at is
 * always obeyed. Otherwise it refuses a backup that is probably not what the operator expects. */
#pragma once

#include "deploy/tool/backup/reader.h"
#include "deploy/tool/cli/tool.h"

struct chosen {
    struct backup_info info;
    /* A newer backup would have been taken, but lacks files or has a damaged manifest. A warning
     * was printed. 0: there is none. */
    uint64_t passed_over;
    bool beside_other_keys; /* backups with another encryption were left out, and may be newer */
};

/* `bucket` is empty for all. False: the cause was printed. */
MUST_CHECK bool backup_choose(struct backup_dir *dir, const char *at, struct shoal_bytes bucket,
                              struct chosen *ret_chosen);
/* Says on standard error which backup this is: its number, age, cluster and buckets. */
void backup_describe(const char *doing, const struct backup_info *info);
