/* SPDX-License-Identifier: Apache-2.0
 *
 * Many mistakes share the outcome SHOAL_E_OPTIONS, and released programs compare with that number.
 * So the cause of the last one is kept for each thread, and shoal_outcome_text tells it. */
#pragma once

#include "proto/client/shoal.h"

void outcome_note_cause(const char *cause);

/* The only way to return SHOAL_E_OPTIONS. `cause` is a string literal. */
static inline int options_refused(const char *cause)
{
    outcome_note_cause(cause);
    return SHOAL_E_OPTIONS;
}

#define NO_LEVEL_TEXT "a consistency level must be one of the constants SHOAL_CONSISTENCY_..."
