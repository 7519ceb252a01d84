/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies pages to a follower's copy as the client protocol says, and holds the copy against the
 * owners' stores. */
#include "node/listing/private.h"
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/model/expiry.h"
#include "tests/sim/world/cluster.h"

struct copied_value {
    uint64_t digest, expires_ms;
    unsigned number; /* in the ledger, or 0 */
};

void follower_broken(struct sim_cluster *cluster, const struct sim_follower *follower,
                     const struct followed_key *key, const char *what)
{
    checker_broken(&cluster->checker, 24, key && key->number < LEDGER_KEYS ? (int)key->number : -1,
                   "%s: follower %u of %.*s/%.*s, which asked node %u at %.6f s", what,
                   (unsigned)(follower - cluster->followers.at), (int)follower->bucket.size,
                   (const char *)follower->bucket.data, (int)follower->prefix.size,
                   (const char *)follower->prefix.data, follower->node,
                   (double)follower->sent_us / 1e6);
}

/* After such a fault, a follower can be ahead of a majority, until repair has caught up with it. */
static bool may_lose_copies(const struct sim_cluster *cluster)
{
    return cluster->absences.enabled ||
           cluster->faults.enabled & (FAULT_POWER | FAULT_BLACKOUT | FAULT_BAD_DISK | FAULT_WIPE |
                                      FAULT_DAMAGE | FAULT_RESTORE | FAULT_OPERATOR);
}

/* --- the owners --- */

static const struct cluster *view_of(const struct sim_cluster *cluster, unsigned machine)
{
    const struct node *node = driver_part_of(&cluster->driver.machines[machine], 0)->node;

    return node && node->env.phase == NODE_SERVING ? &node->cluster : NULL;
}

static struct witness witness_of(const struct sim_cluster *cluster, const struct cluster *view,
                                 unsigned machine, const struct store_key *at)
{
    const struct node *node =
        driver_part_of(&cluster->driver.machines[machine], at->partition)->node;
    const struct entry *entry;

    if (!view || !node || node->env.phase != NODE_SERVING || node->cluster.region != view->region ||
        node->cluster.layout->digest != view->layout->digest ||
        !layout_owns(view->layout, at->partition, (unsigned)node->cluster.self_member) ||
        !replica_votes(&node->replica, at))
        return (struct witness){0};
    entry = store_state_find(node->replica.store, at);
    return (struct witness){node->env.config.run, entry ? entry->hash : 0,
                            entry ? entry->sequence : node->replica.sorted.erasures};
}

void follower_note_owners(struct sim_cluster *cluster, struct sim_follower *follower)
{
    const struct cluster *view = view_of(cluster, follower->node);

    follower->layout = view ? view->layout->digest : 0;
    for (unsigned i = 0; i < follower->key_count; i++) {
        const struct store_key at = cluster_store_key(cluster, follower->keys[i].number);

        for (unsigned machine = 0; machine < cluster->driver.nodes; machine++)
            follower->keys[i].asked[machine] = witness_of(cluster, view, machine, &at);
    }
}

/* One of enough owners that have had the same record since the follower asked, or NULL. */
static const struct driver_part *find_witness(const struct sim_cluster *cluster,
                                              const struct cluster *view,
                                              const struct followed_key *key)
{
    const struct store_key at = cluster_store_key(cluster, key->number);
    const unsigned owners = view->layout->regions[view->region].owner_count;
    unsigned steady = 0;

    for (unsigned machine = 0; machine < cluster->driver.nodes; machine++) {
        const struct witness now = witness_of(cluster, view, machine, &at);
        unsigned alike = 0;

        if (now.run == 0 || memcmp(&now, &key->asked[machine], sizeof(now)) != 0)
            continue;
        steady |= 1U << machine;
        for (unsigned other = 0; other <= machine; other++)
            alike += steady >> other & 1 && key->asked[other].hash == now.hash;
        if (alike >= (may_lose_copies(cluster) ? owners : owners / 2 + 1))
            return driver_part_of(&cluster->driver.machines[machine], at.partition);
    }
    return NULL;
}

/* --- values --- */

static uint64_t expiry_in(const msgpack_object *map)
{
    const msgpack_object *expiry = unpack_find(map, "expires_ms");

    return expiry ? expiry->via.u64 : UINT64_MAX;
}

