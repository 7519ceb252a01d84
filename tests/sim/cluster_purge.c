/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows the checker what the nodes purge, and waits until they have purged all that they can. */
#include "node/machine.h"
#include "node/store/live.h"
#include "repair/purge_private.h"
#include "tests/sim/cluster.h"

#include <stdio.h>

enum { POLL_US = 100000, PATIENCE_US = 30000000 };

bool cluster_peek(const struct driver_part *part, const struct tree_item *item,
                  struct log_record *ret_record)
{
    const struct store *store = part->node->replica.store;
    const struct entry *entry =
        store_index_find(&store->index, item->position, false, item->fingerprint);
    const struct log_place place = {store->options.store_id, entry->segment, entry->offset};
    struct bytes bytes =
        store_writer_find(&store->writer, entry->segment, entry->offset, entry->size);

    return (bytes.size > 0 ||
            disk_read(&part->disk, entry->segment, entry->offset, entry->size, &bytes)) &&
           log_decode_record(place, bytes, ret_record) == 0;
}

void cluster_on_purge(void *context, const struct driver_part *part,
                      const struct purge_answer *answer)
{
    struct sim_cluster *cluster = context;
    struct checker *checker = &cluster->checker;
    const unsigned machine = part->machine->index;

    if (machine >= DRIVER_NODES)
        return;
    if (answer->bytes.size > 0 && answer->bytes.data[0] == PURGE_HINTS)
        checker->horizon_max = MAX(checker->horizon_max, part->node->cluster.epoch->number);
    cluster->ahead |= (unsigned)(part->machine->skew_ms > 0) << machine;
    for (unsigned i = 0; i < answer->count; i++) {
        struct log_record record;
        unsigned key;

        cluster->stored_us = cluster->heap.now_us;
        if (!cluster_peek(part, &answer->items[i], &record) ||
            !object_decode(&checker->decoded, record.record.object))
            continue; /* damaged: the other owners show it */
        key = (unsigned)ledger_key_find(record.record.key.bucket, record.record.key.key);
        if (cluster->options.log)
            printf("%11.6f node %u %s %s\n", (double)cluster->heap.now_us / 1e6, machine,
                   answer->kind == PURGE_ERASE ? "erases" : "strips", ledger_key_name(key));
        checker_purged(checker, key, &checker->decoded, answer->kind == PURGE_ERASE,
                       checker->owners[key] & ~cluster->ahead ? driver_wall_ms(&cluster->driver)
                                                              : UINT64_MAX);
    }
}

static bool has_waiting(const struct machine *machine, enum purge_kind kind, uint64_t wall_ms)
{
    for (unsigned loop = 0; driver_serving(machine) && loop < machine->loops; loop++) {
        struct store *store = machine->parts[MACHINE_LOOP + loop].node->replica.store;
        struct purge_search search = {
            .kind = kind, .cut = {UINT64_MAX, wall_ms}, .last = UINT64_MAX, .work = UINT32_MAX};
        struct tree_item item;

        if (store_purge_source(store).find(store, &search, &item, 1) > 0)
            return true;
    }
    return false;
}

bool cluster_purged(struct sim_cluster *cluster)
{
    const uint64_t since_us = cluster->heap.now_us;

    cluster->purged_ms = driver_wall_ms(&cluster->driver);
    for (uint64_t now_us = since_us; cluster_run(cluster, now_us); now_us += POLL_US) {
        bool any = false;

        for (unsigned i = 0; i < cluster->driver.nodes * PURGE_KINDS && !any; i++)
            any = has_waiting(&cluster->driver.machines[i / PURGE_KINDS], i % PURGE_KINDS,
                              driver_wall_ms(&cluster->driver));
        if (!any && cluster->stored_us + POLL_US <= now_us)
            return true;
        if (now_us > since_us + PATIENCE_US)
            checker_broken(&cluster->checker, 6, -1, "keys still wait to be purged");
    }
    return false;
}
