/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/consistency.h"

static const char *const names[CONSISTENCY_END] = {
    [CONSISTENCY_NONE] = "none",
    [CONSISTENCY_ANY] = "any",
    [CONSISTENCY_ONE] = "one",
    [CONSISTENCY_TWO] = "two",
    [CONSISTENCY_THREE] = "three",
    [CONSISTENCY_QUORUM] = "quorum",
    [CONSISTENCY_ALL] = "all",
    [CONSISTENCY_LOCAL_ONE] = "local_one",
    [CONSISTENCY_LOCAL_QUORUM] = "local_quorum",
    [CONSISTENCY_EACH_QUORUM] = "each_quorum",
    [CONSISTENCY_SLOPPY_QUORUM] = "sloppy_quorum",
};

const char *consistency_name(enum consistency level)
{
    assert(level < CONSISTENCY_END);
    return names[level];
}

/* This does without tolower, whose result depends on the locale of the program that links us. */
bool consistency_word_is(struct bytes text, const char *word)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t given = text.data[i];
        const int lower = given >= 'A' && given <= 'Z' ? given - 'A' + 'a' : given;

        if (word[i] == '\0' || word[i] != lower)
            return false;
    }
    return word[text.size] == '\0';
}

bool consistency_parse(struct bytes text, enum consistency *ret_level)
{
    for (unsigned level = CONSISTENCY_ANY; level < CONSISTENCY_END; level++) {
        if (consistency_word_is(text, names[level])) {
            *ret_level = (enum consistency)level;
            return true;
        }
    }
    return false;
}
