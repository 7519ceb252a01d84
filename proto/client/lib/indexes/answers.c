/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the answers to `declare_index`, `drop_index` and `indexes` in place. */
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/shoal_index.h"

static bool read_result(const struct shoal_reply *reply, struct wanted *wanted)
{
    struct shoal_bytes result = reply && !reply->failed ? reply->result : shoal_view(NULL, 0);

    return wanted_read(&result, wanted, 1) && wanted->found;
}

bool shoal_index_is_done(const struct shoal_reply *reply)
{
    struct wanted done = {.name =
                              reply && reply->method == SHOAL_DROP_INDEX ? "dropped" : "declared",
                          .type = PACKED_BOOL};

    return read_result(reply, &done) && done.value.number != 0;
}

bool shoal_indexes_next(struct shoal_indexes *indexes, struct shoal_index *ret_index)
{
    struct wanted keys[] = {{.name = "bucket", .type = PACKED_BIN},
                            {.name = "fields", .type = PACKED_ARRAY}};

    if (!indexes || !ret_index || !wanted_read(&indexes->rest, keys, ARRAY_SIZE(keys)))
        return false;
    *ret_index = (struct shoal_index){wanted_view(&keys[0]), wanted_view(&keys[1])};
    return true;
}

bool shoal_index_next_field(struct shoal_index *index, struct shoal_bytes *ret_field)
{
    struct reader reader = {0};
    struct bytes field;

    if (!index || !ret_field)
        return false;
    reader.rest = bytes_of(index->rest.data, index->rest.size);
    if (!packed_bytes(&reader, &field))
        return false;
    index->rest = shoal_view(reader.rest.data, reader.rest.size);
    *ret_field = shoal_view(field.data, field.size);
    return true;
}

/* The whole list is checked when it is opened, so that a malformed index cannot pass for its
 * end. */
static bool is_well_formed(struct shoal_indexes indexes)
{
    struct shoal_index index;
    struct shoal_bytes field;

    while (shoal_indexes_next(&indexes, &index)) {
        do {
            if (index.bucket.size == 0 || !shoal_index_next_field(&index, &field))
                return false;
        } while (index.rest.size > 0);
    }
    return indexes.rest.size == 0;
}

bool shoal_indexes_open(const struct shoal_reply *reply, struct shoal_indexes *ret_indexes)
{
    struct wanted list = {.name = "indexes", .type = PACKED_ARRAY};

    if (!ret_indexes || !read_result(reply, &list) ||
        !is_well_formed((struct shoal_indexes){wanted_view(&list)}))
        return false;
    ret_indexes->rest = wanted_view(&list);
    return true;
}
