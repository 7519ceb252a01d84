/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads one slice of a `list` or `drop` from this loop's store. */
#include "node/listing/private.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"
#include "proto/model/typed.h"

struct list_read {
    struct list_read *next;
    struct epoch *epoch; /* held, so that it cannot end before this work does */
    uint64_t link, call;
    uint64_t charged; /* in env->peer_bytes */
    struct buffer question, slice;
    struct slice_query query; /* looks into `question` */
    bool unreadable;          /* at its first position */
    unsigned waiting;
    struct list_op {
        struct replica_op op;
        struct list_read *read;
    } ops[];
};

/* A slice also says that all other keys are absent, so its partition must vote. */
enum message_outcome listing_vote(const struct listing *listing, unsigned partition)
{
    const struct cluster *cluster = listing->cluster;
    struct store_key key = {.space = STORE_OWN, .partition = partition};

    if (listing->env->phase != NODE_SERVING || cluster->self_member < 0)
        return MESSAGE_NOT_READY;
    if (listing->replica->disk_failed)
        return MESSAGE_DISK_FAILED;
    if (other_loop_for(listing->peers, key.partition) ||
        !(layout_owns(cluster->epoch->from, key.partition, (unsigned)cluster->self_member) ||
          layout_owns(cluster->epoch->to, key.partition, (unsigned)cluster->self_member)))
        return MESSAGE_STALE;
    return replica_votes(listing->replica, &key) ? MESSAGE_DONE : MESSAGE_ABSENT;
}

static enum message_outcome check_position(const struct listing *listing, uint64_t position)
{
    const struct layout *layout = listing->cluster->layout;

    return layout ? listing_vote(listing, layout_partition(layout, position)) : MESSAGE_NOT_READY;
}

static void read_free(struct listing *listing, struct list_read *read)
{
    struct list_read **at = &listing->list_reads;

    while (*at != read)
        at = &(*at)->next;
    *at = read->next;
    assert(listing->env->peer_bytes >= read->charged);
    listing->env->peer_bytes -= read->charged;
    epoch_free(read->epoch);
    buffer_fini(&read->question);
    buffer_fini(&read->slice);
    mem_free(read);
}

/* The partition may have lost its vote, or moved, while the disk was reading. */
static void read_end(struct listing *listing, struct list_read *read)
{
    struct message reply = {.kind = MESSAGE_LISTED, .id = read->call};
    struct after after = {0};

    assert(read->waiting == 0);
    reply.outcome =
        read->unreadable ? MESSAGE_UNREADABLE : check_position(listing, read->query.first);
    if (reply.outcome == MESSAGE_DONE) {
        reply.payload = buffer_bytes(&read->slice);
        after = replica_after(listing->replica, false);
    }
    peers_send(listing->peers, read->link, &reply, after);
    read_free(listing, read);
}

/* Replaces `bytes` with a view into the scratch buffer. False: they are no object. Items keep their
 * names and counters, which decide whether the key exists and what a drop removes. */
bool strip_values(struct listing *listing, struct bytes *bytes)
{
    struct object *object = &listing->object;

    if (!object_decode(object, *bytes))
        return false;
    for (unsigned i = 0; i < object->version_count; i++) {
        struct version *version = &object->versions[i];

        if (!version_is_item(version))
            version->value.size = 0;
        else if (version->type == ITEM_VALUE)
            version->value.size -= item_payload(version).size;
    }
    buffer_clear(&listing->env->scratch);
    object_encode(object, &listing->env->scratch);
    *bytes = buffer_bytes(&listing->env->scratch);
    return true;
}

/* The same for a register. A listing needs neither its promise nor its receipts. Without a state,
 * nothing is left of it. */
static bool strip_register(struct listing *listing, bool keeps_value, struct bytes *bytes)
{
    struct buffer *stripped = &listing->env->scratch;
    struct register_record record;
    struct register_view view;

    if (!register_decode(*bytes, &record))
        return false;
    buffer_clear(stripped);
    if (register_view_of(record.state, &view)) {
        struct register_state state = {.has_value = view.has_value,
                                       .version = view.version,
                                       .expires_ms = view.expires_ms,
                                       .value = keeps_value ? view.value : bytes_of(NULL, 0)};

        record.promised = record.ballot;
        record.state = bytes_of(NULL, 0);
        register_encode(&record, stripped);
        register_state_save(&state, &(struct register_rules){0}, stripped);
    }
    *bytes = buffer_bytes(stripped);
    return true;
}

/* False: the record cannot be sent. */
static bool add_to_slice(struct listing *listing, struct list_read *read,
                         struct slice_record record)
{
    if (!slice_query_matches(&read->query, &record.bucket, &record.key))
        return true;
    if (read->query.registers) {
        if (!strip_register(listing, read->query.values, &record.object))
            return false;
        if (record.object.size == 0)
            return true;
    } else if (!read->query.values && !strip_values(listing, &record.object)) {
        return false;
    }
    if (read->slice.size + record.object.size > SLICE_SIZE_MAX)
        return false;
    slice_append(&read->slice, &record);
    return true;
}

