/* SPDX-License-Identifier: Apache-2.0
 *
 * The promise of `shoal compact`: after a successful run, no byte on any member's disk belongs to a
 * value that no reader could get before the run began, and every other value is still there.
 *
 * The fate of each value is decided before the run, by what gets would show of the owners' records.
 * Afterwards, all records in all files are decoded, dead and compressed ones too. The values of
 * plain keys carry a mark, so those are also sought in the raw bytes, which covers the dictionaries
 * and the ends of files that were used again. Registers and counters are not judged.
 *
 * A removed node that says it has erased its files must have no such mark at all. */
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/base/memory.h"
#include "proto/msgpack/write.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum { SECOND_US = 1000000, POLL_US = 100000, PATIENCE_S = 200, RUNS_MAX = 3, PROMISE = 12 };

enum fate { MUST_STAY, MAY_GO, MUST_GO };

struct before {
    struct buffer bytes;
    struct object object;
    enum fate *fates; /* by version */
    bool hides;       /* a value that must stay is hidden from readers with `lww` */
};

struct erasure {
    struct sim_cluster *cluster;
    struct before keys[ALL_KEYS];
    bool *may_stay; /* by the ledger's number of a value */
    uint64_t wall_ms;
    unsigned overridden, records;
    bool must_report; /* some key hides a value */
    struct codec codec;
};

static void erasure_fini(struct erasure *erasure)
{
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        buffer_fini(&erasure->keys[key].bytes);
        object_fini(&erasure->keys[key].object);
        mem_free(erasure->keys[key].fates);
    }
    mem_free(erasure->may_stay);
    codec_fini(&erasure->codec);
}

static bool is_judged(unsigned key)
{
    return key < LEDGER_KEYS || key >= FIRST_TYPED;
}

/* The cluster is quiet, so the first copy stands for all. */
static void read_key(struct sim_cluster *cluster, unsigned key, struct before *ret_copy)
{
    const struct store_key at = cluster_store_key(cluster, key);

    for (unsigned i = 0; i < cluster->driver.nodes && ret_copy->bytes.size == 0; i++) {
        const struct driver_part *part;
        struct merkle_source source;
        struct merkle_item item;
        struct log_record record;

        if (!driver_is_member(&cluster->driver, i))
            continue;
        part = driver_part_of(&cluster->driver.machines[i], at.partition);
        source = store_merkle_source(part->node->replica.store);
        if (source.items(source.context, (struct merkle_range){at.position, 64}, &item, 1) == 1 &&
            cluster_peek(part, &item, &record))
            buffer_append(&ret_copy->bytes, record.record.object.data, record.record.object.size);
    }
    if (ret_copy->bytes.size > 0)
        (void)object_decode(&ret_copy->object, buffer_bytes(&ret_copy->bytes));
}

/* --- before the run --- */

static bool shows_with_lww(const struct object *object, const struct version *version)
{
    const struct version *shown[DATA_PLAIN + 1];
    const unsigned count = object_shown(object, 0, true, shown);

    return count > 0 && bytes_equal(shown[0]->value, version->value);
}

/* A late attempt of a replaced write loses even to a value without `lww`. The two are siblings, so
 * a run keeps both, and reports the key. */
static bool winner_lacks_lww(const struct object *object)
{
    const struct version *shown[DATA_PLAIN + 1];

    return object_shown(object, 0, true, shown) > 0 && !version_is_item(shown[0]) &&
           !(shown[0]->flags & VERSION_LWW);
}

/* What a get shows changes only when something expires. */
static bool field_ever_shows(const struct object *object, const struct version *version)
{
    CLEANUP(items_fini) struct items items = {0};

    for (unsigned i = 0; i <= object->version_count; i++) {
        items_of(&items, object, i < object->version_count ? object->versions[i].expires_ms : 0);
        for (unsigned k = 0; k < items.count; k++) {
            if (items.at[k].kind == ITEM_VALUE &&
                bytes_equal(items.at[k].name, item_name(version)) &&
                bytes_equal(items.at[k].value, item_payload(version)))
                return true;
        }
    }
    return false;
}

static bool has_lost(const struct object *object, const struct version *version)
{
    if (version_is_item(version))
        return version->type == ITEM_VALUE && !field_ever_shows(object, version);
    return (version->flags & VERSION_LWW) && !shows_with_lww(object, version);
}

