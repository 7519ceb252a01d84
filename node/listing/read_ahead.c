/* SPDX-License-Identifier: Apache-2.0
 *
 * Read-ahead for `list` and `drop`. A slice ends with its partition, so a bucket with few keys in
 * each partition would cost a round trip for every few keys. Together with a slice that it needs
 * now, a page therefore asks for the first slices of the following partitions. We call those a
 * batch.
 *
 * A batch only saves time. If one of its slices fails, or ends before its partition does, the page
 * asks for the rest in the usual way, and reports only the errors of that question.
 *
 * The slices of a batch share the bytes that a single slice may have, and the page reserves those
 * in `request_bytes` beforehand. Batches begin small, and allow for the largest slice that the page
 * has seen. */
#include "node/listing/page.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"

enum {
    WIDTH_FIRST = 4, /* the number of slices in a page's first batch */
    WIDTH_MAX = 64,
    WIDTH_GROWTH = 4,
    /* The most records that an owner reads at once for a whole batch. */
    BATCH_RECORDS = WIDTH_MAX * SLICE_RECORDS_MIN,
};

struct early_slice {
    uint64_t first;
    struct call *call;   /* NULL once the call has ended */
    struct buffer slice; /* empty until it has arrived, and after a failure */
};

struct read_ahead {
    /* What the page has taken so far. */
    unsigned partitions; /* the number of partitions whose last slice has arrived */
    unsigned uncut;      /* how many slices in a row have reached the end of their partition */
    uint64_t largest;    /* bytes of the largest slice */
    unsigned width;      /* the most slices that the next batch may have */
    bool width_is_final; /* a wider batch was not useful */

    /* The present batch. The slices before `next` have been used or discarded. */
    unsigned next, count, records_max;
    unsigned misses;   /* slices that have failed, or ended early because of their size limit */
    uint64_t reserved; /* the bytes that the batch has added to env->request_bytes */
    uint64_t held;
    bool awaited; /* the page waits for the slice `next` */
    struct early_slice slices[WIDTH_MAX];
};

/* Returns the first position of the next partition after `last` that may have records, or 0 if
 * there is none. */
static uint64_t next_start(const struct listing *listing, const struct page *page, uint64_t last)
{
    uint64_t first = partition_last(last, listing->env->config.partitions) + 1;

    while (first != 0 && probe_found_empty(listing, page, first))
        first = partition_last(first, listing->env->config.partitions) + 1;
    return first;
}

static unsigned count_records(struct bytes slice)
{
    struct reader reader = slice_records(slice);
    struct slice_record record;
    unsigned count = 0;

    while (slice_next(&reader, &record))
        count++;
    return count;
}

static void discard_next(struct read_ahead *ahead)
{
    struct early_slice *early = &ahead->slices[ahead->next++];

    assert(ahead->next <= ahead->count);
    if (early->call)
        call_abandon(TAKE(early->call));
    ahead->held -= early->slice.size;
    buffer_fini(&early->slice);
}

static void end_batch(struct listing *listing, struct read_ahead *ahead)
{
    while (ahead->next < ahead->count)
        discard_next(ahead);
    assert(ahead->held == 0 && listing->env->request_bytes >= ahead->reserved);
    listing->env->request_bytes -= ahead->reserved;
    if (ahead->misses > ahead->count / 4) {
        ahead->width = MAX(ahead->count / 2, 1U);
        ahead->width_is_final = true;
    } else if (ahead->count > 0 && !ahead->width_is_final) {
        ahead->width = MIN(ahead->count * WIDTH_GROWTH, WIDTH_MAX);
    }
    ahead->reserved = 0;
    ahead->next = ahead->count = ahead->misses = 0;
}

void read_ahead_note(const struct listing *listing, struct page *page, struct bytes slice)
{
    const bool uncut =
        slice_last(slice) == partition_last(slice_last(slice), listing->env->config.partitions);
    struct read_ahead *ahead = page->ahead;

    if (!ahead) {
        ahead = page->ahead = mem_alloc(sizeof(*ahead));
        ahead->width = WIDTH_FIRST;
        ahead->uncut = 1;
    }
    ahead->partitions += uncut;
    ahead->uncut = uncut ? ahead->uncut + 1 : 0;
    ahead->largest = MAX(ahead->largest, (uint64_t)slice.size);
}

/* Returns how many slices the page will probably use, beside the one that it has just asked for. */
static unsigned useful_width(const struct page *page, uint64_t bytes)
{
    const struct read_ahead *ahead = page->ahead;
    const unsigned room = page->request.options.limit - page->keys;
    uint64_t width = MIN((uint64_t)ahead->width, bytes / ahead->largest);

    if (page->keys > 0)
        width = MIN(width, (uint64_t)room * ahead->partitions / page->keys);
    if (page->entries.size > 0) {
        width = MIN(width, (PAGE_BYTES - MIN(page->entries.size, PAGE_BYTES)) * ahead->partitions /
                               page->entries.size);
    }
    return (unsigned)width;
}

