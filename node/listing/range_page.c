/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills the page of a `scan`. In each round, all loops of this node gather the next keys of their
 * partitions, and the range shrinks by the keys that the merged result covers. The cursor is the
 * last key that was covered. */
#include "node/listing/merge.h"
#include "node/listing/page.h"
#include "proto/base/memory.h"

struct range_page {
    struct buffer low, high; /* what is left of the range, as in struct range_query */
    struct buffer cursor;
    unsigned waiting;
    uint64_t charged; /* in env->request_bytes */
    struct call *calls[LOOPS_MAX];
    struct buffer parts[LOOPS_MAX];
};

static void replace(struct buffer *buffer, struct bytes bytes)
{
    buffer_clear(buffer);
    buffer_append(buffer, bytes.data, bytes.size);
}

/* An empty key is no bound, here and in the next function. */
static void keep_after(struct range_page *range, struct bytes key)
{
    if (key.size == 0 || bytes_compare(key, buffer_bytes(&range->low)) < 0)
        return;
    replace(&range->low, key);
    buffer_append_u8(&range->low, 0);
}

static void keep_before(struct range_page *range, struct bytes key)
{
    if (key.size > 0 &&
        (range->high.size == 0 || bytes_compare(key, buffer_bytes(&range->high)) < 0))
        replace(&range->high, key);
}

static void keep_prefix(struct range_page *range, struct bytes prefix)
{
    replace(&range->low, prefix);
    while (prefix.size > 0 && prefix.data[prefix.size - 1] == UINT8_MAX)
        prefix.size--;
    replace(&range->high, prefix);
    if (prefix.size > 0)
        range->high.data[prefix.size - 1]++;
}

static void pass_key(struct page *page, struct bytes key)
{
    replace(&page->range->cursor, key);
    if (page->request.options.reverse)
        keep_before(page->range, key);
    else
        keep_after(page->range, key);
}

struct bytes range_page_cursor(const struct page *page)
{
    assert(page->range->cursor.size > 0);
    return buffer_bytes(&page->range->cursor);
}

static void clear_parts(struct listing *listing, struct range_page *range)
{
    assert(listing->env->request_bytes >= range->charged);
    listing->env->request_bytes -= range->charged;
    range->charged = 0;
    for (unsigned loop = 0; loop < listing->env->config.loops; loop++)
        buffer_fini(&range->parts[loop]);
}

void range_page_free(struct listing *listing, struct page *page)
{
    struct range_page *range = page->range;

    for (unsigned loop = 0; loop < listing->env->config.loops; loop++)
        if (range->calls[loop])
            call_abandon(range->calls[loop]);
    clear_parts(listing, range);
    buffer_fini(&range->low);
    buffer_fini(&range->high);
    buffer_fini(&range->cursor);
    mem_free(range);
    listing->range_pages--;
}

/* A further round means that some keys were deleted, so it asks for more than the page lacks. */
static void begin_round(struct listing *listing, struct page *page)
{
    struct range_page *range = page->range;
    const unsigned room = page->request.options.limit - page->keys;
    const unsigned wanted = room + page->slices * SLICE_RECORDS_MIN;
    const struct range_query query = {.records_max = MIN(wanted, (unsigned)SLICE_RECORDS_MAX),
                                      .r = page->query.r,
                                      .values = page->query.values,
                                      .reverse = page->request.options.reverse,
                                      .bucket = page->query.bucket,
                                      .low = buffer_bytes(&range->low),
                                      .high = buffer_bytes(&range->high)};

    assert(range->waiting == 0 && room > 0);
    range->waiting = page_hop_to_all(
        listing, (struct call_for){.kind = CALL_RANGE_PAGE, .owner = page}, &query, range->calls);
    if (range->waiting < listing->env->config.loops)
        page_finish(listing, page);
}

void range_page_begin(struct listing *listing, struct page *page, const struct rpc_options *options)
{
    page->range = mem_alloc(sizeof(*page->range));
    listing->range_pages++;
    keep_prefix(page->range, options->prefix);
    keep_after(page->range, options->after);
    keep_before(page->range, options->before);
    pass_key(page, options->cursor);
    begin_round(listing, page);
}

static void take_entries(struct listing *listing, struct page *page, const struct range_part *part)
{
    CLEANUP(entry_fini) struct page_entry entry = {0};
    struct reader reader = slice_records(part->slice);
    struct bytes passed = {0};

    while (entry_next(&entry, listing->env, &reader)) {
        page->full = entry.shown_count > 0 && !page_has_room(page, &entry);
        if (page->full)
            break;
        if (entry.shown_count > 0)
            page_add_entry(listing, page, &entry);
        passed = entry.record.key;
    }
    if (!page->full)
        passed = part->last;
    page->ended = !page->full && part->last.size == 0;
    if (passed.size > 0)
        pass_key(page, passed);
}

/* False: page->failure says why the parts could not be merged. */
static bool take_parts(struct listing *listing, struct page *page)
{
    const struct node_config *config = &listing->env->config;
    struct range_part parts[LOOPS_MAX];
    const struct merge_parts all = {parts, config->loops, config->partitions,
                                    page->request.options.reverse};
    CLEANUP(buffer_fini) struct buffer merged = {0};
    struct slice_record oversized;
    bool decoded = true;

    for (unsigned loop = 0; loop < all.count; loop++)
        decoded &= range_part_decode(buffer_bytes(&page->range->parts[loop]), &parts[loop]);
    if (all.count > 1 && !merge_parts(all, &merged, &oversized)) {
        gather_refuse_oversized(&page->failure, oversized.key);
        return false;
    }
    if (all.count > 1)
        decoded &= range_part_decode(buffer_bytes(&merged), &parts[0]);
    assert(decoded && all.count > 0); /* this node has made them */
    take_entries(listing, page, &parts[0]);
    clear_parts(listing, page->range);
    return true;
}

void range_page_take(struct listing *listing, const struct call_for *call,
                     const struct message *reply)
{
    struct page *page = call->owner;
    struct range_page *range = page->range;

    assert(range->calls[call->target] && range->waiting > 0);
    range->calls[call->target] = NULL;
    if (reply->outcome != MESSAGE_DONE) {
        assert(reply->payload.size == sizeof(page->failure));
        memcpy(&page->failure, reply->payload.data, sizeof(page->failure));
        page_finish(listing, page);
        return;
    }
    if (listing->env->now_ms >= page->deadline_ms) {
        page_finish_late(listing, page);
        return;
    }
    replace(&range->parts[call->target], reply->payload);
    range->charged += reply->payload.size;
    listing->env->request_bytes += reply->payload.size;
    if (--range->waiting > 0)
        return;
    if (take_parts(listing, page) && page_goes_on(listing, page))
        begin_round(listing, page);
    else
        page_finish(listing, page);
}
