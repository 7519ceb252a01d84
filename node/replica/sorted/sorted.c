/* SPDX-License-Identifier: Apache-2.0
 *
 * Which buckets have a sorted index, and the memory of these. sorted_build.c fills them. */
#include "node/replica/private.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"

#include <inttypes.h>

enum {
    UNUSED_MS = 24 * 3600 * 1000, /* then an index is dropped */
    IDLE_MS = 600 * 1000,         /* then it gives way to indexes in use */
    RESAVE_MS = 3600 * 1000,      /* store/state may be so far behind an index's last use */
    SAVE_PAUSE_MS = 5000,
    CHECK_MS = 250,
    TOO_LARGE_MS = 60000, /* then the bucket may have shrunk, and a scan builds it again */
};

static unsigned bucket_tag(struct bytes bucket)
{
    return store_key_tag(&(struct store_key){.bucket = bucket});
}

static struct sorted_index *find_index(const struct sorted_indexes *sorted, struct bytes bucket)
{
    struct sorted_index *index = map_get(&sorted->by_tag, bucket_tag(bucket));

    while (index && !bytes_equal(index->bucket, bucket))
        index = index->same_tag;
    return index;
}

static uint64_t fixed_bytes(const struct replica *replica, const struct sorted_index *index)
{
    return sizeof(*index) + index->bucket.size + replica->env->config.partitions;
}

/* The last sixteenth of the keys' memory is left to new keys. Negative: indexes take too much. */
static int64_t spare_bytes(const struct replica *replica)
{
    const uint64_t limit = replica->env->limits.key_bytes;

    return (int64_t)(limit - limit / 16) - (int64_t)replica_key_memory(replica);
}

static void empty_index(struct replica *replica, struct sorted_index *index)
{
    assert(replica->sorted.bytes >= names_memory(&index->names));
    sorted_abandon(replica, index);
    replica->sorted.bytes -= names_memory(&index->names);
    names_fini(&index->names);
    buffer_fini(&index->sweep_key);
    memset(index->complete, 0, replica->env->config.partitions);
    index->in_pass = false;
    index->retry_ms = index->pause_ms = 0;
}

static void drop_index(struct replica *replica, unsigned number)
{
    struct sorted_indexes *sorted = &replica->sorted;
    struct sorted_index *index = sorted->at[number];
    const unsigned tag = bucket_tag(index->bucket);
    struct sorted_index *first = map_remove(&sorted->by_tag, tag), **at = &first;

    while (*at != index)
        at = &(*at)->same_tag;
    *at = index->same_tag;
    if (first)
        map_set(&sorted->by_tag, tag, first);
    empty_index(replica, index);
    sorted->bytes -= fixed_bytes(replica, index);
    sorted->at[number] = sorted->at[--sorted->count];
    sorted->unsaved = true;
    mem_free(index->complete);
    mem_free(index);
}

/* The least recently used index; `count`: there is none. */
static unsigned oldest_index(const struct sorted_indexes *sorted, bool with_keys)
{
    unsigned oldest = sorted->count;

    for (unsigned i = 0; i < sorted->count; i++) {
        if ((!with_keys || sorted->at[i]->names.count > 0) &&
            (oldest == sorted->count ||
             sorted->at[i]->used_wall_ms < sorted->at[oldest]->used_wall_ms))
            oldest = i;
    }
    return oldest;
}

static void begin_build(struct replica *replica, struct sorted_index *index)
{
    assert(index->names.count == 0);
    index->state = SORTED_BUILDING;
    index->swept_erasures = replica->sorted.erasures;
    sorted_begin_pass(replica, index);
}

static struct sorted_index *add_index(struct replica *replica, struct bytes bucket)
{
    struct sorted_indexes *sorted = &replica->sorted;
    struct sorted_index *index = mem_alloc(sizeof(*index) + bucket.size);
    uint8_t *room = index->bucket_room;

    if (sorted->count == SORTED_INDEXES_MAX)
        drop_index(replica, oldest_index(sorted, false));
    index->bucket = bytes_place(&room, bucket);
    index->complete = mem_alloc(replica->env->config.partitions);
    index->same_tag = map_get(&sorted->by_tag, bucket_tag(bucket));
    map_set(&sorted->by_tag, bucket_tag(bucket), index);
    sorted->at = mem_resize(sorted->at, sorted->count + 1, sizeof(struct sorted_index *));
    sorted->at[sorted->count++] = index;
    sorted->bytes += fixed_bytes(replica, index);
    begin_build(replica, index);
    return index;
}

struct sorted_index *sorted_use(struct replica *replica, struct bytes bucket)
{
    struct sorted_index *index = find_index(&replica->sorted, bucket);

    assert(replica->open && bucket.size > 0);
    if (!index)
        index = add_index(replica, bucket);
    if (index->state == SORTED_TOO_LARGE && (spare_bytes(replica) > (int64_t)index->needed_bytes ||
                                             replica->env->now_ms >= index->retry_ms))
        begin_build(replica, index);
    index->used_wall_ms = replica->env->wall_ms;
    replica->sorted.unsaved |= index->used_wall_ms >= index->saved_wall_ms + RESAVE_MS;
    return index;
}

bool sorted_is_idle(const struct replica *replica, const struct sorted_index *index)
{
    return replica->env->wall_ms >= index->used_wall_ms + IDLE_MS;
}

unsigned sorted_percent(const struct sorted_index *index)
{
    return index->state == SORTED_BUILDING ? (unsigned)((index->position >> 32) * 100 >> 32) : 100;
}

struct store_key sorted_key(const struct replica *replica, const struct sorted_index *index,
                            struct bytes key)
{
    const struct layout *layout = replica->cluster->layout;
    const uint64_t position = ring_position(layout->parameters.ring_seed, index->bucket, key);

