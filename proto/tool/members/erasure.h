/* SPDX-License-Identifier: Apache-2.0
 *
 * A node that was removed rewrites its files, so that no values stay on its disk. It is no member
 * by then, so only the node itself can say when it has finished. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Waits until the node `name` has erased its files, but not past `until_us`. Its address is taken
 * from `members`, the list in a status. If the erasure is not confirmed, the reason is printed and
 * added to the map `not_erased`.
 *
 * Returns false if that makes the command incomplete. A node that cannot be reached at all does so
 * only for the commands that remove it, because `cancel` and `status` often see a dead node leave.
 */
bool erasure_wait(const struct tool *tool, const json_t *members, const char *name,
                  uint64_t until_us, json_t *not_erased);
