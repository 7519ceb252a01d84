/* SPDX-License-Identifier: Apache-2.0
 *
 * An owner's work for `changes`. It takes a portion of the budget for background work, and says in
 * its answer how long the client should pause. */
#include "node/listing/changes.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"

enum {
    /* A range with more records than this is not compared, and counts as different. */
    COMPARED_MAX = 256,
    /* No further range is begun once this many slots of the index have been visited. */
    VISITED_MAX = 1 << 15,
    VISITED_PER_RANGE = 8, /* finding a range's beginning counts as this many slots */
};

struct changes_work {
    struct changes_query query; /* points into `question` */
    unsigned compared;
    /* For each range that was compared: the sum of the hashes here, less the client's. */
    uint64_t differences[CHANGES_RANGES_MAX];
    uint8_t question[];
};

/* The records to read. */
struct plan {
    struct store_tags tags;
    struct store_selection selection;
    uint64_t bytes, bytes_max;
    uint64_t last; /* the plan covers the ranges up to this position */
    unsigned count, count_max;
    bool stuck; /* the first position has too many records */
    struct merkle_item items[CHANGES_RECORDS_MAX + COMPARED_MAX + 1];
};

/* --- choosing --- */

static void choose_tags(const struct store *store, const struct changes_query *query,
                        struct store_tags *tags)
{
    memset(tags, query->names.size == 0 || query->prefixes ? 0xff : 0, sizeof(*tags));
    for (struct reader reader = {.rest = query->names}; reader.rest.size > 0 && !reader.failed;)
        store_tags_add(store, tags, reader_bytes(&reader, reader_u8(&reader)));
}

/* Lets the index find the registers of the only named bucket, or else those of all. */
static void choose_registers(const struct changes_query *query, struct store_selection *selection)
{
    struct reader reader = {.rest = query->names};
    const struct bytes first = reader_bytes(&reader, reader_u8(&reader));

    selection->registers = true;
    if (!reader.failed && reader.rest.size == 0 && !query->prefixes)
        selection->bucket = first;
}

/* Puts the range's first `max` items behind those of the plan. It may lower the range's end. */
static unsigned select_items(struct listing *listing, struct plan *plan,
                             struct changes_range *range, unsigned max)
{
    struct store_selection *selection = &plan->selection;
    unsigned found;

    selection->first = range->first;
    selection->last = range->last;
    selection->visited += VISITED_PER_RANGE;
    found = store_select(listing->replica->store, selection, plan->items + plan->count, max);
    range->last = selection->last;
    return found;
}

static bool is_full(const struct plan *plan)
{
    return plan->selection.visited >= VISITED_MAX || plan->count >= plan->count_max ||
           plan->bytes >= plan->bytes_max;
}

/* The index cannot tell buckets apart for sure. So if the client's token is limited to some
 * buckets, a range that seems to differ is read, and only the hashes of the client's own keys are
 * added up. */
static void plan_comparison(struct listing *listing, struct changes_work *work, struct plan *plan)
{
    const struct changes_query *query = &work->query;

    for (; work->compared < changes_range_count(query) && !is_full(plan); work->compared++) {
        const struct changes_range asked = changes_range_at(query->ranges, work->compared);
        const uint64_t known = bytes_load64(query->sums.data + (size_t)8 * work->compared);
        struct changes_range range = asked;
        const unsigned found = select_items(listing, plan, &range, COMPARED_MAX + 1);
        uint64_t *difference = &work->differences[work->compared];
        struct merkle_sum sum = {0};

        for (const struct merkle_item *at = plan->items + plan->count; sum.count < found; at++)
            merkle_sum_add(&sum, (struct merkle_sum){at->hash, 1, at->size});
        *difference = sum.hash - known;
        if (found > COMPARED_MAX || range.last < asked.last) {
            *difference = 1;
        } else if (*difference != 0 && query->limited && sum.bytes <= FRAME_SIZE_MAX) {
            *difference = -known;
            plan->count += found;
            plan->bytes += sum.bytes;
        }
    }
}

