/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/utf8.h"

#include <string.h>

struct utf8_character utf8_decode(const uint8_t *text, size_t size)
{
    static const uint32_t least[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint32_t code = text[0];
    unsigned length;

    if (code < 0x80)
        return (struct utf8_character){code, 1};
    length = code >= 0xf0 ? 4 : code >= 0xe0 ? 3 : 2;
    if (code < 0xc0 || code >= 0xf8 || length > size)
        return (struct utf8_character){0};
    code &= 0x7fU >> length;
    for (unsigned i = 1; i < length; i++) {
        if ((text[i] & 0xc0) != 0x80)
            return (struct utf8_character){0};
        code = code << 6 | (text[i] & 0x3f);
    }
    if (code < least[length] || code > 0x10ffff || (code >= 0xd800 && code < 0xe000))
        return (struct utf8_character){0};
    return (struct utf8_character){code, length};
}

size_t text_character_size(const uint8_t *text, size_t size)
{
    const struct utf8_character first = utf8_decode(text, size);

    return first.code < 0x20 || (first.code >= 0x7f && first.code < 0xa0) ? 0 : first.size;
}

bool text_is_readable(const char *text)
{
    size_t left = strlen(text), size = 1;

    for (; left > 0 && size > 0; text += size, left -= size)
        size = text_character_size((const uint8_t *)text, left);
    return size > 0;
}

void text_make_readable(char *text, size_t size)
{
    while (size > 0) {
        size_t step = text_character_size((const uint8_t *)text, size);

        if (step == 0) {
            *text = '?';
            step = 1;
        }
        text += step;
        size -= step;
    }
}
