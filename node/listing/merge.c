/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/merge.h"

#include "proto/model/register.h"

#include <stdlib.h>

unsigned merge_count(const struct merge *merge, enum merge_owner state)
{
    unsigned count = 0;

    assert(merge->needed > 0 && merge->needed <= merge->owner_count);
    for (unsigned i = 0; i < merge->owner_count; i++)
        count += merge->owners[i] == state;
    return count;
}

enum merge_state merge_state(const struct merge *merge)
{
    if (merge_count(merge, MERGE_ANSWERED) >= merge->needed)
        return MERGE_DONE;
    return merge->owner_count - merge_count(merge, MERGE_REFUSED) < merge->needed ? MERGE_FAILED
                                                                                  : MERGE_WAITS;
}

int merge_next_owner(struct merge *merge)
{
    if (merge_count(merge, MERGE_ANSWERED) + merge_count(merge, MERGE_ASKED) >= merge->needed)
        return -1;
    for (unsigned i = 0; i < merge->owner_count; i++) {
        if (merge->owners[i] == MERGE_UNASKED) {
            merge->owners[i] = MERGE_ASKED;
            return (int)i;
        }
    }
    return -1;
}

void merge_hedge(struct merge *merge)
{
    for (unsigned i = 0; i < merge->owner_count; i++)
        if (merge->owners[i] == MERGE_ASKED)
            merge->owners[i] = MERGE_LATE;
}

static bool is_register_with_state(struct bytes bytes)
{
    struct register_record record;

    return register_decode(bytes, &record) && record.step > 0;
}

static bool is_well_formed(const struct merge *merge, struct bytes slice)
{
    const uint64_t first = merge->first;
    CLEANUP(object_fini) struct object object = {0};
    struct reader reader = slice_records(slice);
    struct slice_record record;

    for (unsigned count = 1; slice_next(&reader, &record); count++) {
        if (count > SLICE_RECORDS_MAX || record.position < first ||
            !(merge->registers ? is_register_with_state(record.object)
                               : object_decode(&object, record.object)))
            return false;
    }
    return !reader.failed && slice_last(slice) >= first;
}

void merge_answer(struct merge *merge, unsigned owner, struct bytes slice)
{
    assert(merge->owners[owner] == MERGE_ASKED || merge->owners[owner] == MERGE_LATE);
    merge->owners[owner] = is_well_formed(merge, slice) ? MERGE_ANSWERED : MERGE_REFUSED;
    if (merge->owners[owner] == MERGE_ANSWERED)
        buffer_append(&merge->slices[owner], slice.data, slice.size);
}

/* Two keys may share a position. */
static int compare_keys(const void *left, const void *right)
{
    const struct slice_record *a = left, *b = right;
    int order;

    if (a->position != b->position)
        return a->position < b->position ? -1 : 1;
    order = bytes_compare(a->bucket, b->bucket);
    return order ? order : bytes_compare(a->key, b->key);
}

/* Fills `ret_records` with all owners' records, sorted. Returns the end of the shortest slice. */
static uint64_t collect_records(const struct merge *merge, struct buffer *ret_records)
{
    struct slice_record record;
    uint64_t last = UINT64_MAX;

    assert(ret_records->size == 0);
    for (unsigned i = 0; i < merge->owner_count; i++) {
        const struct bytes slice = buffer_bytes(&merge->slices[i]);

        if (merge->owners[i] != MERGE_ANSWERED)
            continue;
        last = MIN(last, slice_last(slice));
        for (struct reader reader = slice_records(slice); slice_next(&reader, &record);)
            buffer_append(ret_records, &record, sizeof(record));
    }
    if (ret_records->size > 0)
        qsort(ret_records->data, ret_records->size / sizeof(record), sizeof(record), compare_keys);
    return last;
}

/* A view into `scratch`; empty: more than an object may hold. */
static struct bytes join_copies(const struct slice_record *copies, size_t count,
                                struct buffer *scratch)
{
    CLEANUP(object_fini) struct object joined = {0};
    CLEANUP(object_fini) struct object copy = {0};

    assert(count > 1);
    for (size_t i = 0; i < count; i++) {
        const bool decoded = object_decode(&copy, copies[i].object);

        assert(decoded);
        object_join(&joined, &copy);
    }
    buffer_clear(scratch);
    if (object_within_limits(&joined))
        object_encode(&joined, scratch);
    return buffer_bytes(scratch);
}

/* The slices carry no promises, so the join is the copy with the highest stamp. */
static struct bytes newest_register(const struct slice_record *copies, size_t count)
{
    struct register_record joined = {0}, copy;
    struct bytes newest = {0};

    for (size_t i = 0; i < count; i++) {
        const bool decoded = register_decode(copies[i].object, &copy);

        assert(decoded);
        if (register_join(&joined, &copy))
            newest = copies[i].object;
    }
    return newest;
}

bool merge_result(const struct merge *merge, struct buffer *ret_slice,
                  struct slice_record *ret_oversized)
{
    CLEANUP(buffer_fini) struct buffer collected = {0};
    CLEANUP(buffer_fini) struct buffer scratch = {0};
    const uint64_t last = collect_records(merge, &collected);
    const struct slice_record *all = (const struct slice_record *)collected.data;
    const size_t count = collected.size / sizeof(*all);
    const unsigned answers = merge_count(merge, MERGE_ANSWERED);

