/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a bucket is empty. The index has only a short hash of each record's bucket, so
 * records with a matching hash are read, because they may belong to another bucket. */
#include "node/replica/private.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"

enum {
    SLOTS_PER_TICK = 1 << 20,
    HINTS_MAX = 1 << 16, /* Hints are searched all at once, so wait while there are more. */
};

static struct bytes searched_bucket(const struct replica *replica)
{
    return grouped_bucket_name(&replica->cluster->epoch->declaration.bucket);
}

/* A record that cannot be read might belong to the bucket, so it counts as found. */
static void look_at_record(void *owner, struct replica_op *, int outcome,
                           const struct store_record *found)
{
    struct replica *replica = owner;
    struct bucket_search *search = &replica->bucket_search;

    assert(search->reading > 0);
    search->reading--;
    if (found ? bytes_equal(found->key.bucket, searched_bucket(replica))
              : outcome != STORE_E_ABSENT)
        search->verdict = BUCKET_NOT_EMPTY;
}

static void begin_reads(struct replica *replica, const struct merkle_item *items, unsigned count)
{
    struct bucket_search *search = &replica->bucket_search;

    assert(!search->reads);
    search->reads = mem_alloc(count * sizeof(*search->reads));
    search->reading = count;
    for (unsigned i = 0; i < count; i++) {
        search->reads[i] = (struct replica_op){.key = {.position = items[i].position,
                                                       .fingerprint = items[i].fingerprint,
                                                       .nameless = true},
                                               .run = look_at_record,
                                               .owner = replica};
        replica_begin(replica, &search->reads[i]);
    }
}

/* One record proves that a bucket is in use, so the search begins with few reads. */
static void search_records(struct replica *replica)
{
    struct bucket_search *search = &replica->bucket_search;
    struct store_selection selection = {.bucket = searched_bucket(replica)};
    struct merkle_item items[BUCKET_SEARCH_READS];
    const unsigned max = search->position == 0 ? 8 : BUCKET_SEARCH_READS;
    unsigned count = 0;

    while (!search->at_end && count < max && selection.visited < SLOTS_PER_TICK) {
        selection.first = search->position;
        selection.last = UINT64_MAX;
        count += store_select(replica->store, &selection, items + count, max - count);
        /* Another key may have the same position as the last item. */
        search->position = count == max ? items[count - 1].position : selection.last + 1;
        search->at_end = count < max && selection.last == UINT64_MAX;
    }
    if (count > 0)
        begin_reads(replica, items, count);
}

static bool has_hint(const struct replica *replica)
{
    struct store_record hint;
    uint64_t cursor = 0;
    bool found;

    do {
        found =
            store_hints_next(replica->store, &(struct store_target){.loops = 1}, &cursor, &hint);
        if (found && bytes_equal(hint.key.bucket, searched_bucket(replica)))
            return true;
    } while (found || cursor != 0);
    return false;
}

void bucket_search_tick(struct replica *replica)
{
    struct bucket_search *search = &replica->bucket_search;
    const struct epoch *epoch = replica->cluster->epoch;

    if (replica->env->phase != NODE_SERVING || search->reading > 0)
        return;
    mem_free(TAKE(search->reads));
    if (search->epoch != epoch->number)
        *search = (struct bucket_search){.epoch = epoch->number};
    if (epoch->declaration.stage == DECLARATION_NONE || search->verdict != BUCKET_UNKNOWN)
        return;
    search_records(replica);
    if (search->at_end && !search->reads && store_hints_count(replica->store, 0) <= HINTS_MAX)
        search->verdict = has_hint(replica) ? BUCKET_NOT_EMPTY : BUCKET_EMPTY;
}

enum bucket_verdict bucket_search_verdict(const struct replica *replica)
{
    const struct bucket_search *search = &replica->bucket_search;

    return search->epoch == replica->cluster->epoch->number ? search->verdict : BUCKET_UNKNOWN;
}
