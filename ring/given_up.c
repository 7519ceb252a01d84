/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/given_up.h"

const struct given_up_member *given_up_find(const struct given_up *list, uint64_t id)
{
    for (unsigned i = 0; i < list->count; i++)
        if (list->at[i].id == id)
            return &list->at[i];
    return NULL;
}

const struct given_up_member *given_up_find_name(const struct given_up *list, const char *name)
{
    for (unsigned i = 0; i < list->count; i++)
        if (strcmp(list->at[i].name, name) == 0)
            return &list->at[i];
    return NULL;
}

void given_up_forget(struct given_up *list, uint64_t id)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < list->count; i++)
        if (list->at[i].id != id)
            list->at[kept++] = list->at[i];
    list->count = kept;
}

void given_up_add(struct given_up *list, const struct given_up_member *member)
{
    given_up_forget(list, member->id);
    if (list->count == GIVEN_UP_MAX)
        given_up_forget(list, list->at[0].id);
    list->at[list->count++] = *member;
}

void given_up_encode(const struct given_up *list, struct buffer *buffer)
{
    if (list->count == 0)
        return;
    buffer_append_u8(buffer, (uint8_t)list->count);
    for (unsigned i = 0; i < list->count; i++) {
        buffer_append_u64(buffer, list->at[i].id);
        buffer_append_u64(buffer, list->at[i].at_ms);
        buffer_append_u32(buffer, list->at[i].weight);
        buffer_append_sized_text(buffer, list->at[i].name);
        buffer_append_sized_text(buffer, list->at[i].zone);
        buffer_append_sized_text(buffer, list->at[i].region);
    }
}

void given_up_read(struct reader *reader, struct given_up *list)
{
    unsigned count;

    assert(list->count == 0);
    if (reader->rest.size == 0)
        return;
    count = reader_u8(reader);
    reader->failed |= count == 0 || count > GIVEN_UP_MAX;
    while (list->count < count && !reader->failed) {
        struct given_up_member member = {.id = reader_u64(reader)};

        member.at_ms = reader_u64(reader);
        member.weight = reader_u32(reader);
        reader_sized_text(reader, member.name, NODE_NAME_SIZE_MAX);
        reader_sized_text(reader, member.zone, ZONE_SIZE_MAX);
        reader_sized_text(reader, member.region, REGION_NAME_SIZE_MAX);
        reader->failed |= member.id == 0 || given_up_find(list, member.id);
        list->at[list->count++] = member;
    }
}
