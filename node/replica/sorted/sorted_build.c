/* SPDX-License-Identifier: Apache-2.0
 *
 * The background work on sorted indexes, one small step in each turn. The indexes take turns.
 *
 * A pass reads the names of a bucket's records, partition after partition. A record whose name
 * cannot be read leaves its partition incomplete: the partition does not vote in scans, and a later
 * pass tries it again. A sweep removes the keys whose records are gone. */
#include "node/replica/private.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"

enum {
    PORTION_RECORDS = 128,
    PORTION_BYTES = 1 << 20,
    STEP_SELECTIONS = 8, /* that find nothing to read */
    SWEEP_KEYS = 256,
    PAUSE_MS_MIN = 250, /* between two passes; it doubles */
    PAUSE_MS_MAX = 60000,
};

struct sorted_portion {
    struct sorted_index *index; /* NULL: it was dropped */
    uint64_t last;              /* position */
    unsigned waiting;
    struct replica_op reads[];
};

static unsigned partition_shift(const struct replica *replica)
{
    return 64 - (unsigned)__builtin_ctz(replica->env->config.partitions);
}

static unsigned present_partition(const struct replica *replica, const struct sorted_index *index)
{
    return (unsigned)(index->position >> partition_shift(replica));
}

static uint64_t partition_last(const struct replica *replica, const struct sorted_index *index)
{
    return index->position | ((UINT64_C(1) << partition_shift(replica)) - 1);
}

static void plan_retry(const struct replica *replica, struct sorted_index *index)
{
    if (index->retry_ms > 0)
        return;
    index->pause_ms = MIN(MAX(2 * index->pause_ms, (uint64_t)PAUSE_MS_MIN), (uint64_t)PAUSE_MS_MAX);
    index->retry_ms = replica->env->now_ms + index->pause_ms;
}

/* Goes on with this loop's next incomplete partition, or ends the pass. */
static void seek_partition(const struct replica *replica, struct sorted_index *index, unsigned from)
{
    const struct node_config *config = &replica->env->config;

    index->flawed = false;
    for (unsigned p = from; p < config->partitions; p++) {
        if (p % config->loops == config->loop && !index->complete[p]) {
            index->position = (uint64_t)p << partition_shift(replica);
            return;
        }
    }
    index->in_pass = false;
    index->state = SORTED_READY;
    if (index->retry_ms == 0)
        index->pause_ms = 0;
}

void sorted_begin_pass(struct replica *replica, struct sorted_index *index)
{
    assert(!index->in_pass);
    index->in_pass = true;
    index->retry_ms = 0;
    replica->sorted.busy = true;
    seek_partition(replica, index, 0);
}

/* The records up to this position were read. */
static void pass_over(const struct replica *replica, struct sorted_index *index, uint64_t last)
{
    const unsigned partition = present_partition(replica, index);

    if (!index->flawed && last < partition_last(replica, index)) {
        index->position = last + 1;
        return;
    }
    index->complete[partition] = !index->flawed;
    if (index->flawed)
        plan_retry(replica, index);
    seek_partition(replica, index, partition + 1);
}

static void take_name(void *owner, struct replica_op *op, int outcome,
                      const struct store_record *found)
{
    struct replica *replica = owner;
    struct sorted_portion *portion = replica->sorted.portion;
    struct bytes bucket = {0}, key = {0};

    assert(op >= portion->reads && portion->waiting > 0);
    if (found || outcome == STORE_E_UNREADABLE) {
        bucket = found ? found->key.bucket : replica->damage.unreadable_bucket;
        key = found ? found->key.key : replica->damage.unreadable_key;
    }
    if (portion->index && key.size == 0 && outcome != STORE_E_ABSENT)
        portion->index->flawed = true;
    else if (portion->index && bytes_equal(bucket, portion->index->bucket))
        sorted_add(replica, portion->index, key);
    if (--portion->waiting > 0)
        return;
    if (portion->index)
        pass_over(replica, portion->index, portion->last);
    mem_free(TAKE(replica->sorted.portion));
}

