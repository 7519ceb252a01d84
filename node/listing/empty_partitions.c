/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a listing skip the partitions that have no record of its bucket. Otherwise a small bucket
 * would cost a round trip for each partition. After an empty slice, all loops of this node probe
 * `r` voting owners of their partitions at once. A partition that they do not all call empty is
 * read as usual, so a probe that fails costs only time. */
#include "node/listing/page.h"
#include "node/listing/scan_query.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"

enum { PROBES_MAX = 16 }; /* the most probes for one page */

struct probe {
    unsigned count, waiting;
    bool useless;        /* the last probe has found no further empty partition */
    struct buffer empty; /* the set of partitions that are known to be empty */
    struct call *calls[LOOPS_MAX];
};

bool probe_begin(struct listing *listing, struct page *page)
{
    const unsigned first = layout_partition(listing->cluster->layout, page->query.first);
    const uint8_t low[] = {(uint8_t)first, (uint8_t)(first >> 8)};
    const struct scan_query query = {.records_max = 1,
                                     .r = page->query.r,
                                     .probes = true,
                                     .registers = page->query.registers,
                                     .bucket = page->query.bucket,
                                     .low = bytes_of(low, sizeof(low))};

    if (!page->probe) {
        page->probe = mem_alloc(sizeof(*page->probe));
        partitions_init(&page->probe->empty, listing->env->config.partitions);
    }
    if (page->probe->useless || page->probe->count++ >= PROBES_MAX)
        return false;
    page->probe->useless = true;
    page->probe->waiting = page_hop_to_all(
        listing, (struct call_for){.kind = CALL_PROBE, .owner = page}, &query, page->probe->calls);
    return page->probe->waiting > 0;
}

bool probe_take(struct page *page, unsigned loop, const struct message *reply)
{
    struct probe *probe = page->probe;

    assert(probe->calls[loop] && probe->waiting > 0);
    probe->calls[loop] = NULL;
    if (reply->outcome == MESSAGE_DONE) {
        PARTITIONS_FOR_EACH (p, reply->payload) {
            probe->useless &= partitions_have(buffer_bytes(&probe->empty), p);
            partitions_add(&probe->empty, p);
        }
    }
    return --probe->waiting == 0;
}

bool probe_found_empty(const struct listing *listing, const struct page *page, uint64_t position)
{
    return page->probe && partitions_have(buffer_bytes(&page->probe->empty),
                                          layout_partition(listing->cluster->layout, position));
}

void probe_skip(const struct listing *listing, struct page *page)
{
    const struct layout *layout = listing->cluster->layout;

    while (!page->ended && probe_found_empty(listing, page, page->query.first)) {
        page->last = partition_last(page->query.first, layout->parameters.partitions);
        page->ended = page->last == UINT64_MAX;
        page->query.first = page->last + !page->ended;
    }
}

void probe_free(struct probe *probe)
{
    if (!probe)
        return;
    for (unsigned loop = 0; loop < LOOPS_MAX; loop++)
        if (probe->calls[loop])
            call_abandon(probe->calls[loop]);
    buffer_fini(&probe->empty);
    mem_free(probe);
}