/* Adds the range's records to the plan, and keeps those of one position together. Returns false if
 * the plan ends within this range. */
static bool plan_range(struct listing *listing, struct plan *plan, struct changes_range asked)
{
    struct changes_range range = asked;
    const unsigned room = plan->count_max - plan->count;
    const unsigned found = select_items(listing, plan, &range, room + 1);
    const struct merkle_item *items = plan->items + plan->count;
    unsigned fitting = 0;

    for (uint64_t i = 0, bytes = plan->bytes; i < MIN(found, room); i++) {
        bytes += items[i].size;
        if (plan->count + fitting > 0 && bytes > plan->bytes_max)
            break;
        if (i + 1 == found || items[i + 1].position != items[i].position) {
            fitting = (unsigned)i + 1;
            plan->bytes = bytes;
        }
    }
    if (fitting == found)
        plan->last = range.last;
    else if (fitting > 0)
        plan->last = slice_end_between(items[fitting - 1].position, items[fitting].position);
    plan->stuck = plan->count == 0 && fitting == 0 && found > 0;
    plan->count += fitting;
    return fitting == found && range.last == asked.last;
}

static void plan_reading(struct listing *listing, const struct changes_query *query,
                         struct plan *plan)
{
    for (size_t i = 0; i < changes_range_count(query) && !is_full(plan); i++)
        if (!plan_range(listing, plan, changes_range_at(query->ranges, i)))
            return;
}

/* --- reading --- */

static uint64_t first_position(const struct changes_query *query)
{
    return bytes_load64(query->ranges.data);
}

static enum message_outcome vote_for(struct listing *listing, const struct changes_query *query)
{
    const struct layout *layout = listing->cluster->layout;

    return layout ? listing_check_vote(listing, layout_partition(layout, first_position(query)))
                  : MESSAGE_NOT_READY;
}

/* Sends the answer. It checks the partition's vote again, because the partition may have lost it,
 * or moved, while the disk was reading. */
static void end_read(struct listing *listing, struct owner_read *read)
{
    const struct changes_work *work = read->changes;
    struct message reply = {.kind = MESSAGE_CHANGES_FOUND, .outcome = read->trouble};

    for (unsigned i = 0; i < work->compared; i++)
        buffer_append_u8(&read->slice, work->differences[i] != 0);
    if (reply.outcome == MESSAGE_DONE)
        reply.outcome = vote_for(listing, &work->query);
    if (reply.outcome == MESSAGE_DONE) {
        owner_read_check_trust(
            listing, read,
            layout_partition(listing->cluster->layout, first_position(&work->query)));
        reply.payload = buffer_bytes(&read->slice);
    }
    owner_read_end(listing, read, reply);
}

/* As in a listing, the answer ends before a damaged record. The next request then begins with that
 * record and is refused, so that another owner is asked. */
static void add_copy(struct owner_read *read, struct changes_copy copy)
{
    struct changes_work *work = read->changes;

    if (work->query.sums.size > 0) {
        work->differences[changes_range_of(&work->query, copy.position)] +=
            merkle_hash(copy.position, copy.object);
        return;
    }
    if (read->slice.size + copy.object.size > SLICE_SIZE_MAX) {
        copy.flags = CHANGES_DAMAGED;
        copy.object = bytes_of(NULL, 0);
    }
    if (!copy.flags || work->query.names_damage)
        changes_copy_append(&read->slice, &copy);
    else if (copy.position == first_position(&work->query))
        read->trouble = MESSAGE_UNREADABLE;
    else
        slice_shorten(&read->slice, copy.position - 1);
}

/* A damaged record without names may be any. */
static bool is_wanted(const struct changes_query *query, const struct changes_copy *copy,
                      bool is_register)
{
    return copy->key.size == 0 ||
           (changes_query_wants(query, copy->bucket) && (is_register || !query->registers) &&
            bytes_begin_with(copy->key, query->key_prefix));
}

