/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks whether the cluster has ever had a transaction. */
#pragma once

#include "proto/tool/cli/retry.h"

/* Returns false only if the nodes have answered that they know of none. */
bool may_use_transactions(struct patience *patience, const struct tool *tool);
