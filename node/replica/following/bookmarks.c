/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "node/store/index/expiry_notices.h"
#include "node/store/index/newest.h"
#include "proto/base/memory.h"

enum {
    FOLLOWED_MAX = 1024,         /* Further buckets use the floor of their shared tag. */
    ASKED_SIZE = STORE_TAGS / 8, /* the bytes of the shared tags in a struct store_tags */
};

struct followed_bucket {
    uint64_t id, floor;
    bool asked; /* a follower has asked for the bucket in this run */
};

/* The high bit keeps the run from being 0, which means that there is no bookmark. */
struct bookmark bookmarks_now(const struct replica *replica)
{
    return (struct bookmark){.run = replica->env->config.run | UINT64_C(1) << 63,
                             .next = store_next_sequence(replica->store)};
}

static bool is_of_this_history(const struct replica *replica, uint64_t run, uint64_t sequence)
{
    struct bookmark end = bookmarks_now(replica);

    for (unsigned i = 0; i < FORMER_RUNS_MAX && end.run != run; i++)
        end = replica->bookmarks.former[i];
    return run != 0 && end.run == run && sequence <= end.next;
}

/* Returns the sequence number below which records may be purged without voiding the bookmark. The
 * follower needs no tombstones from before its reset, because it drops all keys that are not sent
 * again. */
static uint64_t reached_by(struct bookmark bookmark)
{
    return MAX(bookmark.next, bookmark.reset);
}

static uint64_t floor_of_bucket(const struct bookmarks *bookmarks, uint64_t id)
{
    const struct followed_bucket *bucket = map_get(&bookmarks->followed, map_key(id));
    const unsigned tag = bucket_id_shared_tag(id);

    return bucket ? MAX(bucket->floor, bookmarks->unknown_floors[tag])
                  : bookmarks->bucket_floors[tag];
}

bool bookmarks_is_valid(const struct replica *replica, struct bookmark bookmark, unsigned partition,
                        uint64_t bucket_id)
{
    const struct bookmarks *bookmarks = &replica->bookmarks;
    const uint64_t reached = reached_by(bookmark);

    assert(partition < replica->env->config.partitions);
    return is_of_this_history(replica, bookmark.run, reached) &&
           reached >= bookmarks->partition_floors[partition] &&
           reached >= floor_of_bucket(bookmarks, bucket_id) &&
           reached >= bookmarks->bucket_floors[0];
}

enum reset_cause bookmarks_why_void(const struct replica *replica, struct bookmark bookmark,
                                    unsigned partition)
{
    const uint64_t reached = reached_by(bookmark);

    assert(partition < replica->env->config.partitions);
    if (!is_of_this_history(replica, bookmark.run, reached))
        return RESET_CRASH;
    if (reached <
        MAX(replica->bookmarks.partition_floors[partition], replica->bookmarks.bucket_floors[0]))
        return RESET_OWNERS;
    return RESET_PURGE;
}

/* Returns a floor that voids all existing bookmarks, but no later one. It skips a sequence number,
 * because the newest bookmarks already hold the next one. */
static uint64_t above_all_bookmarks(struct replica *replica)
{
    store_skip_sequences(replica->store, store_next_sequence(replica->store) + 1);
    return store_next_sequence(replica->store);
}

void bookmarks_void(struct replica *replica, unsigned partition)
{
    assert(partition < replica->env->config.partitions);
    replica->bookmarks.partition_floors[partition] = above_all_bookmarks(replica);
}

void bookmarks_void_all(struct replica *replica)
{
    if (replica->open)
        replica->bookmarks.bucket_floors[0] = above_all_bookmarks(replica);
    else
        memset(replica->bookmarks.former, 0, sizeof(replica->bookmarks.former));
}

static bool is_owned(const struct cluster *cluster, unsigned partition)
{
    return layout_owns(cluster->epoch->from, partition, (unsigned)cluster->self_member) ||
           layout_owns(cluster->epoch->to, partition, (unsigned)cluster->self_member);
}

/* Voids the bookmarks of partitions that this loop does not own. Such a partition may return after
 * its other owners have purged tombstones, and this loop could not report those deletes. */
void bookmarks_void_unowned(struct replica *replica)
{
    const struct node_config *config = &replica->env->config;
    const uint64_t floor = above_all_bookmarks(replica);

    for (unsigned p = config->loop; p < config->partitions; p += config->loops)
        if (!is_owned(replica->cluster, p))
            replica->bookmarks.partition_floors[p] = floor;
}

static struct followed_bucket *add_followed(struct bookmarks *bookmarks, uint64_t id,
                                            uint64_t floor)
{
    struct followed_bucket *bucket = mem_alloc(sizeof(*bucket));

    *bucket = (struct followed_bucket){.id = id, .floor = floor};
    map_set(&bookmarks->followed, id, bucket);
    return bucket;
}

static void follow(struct replica *replica, uint64_t id, bool may_add)
{
    struct bookmarks *bookmarks = &replica->bookmarks;
    struct followed_bucket *bucket = map_get(&bookmarks->followed, map_key(id));

    if (!bucket && may_add && bucket_id_is_known(id))
        bucket = add_followed(bookmarks, id, floor_of_bucket(bookmarks, id));
    if (bucket)
        bucket->asked = true;
    store_tags_set(&bookmarks->asked, bucket_id_shared_tag(id));
    store_follow_bucket(replica->store, bucket ? id : bucket_id_shared_tag(id));
}

void bookmarks_note_follower(struct replica *replica, uint64_t bucket_id)
{
    follow(replica, bucket_id, replica->bookmarks.followed.count < FOLLOWED_MAX);
}

