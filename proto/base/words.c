/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/words.h"

#include <string.h>

enum { WORD_SIZE_MAX = 80 }; /* the longest field of an index */
enum { MISSPELT_MAX = 3 };
/* A run of this many hex digits counts as a secret. Real secrets are longer, but a message may show
 * only the beginning of one. */
enum { SECRET_DIGITS_MIN = 40 };

static const char hex_digits[] = "0123456789abcdefABCDEF";

unsigned word_distance(const char *a, const char *b)
{
    unsigned row[WORD_SIZE_MAX + 1];
    size_t columns = MIN(strlen(b), WORD_SIZE_MAX);

    for (unsigned j = 0; j <= columns; j++)
        row[j] = j;
    for (unsigned i = 1; a[i - 1] != '\0'; i++) {
        unsigned diagonal = row[0];

        row[0] = i;
        for (unsigned j = 1; j <= columns; j++) {
            unsigned replaced = diagonal + (a[i - 1] != b[j - 1]);

            diagonal = row[j];
            row[j] = MIN(replaced, MIN(row[j], row[j - 1]) + 1);
        }
    }
    return row[columns];
}

bool word_is_closer(const char *text, const char *word, unsigned *distance)
{
    unsigned found = word_distance(text, word);
    bool is_part = strstr(word, text) && strlen(text) * 2 >= strlen(word);

    if (found >= *distance || (!is_part && (found > MISSPELT_MAX || found * 2 >= strlen(word))))
        return false;
    *distance = found;
    return true;
}

/* The offset of the first secret, or of the end of the text. */
static size_t find_secret(const char *text)
{
    size_t at = 0;

    while (text[at]) {
        const size_t digits = strspn(text + at, hex_digits);

        if (digits >= SECRET_DIGITS_MIN && (at == 0 || text[at - 1] != '/'))
            break;
        at += MAX(digits, 1);
    }
    return at;
}

bool words_hold_secret(const char *text)
{
    return text[find_secret(text)] != '\0';
}

void words_hide_secrets(char *text)
{
    for (text += find_secret(text); *text; text += find_secret(text)) {
        const char *rest = text + strspn(text, hex_digits);

        text = stpcpy(text, "[hidden]");
        memmove(text, rest, strlen(rest) + 1);
    }
}
