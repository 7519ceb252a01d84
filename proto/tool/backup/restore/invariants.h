/* SPDX-License-Identifier: Apache-2.0
 *
 * A restore is no transaction, so it can break what transactions have kept true, such as the total
 * of all accounts. That happens if it sets some registers back, and leaves others that have changed
 * since the backup. No register tells with which others it was written, so all registers of the
 * restored buckets count. */
#pragma once

#include "proto/tool/backup/restore/sweep.h"

/* Whether the restore that `import` and `sweep` are about to do may go on. It changes nothing, and
 * prints nothing unless the cluster uses transactions. If it returns false, it has printed why. */
MUST_CHECK bool invariants_allow(const struct import *import, const struct sweep *sweep,
                                 struct backup_dir *dir);
