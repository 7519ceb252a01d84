/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/lookalike.h"

#include "proto/base/utf8.h"

#include <string.h>

static const char *lookalike_name(unsigned code)
{
    static const char quote[] = "a typographic quote", no_break[] = "a no-break space",
                      space[] = "a typographic space", zero[] = "a zero-width space",
                      unseen[] = "an invisible character";
    static const struct {
        unsigned first, last;
        const char *name;
    } ranges[] = {
        {0x00a0, 0x00a0, no_break},
        {0x00ab, 0x00ab, quote},
        {0x00ad, 0x00ad, unseen},
        {0x00b4, 0x00b4, quote},
        {0x00bb, 0x00bb, quote},
        {0x061c, 0x061c, unseen},
        {0x180e, 0x180e, zero},
        {0x2000, 0x200a, space},
        {0x200b, 0x200b, zero},
        {0x200c, 0x200f, unseen},
        {0x2010, 0x2015, "a typographic dash"},
        {0x2018, 0x201f, quote},
        {0x2028, 0x202e, unseen},
        {0x202f, 0x202f, no_break},
        {0x2032, 0x2033, quote},
        {0x2039, 0x203a, quote},
        {0x205f, 0x205f, space},
        {0x2060, 0x206f, unseen},
        {0x3000, 0x3000, space},
        {0x300c, 0x300f, quote},
        {0xfeff, 0xfeff, zero},
        {0xff02, 0xff02, quote},
        {0xff07, 0xff07, quote},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(ranges); i++) {
        if (code >= ranges[i].first && code <= ranges[i].last)
            return ranges[i].name;
    }
    return NULL;
}

struct lookalike lookalike_find(const char *text)
{
    for (const char *at = text; *at; at++) {
        const struct utf8_character next = utf8_decode((const uint8_t *)at, strnlen(at, 4));
        const char *name = next.size > 1 ? lookalike_name(next.code) : NULL;

        if (name)
            return (struct lookalike){.at = at, .size = next.size, .code = next.code, .name = name};
    }
    return (struct lookalike){0};
}

bool lookalike_at_edge(const char *text)
{
    struct lookalike found = lookalike_find(text);

    while (found.at && found.at != text && found.at[found.size] != '\0')
        found = lookalike_find(found.at + found.size);
    return found.at != NULL;
}
