/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/sizes.h"

#include "proto/base/map.h"
#include "proto/base/memory.h"
#include "proto/tool/backup/files/layer.h"

struct size {
    uint64_t keys, cluster;
    uint32_t series;
};

/* Whether a backup is far smaller than one from another directory or cluster. Within one directory
 * only the mark GENERATION_SHRUNK counts, because --force may have accepted the loss. */
static bool has_shrunk_unnoticed(struct backup_dir *dir, const struct manifest *manifest,
                                 const struct size *before, const struct size *size)
{
    const bool is_stranger = before->series != size->series || before->cluster != size->cluster;

    return is_stranger && manifest_has_shrunk(dir, manifest, before->keys);
}

/* A backup is compared with the last backup of the same buckets that has not shrunk. The first
 * backup of all buckets has no such predecessor, so it is compared with the last good backup of any
 * buckets. */
struct size_verdict *sizes_of_backups(struct backup_dir *dir)
{
    struct size_verdict *verdicts = mem_alloc((dir->count + 1) * sizeof(*verdicts));
    CLEANUP(mem_freep) struct size *sizes = mem_alloc((dir->count + 1) * sizeof(*sizes));
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));
    const struct backup_info *info = &manifest->info;
    CLEANUP(map_fini) struct map baselines = {0}; /* maps each scope_key to its baseline */
    size_t last = 0; /* the latest baseline, whichever buckets it covers */

    for (size_t i = 0; i < dir->count; i++) {
        size_t baseline;

        if (!dir_load(dir, i, manifest))
            continue;
        sizes[i] = (struct size){info->keys, backup_cluster_key(info),
                                 generation_series(info->generation)};
        baseline = map_get_number(&baselines, scope_key(&info->scope));
        if (!baseline && info->scope.bucket_count + info->scope.prefix_count == 0)
            baseline = last;
        verdicts[i].baseline = baseline;
        verdicts[i].shrunk =
            (info->generation & GENERATION_SHRUNK) ||
            (baseline && has_shrunk_unnoticed(dir, manifest, &sizes[baseline - 1], &sizes[i]));
        if (!verdicts[i].shrunk) {
            last = i + 1;
            map_set_number(&baselines, scope_key(&info->scope), (uint32_t)last);
        }
    }
    return verdicts;
}