static void copy_values(const struct sim_cluster *cluster, const msgpack_object *entry,
                        struct buffer *ret_values)
{
    const msgpack_object *values = unpack_find(entry, "values");

    for (unsigned i = 0; values && i < values->via.array.size; i++) {
        const msgpack_object *value = &values->via.array.ptr[i];
        const msgpack_object_bin bin = unpack_find(value, "value")->via.bin;
        const struct bytes bytes = bytes_of(bin.ptr, bin.size);
        const struct copied_value copied = {digest64(bytes),
                                            MIN(expiry_in(value), expiry_in(entry)),
                                            ledger_value_find(&cluster->checker.ledger, bytes)};

        buffer_append(ret_values, &copied, sizeof(copied));
    }
}

static struct copied_value value_at(const struct buffer *values, size_t offset)
{
    return *(const struct copied_value *)(values->data + offset);
}

static bool has_value(const struct buffer *values, struct copied_value value)
{
    for (size_t at = 0; at < values->size; at += sizeof(value))
        if (value_at(values, at).digest == value.digest)
            return true;
    return false;
}

/* Some node has taken it for expired, and the followers need not have heard of that yet. */
static bool is_expiring(const struct followers *followers, uint64_t expires_ms)
{
    return expires_ms > followers->reported_ms && expires_ms <= followers->latest_wall_ms;
}

static bool lacks_some(const struct sim_cluster *cluster, const struct buffer *values,
                       const struct buffer *wanted)
{
    for (size_t at = 0; at < wanted->size; at += sizeof(struct copied_value)) {
        if (!is_expiring(&cluster->followers, value_at(wanted, at).expires_ms) &&
            !has_value(values, value_at(wanted, at)))
            return true;
    }
    return false;
}

/* False: the record is damaged, or it is a data type whose one value changes as items expire. */
static bool stored_values(const struct sim_cluster *cluster, const struct driver_part *part,
                          struct store_key at, struct buffer *ret_values)
{
    const struct entry *stored = store_state_find(part->node->replica.store, &at);
    CLEANUP(entry_fini) struct page_entry entry = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    CLEANUP(unpacked_fini) struct unpacked tree = {0};
    struct object_outlook outlook;
    struct log_record found;
    struct merkle_item item;

    if (!stored)
        return true;
    item = store_merkle_item(stored);
    if (!cluster_peek(part, &item, &found) || !object_outlook(found.record.object, &outlook))
        return false;
    entry.record =
        (struct slice_record){.bucket = at.bucket, .key = at.key, .object = found.record.object};
    if (!entry_open(&entry, &part->node->env) ||
        (entry.object.typed && outlook.expiry_ms <= cluster->followers.latest_wall_ms &&
         is_expiring(&cluster->followers,
                     object_next_expiry_ms(&entry.object, cluster->followers.reported_ms))))
        return false;
    (void)entry_pack_change(&entry, &part->node->env, true, at.partition, &packed);
    if (unpack_part(&tree, buffer_bytes(&packed)))
        copy_values(cluster, &tree.root, ret_values);
    return true;
}

static void compare_copy(struct sim_cluster *cluster, struct sim_follower *follower)
{
    const struct cluster *view = view_of(cluster, follower->node);
    unsigned witnessed = 0;

    for (unsigned i = 0;
         view && view->layout->digest == follower->layout && i < follower->key_count; i++) {
        const struct followed_key *key = &follower->keys[i];
        const struct driver_part *part = find_witness(cluster, view, key);
        CLEANUP(buffer_fini) struct buffer stored = {0};

        witnessed += part != NULL;
        if (!part ||
            !stored_values(cluster, part, cluster_store_key(cluster, key->number), &stored))
            continue;
        cluster->followers.compared++;
        if (lacks_some(cluster, &key->values, &stored))
            follower_broken(cluster, follower, key, "a copy lacks a value of the owners");
        else if (lacks_some(cluster, &stored, &key->values))
            follower_broken(cluster, follower, key, "a copy has a value that the owners lack");
    }
    if (witnessed == follower->key_count)
        follower->compared_us = follower->sent_us;
}

/* --- pages --- */

