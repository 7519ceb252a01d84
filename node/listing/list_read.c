/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads one slice of a `list` or `drop` from this loop's store. */
#include "node/listing/private.h"
#include "node/store/index/buckets.h"

static enum message_outcome check_position(struct listing *listing, uint64_t position)
{
    const struct layout *layout = listing->cluster->layout;

    return layout ? listing_check_vote(listing, layout_partition(layout, position))
                  : MESSAGE_NOT_READY;
}

static void check_trust(const struct listing *listing, struct owner_read *read)
{
    if (read->query.registers)
        owner_read_check_trust(listing, read,
                               layout_partition(listing->cluster->layout, read->query.first));
}

/* Sends the slice. It checks the partition's vote again, because the partition may have lost it, or
 * moved, while the disk was reading. */
static void read_end(struct listing *listing, struct owner_read *read)
{
    struct message reply = {
        .kind = MESSAGE_LISTED, .outcome = read->trouble, .timeout_ms = read->pause_ms};

    if (reply.outcome == MESSAGE_DONE)
        reply.outcome = check_position(listing, read->query.first);
    if (reply.outcome == MESSAGE_DONE) {
        check_trust(listing, read);
        reply.payload = buffer_bytes(&read->slice);
    }
    owner_read_end(listing, read, reply);
}

/* The slice ends before a record that cannot be read, unless its name shows that it is not wanted.
 * The next slice then begins with that record and is refused, so that another owner is asked for
 * it. */
static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct owner_read *read = CONTAINER_OF(op, struct owner_op, op)->read;
    const uint64_t position = op->key.position;
    const struct replica *replica = ((struct listing *)owner)->replica;
    bool whole = outcome == STORE_E_ABSENT;

    if (outcome == STORE_E_UNREADABLE && replica->damage.unreadable_key.size > 0) {
        struct bytes bucket = replica->damage.unreadable_bucket,
                     key = replica->damage.unreadable_key;

        whole = !slice_query_matches(&read->query, &bucket, &key);
    } else if (found) {
        struct slice_record record = {.position = position,
                                      .bucket = found->key.bucket,
                                      .key = found->key.key,
                                      .object = found->object};

        whole = !slice_query_matches(&read->query, &record.bucket, &record.key) ||
                owner_read_add(owner, op, record);
    }
    if (!whole && position == read->query.first)
        read->trouble = MESSAGE_UNREADABLE;
    else if (!whole)
        slice_shorten(&read->slice, position - 1);
    assert(read->waiting > 0);
    if (--read->waiting == 0)
        read_end(owner, read);
}

/* How many of the items fit into a slice. Those of one position stay together. */
static unsigned count_fitting(const struct merkle_item *items, unsigned count,
                              const struct slice_query *query)
{
    unsigned fitting = 0;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < MIN(count, query->records_max); i++) {
        bytes += items[i].size;
        if (query->bytes_max > 0 ? bytes > query->bytes_max : fitting > 0 && bytes > SLICE_BYTES)
            break;
        if (i + 1 == count || items[i + 1].position != items[i].position)
            fitting = i + 1;
    }
    return fitting;
}

/* Begins the reads; they end in a later step. */
static void begin_read(struct listing *listing, uint64_t link, const struct message *message,
                       const struct slice_query *query)
{
    const struct layout *layout = listing->cluster->layout;
    const struct merkle_range rest = {query->first,
                                      (unsigned)__builtin_ctz(layout->parameters.partitions)};
    struct merkle_item items[SLICE_RECORDS_MAX + 1];
    struct store_selection selection = {.bucket = query->bucket,
                                        .registers = query->registers,
                                        .first = query->first,
                                        .last = merkle_last(rest)};
    const unsigned found =
        store_select(listing->replica->store, &selection, items, query->records_max + 1);
    const unsigned count = count_fitting(items, found, query);
    struct owner_read *read = owner_read_new(listing, &listing->list_reads, link, message, count);
    uint64_t bytes = 0;
    uint8_t *names;

    buffer_reserve(&read->names, query->bucket.size + query->prefix.size + 1);
    names = read->names.data;
    read->query = *query;
    read->query.bucket = bytes_copy_to(&names, query->bucket);
    read->query.prefix = bytes_copy_to(&names, query->prefix);
    check_trust(listing, read);
    if (count == 0 && found > 0 && query->bytes_max > 0 && items[0].position > query->first)
        slice_shorten(&read->slice, slice_end_between(query->first, items[0].position));
    else if (count == 0 && found > 0)
        read->trouble = MESSAGE_UNREADABLE;
    slice_shorten(&read->slice, selection.last);
    if (count > 0 && count < found) {
        slice_shorten(&read->slice,
                      slice_end_between(items[count - 1].position, items[count].position));
    }
    for (unsigned i = 0; i < count; i++) {
        const struct store_key key = {.partition = layout_partition(layout, query->first),
                                      .position = items[i].position,
                                      .fingerprint = items[i].fingerprint};

        owner_read_fetch(listing, read, (struct replica_op){.key = key, .run = take_record},
                         items[i].size);
        bytes += items[i].size;
    }
    if (count > 0)
        read->pause_ms =
            budget_spend_listing(&listing->env->budget, listing->env->now_ms, count, bytes);
    if (count == 0)
        read_end(listing, read);
}

void list_read_begin(struct listing *listing, uint64_t link, const struct message *message)
{
    struct message reply = {
        .kind = MESSAGE_LISTED, .id = message->id, .outcome = MESSAGE_NOT_READY};
    struct slice_query query;

    if (listing->env->peer_bytes > inflight_share(&listing->env->config, INFLIGHT_PEER_LISTINGS))
        reply.outcome = MESSAGE_OVERLOADED; /* puts and gets come first */
    else if (slice_query_decode(message->payload, &query))
        reply.outcome = check_position(listing, query.first);
    if (reply.outcome == MESSAGE_DONE && !cluster_epoch_for(listing->cluster, message))
        reply.outcome = MESSAGE_STALE;
    if (reply.outcome == MESSAGE_DONE)
        begin_read(listing, link, message, &query);
    else
        peers_send(listing->peers, link, &reply, (struct after){0});
}
