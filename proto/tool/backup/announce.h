/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the nodes how a backup has ended, for their metrics shoal_backup_age_seconds and
 * shoal_backup_failure_age_seconds. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Ignores nodes that cannot be told, because the alert needs only one node that knows. */
void backup_announce(struct tool *tool, bool succeeded);
