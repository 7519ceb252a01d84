/* SPDX-License-Identifier: Apache-2.0
 *
 * What the commands for backups have in common when they print. */
#pragma once

#include "proto/base/units.h"
#include "proto/tool/backup/files/manifest.h"
#include "proto/tool/cli/tool.h"

/* Formats a duration in a single unit, such as "3 hours". */
const char *age_text(uint64_t ms, char text[static SIZE_TEXT_SIZE]);
/* Prints which buckets a backup covers on standard error, as a phrase such as "all buckets",
 * without a newline. */
void backup_print_scope(const struct backup_scope *scope);
/* `marks` has the bits of enum backup_mark, which the manifest adds to its count of damaged keys.
 */
json_t *backup_json(const struct manifest *manifest, unsigned marks);
/* Returns the text as a JSON string. Bytes that are not printable UTF-8, which a path in the text
 * may contain, are replaced. */
json_t *backup_json_text(const char *text);
/* Prints the sentence, and with --json also an error object. Returns TOOL_ERROR. */
enum exit_code backup_complain(const struct tool *tool, const char *sentence);
