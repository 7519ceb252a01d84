/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/base/bytes.h"

/* Names of nodes and zones appear in log lines and lists, so they may not contain these
 * characters. */
#define NAME_SEPARATORS " \"=,;#"

/* A character that word processors and web pages put where a quote, a space or nothing is meant. */
struct lookalike {
    const char *at; /* where it is in the text; NULL: none was found */
    unsigned size, code;
    const char *name; /* such as "a no-break space" */
};
struct lookalike lookalike_find(const char *text); /* Returns the first lookalike in the text. */
/* Whether the text begins or ends with a lookalike. */
bool lookalike_at_edge(const char *text);