    return (struct store_key){.partition = layout_partition(layout, position),
                              .position = position,
                              .bucket = index->bucket,
                              .key = key};
}

/* Positions are uniform, so the part of the ring that was read tells the whole size. */
static void give_up(struct replica *replica, struct sorted_index *index)
{
    CLEANUP(buffer_fini) struct buffer bucket = {0};

    index->needed_bytes = names_memory(&index->names);
    if (index->state == SORTED_BUILDING && index->position >> 48 > 0)
        index->needed_bytes = (index->needed_bytes << 16) / (index->position >> 48);
    empty_index(replica, index);
    index->state = SORTED_TOO_LARGE;
    index->retry_ms = replica->env->now_ms + TOO_LARGE_MS;
    replica->sorted.unsaved = true;
    effects_escape(&bucket, index->bucket);
    buffer_append_u8(&bucket, 0);
    effects_log(replica->env->effects, LOG_WARNING,
                "sorted-index-dropped bucket=\"%s\" bytes=%" PRIu64
                " hint=\"it does not fit into memory_max, so this node serves no scans of the "
                "bucket\"",
                (const char *)bucket.data, index->needed_bytes);
}

struct sorted_index *sorted_lacking(const struct replica *replica, const struct store_key *key)
{
    struct sorted_index *index = key->space == STORE_OWN && key->bucket.size > 0
                                     ? find_index(&replica->sorted, key->bucket)
                                     : NULL;

    /* The index has the key of a record that exists, or a pass will read it. */
    return index && index->state != SORTED_TOO_LARGE && store_size(replica->store, key) == 0 ? index
                                                                                             : NULL;
}

/* A build displaces only idle indexes. Two large ones in use would evict each other in turn. */
static void make_room_for(struct replica *replica, struct sorted_index *index)
{
    while (index->state == SORTED_BUILDING && spare_bytes(replica) < 0) {
        struct sorted_index *oldest = replica->sorted.at[oldest_index(&replica->sorted, true)];

        give_up(replica, sorted_is_idle(replica, oldest) ? oldest : index);
    }
}

void sorted_add(struct replica *replica, struct sorted_index *index, struct bytes key)
{
    const uint64_t before = names_memory(&index->names);

    assert(index->state != SORTED_TOO_LARGE);
    names_add(&index->names, key);
    replica->sorted.bytes += names_memory(&index->names) - before;
    make_room_for(replica, index);
}

struct names_cursor sorted_forget(struct replica *replica, struct sorted_index *index,
                                  struct bytes key)
{
    const uint64_t before = names_memory(&index->names);

    names_remove(&index->names, key);
    replica->sorted.bytes -= before - names_memory(&index->names);
    return names_seek(&index->names, key);
}

/* A sweep begins when an eighth of the keys may be gone. */
static void check_index(struct replica *replica, struct sorted_index *index)
{
    struct sorted_indexes *sorted = &replica->sorted;

    if (index->in_pass || index->sweep_key.size > 0) {
        sorted->busy = true; /* the work rests until the node serves */
        return;
    }
    if (index->state != SORTED_READY)
        return;
    if (index->retry_ms > 0 && replica->env->now_ms >= index->retry_ms) {
        sorted_begin_pass(replica, index);
    } else if (sorted->erasures - index->swept_erasures > index->names.count / 8) {
        index->swept_erasures = sorted->erasures;
        buffer_append_u8(&index->sweep_key, 0);
        sorted->busy = true;
    }
}

void sorted_tick(struct replica *replica)
{
    struct sorted_indexes *sorted = &replica->sorted;
    const struct env *env = replica->env;

    if (env->phase != NODE_SERVING || replica->disk_failed)
        return;
    while (spare_bytes(replica) < 0 && oldest_index(sorted, true) < sorted->count)
        give_up(replica, sorted->at[oldest_index(sorted, true)]);
    if (env->now_ms < sorted->check_ms)
        return;
    sorted->check_ms = env->now_ms + CHECK_MS;
    for (unsigned i = sorted->count; i-- > 0;) {
        if (env_passed_ms(env) >= sorted->at[i]->used_wall_ms + UNUSED_MS)
            drop_index(replica, i);
        else
            check_index(replica, sorted->at[i]);
    }
    if (sorted->unsaved && env->now_ms >= sorted->save_ms) {
        sorted->save_ms = env->now_ms + SAVE_PAUSE_MS;
        replica_save_state(replica, false);
    }
}

void sorted_save(struct replica *replica, struct buffer *saved)
{
    for (unsigned i = 0; i < replica->sorted.count; i++) {
        struct sorted_index *index = replica->sorted.at[i];

        index->saved_wall_ms = index->used_wall_ms;
        if (index->state == SORTED_TOO_LARGE)
            continue;
        buffer_append_u64(saved, index->used_wall_ms);
        buffer_append_u8(saved, (uint8_t)index->bucket.size);
        buffer_append(saved, index->bucket.data, index->bucket.size);
    }
    replica->sorted.unsaved = false;
}

void sorted_load(struct replica *replica, struct bytes saved)
{
    for (struct reader reader = {.rest = saved}; reader.rest.size > 0;) {
        const uint64_t used_wall_ms = reader_u64(&reader);
        const struct bytes bucket = reader_bytes(&reader, reader_u8(&reader));
        struct sorted_index *index;

        if (reader.failed || bucket.size == 0)
            return;
        index = add_index(replica, bucket);
        index->used_wall_ms = index->saved_wall_ms = used_wall_ms;
    }
}

void sorted_fini(struct replica *replica)
{
    while (replica->sorted.count > 0)
        drop_index(replica, 0);
    mem_free(replica->sorted.at);
    mem_free(replica->sorted.portion);
    map_fini(&replica->sorted.by_tag);
}
