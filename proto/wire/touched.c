/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/touched.h"

#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"

bool touched_parameter_decode(struct bytes packed, struct buffer *choice,
                              struct touched_parameter *ret_parameter)
{
    struct reader reader = {.rest = packed};
    struct packed all, buckets;
    struct bytes name;
    uint64_t hold;

    if (!packed_next(&reader, &all) || all.type != PACKED_ARRAY || all.number != 3 ||
        !packed_next(&reader, &buckets) || buckets.type != PACKED_ARRAY ||
        buckets.number > TOUCHED_BUCKETS_MAX)
        return false;
    for (uint64_t i = 0; i < buckets.number; i++) {
        if (!packed_bytes(&reader, &name) || name.size == 0 || name.size > BUCKET_SIZE_MAX)
            return false;
        choice_append(choice, name, false);
    }
    if (!packed_bytes(&reader, &ret_parameter->cursor) ||
        !packed_uint(&reader, TOUCHED_RELEASE, &hold))
        return false;
    ret_parameter->hold = (enum touched_hold)hold;
    return true;
}
