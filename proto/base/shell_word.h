/* SPDX-License-Identifier: Apache-2.0
 *
 * Quotes a name for a command that an operator may paste into a shell. */
#pragma once

#include <assert.h>
#include <stdio.h>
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

/* The last words of a command of the tool. */
struct shell_names {
    char text[2 * sizeof(struct shell_word) + sizeof("-- ")];
};

/* Quotes one name, or two if `second` is not NULL. The tool would take a name that begins with "-"
 * for a flag, so the result then begins with "--", and the command's flags must stand before it. */
static inline struct shell_names shell_names(const char *first, const char *second)
{
    const bool like_flag = *first == '-' || (second && *second == '-');
    struct shell_names names;

    (void)snprintf(names.text, sizeof(names.text), "%s%s%s%s", like_flag ? "-- " : "",
                   shell_word(first).text, second ? " " : "",
                   second ? shell_word(second).text : "");
    return names;
}
