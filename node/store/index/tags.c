/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/tags.h"

#include "node/store/log/crc32c.h"
#include "node/store/private.h"

enum {
    /* A bucket's own tag is one of this many, which follow from its hash. */
    PROBES = 32,
    /* Until this many own tags are taken, a bucket of any size gets one. */
    AMPLE_TAGS = STORE_TAGS / 2,
    /* After that, the size that a bucket needs doubles whenever this many more tags are taken. */
    TAGS_PER_DOUBLING = 32,
};

uint64_t store_bucket_id(struct bytes bucket, bool registers)
{
    const uint32_t hash = crc32c(0, bucket);
    const unsigned shared =
        registers ? STORE_FIRST_REGISTER_TAG + hash % (STORE_TAGS - STORE_FIRST_REGISTER_TAG)
                  : 1 + hash % (STORE_FIRST_REGISTER_TAG - 1);

    return (uint64_t)hash * STORE_ALL_TAGS + STORE_TAGS + shared;
}

uint64_t store_key_bucket_id(const struct store_key *key)
{
    struct bytes bucket, name;

    if (!is_register_bucket(key->bucket))
        return store_bucket_id(key->bucket, false);
    return register_name_split(key->key, &bucket, &name) ? store_bucket_id(bucket, true) : 0;
}

/* Probes the bucket's possible own tags by double hashing. Returns the first that belongs to the
 * bucket id `holder`, or 0. A `holder` of 0 finds a free tag. */
static unsigned find_tag(const struct store_tag_table *table, uint64_t id, uint64_t holder)
{
    const uint32_t hash = (uint32_t)(id / STORE_ALL_TAGS), step = hash / STORE_TAGS | 1;

    for (uint32_t i = 0, at = hash; i < PROBES; i++, at += step)
        if (table->ids[at % STORE_TAGS] == holder)
            return STORE_TAGS + at % STORE_TAGS;
    return 0;
}

unsigned tags_find_own(const struct store_tag_table *table, uint64_t id)
{
    assert(bucket_id_is_known(id));
    return find_tag(table, id, id);
}

/* The keys of a bucket without an own tag are not counted, so its size is sampled. Once its shared
 * tag has `size` entries, one key in `size` earns the bucket an own tag. A large bucket soon has
 * such a key, and a small one seldom. */
static bool earns_own_tag(const struct store_tag_table *table, uint64_t id, uint32_t fingerprint)
{
    const unsigned scarce = table->taken - MIN(table->taken, AMPLE_TAGS);
    const uint64_t size = UINT64_C(1) << scarce / TAGS_PER_DOUBLING;

    return table->counts[bucket_id_shared_tag(id)] + 1 >= size && fingerprint % size == 0;
}

unsigned tags_choose(struct store_tag_table *table, const struct store_key *key,
                     uint32_t fingerprint)
{
    const uint64_t id = store_key_bucket_id(key);
    unsigned tag = id ? tags_find_own(table, id) : 0;

    if (id == 0 || tag != 0)
        return tag;
    tag = earns_own_tag(table, id, fingerprint) ? find_tag(table, id, 0) : 0;
    if (tag == 0)
        return bucket_id_shared_tag(id);
    assert(table->counts[tag] == 0);
    table->ids[tag - STORE_TAGS] = id;
    table->taken++;
    return tag;
}

bool tags_improve(struct store *store, struct entry *entry, const struct store_key *key)
{
    const unsigned before = entry_tag(entry);
    const unsigned tag =
        before < STORE_TAGS ? tags_choose(&store->tags, key, entry->fingerprint) : 0;

    if (tag == 0 || tag == before)
        return false;
    assert(store->tags.counts[before] > 0);
    store->tags.counts[before]--;
    store->tags.counts[tag]++;
    entry_set_tag(entry, tag);
    store->index.shards[entry->position >> (64 - INDEX_SHARD_BITS)].tags |= entry_tag_bits(entry);
    return true;
}

void tags_free_unused(struct store_tag_table *table)
{
    for (unsigned i = 0; i < STORE_TAGS; i++) {
        if (table->ids[i] != 0 && table->counts[STORE_TAGS + i] == 0) {
            table->ids[i] = 0;
            table->taken--;
        }
    }
}

void tags_encode(const struct store_tag_table *table, struct buffer *buffer)
{
    buffer_append_u16(buffer, (uint16_t)table->taken);
    for (unsigned i = 0; i < STORE_TAGS; i++) {
        if (table->ids[i] == 0)
            continue;
        buffer_append_u16(buffer, (uint16_t)(STORE_TAGS + i));
        buffer_append_u64(buffer, table->ids[i]);
    }
}

void tags_decode(struct store_tag_table *table, struct reader *reader)
{
    assert(table->taken == 0);
    for (unsigned left = reader_u16(reader); left > 0 && !reader->failed; left--) {
        const unsigned tag = reader_u16(reader);
        const uint64_t id = reader_u64(reader);

        if (tag / STORE_TAGS != 1 || !bucket_id_is_known(id) || table->ids[tag - STORE_TAGS] != 0) {
            reader->failed = true;
            return;
        }
        table->ids[tag - STORE_TAGS] = id;
        table->taken++;
        reader->failed |= tags_find_own(table, id) != tag;
    }
}

bool tags_are_whole(const struct store_tag_table *table)
{
    for (unsigned i = 0; i < STORE_TAGS; i++)
        if (table->counts[STORE_TAGS + i] > 0 && table->ids[i] == 0)
            return false;
    return true;
}
