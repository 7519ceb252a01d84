/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains on standard error what is probably wrong with the query of `shoal scan`. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Call this when a query has found nothing. It is silent if the query suits a sample of the values.
 * Returns false if it has no sample to judge by. */
MUST_CHECK bool hint_at_empty_result(const struct tool *tool, struct shoal_bytes query);
/* If the refusal has the fields of the missing index, prints their declaration as a command. A node
 * of 0.15 has them only in its message. */
void hint_at_declaration(const struct tool *tool, const struct shoal_reply *refusal);
