/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows the checker what the nodes purge, and waits until they have purged all that they can. */
#include "node/machine.h"
#include "node/store/private.h"
#include "repair/purge.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum { POLL_US = 100000, PATIENCE_US = 30000000 };

bool cluster_peek(const struct driver_part *part, const struct merkle_item *item,
                  struct log_record *ret_record)
{
    static struct codec codec; /* the store may be using its own */
    const struct store *store = part->node->replica.store;
    const struct entry *entry =
        store_index_find(&store->index, item->position, false, item->fingerprint);
    struct log_location location;
    struct bytes bytes;

    if (!entry) /* two portions of a handover may erase the same record */
        return false;
    location = (struct log_location){store->options.store_id, entry->segment, entry->offset};
    bytes =
        store_writer_find(&store->writer, entry->segment, entry->offset, entry_disk_size(entry));
    return (bytes.size > 0 || disk_read(&part->disk, entry->segment, entry->offset,
                                        entry_disk_size(entry), &bytes)) &&
           log_decode_record(location, bytes, ret_record) == 0 &&
           (!ret_record->compressed || store_decompress(store, &codec, ret_record));
}

void cluster_on_step(void *context, const struct driver_part *part)
{
    struct checker *checker = &((struct sim_cluster *)context)->checker;
    const struct layout *layout = part->node->cluster.layout;
    const unsigned machine = part->machine->index;
    unsigned others = 0;

    followers_note_step(&((struct sim_cluster *)context)->followers, part->node);
    if (machine >= DRIVER_NODES)
        return;
    if (part->node->replica.store && part->node->replica.store->segments.saved > 0)
        ((struct sim_cluster *)context)->compressed_nodes |= UINT32_C(1) << machine;
    if (part->node->replica.store && part->node->replica.store->reorder.runs)
        ((struct sim_cluster *)context)->reordered_nodes |= UINT32_C(1) << machine;
    for (unsigned i = 0; layout && i < layout->member_count && others == 0; i++)
        others +=
            !layout->members[i].removed && layout->members[i].id != part->node->env.config.node_id;
    checker->sole_member |= layout && others == 0;
    clocks_stepped(context, part);
    register_checker_stepped(context, part);
    types_checker_stepped(context);
    regions_on_step(context, part);
    sim_groups_stepped(context, part);
    checker->horizons[machine] = MAX(checker->horizons[machine], part->node->replica.horizon.epoch);
}

void cluster_on_appended(void *context, const struct driver_part *part,
                         const struct driver_write *write)
{
    struct checker *checker = &((struct sim_cluster *)context)->checker;
    const uint64_t store_id = part->node->replica.store->options.store_id;

    for (size_t at = 0; part->machine->index < DRIVER_NODES && at < write->bytes.size;) {
        const struct log_location location = {store_id, write->file, write->offset + at};
        const struct bytes rest = bytes_of(write->bytes.data + at, write->bytes.size - at);
        struct log_record record;
        const struct store_key *key = &record.record.key;

        if (log_measure_record(rest, &record) != 0 || record.size > rest.size ||
            log_decode_header(location, rest, &record) != 0) {
            at += LOG_CHUNK_SIZE;
            continue;
        }
        at += record.size;
        if (record.kind == LOG_PUT && key->space == STORE_OWN && key->bucket.size > 0 &&
            types_key_find(key) < 0 && !cluster_ignores_key(key) &&
            object_decode(&checker->decoded,
                          bytes_of(rest.data + record.header_size, record.object_size)))
            checker_on_disk(checker, (unsigned)ledger_key_find(key->bucket, key->key),
                            part->machine->index, &checker->decoded);
    }
}

void cluster_on_purge(void *context, const struct driver_part *part,
                      const struct purge_answer *answer)
{
    struct sim_cluster *cluster = context;
    struct checker *checker = &cluster->checker;
    const unsigned machine = part->machine->index;

    if (machine >= DRIVER_NODES)
        return;
    for (unsigned i = 0; i < answer->count; i++) {
        struct log_record record;
        unsigned key;

        /* A strip counts when it stores its record, which a full disk may refuse. */
        if (answer->kind == PURGE_ERASE)
            cluster->stored_us = cluster->heap.now_us;
        if (!cluster_peek(part, &answer->items[i], &record))
            continue; /* damaged: the other owners show it */
        if (record.record.key.bucket.size == 0 && record.record.object.size > 0) {
            /* A strip only has an overdue transaction finished. */
            if (answer->kind == PURGE_ERASE ||
                !register_state_has_transaction(register_state_of(record.record.object)))
                register_checker_purged(cluster, machine, &record.record);
            continue;
        }
        if (types_key_find(&record.record.key) >= 0) {
            types_notice_purged(cluster, machine, (unsigned)types_key_find(&record.record.key));
            continue;
        }
        if (cluster_ignores_key(&record.record.key) ||
            !object_decode(&checker->decoded, record.record.object))
            continue;
        key = (unsigned)ledger_key_find(record.record.key.bucket, record.record.key.key);
        if (cluster->options.log)
            printf("%11.6f node %u %s %s\n", (double)cluster->heap.now_us / 1e6, machine,
                   answer->kind == PURGE_ERASE ? "erases" : "strips", ledger_key_name(key));
        checker_purged(checker, key, &checker->decoded, answer->kind == PURGE_ERASE,
                       driver_wall_ms(&cluster->driver) + (checker->owners[key] & ~cluster->ahead
                                                               ? 0
                                                               : (uint64_t)checker->time_ahead_ms));
    }
}

static bool has_waiting(const struct machine *machine, enum purge_kind kind, uint64_t wall_ms)
{
    for (unsigned loop = 0; driver_serving(machine) && loop < machine->loops; loop++) {
        struct store *store = machine->parts[MACHINE_LOOP + loop].node->replica.store;
        struct purge_search search = {
            .kind = kind, .cut = {UINT64_MAX, wall_ms}, .last = UINT64_MAX, .work = UINT32_MAX};
        struct merkle_item item;
        struct kept_bucket *kept = TAKE(store->kept); /* Kept tombstones must go in the end, too. */
        const unsigned found = store_purge_source(store).find(store, &search, &item, 1);

        store->kept = kept;
        if (found > 0)
            return true;
    }
    return false;
}

bool cluster_keys_wait(const struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes * PURGE_KINDS; i++) {
        if (driver_is_member(&cluster->driver, i / PURGE_KINDS) &&
            has_waiting(&cluster->driver.machines[i / PURGE_KINDS], i % PURGE_KINDS,
                        driver_wall_ms(&cluster->driver)))
            return true;
    }
    return false;
}

bool cluster_purged(struct sim_cluster *cluster)
{
    const uint64_t since_us = cluster->heap.now_us;

    cluster->purged_ms = driver_wall_ms(&cluster->driver);
    for (uint64_t now_us = since_us; cluster_run(cluster, now_us); now_us += POLL_US) {
        if (!cluster_keys_wait(cluster) && cluster->stored_us + POLL_US <= now_us)
            return true;
        if (now_us > since_us + PATIENCE_US + 2 * regions_far_us(cluster))
            checker_broken(&cluster->checker, 6, -1, "keys still wait to be purged");
    }
    return false;
}
