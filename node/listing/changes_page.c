/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles a client's `changes` request. It is admitted and answered as a page, whose `entries` hold
 * the whole result. */
#include "node/listing/changes.h"
#include "node/listing/page.h"
#include "proto/base/memory.h"
#include "proto/model/typed.h"
#include "proto/wire/rpc_options.h"

/* In the budget for background work, merging and packing this many records costs as much as moving
 * one. */
enum { RECORDS_PER_MOVE = 2 };

/* For a limited token, the owners may have to read what they compare. */
enum { LIMITED_SPAN_MAX = 4 };

/* The ranges of one partition in a comparison that spans several. */
struct side {
    struct call *call;
    size_t first, count; /* as indexes of the request's ranges */
    size_t compared;     /* how many of them the owners have answered */
};

struct changes_page {
    struct changes_query query; /* points into `question` */
    bool allows_large;
    unsigned side_count, sides_awaited; /* 0 if the request is about one partition */
    struct side sides[CHANGES_SPAN_MAX];
    uint32_t pause_ms;                   /* the longest that a side has asked for */
    uint8_t differs[CHANGES_RANGES_MAX]; /* the sides' answers, by range */
    uint8_t question[];
};

/* --- the request --- */

/* What the client says of itself. */
struct asker {
    bool allows_large;
    uint64_t grouped; /* how many of the requested buckets the client knows to have groups */
};

/* Decodes the parameter [buckets, ranges, sums, large, grouped?, prefix?]. The query's `names`
 * point into the buffer `names`. */
static bool read_parameter(struct bytes packed, struct buffer *names,
                           struct changes_query *ret_query, struct asker *ret_asker)
{
    struct reader reader = {.rest = packed};
    struct packed all, buckets, large, grouped = {0};
    struct bytes name;

    if (!packed_next(&reader, &all) || all.type != PACKED_ARRAY || all.number < 4 ||
        all.number > 6 || !packed_next(&reader, &buckets) || buckets.type != PACKED_ARRAY ||
        buckets.number > CHANGES_BUCKETS_MAX)
        return false;
    for (uint64_t i = 0; i < buckets.number; i++) {
        if (!packed_bytes(&reader, &name) || name.size == 0 || name.size > BUCKET_SIZE_MAX)
            return false;
        buffer_append_u8(names, (uint8_t)name.size);
        buffer_append(names, name.data, name.size);
    }
    if (!packed_bytes(&reader, &ret_query->ranges) || !packed_bytes(&reader, &ret_query->sums) ||
        !packed_next(&reader, &large) || large.type != PACKED_BOOL)
        return false;
    if (all.number >= 5 && (!packed_next(&reader, &grouped) || grouped.type != PACKED_UINT))
        return false;
    if (all.number == 6 && (!packed_bytes(&reader, &ret_query->key_prefix) ||
                            ret_query->key_prefix.size > KEY_SIZE_MAX))
        return false;
    ret_query->registers = all.number == 6;
    ret_query->names = buffer_bytes(names);
    *ret_asker = (struct asker){large.number, grouped.number};
    return true;
}

bool listing_allows_changes(struct listing *listing, struct client *client,
                            const struct rpc_request *request)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct changes_query query = {0};
    struct rpc_request one = *request;
    struct asker asker;

    if (!read_parameter(request->value, &names, &query, &asker))
        return true; /* it is refused as malformed */
    for (struct reader reader = {.rest = query.names}; reader.rest.size > 0;) {
        one.bucket = reader_bytes(&reader, reader_u8(&reader));
        if (!clients_allow(listing->clients, client, &one))
            return false;
    }
    return true;
}

static struct call *ask_partition(struct listing *listing, struct page *page,
                                  const struct changes_query *query, unsigned target)
{
    struct message message = {.kind = MESSAGE_FIND_CHANGES};

    changes_query_encode(query, &listing->env->scratch);
    message.payload = buffer_bytes(&listing->env->scratch);
    page->query.first = bytes_load64(query->ranges.data);
    return page_hop(listing, (struct call_for){CALL_LIST_PAGE, page, target}, &message);
}

