/* SPDX-License-Identifier: Apache-2.0 */
#include "node/background/private.h"
#include "proto/base/memory.h"
#include "proto/model/solo.h"

#include <inttypes.h>

/* The disk and the memory may be nearly full, so only a few hints wait at a time. */
enum { HINTS_MAX = 4096, HINT_BYTES_MAX = 4 << 20 };

struct rescued_record {
    struct replica_op op;
    LIST_ENTRY(rescued_record) in_rescue;
    bool begun;
    struct bytes object; /* reduced to its solo writes */
    uint8_t bytes[];
};

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

static struct bytes read_sized(struct reader *reader)
{
    return reader_bytes(reader, reader_u32(reader));
}

/* A portion has the solo runs, and then the bucket, the key and the object of each record. */
void rescue_pack(struct buffer *portion, struct bytes solo_runs, const struct store_record *record)
{
    if (is_register_bucket(record->key.bucket) || record->mint.e == 0 ||
        !solo_runs_have(solo_runs, record->mint.run))
        return;
    if (portion->size == 0)
        append_sized(portion, solo_runs);
    append_sized(portion, record->key.bucket);
    append_sized(portion, record->key.key);
    append_sized(portion, record->object);
}

void rescue_init(struct background *background)
{
    if (background->env->config.old_store_bytes == 0)
        return;
    background->rescue.stage = RESCUE_READING;
    replica_hold_copies(background->replica);
}

static const struct layout_member *self_in_epoch(const struct background *background)
{
    return &background->cluster->epoch->from->members[background->cluster->self_member];
}

/* Whether this node is returning now. If not, its return is long over, and the old store has come
 * back with a backup. */
static bool is_returning(const struct background *background)
{
    const struct cluster *cluster = background->cluster;

    return cluster->epoch->goals[cluster->self_member].joining ||
           self_in_epoch(background)->rev == cluster->epoch->number;
}

/* Whether all hints for other nodes are delivered. A hint names this node only if its key has no
 * other owner, and such a hint waits until the old store is gone. */
static bool is_delivered(const struct background *background)
{
    const struct store *store = background->replica->store;

    return store_hints_count(store, 0) == store_hints_count(store, background->env->config.node_id);
}

enum old_store_work rescue_work(const struct background *background)
{
    const struct rescue *rescue = &background->rescue;
    struct store_status store;

    if (rescue->stage == RESCUE_DONE)
        return OLD_STORE_GONE;
    if (!background_works(background) || !LIST_EMPTY(&rescue->records))
        return OLD_STORE_WAIT;
    if (!is_returning(background))
        return OLD_STORE_DELETE;
    store_status(background->replica->store, &store);
    if (rescue->stage == RESCUE_READING)
        return store.hints < HINTS_MAX && store.hint_bytes < HINT_BYTES_MAX ? OLD_STORE_READ
                                                                            : OLD_STORE_WAIT;
    return rescue->count == 0 || is_delivered(background) ? OLD_STORE_DELETE : OLD_STORE_WAIT;
}

static bool store_hint(struct background *background, const struct rescued_record *record,
                       const struct store_record *found)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object present = {0};
    struct buffer *encoded = &background->env->scratch;
    struct store_record hint = {.key = record->op.key, .essential = true, .retargeted = true};
    const bool decoded = object_decode(&object, record->object);

    assert(decoded);
    if (found && object_decode(&present, found->object)) {
        object_join(&object, &present);
        hint.mint = found->mint;
    }
    hint_direct_to_owners(background, &hint);
    if (hint.target_count == 0 || !object_fits(&object))
        return false;
    if (object.typed)
        replica_note_typed(background->replica, &object);
    buffer_clear(encoded);
    object_encode(&object, encoded);
    hint.object = buffer_bytes(encoded);
    return replica_write(background->replica, &hint) == 0;
}

/* After a refusal, rescue_tick tries again. */
static void rescued_record_run(void *owner, struct replica_op *op, int outcome,
                               const struct store_record *found)
{
    struct background *background = owner;
    struct rescued_record *record = CONTAINER_OF(op, struct rescued_record, op);

    record->begun = false;
    if ((outcome != 0 && outcome != STORE_E_ABSENT) || !background_works(background) ||
        !store_hint(background, record, found))
        return;
    background->rescue.count++;
    LIST_REMOVE(record, in_rescue);
    mem_free(record);
}

static void add_record(struct background *background, struct bytes bucket, struct bytes key,
                       const struct object *object)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct rescued_record *record;
    struct key_preflist preflist;
    uint8_t *at;

    object_encode(object, &encoded);
    record = mem_alloc(sizeof(*record) + bucket.size + key.size + encoded.size);
    at = record->bytes;
    cluster_preflist(background->cluster, background->cluster->epoch, bucket, key, &preflist);
    record->op.key = (struct store_key){
        .space = STORE_HINT, .partition = preflist.partition, .position = preflist.position};
    record->op.key.bucket = bytes_copy_to(&at, bucket);
    record->op.key.key = bytes_copy_to(&at, key);
    record->object = bytes_copy_to(&at, buffer_bytes(&encoded));
    LIST_INSERT_HEAD(&background->rescue.records, record, in_rescue);
}

/* Reduces each record of the portion to its solo writes, and queues it. Increments of counters are
 * moved to the epoch that readmitted the node, because that stays the same after a restart. */
static void take_records(struct background *background, struct bytes portion)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer values = {0};
    struct reader reader = {.rest = portion};
    const struct bytes runs = read_sized(&reader);

    while (reader.rest.size > 0) {
        const struct bytes bucket = read_sized(&reader);
        const struct bytes key = read_sized(&reader);

        if (object_decode(&object, read_sized(&reader)) &&
            solo_reduce(&object, runs, self_in_epoch(background)->rev, &values))
            add_record(background, bucket, key, &object);
    }
    assert(!reader.failed);
}

void rescue_take(struct background *background, struct bytes portion, bool more, bool kept)
{
    struct rescue *rescue = &background->rescue;

    assert(rescue->stage != RESCUE_DONE);
    if (portion.size > 0)
        take_records(background, portion);
    rescue_tick(background);
    if (more)
        return;
    if (rescue->stage == RESCUE_READING && is_returning(background)) {
        rescue->stage = RESCUE_DELIVERING;
        return;
    }
    rescue->stage = RESCUE_DONE;
    replica_stop_holding_copies(background->replica);
    effects_log(background->env->effects, LOG_INFO, "%s loop=%u rescued_keys=%" PRIu64,
                kept ? "rescue-ended" : "old-store-deleted", background->env->config.loop,
                rescue->count);
}

void rescue_tick(struct background *background)
{
    struct rescued_record *record;

    LIST_FOREACH(record, &background->rescue.records, in_rescue)
    {
        if (record->begun || !background_works(background))
            continue;
        record->begun = true;
        record->op = (struct replica_op){.key = record->op.key,
                                         .exclusive = true,
                                         .run = rescued_record_run,
                                         .owner = background};
        replica_begin(background->replica, &record->op);
    }
}

void rescue_fini(struct background *background)
{
    for (struct rescued_record *record = LIST_FIRST(&background->rescue.records), *next; record;
         record = next) {
        next = LIST_NEXT(record, in_rescue);
        mem_free(record);
    }
}
