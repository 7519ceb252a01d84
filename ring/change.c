/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/change.h"

#include "proto/base/memory.h"

/* Set in the encoded kind if a region name follows. Releases without regions refuse this flag. */
enum { HAS_REGION = 0x80 };

static int compare(const struct change *a, const struct change *b)
{
    const uint64_t left[] = {a->rev, a->kind, a->id, a->value, a->weight, a->forced};
    const uint64_t right[] = {b->rev, b->kind, b->id, b->value, b->weight, b->forced};
    int names;

    for (unsigned i = 0; i < ARRAY_SIZE(left); i++)
        if (left[i] != right[i])
            return left[i] < right[i] ? -1 : 1;
    names = strcmp(a->name, b->name);
    if (names == 0)
        names = strcmp(a->zone, b->zone);
    if (names == 0)
        names = memcmp(&a->bucket, &b->bucket, sizeof(a->bucket));
    if (names == 0)
        names = memcmp(&a->index, &b->index, sizeof(a->index));
    return names != 0 ? names : strcmp(a->region, b->region);
}

/* `ret_index` gets the change's index, or the index at which to insert it. */
static bool find(const struct changes *changes, const struct change *change, unsigned *ret_index)
{
    const unsigned at = LOWER_BOUND(i, changes->count, compare(&changes->at[i], change) < 0);

    *ret_index = at;
    return at < changes->count && compare(&changes->at[at], change) == 0;
}

static void append_change(struct buffer *buffer, const struct change *change)
{
    buffer_append_u64(buffer, change->rev);
    buffer_append_u8(buffer, (uint8_t)(change->kind | (change->region[0] ? HAS_REGION : 0)));
    buffer_append_u64(buffer, change->id);
    buffer_append_u64(buffer, change->value);
    buffer_append_u32(buffer, change->weight);
    buffer_append_u8(buffer, change->forced);
    buffer_append_sized_text(buffer, change->name);
    buffer_append_sized_text(buffer, change->zone);
    if (change->region[0])
        buffer_append_sized_text(buffer, change->region);
    if (change_names_bucket(change))
        grouped_bucket_encode(&change->bucket, buffer);
    if (change_names_index(change))
        declared_index_encode(&change->index, buffer);
}

/* A set's digest is the sum of its changes' digests. */
static uint64_t digest_of(const struct change *change)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    append_change(&buffer, change);
    return digest64(buffer_bytes(&buffer));
}

static bool is_valid(const struct change *change)
{
    if (change->kind == CHANGE_ADD || change->kind == CHANGE_REPLACE)
        return change->id != 0 && (change->kind == CHANGE_ADD || change->value != 0) &&
               change->name[0] != '\0';
    if (change_names_bucket(change))
        return change->bucket.size > 0;
    if (change_names_index(change))
        return change->index.bucket_size > 0;
    if (change->kind == CHANGE_REGION)
        return change->value <= LAYOUT_OWNERS_MAX;
    return change->kind >= CHANGE_ADD && change->kind <= CHANGE_KEEP;
}

void changes_fini(struct changes *changes)
{
    mem_free(changes->at);
    *changes = (struct changes){0};
}

bool changes_have(const struct changes *changes, const struct change *change)
{
    unsigned index;

    return find(changes, change, &index);
}

void changes_add(struct changes *changes, const struct change *change)
{
    unsigned index;

    assert(is_valid(change));
    if (find(changes, change, &index))
        return;
    changes->at = mem_resize(changes->at, changes->count + 1, sizeof(*change));
    memmove(changes->at + index + 1, changes->at + index,
            (changes->count - index) * sizeof(*change));
    changes->at[index] = *change;
    changes->count++;
    changes->digest += digest_of(change);
}

void changes_join(struct changes *changes, const struct changes *other)
{
    for (unsigned i = 0; i < other->count; i++)
        changes_add(changes, &other->at[i]);
}

void changes_subtract(struct changes *changes, const struct changes *other)
{
    unsigned kept = 0, index;

    assert(changes != other);
    for (unsigned i = 0; i < changes->count; i++) {
        if (find(other, &changes->at[i], &index))
            changes->digest -= digest_of(&changes->at[i]);
        else
            changes->at[kept++] = changes->at[i];
    }
    changes->count = kept;
}

uint64_t changes_next_rev(const struct changes *changes)
{
    return changes->count > 0 ? changes->at[changes->count - 1].rev + 1 : 1;
}

bool change_names_bucket(const struct change *change)
{
    return change->kind == CHANGE_GROUP || change->kind == CHANGE_NOT_EMPTY;
}

bool change_names_index(const struct change *change)
{
    return change->kind == CHANGE_INDEX || change->kind == CHANGE_DROP_INDEX;
}

bool change_removes(const struct change *change)
{
    return change->kind == CHANGE_REMOVE || change->kind == CHANGE_REPLACE;
}

bool changes_remove_at(const struct changes *changes, unsigned index)
{
    if (!change_removes(&changes->at[index]))
        return false;
    for (unsigned i = index + 1; i < changes->count; i++)
        if (changes->at[i].kind == CHANGE_KEEP && changes->at[i].id == changes->at[index].id)
            return false;
    return true;
}

bool changes_remove(const struct changes *changes, uint64_t id)
{
    for (unsigned i = 0; i < changes->count; i++)
        if (changes->at[i].id == id && changes_remove_at(changes, i))
            return true;
    return false;
}

bool changes_remove_any(const struct changes *changes)
{
    for (unsigned i = 0; i < changes->count; i++)
        if (changes_remove_at(changes, i))
            return true;
    return false;
}

unsigned changes_of_indexes(const struct changes *changes)
{
    unsigned count = 0;

    for (unsigned i = 0; i < changes->count; i++)
        count += change_names_index(&changes->at[i]);
    return count;
}

bool changes_only_indexes(const struct changes *changes)
{
    return changes->count > 0 && changes_of_indexes(changes) == changes->count;
}

void changes_encode(const struct changes *changes, struct buffer *buffer)
{
    buffer_append_u32(buffer, changes->count);
    for (unsigned i = 0; i < changes->count; i++)
        append_change(buffer, &changes->at[i]);
}

void changes_read(struct reader *reader, struct changes *changes)
{
    uint32_t count = reader_u32(reader);

    assert(changes->count == 0);
    while (changes->count < count && !reader->failed) {
        struct change change = {.rev = reader_u64(reader)};
        const unsigned kind = reader_u8(reader);

        change.kind = (enum change_kind)(kind & ~(unsigned)HAS_REGION);
        change.id = reader_u64(reader);
        change.value = reader_u64(reader);
        change.weight = reader_u32(reader);
        change.forced = reader_u8(reader);
        reader_sized_text(reader, change.name, NODE_NAME_SIZE_MAX);
        reader_sized_text(reader, change.zone, ZONE_SIZE_MAX);
        if (kind & HAS_REGION)
            reader_sized_text(reader, change.region, REGION_NAME_SIZE_MAX);
        if (change_names_bucket(&change))
            change.bucket = grouped_bucket_read(reader);
        if (change_names_index(&change))
            change.index = declared_index_read(reader);
        reader->failed |= !is_valid(&change);
        reader->failed |=
            changes->count > 0 && compare(&changes->at[changes->count - 1], &change) >= 0;
        if (!reader->failed)
            changes_add(changes, &change);
    }
}
