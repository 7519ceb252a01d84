/* SPDX-License-Identifier: Apache-2.0
 *
 * A restore is no transaction, so it can break what transactions have kept true, such as the total
 * of all accounts. This warns of the two ways in which a whole backup can lead to that. */
#pragma once

#include "proto/tool/backup/reader.h"
#include "proto/tool/cli/tool.h"

/* Prints nothing unless the cluster uses transactions. */
void invariants_warn(const struct tool *tool, const struct backup_info *info);