/* The other checkers must not take its deletion for a loss. */
static void allow_deletion(struct sim_cluster *cluster, unsigned key, const struct version *version)
{
    struct ledger *ledger = &cluster->checker.ledger;

    if (key < LEDGER_KEYS) {
        ledger->values[ledger_value_find(ledger, version->value)].lost_by_stamp = true;
    } else {
        struct types_key *held = &cluster->types_checker.keys[key - FIRST_TYPED];
        const struct types_mint *mint = types_mint_of(held, version->dot);

        adds_put(&held->removable, mint->add);
        adds_join(&held->removable, &mint->replaces);
    }
}

static unsigned count_attempts(const struct object *object, const struct version *version)
{
    unsigned count = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        count += bytes_equal(object->versions[i].value, version->value);
    return count;
}

static enum fate fate_of(struct erasure *erasure, unsigned key, const struct version *version)
{
    const struct object *object = &erasure->keys[key].object;

    if (version_is_counter(version) || version->type == ITEM_LIFETIME ||
        (version->flags & VERSION_DELETED))
        return MAY_GO;
    if (version->expires_ms != 0 && version->expires_ms <= erasure->wall_ms)
        return MUST_GO;
    if (has_lost(object, version)) {
        allow_deletion(erasure->cluster, key, version);
        /* A write counts at its timestamp, which a wrong clock may have put into the future. */
        if (object_stamp(object) >> 16 > erasure->wall_ms)
            return MAY_GO;
        if (!version_is_item(version) && winner_lacks_lww(object))
            return MAY_GO;
        erasure->overridden++;
        return MUST_GO;
    }
    if (version->expires_ms != 0 || count_attempts(object, version) > 1)
        return MAY_GO;
    erasure->keys[key].hides |= key < LEDGER_KEYS && object_stamp(object) != 0 &&
                                object_stamp(object) >> 16 <= erasure->wall_ms &&
                                !shows_with_lww(object, version);
    return MUST_STAY;
}

static void decide_fates(struct erasure *erasure)
{
    const struct ledger *ledger = &erasure->cluster->checker.ledger;

    erasure->may_stay = mem_alloc((ledger->value_count + 1) * sizeof(bool));
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        struct before *before = &erasure->keys[key];

        if (is_judged(key))
            read_key(erasure->cluster, key, before);
        before->fates = mem_alloc((before->object.version_count + 1) * sizeof(enum fate));
        for (unsigned i = 0; i < before->object.version_count; i++) {
            const struct version *version = &before->object.versions[i];

            before->fates[i] = fate_of(erasure, key, version);
            erasure->may_stay[ledger_value_find(ledger, version->value)] |=
                before->fates[i] != MUST_GO;
        }
    }
}

/* --- the run --- */

/* NULL: no loop of the node leads a run. */
static const struct compact_lead *find_lead(const struct machine *machine)
{
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct compact_lead *lead =
            &machine->parts[MACHINE_LOOP + loop].node->background.compact_lead;

        if (lead->state == COMPACT_RUNNING)
            return lead;
    }
    return NULL;
}

static const struct compact_lead *run_compact(struct sim_cluster *cluster, unsigned node)
{
    const uint64_t until_us = cluster->heap.now_us + PATIENCE_S * (uint64_t)SECOND_US;
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    const struct compact_lead *lead = NULL;

    pack_bool(&parameter, true);
    operator_send_request(
        cluster, node,
        &(struct rpc_request){.method = RPC_COMPACT, .value = buffer_bytes(&parameter)});
    for (uint64_t now_us = cluster->heap.now_us; cluster_run(cluster, now_us); now_us += POLL_US) {
        lead = lead ? lead : find_lead(&cluster->driver.machines[node]);
        if (lead ? lead->state != COMPACT_RUNNING : !operator_waits(cluster))
            return lead;
        if (now_us > until_us) {
            checker_broken(&cluster->checker, PROMISE, -1, "shoal compact stands in step %u",
                           lead ? (unsigned)lead->order.step : 0);
        }
    }
    return NULL;
}

/* --- after the run --- */

static int find_key(const struct store_key *key)
{
    if (key->bucket.size == 0 || cluster_ignores_key(key))
        return -1;
    return types_key_find(key) >= 0 ? FIRST_TYPED + types_key_find(key)
                                    : ledger_key_find(key->bucket, key->key);
}

