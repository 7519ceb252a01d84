/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/diff.h"

#include "proto/base/memory.h"
#include "proto/base/partition.h"

enum { WIDE = 16, WINDOW_ITEMS = WIDE * CHANGES_RANGES_MAX };

/* Returns how many known items one range spans at the current level, or 0 if the ranges are to be
 * read instead of compared. For a limited token the nodes read each range that differs, so wide
 * ranges would cost more than they save. Without known items, a comparison pays only if it can
 * find many partitions empty at once. */
static unsigned width_of(const struct diff *diff)
{
    static const unsigned widths[2][3] = {{WIDE, 1, 0}, {4, 0, 0}};
    const bool pays = diff->known_count > 0 || (diff->spans && diff->level == 0);

    return !pays || diff->rechecks ? 0 : widths[diff->limited][diff->level];
}

static size_t range_count(const struct buffer *ranges)
{
    return ranges->size / CHANGES_RANGE_SIZE;
}

/* --- the result --- */

static void count_item(struct diff *diff, const struct layer_item *item)
{
    diff->part.keys += item->keys;
    diff->part.damaged += item->damaged;
    diff->weight += item_weight(item);
}

static void keep_next(struct diff *diff)
{
    count_item(diff, &diff->known[diff->passed++]);
    diff->kept++;
}

static bool has_next_before(const struct diff *diff, uint64_t position)
{
    return diff->passed < diff->known_count && diff->known[diff->passed].position < position;
}

static bool has_next_at(const struct diff *diff, uint64_t position)
{
    return diff->passed < diff->known_count && diff->known[diff->passed].position == position;
}

static bool drop_next(struct diff *diff)
{
    const struct layer_item *known = &diff->known[diff->passed++];

    diff->changed += known->keys;
    return layer_add(&diff->writer,
                     &(struct layer_item){.position = known->position, .gone = true});
}

/* Writes the item and its `records` to the new layer, unless the earlier backup has the same
 * item. */
static bool save_item(struct diff *diff, const struct layer_item *item, struct bytes records)
{
    struct reader reader = {.rest = records};
    uint8_t keys = item->keys;

    if (has_next_at(diff, item->position)) {
        if (diff->known[diff->passed].hash == item->hash &&
            diff->known[diff->passed].size == item->size) {
            keep_next(diff);
            return true;
        }
        keys = (uint8_t)MAX(keys, diff->known[diff->passed].keys);
        diff->passed++;
    }
    diff->changed += keys;
    count_item(diff, item);
    if (!layer_add(&diff->writer, item))
        return false;
    for (struct changes_record record; changes_record_next(&reader, &record);)
        stream_write(&diff->writer.data, record.entry);
    return true;
}

/* Adds the new layer to the part. If no earlier item is still valid, the earlier layers are
 * dropped. */
static bool finish(struct diff *diff)
{
    struct part *part = &diff->part;

    if (!layer_finish(&diff->writer))
        return false;
    if (diff->kept == 0)
        part->layer_count = 0;
    part_replace(part, part->layer_count, 0, &diff->writer.layer);
    diff->ended = true;
    return true;
}

/* --- windows and levels --- */

/* Splits the ranges that differ into the narrower ranges of the current level. */
static void make_ranges(struct diff *diff)
{
    const struct layer_item *at = diff->known, *end = at + diff->known_count;
    const unsigned width = width_of(diff);

    buffer_clear(&diff->ranges);
    buffer_clear(&diff->sums);
    diff->answered = 0;
    for (size_t i = 0; i < range_count(&diff->differing); i++) {
        struct changes_range rest = changes_range_at(buffer_bytes(&diff->differing), i);

        while (at < end && at->position < rest.first)
            at++;
        while (width > 0) {
            uint64_t sum = 0;

            for (unsigned n = 0; n < width && at < end && at->position <= rest.last; n++)
                sum += at++->hash;
            buffer_append_u64(&diff->sums, sum);
            if (at == end || at->position > rest.last)
                break;
            changes_range_append(&diff->ranges,
                                 (struct changes_range){rest.first, at[-1].position});
            rest.first = at[-1].position + 1;
        }
        changes_range_append(&diff->ranges, rest);
    }
    buffer_clear(&diff->differing);
}

/* Each range lies within one partition, because one set of owners must answer for it. */
static bool begin_window(struct diff *diff, uint64_t first)
{
    diff->last = diff->spans ? part_last(diff->number) : partition_last(first, diff->partitions);
    diff->known_count = diff->passed = diff->level = 0;
    for (; diff->ahead && diff->ahead->position <= diff->last;
         diff->ahead = stack_next(&diff->earlier)) {
        if (diff->known_count == WINDOW_ITEMS) {
            diff->last = diff->known[WINDOW_ITEMS - 1].position;
            break;
        }
        if (!diff->ahead->gone)
            diff->known[diff->known_count++] = *diff->ahead;
    }
    for (uint64_t last; (last = partition_last(first, diff->partitions)) < diff->last;
         first = last + 1)
        changes_range_append(&diff->differing, (struct changes_range){first, last});
    changes_range_append(&diff->differing, (struct changes_range){first, diff->last});
    make_ranges(diff);
    return !diff->earlier.failed;
}

static bool go_on(struct diff *diff)
{
    if (diff->answered < range_count(&diff->ranges))
        return true;
    if (diff->differing.size > 0) {
        diff->level++;
        make_ranges(diff);
        return true;
    }
    while (diff->passed < diff->known_count)
        keep_next(diff);
    diff->done = diff->last;
    return diff->last == part_last(diff->number) ? finish(diff)
                                                 : begin_window(diff, diff->last + 1);
}

