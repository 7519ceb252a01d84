/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains on standard error what is probably wrong with the query of `shoal scan`. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Call this when a query has found nothing. It is silent if the query suits a sample of the values.
 * Returns false if it has no sample to judge by. */
MUST_CHECK bool hint_at_empty_result(const struct tool *tool, struct shoal_bytes query);
/* If the refusal advises a declaration, prints it as a command. The node writes it as a call in
 * Python, whose backslashes would name another field in a shell. */
void hint_at_declaration(const struct tool *tool, const struct shoal_reply *refusal);