/* Asks about the first few partitions at once, so that distant owners cost one round trip. */
static void ask_side_by_side(struct listing *listing, struct page *page)
{
    struct changes_page *changes = page->changes;
    const struct changes_query *all = &changes->query;
    const unsigned max = all->limited ? LIMITED_SPAN_MAX : CHANGES_SPAN_MAX;

    for (size_t first = 0; first < changes_range_count(all) && changes->side_count < max;) {
        const size_t count =
            changes_next_partition(all->ranges, first, listing->env->config.partitions) - first;
        struct changes_query query = *all;
        struct call *call;

        query.ranges =
            bytes_of(all->ranges.data + first * CHANGES_RANGE_SIZE, count * CHANGES_RANGE_SIZE);
        query.sums = bytes_of(all->sums.data + first * 8, count * 8);
        call = ask_partition(listing, page, &query, 1 + changes->side_count);
        if (!call)
            break;
        changes->sides[changes->side_count++] = (struct side){call, first, count, 0};
        first += count;
    }
    changes->sides_awaited = changes->side_count;
}

static void ask_owners(struct listing *listing, struct page *page)
{
    const struct changes_query *query = &page->changes->query;

    if (changes_query_fits(query, listing->env->config.partitions))
        page->call = ask_partition(listing, page, query, 0);
    else
        ask_side_by_side(listing, page);
    if (!page->call && page->changes->side_count == 0)
        page_finish(listing, page);
}

/* Refuses the request if the client does not know all buckets that have groups. A backup tool
 * computes the positions of keys too, and without the groups it would write a backup that fails its
 * own verification. A bucket never loses its groups, so it is enough to count such buckets. */
static bool knows_groups(const struct listing *listing, struct page *page, uint64_t known)
{
    const struct groups *groups = &listing->cluster->epoch->groups;
    unsigned count = 0;

    for (unsigned i = 0; i < groups->count; i++) {
        const struct bytes bucket = grouped_bucket_name(&groups->at[i]);

        count +=
            changes_query_wants(&page->changes->query, bucket) && auth_sees(&page->token, bucket);
    }
    if (known >= count)
        return true;
    (void)rpc_refuse(
        &page->failure, RPC_REFUSED,
        "a bucket has groups that this backup does not know of; use `shoal` 0.6 or later, "
        "or, if they were declared just now, take the backup again");
    return false;
}

void changes_page_begin(struct listing *listing, struct page *page,
                        const struct rpc_request *request)
{
    const struct auth_token *token = &page->token;
    const unsigned partitions = listing->env->config.partitions;
    struct changes_query query = {.r = page->query.r, .limited = token->prefix_count > 0};
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct asker asker = {0};
    uint8_t *at;

    if (!read_parameter(request->value, &names, &query, &asker) ||
        !(query.sums.size > 0 ? changes_query_is_valid(&query, partitions)
                              : changes_query_fits(&query, partitions)) ||
        request->options.set & (RPC_OPTION_PREFIX | RPC_OPTION_CURSOR | RPC_OPTION_LIMIT)) {
        (void)rpc_refuse(
            &page->failure, RPC_BAD_REQUEST,
            "changes takes [buckets, ranges, sums, large], with at most %d buckets and "
            "1 to %d ascending ranges, each within a partition, and all in the same one unless "
            "there are sums; its only options are `r`, "
            "`consistency` and `timeout_ms`",
            CHANGES_BUCKETS_MAX, CHANGES_RANGES_MAX);
        page_finish(listing, page);
        return;
    }
    query.prefixes = query.limited && names.size == 0;
    for (unsigned i = 0; query.prefixes && i < token->prefix_count; i++)
        buffer_append_sized_text(&names, token->prefixes[i]);
    page->changes = mem_alloc(sizeof(*page->changes) + names.size + query.ranges.size +
                              query.sums.size + query.key_prefix.size);
    at = page->changes->question;
    query.names = bytes_copy_to(&at, buffer_bytes(&names));
    query.ranges = bytes_copy_to(&at, query.ranges);
    query.sums = bytes_copy_to(&at, query.sums);
    query.key_prefix = bytes_copy_to(&at, query.key_prefix);
    page->changes->query = query;
    page->changes->allows_large = asker.allows_large;
    if (knows_groups(listing, page, asker.grouped))
        ask_owners(listing, page);
    else
        page_finish(listing, page);
}

