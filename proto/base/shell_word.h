/* SPDX-License-Identifier: Apache-2.0
 *
 * Quotes a name for a command that an operator may paste into a shell. */
#pragma once

#include <assert.h>
#include <stdbool.h>
#include <string.h>

enum { SHELL_WORD_SIZE_MAX = 63 };

struct shell_word {
    char text[4 * SHELL_WORD_SIZE_MAX + 3];
};

static inline struct shell_word shell_word(const char *name)
{
    const bool plain = !name[strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                          "0123456789_.:/=-")];
    struct shell_word word = {0};
    char *end = stpcpy(word.text, plain ? "" : "'");

    assert(strlen(name) <= SHELL_WORD_SIZE_MAX);
    for (; *name; name++)
        end = stpcpy(end, *name == '\'' ? "'\\''" : (const char[]){*name, '\0'});
    *end = plain ? '\0' : '\'';
    return word;
}
