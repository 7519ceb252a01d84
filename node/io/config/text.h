/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes and adds the quotes around the values of settings. */
#pragma once

#include "node/base/lookalike.h"
#include "proto/base/bytes.h"

/* Removes the blanks around a value, one pair of " or ', and any comment after the closing quote.
 * It changes `text` in place, and knows no escape sequences. Returns NULL on success, and otherwise
 * an error message. */
MUST_CHECK const char *config_unquote(char *text);

/* Returns the quote that must surround the value so that config_unquote reads it back unchanged.
 * Returns "" if it needs none. */
const char *config_quote_for(const char *value);
