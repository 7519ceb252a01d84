/* SPDX-License-Identifier: Apache-2.0
 *
 * Plain keys and registers are apart, so a command for one kind misses the other. These look for
 * the other kind, and name it on standard error with the `remedy`. They do nothing with --json. A
 * failure only costs the hint. */
#pragma once

#include "proto/tool/cli/tool.h"

uint32_t hint_timeout_ms(const struct tool *tool); /* for a request that only serves a hint */

void hint_at_register(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                      const char *remedy);
void hint_at_plain_key(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                       const char *remedy);
/* Prints a hint if the command's bucket has registers. Call it when a command has found no plain
 * keys. `prefix` may be NULL. */
void hint_at_registers(const struct tool *tool, const char *prefix, const char *remedy);
/* Whether the command's bucket has registers with the prefix, and no plain keys at all. It reads
 * only one page of each kind, because a listing may have to pass millions of tombstones. It is
 * false if those pages leave a doubt, or if no hint would be printed. */
bool hint_sees_only_registers(const struct tool *tool, const char *prefix);

enum keys_found { KEYS_NONE, KEYS_SOME, KEYS_UNKNOWN };
/* Finds out whether the command's bucket has registers. It prints nothing, and also works with
 * --json. `prefix` may be NULL. */
enum keys_found find_registers(const struct tool *tool, const char *prefix);
