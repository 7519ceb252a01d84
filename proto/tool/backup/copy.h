/* SPDX-License-Identifier: Apache-2.0
 *
 * --copy: brings a copy of the directory at another site up to date, with rsync or rclone. After
 * each single step the copy can restore every backup that it has, because of their order:
 *
 *     1. add the new files of data/
 *     2. add the new manifests
 *     3. remove the manifests that were thinned out here
 *     4. remove the files of data/ that were thinned out here
 *
 * It does not mirror the directory. A mirror would empty the copy when the disk here is replaced or
 * files are removed by mistake, which is just when the copy is needed.
 *
 * Backups and thinnings go on beside a copy, however slow it is. So it works in rounds: it lists
 * the files for all four steps at one moment (copy_plan.h), and ends when a round has left nothing
 * to do. A thinning removes a manifest before its data, so step 2 never finds a manifest whose data
 * step 1 has missed. */
#pragma once

#include "proto/tool/cli/tool.h"

/* A callback that is called many times a second while rsync or rclone runs. `work` may be NULL. */
struct copy_meanwhile {
    void (*work)(void *context);
    void *context;
};

/* If either of these functions returns false, it has printed the cause. */
MUST_CHECK bool copy_check_target(const char *text);
MUST_CHECK bool copy_backups(const struct arguments *arguments, struct copy_meanwhile meanwhile);