static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct owner_read *read = CONTAINER_OF(op, struct owner_op, op)->read;
    const struct replica *replica = ((struct listing *)owner)->replica;
    struct changes_copy copy = {.position = op->key.position, .flags = CHANGES_DAMAGED};
    bool is_register;

    if (found) {
        copy = (struct changes_copy){copy.position, 0, found->key.bucket, found->key.key,
                                     found->object};
    } else if (outcome == STORE_E_UNREADABLE) {
        copy.bucket = replica->damage.unreadable_bucket;
        copy.key = replica->damage.unreadable_key;
    }
    is_register = copy.key.size > 0 && is_register_bucket(copy.bucket);
    if (copy.key.size == 0 ||
        (is_register && !register_name_split(copy.key, &copy.bucket, &copy.key)))
        copy = (struct changes_copy){.position = copy.position, .flags = CHANGES_DAMAGED};
    if (outcome != STORE_E_ABSENT && is_wanted(&read->changes->query, &copy, is_register))
        add_copy(read, copy);
    assert(read->waiting > 0);
    if (--read->waiting == 0)
        end_read(owner, read);
}

/* Charges the work to the budget, and returns how many milliseconds the client should pause. */
static unsigned spend(struct env *env, const struct plan *plan)
{
    const uint64_t searched = plan->selection.visited / BUDGET_VISITED_PER_RECORD;

    return budget_spend(&env->budget, env->now_ms, plan->count + (unsigned)searched, plan->bytes);
}

static void begin_read(struct listing *listing, uint64_t link, const struct message *message,
                       struct changes_work *work)
{
    struct env *env = listing->env;
    const unsigned partition =
        layout_partition(listing->cluster->layout, first_position(&work->query));
    CLEANUP(mem_freep) struct plan *plan = mem_resize(NULL, 1, sizeof(*plan));
    struct owner_read *read;

    memset(plan, 0, offsetof(struct plan, items));
    plan->count_max = budget_records(&env->budget);
    plan->bytes_max = budget_bytes(&env->budget);
    if (work->query.registers) {
        choose_registers(&work->query, &plan->selection);
    } else {
        plan->selection.tags = &plan->tags;
        choose_tags(listing->replica->store, &work->query, &plan->tags);
    }
    if (work->query.sums.size > 0)
        plan_comparison(listing, work, plan);
    else
        plan_reading(listing, &work->query, plan);
    read = owner_read_new(listing, &listing->list_reads, link, message, plan->count);
    read->changes = work;
    owner_read_check_trust(listing, read, partition);
    read->trouble = plan->stuck ? MESSAGE_OVERLOADED : MESSAGE_DONE;
    slice_shorten(&read->slice, plan->last);
    buffer_append_u32(&read->slice, spend(env, plan));
    for (const struct merkle_item *at = plan->items; at < plan->items + plan->count; at++) {
        const struct store_key key = {
            .partition = partition, .position = at->position, .fingerprint = at->fingerprint};

        owner_read_fetch(listing, read, (struct replica_op){.key = key, .run = take_record},
                         at->size);
    }
    if (plan->count == 0)
        end_read(listing, read);
}

void changes_read_begin(struct listing *listing, uint64_t link, const struct message *message)
{
    struct message reply = {
        .kind = MESSAGE_CHANGES_FOUND, .id = message->id, .outcome = MESSAGE_NOT_READY};
    CLEANUP(mem_freep) struct changes_work *work = mem_alloc(sizeof(*work) + message->payload.size);
    uint8_t *question = work->question;

    if (listing->env->peer_bytes > inflight_share(&listing->env->config, INFLIGHT_PEER_LISTINGS))
        reply.outcome = MESSAGE_OVERLOADED; /* puts and gets come first */
    else if (changes_query_decode(bytes_copy_to(&question, message->payload), &work->query) &&
             changes_query_fits(&work->query, listing->env->config.partitions))
        reply.outcome = vote_for(listing, &work->query);
    if (reply.outcome == MESSAGE_DONE && !cluster_epoch_for(listing->cluster, message))
        reply.outcome = MESSAGE_STALE;
    if (reply.outcome == MESSAGE_DONE)
        begin_read(listing, link, message, TAKE(work));
    else
        peers_send(listing->peers, link, &reply, (struct after){0});
}