void bookmarks_note_kept(struct replica *replica, uint64_t bucket_id)
{
    follow(replica, bucket_id, true);
}

static void raise_floors(struct bookmarks *bookmarks, uint64_t id, uint64_t floor)
{
    struct followed_bucket *bucket = map_get(&bookmarks->followed, map_key(id));
    const unsigned tag = bucket_id_shared_tag(id);

    bookmarks->bucket_floors[tag] = MAX(bookmarks->bucket_floors[tag], floor);
    if (!bucket_id_is_known(id))
        bookmarks->unknown_floors[tag] = MAX(bookmarks->unknown_floors[tag], floor);
    else if (bucket)
        bucket->floor = MAX(bucket->floor, floor);
}

/* Purging a deleted or expired key voids only the bookmarks of followers that have not seen it end.
 * Any other removal leaves no tombstone to see, so it voids all bookmarks of the partition. */
void bookmarks_note_erased(struct replica *replica, const struct merkle_item *items, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const unsigned partition = layout_partition(replica->cluster->layout, items[i].position);
        uint64_t sequence, id;

        if (!is_owned(replica->cluster, partition) ||
            !store_item_ends(replica->store, &items[i], &sequence, &id))
            bookmarks_void(replica, partition);
        else if (sequence == UINT64_MAX)
            raise_floors(&replica->bookmarks, id, above_all_bookmarks(replica));
        else
            raise_floors(&replica->bookmarks, id, sequence + 1);
    }
}

/* --- across a clean stop --- */

static void save_floors(const uint64_t *floors, unsigned count, struct buffer *saved)
{
    for (unsigned i = 0; i < count; i++) {
        if (floors[i] == 0)
            continue;
        buffer_append_u64(saved, floors[i]);
        buffer_append_u16(saved, (uint16_t)i);
    }
    buffer_append_u64(saved, 0);
}

static void load_floors(uint64_t *floors, unsigned count, struct reader *reader)
{
    for (uint64_t floor; (floor = reader_u64(reader)) != 0;)
        floors[reader_u16(reader) % count] = floor;
}

void bookmarks_save(const struct replica *replica, struct buffer *saved)
{
    const struct bookmarks *bookmarks = &replica->bookmarks;

    assert(replica->open && replica->synced >= replica->appended);
    for (unsigned i = 0; i < FORMER_RUNS_MAX; i++) {
        const struct bookmark end = i == 0 ? bookmarks_now(replica) : bookmarks->former[i - 1];

        buffer_append_u64(saved, end.run);
        buffer_append_u64(saved, end.next);
    }
    save_floors(bookmarks->partition_floors, replica->env->config.partitions, saved);
    save_floors(bookmarks->bucket_floors, STORE_TAGS, saved);
    buffer_append(saved, &bookmarks->asked, ASKED_SIZE);
    MAP_FOR_EACH (const struct followed_bucket, bucket, &bookmarks->followed) {
        if (!bucket->asked)
            continue;
        buffer_append_u64(saved, bucket->id);
        buffer_append_u64(saved, floor_of_bucket(bookmarks, bucket->id));
    }
}

void bookmarks_load(struct replica *replica, struct bytes saved)
{
    struct bookmarks *bookmarks = &replica->bookmarks;
    struct reader reader = {.rest = saved};

    for (unsigned i = 0; i < FORMER_RUNS_MAX; i++) {
        bookmarks->former[i].run = reader_u64(&reader);
        bookmarks->former[i].next = reader_u64(&reader);
    }
    load_floors(bookmarks->partition_floors, replica->env->config.partitions, &reader);
    load_floors(bookmarks->bucket_floors, STORE_TAGS, &reader);
    if (reader.rest.size >= ASKED_SIZE) /* Nodes before 0.8 save none. */
        memcpy(&bookmarks->asked_before, reader_bytes(&reader, ASKED_SIZE).data, ASKED_SIZE);
    while (reader.rest.size >= 2 * sizeof(uint64_t) && !reader.failed) {
        const uint64_t id = reader_u64(&reader), floor = reader_u64(&reader);

        if (bucket_id_is_known(id) && !map_get(&bookmarks->followed, id))
            (void)add_followed(bookmarks, id, floor);
    }
    if (reader.failed)
        bookmarks_void_all(replica);
}

/* Follows the buckets of the last run. Of some, only the shared tag is known. */
static void follow_again(struct replica *replica)
{
    const struct bookmarks *bookmarks = &replica->bookmarks;
    struct store_tags known = {0};

    MAP_FOR_EACH (const struct followed_bucket, bucket, &bookmarks->followed) {
        store_follow_bucket(replica->store, bucket->id);
        store_tags_set(&known, bucket_id_shared_tag(bucket->id));
    }
    for (unsigned tag = 0; tag < STORE_TAGS; tag++)
        if (store_tags_have(&bookmarks->asked_before, tag) && !store_tags_have(&known, tag))
            store_follow_bucket(replica->store, tag);
}

/* After a clean stop, continues from the saved sequence number, which may be beyond the log's.
 * Otherwise a new record could lie below a bookmark, and never be reported. After a crash or a loss
 * of data that number is unknown, so all earlier bookmarks become void. */
void bookmarks_store_opened(struct replica *replica, bool is_whole)
{
    struct bookmarks *bookmarks = &replica->bookmarks;

    if (is_whole && bookmarks->former[0].run != 0) {
        store_skip_sequences(replica->store, bookmarks->former[0].next);
        follow_again(replica);
        return;
    }
    map_free_values(&bookmarks->followed);
    *bookmarks = (struct bookmarks){.partition_floors = bookmarks->partition_floors};
    memset(bookmarks->partition_floors, 0, replica->env->config.partitions * sizeof(uint64_t));
}
