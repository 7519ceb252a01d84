/* SPDX-License-Identifier: Apache-2.0
 *
 * Helps a message to repeat what somebody has typed: it finds the word that was meant, and hides a
 * secret that was pasted into the wrong place. */
#pragma once

#include "proto/base/base.h"

/* How many letters must change to make one word of the other. */
unsigned word_distance(const char *a, const char *b);
/* Whether `text` may be `word` misspelt or cut short, and is closer to it than *distance, which it
 * then sets. */
bool word_is_closer(const char *text, const char *word, unsigned *distance);

/* Whether the text seems to hold a token or a cluster key. Both have 64 hexadecimal digits. The
 * same digits after a slash do not count, because Docker names its directories so. */
bool words_hold_secret(const char *text);
/* Replaces the digits of each such secret by "[hidden]". */
void words_hide_secrets(char *text);
