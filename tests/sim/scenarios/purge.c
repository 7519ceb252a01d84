/* SPDX-License-Identifier: Apache-2.0
 *
 * An old value hides somewhere while its key is deleted. The checker sees if it is ever stored
 * after the purge, and cluster_judge requires that the purge does happen. */
#include "node/io/disk/store_dirs.h"
#include "node/machine.h"
#include "node/store/private.h"
#include "tests/sim/scenarios/scenario.h"

enum { AMPLE_US = 10 * SECOND_US }; /* for a purge that nothing hinders */

static bool delete_key(struct sim_cluster *cluster, unsigned node)
{
    struct workload_order order = order_of(node, RPC_DELETE);

    order.context = &cluster->workload.clients[0].contexts[KEY];
    return succeed(cluster, &order, "a delete");
}

static bool put_everywhere(struct sim_cluster *cluster)
{
    return put(cluster, owner_at(cluster, 0)) && rest(cluster, SECOND_US);
}

static bool is_purged(struct sim_cluster *cluster)
{
    return cluster_purged(cluster) &&
           expect(cluster, cluster->checker.purges_checked > 0, "the key is purged");
}

static bool is_not_purged(struct sim_cluster *cluster)
{
    return rest(cluster, AMPLE_US) &&
           expect(cluster, cluster->checker.purges_checked == 0, "purging waits");
}

static bool heal(struct sim_cluster *cluster)
{
    network_heal(&cluster->network);
    return cluster_quiet(cluster) && is_purged(cluster);
}

static bool split(struct sim_cluster *cluster)
{
    if (!put_everywhere(cluster))
        return false;
    cut_off(cluster, owner_at(cluster, 2));
    return delete_key(cluster, owner_at(cluster, 0)) && is_not_purged(cluster) && heal(cluster);
}

/* The fallback cannot reach one owner. Epochs go on, and all owners have the tombstone. */
static bool late_hint(struct sim_cluster *cluster)
{
    const unsigned leader = cluster->first_owner[KEY];
    const unsigned away = owner_at(cluster, owner_at(cluster, 0) == leader);

    if (!rest(cluster, SECOND_US))
        return false;
    network_block(&cluster->network, stranger(cluster), away, true);
    network_block(&cluster->network, leader, away, true);
    if (!put(cluster, leader) || !rest(cluster, 2 * SECOND_US))
        return false;
    network_block(&cluster->network, leader, away, false);
    return rest(cluster, AMPLE_US) && delete_key(cluster, leader) && is_not_purged(cluster) &&
           heal(cluster);
}

/* The put's copy for one owner hangs in the network until the key is purged. */
static bool late_message(struct sim_cluster *cluster)
{
    const unsigned leader = cluster->first_owner[KEY], from = (leader + 1) % 3,
                   to = (leader + 2) % 3;

    cluster->network.stream_timeout_us = 60 * SECOND_US;
    if (!rest(cluster, SECOND_US))
        return false;
    network_block(&cluster->network, from, to, true);
    return put(cluster, from) && delete_key(cluster, leader) && is_purged(cluster) && heal(cluster);
}

static bool wiped_owner(struct sim_cluster *cluster)
{
    if (!put_everywhere(cluster) || !delete_key(cluster, 0) || !rest(cluster, 4 * SECOND_US))
        return false;
    driver_kill(&cluster->driver, 1);
    driver_wipe(&cluster->driver, 1);
    driver_start(&cluster->driver, 1);
    return heal(cluster);
}

static bool restore(struct sim_cluster *cluster, bool whole)
{
    if (!put_everywhere(cluster))
        return false;
    driver_clone(&cluster->driver, 1);
    if (!delete_key(cluster, 0) || !is_purged(cluster))
        return false;
    driver_kill(&cluster->driver, 1);
    driver_restore(&cluster->driver, 1, whole);
    driver_start(&cluster->driver, 1);
    return true;
}

static bool old_store(struct sim_cluster *cluster)
{
    return restore(cluster, false);
}

static bool old_directory(struct sim_cluster *cluster)
{
    return restore(cluster, true);
}

enum restored { RESTORED_NOTHING, RESTORED_STORE, RESTORED_ALL };
enum harm { HARM_DAMAGED, HARM_EMPTIED, HARM_OLD, HARMS };

