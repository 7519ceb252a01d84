/* SPDX-License-Identifier: Apache-2.0
 *
 * Any member can accept a change of members, and the others hear of it a moment later. So one
 * node's status does not prove that no change is under way. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Asks the other members that `status` lists, all at once and for at most a second. Returns the
 * address of one that knows of a change which `status` lacks, or NULL. The address is part of
 * `status`. */
const char *change_find_elsewhere(const struct tool *tool, const json_t *status);
