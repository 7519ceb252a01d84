/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/base/bytes.h"

/* Names of nodes and zones go into log lines and lists, so they hold none of these. */
#define NAME_SEPARATORS " \"=,;#"

/* A character that word processors and web pages put where a quote, a space or nothing is meant. */
struct lookalike {
    const char *at; /* NULL: there is none */
    unsigned size, code;
    const char *name; /* "a no-break space" */
};
struct lookalike lookalike_find(const char *text); /* the first */
bool lookalike_at_edge(const char *text);          /* first or last in the text */
