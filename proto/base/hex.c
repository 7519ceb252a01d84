/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hex.h"

#include <sodium.h>

void hex_append(struct buffer *buffer, struct bytes bytes)
{
    for (size_t i = 0; i < bytes.size; i++) {
        char digits[3];

        buffer_append(buffer, sodium_bin2hex(digits, sizeof(digits), &bytes.data[i], 1), 2);
    }
}

bool hex_decode(struct bytes text, uint8_t *ret_bytes, size_t size)
{
    size_t decoded = 0;

    if (text.size != 2 * size)
        return false;
    return sodium_hex2bin(ret_bytes, size, (const char *)text.data, text.size, NULL, &decoded,
                          NULL) == 0 &&
           decoded == size;
}