/* --- the answer --- */

/* Whether the entry can change while the object does not, other than by losing what has expired. A
 * bucket's `lww` hides siblings until that setting ends, and the value of a field hides a
 * concurrent one until it expires. */
static bool hides_values(const struct page_entry *entry, uint64_t wall_ms)
{
    const struct object *object = &entry->object;
    CLEANUP(items_fini) struct items items = {0};
    unsigned plain = 0, fields = 0;
    bool by_setting = false, expires = false;

    if (entry->is_register || object->version_count < 2)
        return false;
    for (const struct version *at = object->versions; at < object->versions + object->version_count;
         at++) {
        const bool visible =
            !(at->flags & VERSION_DELETED) && (at->expires_ms == 0 || at->expires_ms > wall_ms);

        by_setting |= !version_is_item(at) && !(at->flags & VERSION_LWW);
        plain += visible && !version_is_item(at);
        fields += visible && at->type == ITEM_VALUE;
        expires |= at->type == ITEM_VALUE && at->expires_ms != 0;
    }
    for (unsigned i = 0; i < entry->shown_count; i++)
        plain -= !version_is_item(entry->shown[i]);
    if (expires)
        items_of(&items, object, wall_ms);
    for (unsigned i = 0; i < items.count; i++)
        fields -= items.at[i].kind == ITEM_VALUE;
    return (by_setting && plain > 0) || (expires && fields > 0);
}

/* Whether the entry lacks something because it has expired. If the clocks are ahead, that part
 * comes back when they are corrected, although the object has not changed. */
static bool hides_expired(const struct page_entry *entry, uint64_t wall_ms)
{
    const struct object *object = &entry->object;

    if (entry->is_register)
        return entry->state.has_value && entry->shown_count == 0;
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *at = &object->versions[i];

        if (!(at->flags & VERSION_DELETED) && at->expires_ms != 0 && at->expires_ms <= wall_ms)
            return true;
    }
    return false;
}

/* Makes the client's record from a merged copy. It gets the hash that the index has only if that
 * hash determines the entry. Otherwise it gets a hash that no owner has, so that every backup reads
 * the key again. */
static struct changes_record record_of(const struct env *env, const struct changes_copy *copy,
                                       struct page_entry *entry, struct buffer *packed)
{
    struct changes_record record = {.position = copy->position, .flags = copy->flags};
    struct register_record state;

    buffer_clear(packed);
    entry->record = (struct slice_record){.position = copy->position,
                                          .bucket = copy->bucket,
                                          .key = copy->key,
                                          .object = copy->object};
    entry->is_register = register_is_record(copy->object);
    if (entry->is_register && register_decode(copy->object, &state) && state.step == 0) {
        record.hash = merkle_hash(copy->position, copy->object); /* it has only a promise */
        return record;
    }
    if (copy->flags & CHANGES_DAMAGED || !entry_open(entry, env)) {
        record.flags = CHANGES_DAMAGED;
        pack_map(packed, 3);
        pack_entry_bin(packed, "bucket", copy->bucket);
        pack_entry_bin(packed, "key", copy->key);
        pack_entry_bool(packed, "damaged", true);
    } else if (entry->shown_count > 0 ||
               (entry->is_register && (entry->state.version > 0 || copy->flags))) {
        /* A register that was never written has no version, and is not saved. But if its owners
         * differ, the tool needs its names to get it. */
        (void)entry_pack(entry, env, true, packed);
    }
    record.entry = buffer_bytes(packed);
    record.hash =
        record.flags || hides_expired(entry, env->wall_ms) || hides_values(entry, env->wall_ms)
            ? digest64(record.entry)
            : merkle_hash(copy->position, copy->object);
    return record;
}

/* Converts the merged copies to the client's records, and returns their number. */
static unsigned make_records(const struct env *env, struct bytes copies, struct buffer *records)
{
    CLEANUP(entry_fini) struct page_entry entry = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct reader reader = {.rest = copies};
    unsigned count = 0;

    for (struct changes_copy copy; changes_copy_next(&reader, &copy); count++) {
        const struct changes_record record = record_of(env, &copy, &entry, &packed);

        changes_record_append(records, &record);
    }
    return count;
}