void read_ahead_begin(struct listing *listing, struct page *page)
{
    struct env *env = listing->env;
    const uint64_t bytes = MIN(SLICE_BYTES, inflight_share(&env->config, INFLIGHT_ONE_READ_AHEAD));
    struct read_ahead *ahead = page->ahead;
    struct slice_query query = page->query;
    unsigned width;

    /* If a partition has needed several slices, the bucket is too large to gain from read-ahead. */
    if (!ahead || ahead->count > 0 || ahead->uncut < 2 ||
        env->request_bytes + bytes > inflight_share(&env->config, INFLIGHT_READ_AHEAD))
        return;
    width = useful_width(page, bytes);
    if (width == 0)
        return;
    query.records_max = ahead->records_max = MIN(query.records_max, BATCH_RECORDS / width);
    query.bytes_max = (uint32_t)(bytes / width);
    width = MIN(width, page->records_left / query.records_max);
    while (ahead->count < width && (query.first = next_start(listing, page, query.first)) != 0) {
        struct call *call = page_ask_slice(listing, page, &query, 1 + ahead->count);

        if (!call)
            break;
        ahead->slices[ahead->count++] = (struct early_slice){.first = query.first, .call = call};
    }
    ahead->reserved = ahead->count > 0 ? bytes : 0;
    env->request_bytes += ahead->reserved;
}

bool read_ahead_store(const struct listing *listing, struct page *page, unsigned target,
                      const struct message *reply)
{
    struct read_ahead *ahead = page->ahead;
    struct early_slice *early = &ahead->slices[target - 1];

    assert(target > ahead->next && target <= ahead->count && early->call);
    early->call = NULL;
    if (reply->outcome == MESSAGE_DONE && ahead->held + reply->payload.size <= ahead->reserved) {
        buffer_append(&early->slice, reply->payload.data, reply->payload.size);
        ahead->held += early->slice.size;
    }
    ahead->misses +=
        early->slice.size == 0 ||
        slice_last(reply->payload) < partition_last(early->first, listing->env->config.partitions);
    if (!ahead->awaited || target - 1 != ahead->next)
        return false;
    ahead->awaited = false;
    return true;
}

/* Joins the slices that have arrived, as long as they leave no gap, so that a drop deletes the keys
 * of many partitions at once. The result has no more records than a single slice may have. */
static void join_arrived(const struct listing *listing, struct page *page, struct buffer *ret_slice)
{
    struct read_ahead *ahead = page->ahead;
    unsigned records = 0;

    buffer_append_u64(ret_slice, 0);
    for (uint64_t first = page->query.first; ahead->next < ahead->count;) {
        const struct early_slice *early = &ahead->slices[ahead->next];
        const struct bytes slice = buffer_bytes(&early->slice);
        const bool is_first = first == page->query.first;
        struct bytes added;
        uint64_t last;

        if (early->first != first || slice.size == 0)
            return;
        records += count_records(slice);
        if (records > SLICE_RECORDS_MAX && !is_first)
            return;
        last = slice_last(slice);
        added = slice_records(slice).rest;
        bytes_store64(ret_slice->data, last);
        buffer_append(ret_slice, added.data, added.size);
        read_ahead_note(listing, page, slice);
        page->records_left -= MIN(page->records_left, ahead->records_max);
        discard_next(ahead);
        if (last < partition_last(first, listing->env->config.partitions))
            return;
        first = next_start(listing, page, last);
    }
}

enum read_ahead_result read_ahead_take(struct listing *listing, struct page *page,
                                       struct buffer *ret_slice)
{
    struct read_ahead *ahead = page->ahead;
    const struct early_slice *early;

    assert(ret_slice->size == 0);
    if (!ahead)
        return READ_AHEAD_MISSING;
    while (ahead->next < ahead->count && ahead->slices[ahead->next].first < page->query.first)
        discard_next(ahead);
    if (ahead->next == ahead->count) {
        end_batch(listing, ahead);
        return READ_AHEAD_MISSING;
    }
    early = &ahead->slices[ahead->next];
    if (early->first != page->query.first || (!early->call && early->slice.size == 0))
        return READ_AHEAD_MISSING;
    ahead->awaited = early->call != NULL;
    if (ahead->awaited)
        return READ_AHEAD_AWAITED;
    join_arrived(listing, page, ret_slice);
    assert(slice_last(buffer_bytes(ret_slice)) >= page->query.first);
    return READ_AHEAD_TAKEN;
}

void read_ahead_free(struct listing *listing, struct read_ahead *ahead)
{
    if (!ahead)
        return;
    end_batch(listing, ahead);
    mem_free(ahead);
}
