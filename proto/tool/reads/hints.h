/* SPDX-License-Identifier: Apache-2.0
 *
 * Plain keys and registers are apart, so a command for one kind misses the other. These look for
 * the other kind, and name it on standard error with the `remedy`. They do nothing with --json. A
 * failure only costs the hint. */
#pragma once

#include "proto/tool/cli/tool.h"

void hint_at_register(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                      const char *remedy);
void hint_at_plain_key(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                       const char *remedy);
/* Prints a hint if the command's bucket has registers. Call it when a command has found no plain
 * keys. `prefix` may be NULL. */
void hint_at_registers(const struct tool *tool, const char *prefix, const char *remedy);
/* Whether the command's bucket has no plain keys at all. It is false if no hint would be printed.
 */
bool hint_lacks_plain_keys(const struct tool *tool);

enum keys_found { KEYS_NONE, KEYS_SOME, KEYS_UNKNOWN };
/* Finds out whether the command's bucket has registers. It prints nothing, and also works with
 * --json. `prefix` may be NULL. */
enum keys_found find_registers(const struct tool *tool, const char *prefix);
