/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the nodes of a good backup, for their metric shoal_backup_age_seconds. */
#pragma once

#include "deploy/tool/cli/tool.h"

/* The alert needs only one node that knows, so failures are ignored. */
void backup_announce(struct tool *tool);
