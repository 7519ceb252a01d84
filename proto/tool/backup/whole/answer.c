/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/answer.h"

#include "proto/client/lib/answers/wanted.h"
#include "proto/model/transaction_state.h"
#include "proto/tool/backup/files/manifest.h"

static_assert((int)BACKUP_BUCKETS_MAX == (int)TOUCHED_BUCKETS_MAX, "a request has all buckets");

struct shoal_request touched_request(const struct backup_scope *scope, struct bytes cursor,
                                     enum touched_hold hold, struct buffer *packed)
{
    pack_array(packed, 3);
    pack_array(packed, scope->bucket_count);
    for (unsigned i = 0; i < scope->bucket_count; i++)
        pack_bin(packed, backup_name_bytes(&scope->buckets[i]));
    pack_bin(packed, cursor);
    pack_uint(packed, hold);
    return (struct shoal_request){.method = SHOAL_TOUCHED,
                                  .value = shoal_view(packed->data, packed->size)};
}

static bool has_valid_names(struct bytes registers)
{
    struct reader reader = {.rest = registers};
    struct bytes name, bucket, key;
    uint64_t version;

    while (reader.rest.size > 0 && guest_next(&reader, &name, &version)) {
        if (!register_name_split(name, &bucket, &key) || bucket.size == 0 || key.size == 0 ||
            key.size > SHOAL_KEY_SIZE_MAX || version > REGISTER_VERSION_MAX)
            return false;
    }
    return !reader.failed;
}

bool touched_answer_decode(struct shoal_bytes result, struct touched_answer *ret_answer)
{
    enum { STATE, CURSOR, REGISTERS, MORE, USED, REGIONS, HOLD, REST };
    struct wanted keys[] = {
        {.name = "state", .type = PACKED_UINT},    {.name = "cursor", .type = PACKED_BIN},
        {.name = "registers", .type = PACKED_BIN}, {.name = "more", .type = PACKED_BOOL},
        {.name = "used", .type = PACKED_BOOL},     {.name = "regions", .type = PACKED_UINT},
        {.name = "hold_ms", .type = PACKED_UINT},  {.name = "rest_ms", .type = PACKED_UINT}};

    if (!wanted_read(&result, keys, ARRAY_SIZE(keys)))
        return false;
    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        if (!keys[i].found)
            return false;
    }
    *ret_answer = (struct touched_answer){
        .state = (enum touched_state)MIN(keys[STATE].value.number, (uint64_t)TOUCHED_LOST),
        .cursor = keys[CURSOR].value.bytes,
        .registers = keys[REGISTERS].value.bytes,
        .more = keys[MORE].value.number != 0,
        .used = keys[USED].value.number != 0,
        .regions = keys[REGIONS].value.number,
        .hold_ms = MIN(keys[HOLD].value.number, (uint64_t)UINT32_MAX),
        .rest_ms = keys[REST].value.number};
    return ret_answer->cursor.size > 0 && has_valid_names(ret_answer->registers);
}
