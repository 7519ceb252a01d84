/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/base64.h"

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void base64_encode(struct bytes bytes, struct buffer *ret_text)
{
    buffer_reserve(ret_text, (bytes.size + 2) / 3 * 4);
    for (size_t at = 0; at < bytes.size; at += 3) {
        const size_t left = bytes.size - at;
        const uint32_t group = (uint32_t)bytes.data[at] << 16 |
                               (left > 1 ? (uint32_t)bytes.data[at + 1] << 8 : 0) |
                               (left > 2 ? (uint32_t)bytes.data[at + 2] : 0);
        const char text[] = {digits[group >> 18], digits[group >> 12 & 63],
                             left > 1 ? digits[group >> 6 & 63] : '=',
                             left > 2 ? digits[group & 63] : '='};

        buffer_append(ret_text, text, sizeof(text));
    }
}

bool base64_decode(const char *text, struct buffer *ret_bytes)
{
    size_t size = strlen(text), padding = 0;
    uint32_t group = 0;

    if (size % 4)
        return false;
    while (padding < 2 && padding < size && text[size - 1 - padding] == '=')
        padding++;
    for (size_t i = 0; i < size; i++) {
        const bool pad = i >= size - padding;
        const char *digit = pad ? digits : strchr(digits, text[i]);

        if (!digit || (!pad && text[i] == '\0'))
            return false;
        group = group << 6 | (uint32_t)(digit - digits);
        if (i % 4 == 3) {
            const uint8_t bytes[] = {(uint8_t)(group >> 16), (uint8_t)(group >> 8), (uint8_t)group};

            buffer_append(ret_bytes, bytes, i + 1 == size ? 3 - padding : 3);
            group = 0;
        }
    }
    return true;
}