static bool may_stay(const struct before *before, const struct version *version)
{
    if (version_is_counter(version) || version->type == ITEM_LIFETIME || version->value.size == 0)
        return true;
    for (unsigned i = 0; i < before->object.version_count; i++) {
        if (before->fates[i] != MUST_GO &&
            bytes_equal(before->object.versions[i].value, version->value))
            return true;
    }
    return false;
}

static void search_record(struct erasure *erasure, const struct driver_part *part,
                          struct log_record *record)
{
    struct checker *checker = &erasure->cluster->checker;
    const int key = record->kind == LOG_PUT ? find_key(&record->record.key) : -1;
    CLEANUP(object_fini) struct object object = {0};

    if (key < 0)
        return;
    erasure->records++;
    if ((record->compressed &&
         !store_decompress(part->node->replica.store, &erasure->codec, record)) ||
        !object_decode(&object, record->record.object))
        checker_broken(checker, PROMISE, key, "node %u has a record that cannot be read",
                       part->machine->index);
    for (unsigned i = 0; i < object.version_count; i++) {
        if (!may_stay(&erasure->keys[key], &object.versions[i])) {
            checker_broken(checker, PROMISE, key,
                           "after shoal compact, a record on node %u has a value that no reader "
                           "could get",
                           part->machine->index);
        }
    }
}

static void search_segment(struct erasure *erasure, const struct driver_part *part,
                           const struct disk_file *file)
{
    CLEANUP(store_scan_fini) struct store_scan scan = {0};
    struct scan_item item;

    store_scan_start(&scan, part->node->replica.store->options.store_id, file->id, file->seen.size,
                     SCAN_READ_SIZE);
    for (store_scan_salvage(&scan, &item); item.kind != SCAN_END;
         store_scan_salvage(&scan, &item)) {
        struct bytes bytes = {0};
        uint64_t offset, size;

        if (item.kind == SCAN_RECORD && !item.object_damaged)
            search_record(erasure, part, &item.record);
        if (item.kind != SCAN_MORE)
            continue;
        store_scan_want(&scan, &offset, &size);
        (void)disk_read(&part->disk, file->id, offset, size, &bytes);
        store_scan_feed(&scan, bytes, 0);
    }
}

static void search_bytes(struct checker *checker, const struct driver_part *part,
                         const struct buffer *content, const bool *may_stay_by_value)
{
    size_t at = 0;

    for (unsigned value;
         (value = ledger_value_next(&checker->ledger, buffer_bytes(content), &at));) {
        if (!may_stay_by_value[value]) {
            checker_broken(checker, PROMISE,
                           (int)checker->ledger.ops[checker->ledger.values[value].op].key,
                           "after erasing, a file of node %u has bytes of value %u",
                           part->machine->index, value);
        }
    }
}

static void search_files(struct checker *checker, const struct driver_part *part,
                         const bool *may_stay_by_value)
{
    search_bytes(checker, part, &part->disk.stale, may_stay_by_value);
    for (unsigned i = 0; i < part->disk.file_count; i++) {
        search_bytes(checker, part, &part->disk.files[i].seen, may_stay_by_value);
        search_bytes(checker, part, &part->disk.files[i].safe, may_stay_by_value);
    }
}

static void search_disk(struct erasure *erasure, const struct driver_part *part)
{
    for (unsigned i = 0; i < part->disk.file_count; i++) {
        if (part->disk.files[i].id < STORE_CHECKPOINT)
            search_segment(erasure, part, &part->disk.files[i]);
    }
    search_files(&erasure->cluster->checker, part, erasure->may_stay);
}

static void check_survivors(struct erasure *erasure, unsigned key)
{
    const struct before *before = &erasure->keys[key];
    struct before after = {0};

    read_key(erasure->cluster, key, &after);
    /* If only late attempts had timestamps, a purge may have dropped them during the run. The other
     * values are then ordinary siblings. */
    erasure->must_report |=
        before->hides && (!winner_lacks_lww(&before->object) || object_stamp(&after.object) != 0);
    for (unsigned i = 0; i < before->object.version_count; i++) {
        if (before->fates[i] == MUST_STAY &&
            !object_has_dot(&after.object, before->object.versions[i].dot))
            checker_broken(&erasure->cluster->checker, PROMISE, (int)key,
                           "shoal compact has deleted a value that a reader could get");
    }
    buffer_fini(&after.bytes);
    object_fini(&after.object);
}

