/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/text.h"

#include <ctype.h>
#include <stdckdint.h>

static int lower(uint8_t byte)
{
    return byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte;
}

bool text_is(struct bytes text, const char *word)
{
    for (size_t i = 0; i < text.size; i++) {
        if (!word[i] || lower(text.data[i]) != lower((uint8_t)word[i]))
            return false;
    }
    return !word[text.size];
}

bool text_to_integer(struct bytes text, int64_t *ret_number)
{
    const bool negative = text.size > 0 && text.data[0] == '-';

    *ret_number = 0;
    for (size_t i = negative; i < text.size; i++) {
        const int digit = text.data[i] - '0';

        if (!isdigit(text.data[i]) || ckd_mul(ret_number, *ret_number, 10) ||
            ckd_add(ret_number, *ret_number, negative ? -digit : digit))
            return false;
    }
    return text.size > negative;
}

struct bytes text_digits(int64_t number, uint8_t room[static TEXT_DIGITS_SIZE])
{
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    size_t at = TEXT_DIGITS_SIZE;

    do {
        room[--at] = (uint8_t)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0)
        room[--at] = '-';
    return bytes_of(room + at, TEXT_DIGITS_SIZE - at);
}