/* Reads the first of the items. Those of one position stay together. */
static void begin_portion(struct replica *replica, struct sorted_index *index,
                          const struct tree_item *items, unsigned found, uint64_t last)
{
    struct sorted_portion *portion;
    unsigned count = 1;

    for (uint64_t bytes = items[0].size; count < MIN(found, (unsigned)PORTION_RECORDS); count++) {
        bytes += items[count].size;
        if (bytes > PORTION_BYTES && items[count].position > items[0].position)
            break;
    }
    if (count < found)
        last = MAX(items[count].position, items[0].position + 1) - 1;
    portion = mem_alloc(sizeof(*portion) + count * sizeof(struct replica_op));
    *portion = (struct sorted_portion){.index = index, .last = last, .waiting = count};
    replica->sorted.portion = portion;
    for (unsigned i = 0; i < count; i++) {
        const struct store_key key = {.partition = present_partition(replica, index),
                                      .position = items[i].position,
                                      .fingerprint = items[i].fingerprint,
                                      .nameless = true};

        portion->reads[i] = (struct replica_op){.key = key, .run = take_name, .owner = replica};
        replica_begin(replica, &portion->reads[i]);
    }
}

static void step_pass(struct replica *replica, struct sorted_index *index)
{
    struct tree_item items[PORTION_RECORDS + 1];

    for (unsigned i = 0; i < STEP_SELECTIONS && index->in_pass; i++) {
        struct store_selection selection = {.bucket = index->bucket,
                                            .first = index->position,
                                            .last = partition_last(replica, index)};
        const unsigned found = store_select(replica->store, &selection, items, ARRAY_SIZE(items));

        if (found > 0) {
            begin_portion(replica, index, items, found, selection.last);
            return;
        }
        pass_over(replica, index, selection.last);
    }
}

static void step_sweep(struct replica *replica, struct sorted_index *index)
{
    struct buffer *present = &index->sweep_key;
    struct names_cursor cursor = names_seek(&index->names, buffer_bytes(present));

    for (unsigned i = 0; i < SWEEP_KEYS; i++) {
        struct store_key record;
        struct bytes key;

        if (!names_step(&index->names, &cursor, false, &key)) {
            buffer_fini(present);
            return;
        }
        buffer_clear(present);
        buffer_append(present, key.data, key.size);
        record = sorted_key(replica, index, buffer_bytes(present));
        if (store_size(replica->store, &record) == 0)
            cursor = sorted_forget(replica, index, buffer_bytes(present));
    }
}

/* The next index with work, in turn; NULL: there is none. */
static struct sorted_index *next_index(struct replica *replica, bool idle)
{
    struct sorted_indexes *sorted = &replica->sorted;

    for (unsigned i = 0; i < sorted->count; i++) {
        struct sorted_index *index;

        sorted->turn = (sorted->turn + 1) % sorted->count;
        index = sorted->at[sorted->turn];
        if ((index->in_pass || index->sweep_key.size > 0) && sorted_is_idle(replica, index) == idle)
            return index;
    }
    return NULL;
}

void sorted_step(struct replica *replica)
{
    struct sorted_index *index = next_index(replica, false);

    assert(sorted_has_work(&replica->sorted));
    if (!index)
        index = next_index(replica, true);
    if (!index || replica->env->phase != NODE_SERVING)
        replica->sorted.busy = false;
    else if (index->in_pass)
        step_pass(replica, index);
    else
        step_sweep(replica, index);
}

void sorted_note_nameless(struct replica *replica, unsigned partition)
{
    for (unsigned i = 0; i < replica->sorted.count; i++) {
        struct sorted_index *index = replica->sorted.at[i];

        index->complete[partition] = false;
        index->flawed |= index->in_pass && present_partition(replica, index) == partition;
        plan_retry(replica, index);
    }
}

void sorted_abandon(struct replica *replica, const struct sorted_index *index)
{
    if (replica->sorted.portion && replica->sorted.portion->index == index)
        replica->sorted.portion->index = NULL;
}