bool diff_begin(struct diff *diff, const struct part *earlier)
{
    assert(diff->partitions >= PARTS);
    diff->part = *earlier;
    diff->part.keys = diff->part.damaged = 0;
    diff->done = part_first(diff->number);
    diff->writer.dir = diff->dir;
    diff->known = mem_resize(NULL, WINDOW_ITEMS, sizeof(*diff->known));
    /* The part has no room for a layer, because a run was interrupted before its merge. So begin
     * anew. */
    if (earlier->layer_count == LAYERS_MAX)
        diff->part.layer_count = 0;
    if (!stack_open(&diff->earlier, diff->dir,
                    (struct layer_span){diff->number, diff->part.layer_count, earlier->layers},
                    false))
        return false;
    diff->ahead = stack_next(&diff->earlier);
    return begin_window(diff, part_first(diff->number));
}

struct diff_question diff_ask(struct diff *diff, unsigned span_max)
{
    const bool compares = diff->sums.size > 0;
    const size_t count_max = MIN(range_count(&diff->ranges) - diff->answered, CHANGES_RANGES_MAX);
    struct diff_question question = {
        .ranges = bytes_of(diff->ranges.data + diff->answered * CHANGES_RANGE_SIZE,
                           count_max * CHANGES_RANGE_SIZE)};
    size_t count = 0;

    assert(!diff->ended && count_max > 0 && span_max > 0);
    for (; count < count_max && question.span < (compares ? span_max : 1); question.span++)
        count = changes_next_partition(question.ranges, count, diff->partitions);
    question.ranges.size = count * CHANGES_RANGE_SIZE;
    if (compares)
        question.sums = bytes_of(diff->sums.data + diff->answered * 8, count * 8);
    diff->question = question;
    return question;
}

/* --- answers --- */

static bool refuse_answer(struct diff *diff)
{
    return dir_fail(diff->dir, "a node sent a malformed answer");
}

bool diff_take_comparison(struct diff *diff, struct bytes differs)
{
    const struct diff_question question = diff->question;
    struct buffer *differing = &diff->differing;

    if (differs.size == 0 || differs.size > question.sums.size / 8)
        return refuse_answer(diff);
    for (size_t i = 0; i < differs.size; i++) {
        const struct changes_range range = changes_range_at(question.ranges, i);

        if (!differs.data[i])
            continue;
        if (differing->size > 0 &&
            partition_last(range.first - 1, diff->partitions) >= range.first &&
            bytes_load64(differing->data + differing->size - 8) + 1 == range.first)
            bytes_store64(differing->data + differing->size - 8, range.last);
        else
            changes_range_append(differing, range);
    }
    diff->answered += differs.size;
    return go_on(diff);
}

/* Reads all records of the next position into one item. Returns false if they are malformed. */
static bool read_item(struct reader *reader, struct layer_item *ret_item)
{
    struct changes_record record;
    uint64_t size = 0, keys = 0;

    *ret_item = (struct layer_item){.position = bytes_load64(reader->rest.data)};
    while (reader->rest.size >= 8 && bytes_load64(reader->rest.data) == ret_item->position) {
        if (!changes_record_next(reader, &record))
            return false;
        ret_item->hash += record.hash;
        ret_item->damaged |= record.flags & CHANGES_DAMAGED;
        keys += record.entry.size > 0 && !(record.flags & CHANGES_DAMAGED);
        size += record.entry.size;
    }
    ret_item->size = (uint32_t)size;
    ret_item->keys = (uint8_t)MIN(keys, ITEM_KEYS_MAX);
    return size <= ITEM_SIZE_MAX;
}

/* Saves the records of one range. They are all that the range has now, so any known item that is
 * not among them has been deleted. */
static bool take_range(struct diff *diff, struct changes_range range, struct reader *records)
{
    uint64_t first = range.first;

    while (has_next_before(diff, range.first))
        keep_next(diff);
    while (records->rest.size >= 8 && bytes_load64(records->rest.data) <= range.last) {
        const struct bytes from = records->rest;
        struct layer_item item;

        if (!read_item(records, &item) || item.position < first)
            return refuse_answer(diff);
        while (has_next_before(diff, item.position))
            if (!drop_next(diff))
                return false;
        if (!save_item(diff, &item, bytes_of(from.data, from.size - records->rest.size)))
            return false;
        if (item.position == range.last)
            break;
        first = item.position + 1;
    }
    while (has_next_before(diff, range.last) || has_next_at(diff, range.last))
        if (!drop_next(diff))
            return false;
    return true;
}

bool diff_take_records(struct diff *diff, uint64_t last, struct bytes records)
{
    const struct diff_question question = diff->question;
    struct reader reader = {.rest = records};

    if (question.sums.size > 0 || last < changes_range_at(question.ranges, 0).first)
        return refuse_answer(diff);
    for (size_t i = 0; i < question.ranges.size / CHANGES_RANGE_SIZE; i++) {
        const struct changes_range range = changes_range_at(question.ranges, i);

        if (range.first > last)
            break;
        if (!take_range(diff, (struct changes_range){range.first, MIN(range.last, last)}, &reader))
            return false;
        if (range.last > last) {
            bytes_store64(diff->ranges.data + diff->answered * CHANGES_RANGE_SIZE, last + 1);
            break;
        }
        diff->answered++;
    }
    if (diff->known_count == 0)
        diff->done = MIN(last, diff->last);
    return reader.rest.size == 0 ? go_on(diff) : refuse_answer(diff);
}

void diff_fini(struct diff *diff)
{
    stack_close(&diff->earlier);
    layer_writer_fini(&diff->writer);
    mem_free(diff->known);
    buffer_fini(&diff->ranges);
    buffer_fini(&diff->sums);
    buffer_fini(&diff->differing);
}
