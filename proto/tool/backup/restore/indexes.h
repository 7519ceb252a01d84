/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares the secondary indexes that a backup has and the cluster lacks. It never drops one. */
#pragma once

#include "proto/tool/backup/restore/records.h"
#include "proto/tool/cli/tool.h"

struct index_counts {
    unsigned declared; /* or, in a plan, those that would be */
    unsigned missing;  /* could not be declared; their commands have been printed */
};

/* Call it after the keys are stored, so that indexes do not take the memory that the keys need. */
struct index_counts restore_indexes(const struct tool *tool, const struct backup_info *info,
                                    struct selection selection, bool plans);
