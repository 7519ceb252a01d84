/* SPDX-License-Identifier: Apache-2.0
 *
 * Settings as people type and paste them: quotes, and characters that look like others. Pure. */
#pragma once

#include "node/base/lookalike.h"
#include "proto/base/bytes.h"

/* Removes, in place, the blanks around a value, one pair of " or ', and a comment after the closing
 * quote. There are no escapes. Returns NULL, or what is wrong with the text. */
MUST_CHECK const char *config_unquote(char *text);

/* The quote that the value needs on both sides to be read back as it is; "": none. */
const char *config_quote_for(const char *value);
