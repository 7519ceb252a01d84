/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the buckets of a backup or an export their groups. That must happen before the first key is
 * stored, because only an empty bucket can get groups. */
#include "proto/tool/backup/import/jobs.h"

bool import_declare_groups(struct import *import, struct groups *of_cluster,
                           const struct grouped_bucket *bucket)
{
    const struct grouped_bucket *known = groups_find(of_cluster, grouped_bucket_name(bucket));
    const struct shoal_bytes name = shoal_view(bucket->name, bucket->size);
    const bool forced = import->tool->arguments.force;
    struct tool plain = *import->tool;
    bool is_new;

    /* The cluster's separator may differ from the saved one. That is allowed, because copying a
     * bucket is the way to correct a wrong separator. */
    if (known)
        return true;
    plain.arguments.json = false; /* Standard output is for the one report at the end. */
    plain.arguments.options.set &= SHOAL_OPTION_TIMEOUT_MS;
    plain.arguments.options.r = 0; /* libshoal refuses a level that `set` does not name */
    if (tool_declare_groups(&plain, name, shoal_view(&bucket->separator, 1), &is_new) == TOOL_OK) {
        groups_add(of_cluster, bucket);
        return true;
    }
    (void)fputs("shoal: the bucket ", stderr);
    import_print_name(stderr, name);
    (void)fprintf(stderr, " was saved with groups, and cannot get them here; %s\n",
                  forced ? "its keys are stored without them"
                         : "--force stores its keys without them");
    return forced;
}