/* Harms a small file of the stopped node 1, starts it, and follows the advice of its refusal. */
static bool start_with_harmed_file(struct sim_cluster *cluster, enum node_file file, enum harm harm)
{
    struct driver *driver = &cluster->driver;
    struct machine *machine = &driver->machines[1];
    const uint64_t part = file == NODE_FILE_CLUSTER
                              ? MACHINE_CONTROL
                              : MACHINE_LOOP + prng_below(&cluster->prng, machine->loops);
    struct disk *disk = &machine->parts[part].disk;
    struct buffer *content = &disk->small[file];
    char error[NODE_ERROR_SIZE] = "";

    machine->store_harmed = true;
    machine->parts[part].state_copied |= file == NODE_FILE_STATE;
    if (harm == HARM_DAMAGED)
        content->data[prng_below(&cluster->prng, content->size)] ^= 1;
    else if (harm == HARM_EMPTIED)
        disk_replace(disk, file, bytes_of(NULL, 0));
    else
        disk_replace(disk, file,
                     disk_small(&driver->machines[DRIVER_NODES + 1].parts[part].disk, file));
    if (driver_try_start(driver, 1, error)) {
        return expect(cluster,
                      harm != HARM_DAMAGED ||
                          store_dirs_have_prefix(machine->store, STORE_ASIDE_PREFIX),
                      "a damaged file is refused or set aside");
    }
    if (strstr(error, "put an empty file in its place"))
        disk_replace(disk, NODE_FILE_STATE, bytes_of(NULL, 0));
    else if (strstr(error, "is damaged: move it away"))
        buffer_fini(&disk->small[NODE_FILE_CLUSTER]);
    else if (strstr(error, "store/FORMAT says"))
        driver_wipe(driver, 1);
    driver_start(driver, 1);
    return expect(cluster, harm != HARM_OLD, "an old file needs no operator");
}

static bool harm_each_small_file(struct sim_cluster *cluster, enum restored restored)
{
    static const enum node_file files[] = {NODE_FILE_STATE, NODE_FILE_CLUSTER, NODE_FILE_FORMAT};

    if (!put_everywhere(cluster))
        return false;
    driver_clone(&cluster->driver, 1);
    if (!delete_key(cluster, 0) || !is_purged(cluster))
        return false;
    for (unsigned i = 0; i < ARRAY_SIZE(files) * HARMS; i++) {
        driver_kill(&cluster->driver, 1);
        if (restored != RESTORED_NOTHING)
            driver_restore(&cluster->driver, 1, restored == RESTORED_ALL);
        if (!start_with_harmed_file(cluster, files[i / HARMS], (enum harm)(i % HARMS)) ||
            !cluster_quiet(cluster))
            return false;
    }
    return true;
}

static bool small_files(struct sim_cluster *cluster)
{
    return harm_each_small_file(cluster, RESTORED_NOTHING);
}

static bool small_files_of_old_store(struct sim_cluster *cluster)
{
    return harm_each_small_file(cluster, RESTORED_STORE);
}

static bool small_files_of_old_directory(struct sim_cluster *cluster)
{
    return harm_each_small_file(cluster, RESTORED_ALL);
}

/* Logs lose the tombstone and its removal. Another key must outlast the suspicion. */
static bool cut_logs(struct sim_cluster *cluster, unsigned count)
{
    const struct workload_order other = on_key(KEY + 1, order_of(0, RPC_PUT));
    struct machine *machines = cluster->driver.machines;
    uint64_t segments[3], ends[3];

    if (!succeed(cluster, &other, "a put") || !put_everywhere(cluster))
        return false;
    for (unsigned m = 1; m <= count; m++)
        store_writer_end(&machines[m].parts[MACHINE_LOOP].node->replica.store->writer, &segments[m],
                         &ends[m]);
    if (!delete_key(cluster, 0) || !is_purged(cluster) || (count > 1 && !rest(cluster, AMPLE_US)))
        return false;
    for (unsigned m = 1; m <= count; m++) {
        struct disk *disk = &machines[m].parts[MACHINE_LOOP].disk;

        driver_kill(&cluster->driver, m);
        disk_sync(disk, disk_mark(disk));
        for (unsigned i = 0; i < disk->file_count; i++)
            if (disk->files[i].id == segments[m])
                disk->files[i].seen.size = disk->files[i].safe.size = ends[m];
        machines[m].store_harmed = true;
        driver_start(&cluster->driver, m);
    }
    return true;
}

static bool cut_log(struct sim_cluster *cluster)
{
    return cut_logs(cluster, 1);
}

static bool two_cut_logs(struct sim_cluster *cluster)
{
    return cut_logs(cluster, 2);
}

/* The leader's clock is an hour ahead. */
static bool wrong_clock(struct sim_cluster *cluster)
{
    struct machine *leader = &cluster->driver.machines[cluster->first_owner[KEY]];
    struct workload_order order = order_of(0, RPC_PUT);

    order.request.options.ttl_ms = 12000;
    order.request.options.set |= RPC_OPTION_TTL_MS;
    if (!succeed(cluster, &order, "a put"))
        return false;
    leader->skew_ms = 3600000;
    if (!is_not_purged(cluster))
        return false;
    leader->skew_ms = 0;
    return rest(cluster, 4 * SECOND_US) && is_purged(cluster);
}

/* Each owner writes in turn. Two lose their clock entries, and with them the right to mint. */
static bool old_context(struct sim_cluster *cluster)
{
    struct workload_order read = order_of(owner_at(cluster, 0), RPC_GET);
    unsigned value = 0;

    for (unsigned i = 0; i < 3; i++)
        value = put(cluster, owner_at(cluster, i));
    read.context = &cluster->workload.clients[0].contexts[KEY];
    return is_purged(cluster) && shows(cluster, read, value) && put(cluster, owner_at(cluster, 0));
}

static bool busy_key(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < 6; i++)
        if (!put(cluster, i % 3) || !rest(cluster, 4 * SECOND_US))
            return false;
    return expect(cluster, cluster->checker.purges_checked == 0, "a busy key is not stripped") &&
           is_purged(cluster);
}