static void pack_result(struct listing *listing, struct page *page, struct bytes answer)
{
    const struct changes_query *query = &page->changes->query;
    struct env *env = listing->env;
    struct buffer *result = &page->entries;
    const size_t map = pack_map_begin(result);
    CLEANUP(buffer_fini) struct buffer records = {0};
    const unsigned count =
        query->sums.size > 0 ? 0 : make_records(env, changes_body(answer), &records);
    const unsigned own_pause_ms =
        budget_spend_locally(&env->budget, env->now_ms, count / RECORDS_PER_MOVE, 0);

    pack_entry_uint(result, "layout", listing->cluster->layout->digest);
    pack_entry_uint(result, "pause_ms", MAX(bytes_load32(answer.data + 8), own_pause_ms));
    if (page->incomplete[0])
        pack_entry_str(result, "incomplete", page->incomplete);
    if (query->prefixes)
        pack_entry_bin(result, "prefixes", query->names);
    if (query->sums.size > 0) {
        pack_entry_bin(result, "differs", changes_body(answer));
    } else if (records.size > CHANGES_LARGE_SIZE && !page->changes->allows_large) {
        pack_entry_bool(result, "large", true);
    } else {
        pack_entry_uint(result, "last", slice_last(answer));
        pack_entry_bin(result, "records", buffer_bytes(&records));
    }
    pack_map_end(result, map);
    env->request_bytes += result->size;
    page->slices++;
}

/* If the gather has missed its quorum because of damage at the first position, this changes the
 * query to ask for the damaged record's name, and returns true. */
static bool prepare_damage_query(struct changes_page *changes, const struct rpc_refusal *failure)
{
    struct changes_query *query = &changes->query;
    uint8_t *range = changes->question + query->names.size;

    if (failure->reason != REASON_DAMAGED || failure->error != RPC_UNAVAILABLE ||
        query->names_damage || query->sums.size > 0)
        return false;
    query->names_damage = true;
    query->ranges.size = CHANGES_RANGE_SIZE;
    bytes_store64(range + 8, bytes_load64(range));
    return true;
}

bool changes_page_store(struct page *page, unsigned target, const struct message *reply)
{
    struct changes_page *changes = page->changes;
    struct side *side = &changes->sides[target - 1];

    assert(target <= changes->side_count && side->call);
    side->call = NULL;
    if (reply->outcome == MESSAGE_DONE) {
        const struct bytes differs = changes_body(reply->payload);

        assert(differs.size > 0 && differs.size <= side->count);
        memcpy(changes->differs + side->first, differs.data, differs.size);
        changes->pause_ms = MAX(changes->pause_ms, bytes_load32(reply->payload.data + 8));
        side->compared = differs.size;
    } else if (target == 1) {
        page_take_refusal(page, reply);
    }
    return --changes->sides_awaited == 0;
}

/* The answer ends before the first range that its owners have not compared. If they have failed,
 * the client learns why from its next request, which begins there. */
static void join_sides(struct listing *listing, struct page *page)
{
    const struct changes_page *changes = page->changes;
    CLEANUP(buffer_fini) struct buffer answer = {0};
    size_t compared = 0;

    for (unsigned i = 0; i < changes->side_count && changes->sides[i].first == compared; i++)
        compared += changes->sides[i].compared;
    if (compared == 0)
        return;
    buffer_append_u64(&answer, 0); /* a comparison has no last position */
    buffer_append_u32(&answer, changes->pause_ms);
    buffer_append(&answer, changes->differs, compared);
    pack_result(listing, page, buffer_bytes(&answer));
}

void changes_page_take(struct listing *listing, struct page *page, const struct message *reply)
{
    if (page->changes->side_count > 0) {
        join_sides(listing, page);
    } else if (reply->outcome == MESSAGE_DONE) {
        pack_result(listing, page, reply->payload);
    } else {
        page_take_refusal(page, reply);
        if (prepare_damage_query(page->changes, &page->failure)) {
            ask_owners(listing, page);
            return;
        }
    }
    page_finish(listing, page);
}

void changes_page_free(struct changes_page *changes)
{
    for (unsigned i = 0; changes && i < changes->side_count; i++)
        if (changes->sides[i].call)
            call_abandon(changes->sides[i].call);
    mem_free(changes);
}