static void judge(struct erasure *erasure, const struct compact_lead *lead)
{
    struct sim_cluster *cluster = erasure->cluster;
    uint64_t kept_values = 0;

    for (unsigned i = 0; i < lead->member_count; i++)
        kept_values += lead->members[i].report.kept_values;
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct machine *machine = &cluster->driver.machines[i];

        for (unsigned loop = 0; driver_is_member(&cluster->driver, i) && loop < machine->loops;
             loop++)
            search_disk(erasure, &machine->parts[MACHINE_LOOP + loop]);
    }
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        if (is_judged(key))
            check_survivors(erasure, key);
    }
    if (erasure->must_report && kept_values == 0)
        checker_broken(&cluster->checker, PROMISE, -1,
                       "shoal compact does not report a hidden value");
    printf("  erasing: %u losers, %u records searched, %llu with hidden values\n",
           erasure->overridden, erasure->records, (unsigned long long)kept_values);
}

/* Full and failing disks are well again when the faults end. Only damage can last longer, namely
 * until repair has replaced the records. */
static bool damage_lasts(const struct machine *machine)
{
    for (unsigned loop = 0; machine->damaged_life > 0 && loop < machine->loops; loop++) {
        struct store_status store;

        store_status(machine->parts[MACHINE_LOOP + loop].node->replica.store, &store);
        if (store.unreadable > 0 || store.lost_keys)
            return true;
    }
    return false;
}

/* A run may fail for a cause that the manual names, but only while that cause lasts. */
static bool may_fail(const struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (driver_is_member(&cluster->driver, i) && damage_lasts(&cluster->driver.machines[i]))
            return true;
    }
    return cluster->membership.epoch->given_up.count > 0;
}

bool cluster_erase(struct sim_cluster *cluster)
{
    CLEANUP(erasure_fini) struct erasure erasure = {.cluster = cluster};
    const struct compact_lead *lead = NULL;
    unsigned node;

    if (!cluster->options.erasing)
        return true;
    /* A message that the network held back may still bring news. */
    if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US) || !cluster_quiet(cluster))
        return false;
    node = driver_pick(&cluster->prng, cluster->driver.members);
    erasure.wall_ms = cluster->driver.machines[node].parts[MACHINE_LOOP].node->env.wall_ms;
    decide_fates(&erasure);
    for (unsigned i = 0; i < RUNS_MAX && !cluster->checker.failed; i++) {
        lead = run_compact(cluster, node);
        if (lead && lead->state == COMPACT_DONE) {
            judge(&erasure, lead);
            return !cluster->checker.failed;
        }
    }
    printf("  erasing: failed: %s\n", lead ? lead->error : "refused");
    if (!may_fail(cluster))
        checker_broken(&cluster->checker, PROMISE, -1, "shoal compact fails in a healthy cluster");
    return !cluster->checker.failed;
}

/* --- removed nodes --- */

static bool will_erase(const struct node *node)
{
    const struct compact_steps *steps = &node->background.compact_steps;

    return (node->env.phase == NODE_JOINING || node->env.phase == NODE_SERVING) &&
           node->replica.files.has_served && steps->remains != REMAINS_GONE &&
           !steps->report.obstacle[0];
}

bool cluster_node_erases(struct sim_cluster *cluster, unsigned node)
{
    const struct machine *machine = &cluster->driver.machines[node];
    CLEANUP(mem_freep) bool *none = NULL;
    unsigned erased = 0;

    if (!cluster->options.erasing)
        return false;
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        if (will_erase(machine->parts[MACHINE_LOOP + loop].node))
            return true;
    }
    none = mem_alloc((cluster->checker.ledger.value_count + 1) * sizeof(*none));
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct driver_part *part = &machine->parts[MACHINE_LOOP + loop];

        if (part->node->background.compact_steps.remains == REMAINS_GONE) {
            search_files(&cluster->checker, part, none);
            erased++;
        }
    }
    printf("  erasing: a removed node has erased %u of %u stores\n", erased, machine->loops);
    return false;
}