/* The slice ends before a record that cannot be read, unless its name shows that it is not wanted.
 * The next one then begins with that record and is refused, so that another owner is asked for it.
 */
static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct list_read *read = CONTAINER_OF(op, struct list_op, op)->read;
    const uint64_t position = op->key.position;
    const struct replica *replica = ((struct listing *)owner)->replica;
    bool whole = outcome == STORE_E_ABSENT;

    if (outcome == STORE_E_UNREADABLE && replica->damage.unreadable_key.size > 0) {
        struct bytes bucket = replica->damage.unreadable_bucket,
                     key = replica->damage.unreadable_key;

        whole = !slice_query_matches(&read->query, &bucket, &key);
    } else if (found) {
        whole = add_to_slice(owner, read,
                             (struct slice_record){position, false, found->key.bucket,
                                                   found->key.key, found->object});
    }
    if (!whole && position == read->query.first)
        read->unreadable = true;
    else if (!whole)
        slice_shorten(&read->slice, position - 1);
    assert(read->waiting > 0);
    if (--read->waiting == 0)
        read_end(owner, read);
}

/* How many of the items fit into a slice. Those of one position stay together. */
static unsigned count_fitting(const struct tree_item *items, unsigned count, unsigned max)
{
    unsigned fitting = 0;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < MIN(count, max); i++) {
        bytes += items[i].size;
        if (fitting > 0 && bytes > SLICE_BYTES)
            break;
        if (i + 1 == count || items[i + 1].position != items[i].position)
            fitting = i + 1;
    }
    return fitting;
}

/* Begins the reads; they end in a later step. */
static struct list_read *read_new(struct listing *listing, const struct slice_query *query)
{
    const struct layout *layout = listing->cluster->layout;
    const struct tree_range rest = {query->first,
                                    (unsigned)__builtin_ctz(layout->parameters.partitions)};
    struct tree_item items[SLICE_RECORDS_MAX + 1];
    struct store_selection selection = {.bucket = query->bucket,
                                        .registers = query->registers,
                                        .first = query->first,
                                        .last = tree_last(rest)};
    const unsigned found =
        store_select(listing->replica->store, &selection, items, query->records_max + 1);
    const unsigned count = count_fitting(items, found, query->records_max);
    const size_t size = sizeof(struct list_read) + count * sizeof(struct list_op);
    struct list_read *read = mem_alloc(size);

    assert(query->records_max <= SLICE_RECORDS_MAX);
    *read = (struct list_read){.next = listing->list_reads,
                               .charged = size,
                               .unreadable = count == 0 && found > 0,
                               .waiting = count};
    listing->list_reads = read;
    buffer_append_u64(&read->slice, selection.last);
    if (count > 0 && count < found) {
        slice_shorten(&read->slice,
                      slice_end_between(items[count - 1].position, items[count].position));
    }
    for (unsigned i = 0; i < count; i++) {
        const struct store_key key = {.partition = layout_partition(layout, query->first),
                                      .position = items[i].position,
                                      .fingerprint = items[i].fingerprint,
                                      .nameless = true};

        read->ops[i] = (struct list_op){{.key = key, .run = take_record, .owner = listing}, read};
        read->charged += items[i].size;
        replica_begin(listing->replica, &read->ops[i].op);
    }
    listing->env->peer_bytes += read->charged;
    return read;
}

void list_read_begin(struct listing *listing, uint64_t link, const struct message *message)
{
    struct message reply = {
        .kind = MESSAGE_LISTED, .id = message->id, .outcome = MESSAGE_NOT_READY};
    struct buffer question = {0};
    struct slice_query query;
    struct list_read *read;

    buffer_append(&question, message->payload.data, message->payload.size);
    if (listing->env->peer_bytes > listing->env->config.inflight_bytes_max / 4)
        reply.outcome = MESSAGE_OVERLOADED; /* puts and gets come first */
    else if (slice_query_decode(buffer_bytes(&question), &query))
        reply.outcome = check_position(listing, query.first);
    if (reply.outcome == MESSAGE_DONE && !cluster_epoch_for(listing->cluster, message))
        reply.outcome = MESSAGE_STALE;
    if (reply.outcome != MESSAGE_DONE) {
        peers_send(listing->peers, link, &reply, (struct after){0});
        buffer_fini(&question);
        return;
    }
    read = read_new(listing, &query);
    read->epoch = epoch_ref(listing->cluster->epoch);
    read->link = link;
    read->call = message->id;
    read->question = question;
    read->query = query;
    if (read->waiting == 0)
        read_end(listing, read);
}

void list_reads_fini(struct listing *listing)
{
    while (listing->list_reads)
        read_free(listing, listing->list_reads);
}