    assert(merge_state(merge) == MERGE_DONE && ret_slice->size == 0);
    buffer_append_u64(ret_slice, last);
    for (size_t at = 0, end = 0; at < count && all[at].position <= last; at = end) {
        struct slice_record record = all[at];
        unsigned equal = 0;

        for (; end < count && compare_keys(&record, &all[end]) == 0; end++)
            equal += bytes_equal(record.object, all[end].object);
        record.differs = equal < answers;
        if (equal < end - at) {
            record.object = merge->registers ? newest_register(&all[at], end - at)
                                             : join_copies(&all[at], end - at, &scratch);
        }
        if (at > 0 && all[at - 1].position < record.position &&
            ret_slice->size + record.object.size > SLICE_BYTES) {
            slice_shorten(ret_slice, slice_end_between(all[at - 1].position, record.position));
            break;
        }
        if (record.object.size == 0 || ret_slice->size + record.object.size > SLICE_SIZE_MAX) {
            *ret_oversized = all[at];
            return false;
        }
        slice_append(ret_slice, &record);
    }
    return true;
}

void merge_fini(struct merge *merge)
{
    for (unsigned i = 0; i < merge->owner_count; i++)
        buffer_fini(&merge->slices[i]);
}

bool merge_part_fits(const struct scan_query *query, const struct scan_part *part)
{
    struct reader reader = slice_records(part->slice);
    struct slice_record record;

    if (part->partitions.size != query->partitions.size ||
        (part->last.size > 0 && !scan_covers(query, part->last)) ||
        !is_well_formed(&(struct merge){0}, part->slice))
        return false;
    for (size_t i = 0; i < part->partitions.size; i++)
        if (part->partitions.data[i] & ~query->partitions.data[i])
            return false;
    while (slice_next(&reader, &record))
        if (!bytes_equal(record.bucket, query->bucket) || !scan_covers(query, record.key))
            return false;
    return true;
}

static int compare_forward(const void *left, const void *right)
{
    const struct slice_record *a = left, *b = right;

    return bytes_compare(a->key, b->key);
}

static int compare_reverse(const void *left, const void *right)
{
    const struct slice_record *a = left, *b = right;

    return bytes_compare(b->key, a->key);
}

/* An empty `last` lies behind all keys. */
static bool is_behind(struct bytes key, struct bytes last, bool reverse)
{
    return last.size > 0 && (reverse ? bytes_compare(last, key) : bytes_compare(key, last)) > 0;
}

/* Fills `ret_records` with the records that count, sorted. Returns the end of the shortest part. */
static struct bytes collect_parts(struct merge_parts parts, struct buffer *ret_records)
{
    const unsigned shift = 64 - (unsigned)__builtin_ctz(parts.partitions);
    struct slice_record record;
    struct bytes last = {0};

    for (const struct scan_part *part = parts.at; part < parts.at + parts.count; part++)
        if (part->last.size > 0 && !is_behind(part->last, last, parts.reverse))
            last = part->last;
    for (const struct scan_part *part = parts.at; part < parts.at + parts.count; part++) {
        for (struct reader reader = slice_records(part->slice); slice_next(&reader, &record);) {
            if (!is_behind(record.key, last, parts.reverse) &&
                (part->partitions.size == 0 ||
                 partitions_have(part->partitions, (unsigned)(record.position >> shift))))
                buffer_append(ret_records, &record, sizeof(record));
        }
    }
    if (ret_records->size > 0) {
        qsort(ret_records->data, ret_records->size / sizeof(record), sizeof(record),
              parts.reverse ? compare_reverse : compare_forward);
    }
    return last;
}

bool merge_parts(struct merge_parts parts, struct buffer *ret_part,
                 struct slice_record *ret_oversized)
{
    CLEANUP(buffer_fini) struct buffer collected = {0};
    CLEANUP(buffer_fini) struct buffer scratch = {0};
    CLEANUP(buffer_fini) struct buffer slice = {0};
    struct scan_part merged = {.last = collect_parts(parts, &collected)};
    const struct slice_record *all = (const struct slice_record *)collected.data;
    const size_t count = collected.size / sizeof(*all);

    buffer_append_u64(&slice, UINT64_MAX);
    for (size_t at = 0, end = 0; at < count; at = end) {
        struct slice_record record = all[at];
        bool same = true;

        for (; end < count && bytes_equal(record.key, all[end].key); end++)
            same &= bytes_equal(record.object, all[end].object);
        if (!same)
            record.object = join_copies(&all[at], end - at, &scratch);
        if (at > 0 && (record.object.size == 0 || slice.size + record.object.size > SLICE_BYTES)) {
            merged.last = all[at - 1].key;
            break;
        }
        if (record.object.size == 0 || record.object.size > SLICE_SIZE_MAX) {
            *ret_oversized = all[at];
            return false;
        }
        slice_append(&slice, &record);
    }
    merged.slice = buffer_bytes(&slice);
    scan_part_encode(&merged, ret_part);
    return true;
}
