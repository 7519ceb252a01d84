/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/answers/wanted.h"

static bool read_whole(struct reader *reader, struct packed *ret_value)
{
    struct reader whole = {0};

    if (!packed_take(reader, &scan_answer, &whole.rest) || !packed_next(&whole, ret_value))
        return false;
    if (ret_value->type == PACKED_ARRAY)
        ret_value->bytes = whole.rest;
    return true;
}

static bool has_type(const struct packed *value, enum packed_type type)
{
    return value->type == type ||
           (type == PACKED_NEGATIVE && value->type == PACKED_UINT && value->number <= INT64_MAX);
}

bool wanted_read(struct shoal_bytes *rest, struct wanted *wanted, unsigned count)
{
    struct reader reader = {.rest = bytes_of(rest->data, rest->size)};
    struct packed map, value;
    struct bytes name;

    if (rest->size == 0 || !packed_next(&reader, &map) || map.type != PACKED_MAP)
        return false;
    for (uint64_t pair = 0; pair < map.number; pair++) {
        if (!packed_bytes(&reader, &name) || !read_whole(&reader, &value))
            return false;
        for (unsigned i = 0; i < count; i++) {
            if (!bytes_equal(name, bytes_of_string(wanted[i].name)))
                continue;
            wanted[i].found = true;
            if (has_type(&value, wanted[i].type))
                wanted[i].value = value;
            else if (value.type != PACKED_NIL)
                return false;
        }
    }
    *rest = shoal_view(reader.rest.data, reader.rest.size);
    return true;
}
