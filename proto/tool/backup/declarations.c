/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/declarations.h"

static bool add_index(struct indexes *indexes, struct shoal_index *listed)
{
    const struct bytes bucket = bytes_of(listed->bucket.data, listed->bucket.size);
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct declared_index index;

    for (struct shoal_bytes field; shoal_index_next_field(listed, &field);) {
        if (index_fields_add(&fields, bytes_of(field.data, field.size)))
            return false;
    }
    if (bucket.size == 0 || bucket.size > BUCKET_SIZE_MAX || fields.size == 0)
        return false;
    index = declared_index_of(bucket, buffer_bytes(&fields));
    return indexes_add(indexes, &index);
}

bool declarations_of_reply(const struct shoal_reply *reply, struct indexes *indexes)
{
    struct shoal_indexes list;

    if (!shoal_indexes_open(reply, &list))
        return false;
    for (struct shoal_index listed; shoal_indexes_next(&list, &listed);) {
        if (!add_index(indexes, &listed))
            return false;
    }
    return true;
}