/* A put that was carried out twice can bring its value again, and so can last write wins. */
static void check_order(struct sim_cluster *cluster, const struct sim_follower *follower,
                        struct followed_key *key, const struct buffer *former)
{
    if (may_lose_copies(cluster) || key->number >= LEDGER_KEYS ||
        ledger_class(key->number) != KEY_STRICT)
        return;
    for (size_t at = 0; at < key->values.size; at += sizeof(struct copied_value)) {
        const struct copied_value value = value_at(&key->values, at);

        if (has_value(&key->gone, value) &&
            cluster->checker.ledger.values[value.number].mint_count == 1)
            follower_broken(cluster, follower, key, "a replaced value has come back");
    }
    for (size_t at = 0; at < former->size; at += sizeof(struct copied_value))
        if (!has_value(&key->values, value_at(former, at)))
            buffer_append(&key->gone, former->data + at, sizeof(struct copied_value));
}

static void take_entry(struct sim_cluster *cluster, struct sim_follower *follower,
                       const msgpack_object *entry)
{
    const msgpack_object_bin name = unpack_find(entry, "key")->via.bin;

    for (unsigned i = 0; i < follower->key_count; i++) {
        struct followed_key *key = &follower->keys[i];
        const struct store_key at = cluster_store_key(cluster, key->number);
        struct buffer former = key->values;

        if (!bytes_equal(at.key, bytes_of(name.ptr, name.size)) ||
            unpack_find(entry, "partition")->via.u64 != at.partition)
            continue;
        key->values = (struct buffer){0};
        copy_values(cluster, entry, &key->values);
        if (!key->doubtful)
            check_order(cluster, follower, key, &former);
        key->doubtful = false;
        buffer_fini(&former);
        return;
    }
    follower_broken(cluster, follower, NULL, "a page has a key that was not asked for");
}

static void take_reset(struct sim_cluster *cluster, struct sim_follower *follower,
                       uint64_t partition, bool saves_cursor)
{
    for (unsigned i = 0; i < follower->key_count; i++) {
        struct followed_key *key = &follower->keys[i];

        if (cluster_store_key(cluster, key->number).partition != partition)
            continue;
        key->doubtful = true;
        key->awaits_reset = !saves_cursor;
        buffer_clear(&key->gone);
    }
}

static void end_doubts_and_compare(struct sim_cluster *cluster, struct sim_follower *follower)
{
    for (struct followed_key *key = follower->keys; key < follower->keys + follower->key_count;
         key++) {
        if (key->awaits_reset)
            follower_broken(cluster, follower, key, "a reset was not repeated");
        if (key->doubtful)
            buffer_clear(&key->values);
        key->doubtful = false;
    }
    compare_copy(cluster, follower);
}

static const struct key_kind {
    void (*take_reset)(struct sim_cluster *, struct sim_follower *, uint64_t, bool);
    void (*take_entry)(struct sim_cluster *, struct sim_follower *, const msgpack_object *);
    void (*compare)(struct sim_cluster *, struct sim_follower *);
} plain_kind = {take_reset, take_entry, end_doubts_and_compare},
  register_kind = {register_follower_take_reset, register_follower_take_entry,
                   register_follower_compare};

void follower_take_page(struct sim_cluster *cluster, struct sim_follower *follower,
                        const msgpack_object *page, bool saves_cursor)
{
    const struct key_kind *kind = follower->register_count > 0 ? &register_kind : &plain_kind;
    const msgpack_object_array resets = unpack_find(page, "reset")->via.array;
    const msgpack_object_array entries = unpack_find(page, "entries")->via.array;
    const msgpack_object_bin cursor = unpack_find(page, "cursor")->via.bin;

    cluster->followers.pages++;
    cluster->followers.entries += entries.size;
    cluster->followers.resets +=
        resets.size > 0 && follower->cursor.size > 0 && !cluster->followers.ending;
    follower_check_cause(cluster, follower, page);
    if (entries.size > follower->limit)
        follower_broken(cluster, follower, NULL, "a page is too long");
    for (unsigned i = 0; i < resets.size; i++)
        kind->take_reset(cluster, follower, resets.ptr[i].via.u64, saves_cursor);
    for (unsigned i = 0; i < entries.size; i++)
        kind->take_entry(cluster, follower, &entries.ptr[i]);
    if (saves_cursor) {
        buffer_clear(&follower->cursor);
        buffer_append(&follower->cursor, cursor.ptr, cursor.size);
    }
    if (!unpack_find(page, "caught_up")->via.boolean)
        return;
    follower->knows_a_cause &= !saves_cursor;
    kind->compare(cluster, follower);
}