/* The client polls, so its context is from the last moment before the purge. */
static bool poll_until_purged(struct sim_cluster *cluster, struct buffer *ret_context)
{
    const struct buffer *latest = &cluster->workload.clients[0].contexts[KEY];
    const struct workload_order poll = order_of(stranger(cluster), RPC_GET);
    const uint64_t until_us = cluster->heap.now_us + AMPLE_US;
    const struct node *node = cluster->driver.machines[poll.node].parts[MACHINE_LOOP].node;
    uint64_t date = 0;

    while (cluster->checker.purges_checked == 0 && cluster->heap.now_us < until_us) {
        const struct op *op;

        buffer_clear(ret_context);
        buffer_append(ret_context, latest->data, latest->size);
        op = succeed(cluster, &poll, "a get");
        if (!op)
            return false;
        if (cluster->checker.purges_checked == 0)
            date = op->covers.epoch;
    }
    return expect(cluster, date + 2 < node->cluster.epoch->number,
                  "the context is as old as the record") &&
           is_purged(cluster) && rest(cluster, AMPLE_US);
}

/* An owner goes down, and the other two restart. */
static bool old_context_in_outage(struct sim_cluster *cluster)
{
    CLEANUP(buffer_fini) struct buffer context = {0};
    struct workload_order read = order_of(stranger(cluster), RPC_GET);
    unsigned value = 0;

    for (unsigned i = 0; i < 3; i++)
        value = put(cluster, owner_at(cluster, i));
    if (!rest(cluster, 4 * SECOND_US) || !poll_until_purged(cluster, &context))
        return false;
    for (unsigned i = 0; i < 3; i++)
        driver_kill(&cluster->driver, owner_at(cluster, i));
    for (unsigned i = 0; i < 2; i++)
        driver_start(&cluster->driver, owner_at(cluster, i));
    read.context = &context;
    if (!rest(cluster, 5 * SECOND_US) || !shows(cluster, read, value))
        return false;
    driver_start(&cluster->driver, owner_at(cluster, 2));
    return true;
}

static bool is_stale(struct sim_cluster *cluster, unsigned node)
{
    struct workload_order read = order_of(node, RPC_GET);
    const struct op *op;

    read.context = &cluster->workload.clients[0].contexts[KEY];
    op = cluster_call(cluster, &read);
    return op && expect(cluster, strcmp(op->code, "stale") == 0, "the get is stale");
}

/* To the other owners, a write that they have not received looks like one that they have purged. */
static bool new_context_in_outage(struct sim_cluster *cluster)
{
    struct workload_order write = order_of(0, RPC_PUT), read = order_of(0, RPC_GET);

    if (!put_everywhere(cluster) || !delete_key(cluster, 0) || !is_purged(cluster) ||
        !rest(cluster, AMPLE_US))
        return false;
    cut_off(cluster, 0);
    write.request.options.w = write.request.options.pw = read.request.options.r = 1;
    write.request.options.set |= RPC_OPTION_W | RPC_OPTION_PW;
    read.request.options.set |= RPC_OPTION_R;
    return succeed(cluster, &write, "a put") && is_stale(cluster, 1) &&
           succeed(cluster, &read, "a get") && is_stale(cluster, 2) && heal(cluster);
}

const struct scenario scenarios_purge[] = {
    {.name = "purge_split", .run = split, .nodes = 3},
    {.name = "purge_late_hint", .run = late_hint, .nodes = 4},
    {.name = "purge_late_message", .run = late_message, .nodes = 3},
    {.name = "purge_wiped_owner", .run = wiped_owner, .nodes = 3},
    {.name = "purge_old_store", .run = old_store, .nodes = 3},
    {.name = "purge_old_directory", .run = old_directory, .nodes = 3},
    {.name = "purge_small_files", .run = small_files, .nodes = 3},
    {.name = "purge_small_files_of_old_store", .run = small_files_of_old_store, .nodes = 3},
    {.name = "purge_small_files_of_old_directory", .run = small_files_of_old_directory, .nodes = 3},
    /* A keeps its old store for the partitions that it shared with C. B has purged the key. */
    {"purge_kept_store", .nodes = 3, .copies = 2,
     .script = "A put; wait 1000; A back_up; A delete; purged; C burn; A cut B; A restore; B lose "
               "C; wait 8000;"
               "A kill; heal; A start; members AB; B get;"},
    {.name = "purge_cut_log", .run = cut_log, .nodes = 3, .loops = 1},
    {.name = "purge_two_cut_logs", .run = two_cut_logs, .nodes = 3, .loops = 1},
    {.name = "purge_wrong_clock", .run = wrong_clock, .nodes = 3},
    {.name = "purge_old_context", .run = old_context, .nodes = 4},
    {.name = "purge_old_context_in_outage", .run = old_context_in_outage, .nodes = 4},
    {.name = "purge_new_context_in_outage", .run = new_context_in_outage, .nodes = 3},
    {.name = "purge_busy_key", .run = busy_key, .nodes = 3},
    {0},
};
