/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/bench/floor_scan.h"

bool floor_scan(struct bytes *rest, struct bytes *ret_bytes)
{
    static const uint8_t widths[32] = {[0x04] = 1, [0x05] = 2, [0x06] = 4, [0x0c] = 1, [0x0d] = 2,
                                       [0x0e] = 4, [0x0f] = 8, [0x10] = 1, [0x11] = 2, [0x12] = 4,
                                       [0x13] = 8, [0x19] = 1, [0x1a] = 2};
    const uint8_t *at = rest->data, *end = rest->data + rest->size;

    for (unsigned left = 1; left > 0; left--) {
        size_t size = 0;
        uint8_t head;

        if (at == end)
            return false;
        head = *at++;
        if (head >= 0x80 && head <= 0x8f) {
            left += 2U * (head & 15);
        } else if (head >= 0x90 && head <= 0x9f) {
            left += head & 15;
        } else if (head >= 0xa0 && head <= 0xbf) {
            size = head & 31;
        } else if (head >= 0xc0 && head <= 0xdf) {
            const unsigned width = widths[head & 31];
            uint64_t number = 0;

            if ((size_t)(end - at) < width)
                return false;
            for (unsigned i = 0; i < width; i++)
                number = number << 8 | *at++;
            size = head <= 0xc6 || head >= 0xd9 ? number : 0;
            *ret_bytes = bytes_of(at - width, width);
        }
        if ((size_t)(end - at) < size)
            return false;
        if (size > 0)
            *ret_bytes = bytes_of(at, size);
        at += size;
    }
    *rest = bytes_of(at, (size_t)(end - at));
    return true;
}

bool floor_has(struct bytes map, const char *key)
{
    struct bytes rest = bytes_of(map.data + 1, map.size - 1), found = {0}, unused;

    while (floor_scan(&rest, &found) && floor_scan(&rest, &unused)) {
        if (bytes_compare(found, bytes_of(key, strlen(key))) == 0)
            return true;
    }
    return false;
}

uint32_t floor_number(struct bytes bytes)
{
    uint32_t number = 0;

    for (size_t i = 0; i < bytes.size; i++)
        number = number << 8 | bytes.data[i];
    return number;
}
