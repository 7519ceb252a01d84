/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the entries of a page, for scan and follow. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Takes the page's next entry and its type. The value of a counter comes as decimal digits, and
 * that of a set or map as MessagePack, as from an untyped get. */
bool entries_next(struct shoal_page *page, struct shoal_entry *ret_entry,
                  enum shoal_type *ret_type);
/* Returns the bytes as a JSON string in base64. */
json_t *json_view(struct shoal_bytes view);
json_t *entry_json(struct shoal_entry entry, enum shoal_type type, bool with_values);
void entry_print_line(struct shoal_entry entry, bool escapes_key);
/* Prints each value behind a tab, and ends the line. */
void entry_print_values(struct shoal_entry entry);
