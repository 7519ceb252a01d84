/* SPDX-License-Identifier: Apache-2.0
 *
 * `get`, `list` and `export` with --backup: they read a backup in place of the cluster. Keys are
 * shown as they were saved, also if they have expired since. */
#pragma once

#include "proto/tool/cli/tool.h"

enum exit_code look_into_backup(struct tool *tool);
