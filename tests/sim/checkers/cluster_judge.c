/* SPDX-License-Identifier: Apache-2.0
 *
 * The end of a run: the cluster must heal by itself, and then hold what the ledger says. */
#include "node/machine.h"
#include "node/store/state_file.h"
#include "proto/base/bits.h"
#include "proto/base/partition.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/world/cluster.h"

enum {
    SECOND_US = 1000000,
    POLL_US = 100000,
    REUNION_S = 60, /* from the last fault until all nodes are connected */
    REPAIR_S = 10,  /* from then until all owners hold the same */
    READ_TIMEOUT_MS = 3000,
    READS_MAX = 5,
};

struct store_key cluster_store_key(const struct sim_cluster *cluster, unsigned key)
{
    struct store_key at = {.space = STORE_OWN};

    if (key >= FIRST_TYPED)
        return cluster->types_checker.keys[key - FIRST_TYPED].at;
    if (key >= LEDGER_KEYS)
        return cluster->register_checker.keys[key - LEDGER_KEYS].at;
    at.bucket = ledger_bucket(key);
    at.key = ledger_key_bytes(key);
    at.position = sim_position(cluster, at.bucket, at.key);
    at.partition = partition_of(at.position, cluster->partitions);
    return at;
}

static unsigned owners_of(const struct sim_cluster *cluster, unsigned key)
{
    if (key >= FIRST_TYPED)
        return types_owners(cluster, key - FIRST_TYPED);
    return key < LEDGER_KEYS ? cluster->checker.owners[key]
                             : register_owners(cluster, key - LEDGER_KEYS);
}

static unsigned first_owner(const struct sim_cluster *cluster, unsigned key)
{
    if (key >= FIRST_TYPED)
        return types_owner(cluster, key - FIRST_TYPED, 0);
    return key < LEDGER_KEYS ? cluster->first_owner[key]
                             : register_owner(cluster, key - LEDGER_KEYS, 0);
}

static struct merkle_sum partition_sum(const struct sim_cluster *cluster, const struct store *store,
                                       unsigned partition)
{
    const struct merkle_source source = store_merkle_source(store);
    const unsigned bits = partition_bits(cluster->partitions);

    return source.sum(source.context, merkle_part((struct merkle_range){0}, bits, partition));
}

static struct merkle_sum running_sum(const struct sim_cluster *cluster, unsigned node,
                                     unsigned partition)
{
    return partition_sum(
        cluster, driver_part_of(&cluster->driver.machines[node], partition)->node->replica.store,
        partition);
}

/* --- healing -------------------------------------------------------------------------------- */

/* The key's item in the node's tree; 0: none. */
static uint64_t key_hash(const struct sim_cluster *cluster, unsigned node, unsigned key)
{
    const struct store_key at = cluster_store_key(cluster, key);
    const struct driver_part *part = driver_part_of(&cluster->driver.machines[node], at.partition);
    const struct merkle_source source = store_merkle_source(part->node->replica.store);

    return source.sum(source.context, (struct merkle_range){at.position, 64}).hash;
}

/* Whether FAULT_DAMAGE hit the key's last copy. Then all its owners must know of that. */
static bool is_lost(const struct sim_cluster *cluster, unsigned key)
{
    const uint64_t damaged =
        merkle_hash(cluster_store_key(cluster, key).position, bytes_of(NULL, 0));

    return (cluster->faults.enabled & FAULT_DAMAGE) &&
           key_hash(cluster, first_owner(cluster, key), key) == damaged;
}

static bool owners_agree(const struct sim_cluster *cluster, unsigned key)
{
    const uint64_t hash = key_hash(cluster, first_owner(cluster, key), key);

    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        if (owners_of(cluster, key) >> i & 1 && key_hash(cluster, i, key) != hash)
            return false;
    return true;
}

static bool catching_up(const struct machine *machine)
{
    for (unsigned loop = 0; loop < machine->loops; loop++)
        if (machine->parts[MACHINE_LOOP + loop].node->replica.votes.catching_up)
            return true;
    return false;
}

static bool connected(const struct machine *from, const struct machine *to)
{
    return from == to || from->retired || to->retired ||
           peer_usable(peer_find(&from->parts[MACHINE_LOOP].node->peers, to->id, 0));
}

/* What the faults have left undone, apart from the data; NULL: nothing. */
static const char *unrest(const struct sim_cluster *cluster)
{
    const struct driver *driver = &cluster->driver;

    if (cluster_serving(cluster) < BITS_COUNT(driver->members))
        return "a node does not serve";
    if (membership_unfinished(cluster))
        return membership_unfinished(cluster);
    for (unsigned i = 0; i < driver->nodes * driver->nodes; i++)
        if (!connected(&driver->machines[i / driver->nodes], &driver->machines[i % driver->nodes]))
            return "two nodes are not connected";
    if (regions_idle_members(cluster) && !cluster->options.scripted)
        return "a member of a region without owners is not drained";
    if (operator_waits(cluster))
        return "the operator still waits";
    if (faults_rotating(&cluster->faults))
        return "key rotation is stuck";
    return workload_idle(&cluster->workload) && registers_idle(&cluster->registers) &&
                   types_idle(&cluster->types)
               ? NULL
               : "a client still waits";
}

/* What repair has left undone; NULL: nothing. `ret_key` is set if that concerns one key. */
static const char *unrepaired(const struct sim_cluster *cluster, int *ret_key)
{
    if (cluster->stored_us + POLL_US > cluster->heap.now_us)
        return "nodes still write";
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (!driver_is_member(&cluster->driver, i))
            continue;
        if (driver_kept_count(&cluster->driver.machines[i]) > 0)
            return "hints are left";
        if (catching_up(&cluster->driver.machines[i]))
            return "a node is catching up";
        if (regions_lag_at(&cluster->driver.machines[i]))
            return "a region lags";
    }
    for (*ret_key = 0; *ret_key < ALL_KEYS; ++*ret_key)
        if (!owners_agree(cluster, (unsigned)*ret_key))
            return "the trees of two owners differ";
    return NULL;
}

/* Other regions learn of delivered hints and of merged counters only at their next comparison.
 * A merge that drops idle twins may take a second one. */
static uint64_t far_wait_us(const struct sim_cluster *cluster, int differing_key)
{
    return differing_key >= 0 || cluster->stored_us + POLL_US > cluster->heap.now_us
               ? 2 * regions_far_us(cluster)
               : 0;
}

/* A move must keep to `repair_bytes_per_second`. Returns how long the fullest node then needs to
 * send its data to each member once. */
static uint64_t rate_limit_us(const struct sim_cluster *cluster)
{
    const struct driver *driver = &cluster->driver;
    const uint64_t rate = driver->config.repair_bytes_per_s;
    uint64_t most = 0;

    if (rate == 0)
        return 0;
    for (unsigned i = 0; i < driver->nodes; i++) {
        uint64_t bytes = 0;

        if (!driver_serving(&driver->machines[i]))
            continue;
        for (unsigned partition = 0; partition < cluster->partitions; partition++)
            bytes += running_sum(cluster, i, partition).bytes;
        most = MAX(most, bytes);
    }
    return most * BITS_COUNT(driver->members) * SECOND_US / rate;
}

bool cluster_quiet(struct sim_cluster *cluster)
{
    const uint64_t since_us = cluster->heap.now_us;
    const uint64_t reunion_us = REUNION_S * SECOND_US + rate_limit_us(cluster);
    uint64_t united_us = since_us;

    for (uint64_t now_us = since_us; cluster_run(cluster, now_us); now_us += POLL_US) {
        const char *wrong;
        int key = -1;

        if (now_us == since_us + REUNION_S * SECOND_US / 2)
            driver_refresh_seeds(&cluster->driver);
        operator_tidy(cluster);
        wrong = unrest(cluster);

        if (wrong)
            united_us = now_us;
        else
            wrong = unrepaired(cluster, &key);
        if (!wrong)
            break;
        if (united_us > since_us + reunion_us ||
            now_us > united_us + REPAIR_S * SECOND_US + far_wait_us(cluster, key))
            checker_broken(&cluster->checker, 6, key, "%.1f s after the faults, %s",
                           (double)(now_us - since_us) / 1e6, wrong);
    }
    cluster->healing_us += cluster->heap.now_us - since_us;
    return !cluster->checker.failed;
}

/* --- disks ---------------------------------------------------------------------------------- */

struct holdings {
    struct buffer at[ALL_KEYS][DRIVER_NODES]; /* encoded objects; empty: none */
};

static bool open_store(struct sim_cluster *cluster, const struct disk *disk,
                       struct inspection *inspection)
{
    struct store_options options = {.segment_bytes = cluster->driver.config.segment_bytes,
                                    .partitions = cluster->partitions};
    struct state_file state = {0};
    int r = state_file_decode(disk_small(disk, NODE_FILE_STATE), &state);

    options.store_id = state.store_id;
    options.log_end = state.log_end;
    return inspection_open(inspection, disk, &options) && r == 0;
}

void cluster_find_survivors(struct sim_cluster *cluster, unsigned node, const struct disk *disk)
{
    CLEANUP(inspection_close) struct inspection inspection = {0};
    CLEANUP(object_fini) struct object object = {0};

    if (!open_store(cluster, disk, &inspection))
        return;
    for (unsigned i = 0; i < 2 * LEDGER_KEYS; i++) {
        struct store_key at = cluster_store_key(cluster, i / 2);
        CLEANUP(buffer_fini) struct buffer record = {0};

        at.space = i % 2 ? STORE_HINT : STORE_OWN;
        if (inspection_read(&inspection, &at, &record) == 0 &&
            object_decode(&object, buffer_bytes(&record)))
            checker_survived(&cluster->checker, node, &object);
    }
}

/* The tree of the running node, and the one that a restart would load, must match the records. */
static void check_tree(struct sim_cluster *cluster, unsigned node, unsigned partition,
                       struct inspection *reopened, const struct holdings *holdings)
{
    const struct merkle_sum trees[] = {running_sum(cluster, node, partition),
                                       partition_sum(cluster, reopened->store, partition)};
    struct merkle_sum sum = overload_read_disk(cluster, node, partition, reopened);

    merkle_sum_add(&sum, sim_groups_read_disk(cluster, partition, reopened));
    merkle_sum_add(&sum, backups_read_disk(cluster, partition, reopened));
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        const struct store_key at = cluster_store_key(cluster, key);
        const struct bytes object = buffer_bytes(&holdings->at[key][node]);
        const bool lost = owners_of(cluster, key) >> node & 1 && is_lost(cluster, key);

        if (at.partition == partition && (object.size > 0 || lost))
            merkle_sum_add(
                &sum, (struct merkle_sum){.hash = merkle_hash(at.position, object), .count = 1});
    }
    for (unsigned i = 0; i < ARRAY_SIZE(trees); i++) {
        if (trees[i].hash != sum.hash || trees[i].count != sum.count) {
            checker_broken(&cluster->checker, 6, -1,
                           "node %u: the %s tree of partition %u does not match its records", node,
                           i == 0 ? "running" : "stored", partition);
        }
    }
}

/* Reads one loop's disk as a new process would. */
static void read_disk(struct sim_cluster *cluster, unsigned node, unsigned loop,
                      struct holdings *holdings)
{
    const struct machine *machine = &cluster->driver.machines[node];
    struct checker *checker = &cluster->checker;
    CLEANUP(inspection_close) struct inspection inspection = {0};

    if (!open_store(cluster, &machine->parts[MACHINE_LOOP + loop].disk, &inspection)) {
        checker_broken(checker, 1, -1, "the store of node %u, loop %u does not open", node, loop);
        return;
    }
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        const struct store_key at = cluster_store_key(cluster, key);
        const bool owns =
            owners_of(cluster, key) >> node & 1 && at.partition % machine->loops == loop;
        int r = inspection_read(&inspection, &at, &holdings->at[key][node]);

        if (r != 0 && r != STORE_E_ABSENT && !(owns && is_lost(cluster, key)))
            checker_broken(checker, 1, (int)key, "node %u cannot read its record: %d", node, r);
        if (r == 0 && !owns)
            checker_broken(checker, 9, (int)key, "loop %u of node %u has a key of others", loop,
                           node);
    }
    for (unsigned partition = loop; partition < cluster->partitions; partition += machine->loops)
        check_tree(cluster, node, partition, &inspection, holdings);
}

/* --- keys ----------------------------------------------------------------------------------- */

/* A read of all owners must show what the disks hold. */
static void read_finally(struct sim_cluster *cluster, unsigned key, unsigned node,
                         const struct object *object)
{
    struct workload_order order = {.node = node, .key = key, .request.method = RPC_GET};
    struct rpc_options *options = &order.request.options;
    const struct op *op;

    rpc_options_default(options);
    options->r = options->pr = RPC_QUORUM_ALL;
    options->timeout_ms = READ_TIMEOUT_MS;
    options->lww = ledger_class(key) == KEY_LWW;
    options->set = RPC_OPTION_R | RPC_OPTION_PR | RPC_OPTION_TIMEOUT_MS | RPC_OPTION_LWW;
    op = cluster_call(cluster, &order);
    /* An idle link to a machine that lost its power breaks only when it is used. */
    for (unsigned i = 1; op && op->state != OP_DONE && i < READS_MAX; i++) {
        op = cluster_run(cluster, cluster->heap.now_us + SECOND_US / 2)
                 ? cluster_call(cluster, &order)
                 : NULL;
    }
    if (op)
        checker_final_read(&cluster->checker, (unsigned)(op - cluster->checker.ledger.ops), object);
}

/* No get may take a lost key for absent, until it is deleted. */
static void judge_lost_key(struct sim_cluster *cluster, unsigned key)
{
    struct workload_order order = {.key = key, .request.method = RPC_GET};
    struct rpc_options *options = &order.request.options;
    const struct op *op = NULL;

    rpc_options_default(options);
    options->r = 1;
    options->notfound_ok = true;
    options->set = RPC_OPTION_R | RPC_OPTION_NOTFOUND_OK;
    for (order.node = 0; order.node < cluster->driver.nodes; order.node++) {
        op = driver_is_member(&cluster->driver, order.node) ? cluster_call(cluster, &order) : NULL;
        if (op && op->state == OP_DONE)
            checker_broken(&cluster->checker, 8, (int)key, "a get succeeds for a damaged key");
    }
    order = (struct workload_order){
        .node = cluster->first_owner[key], .key = key, .request.method = RPC_DELETE};
    rpc_options_default(options);
    options->w = options->pw = RPC_QUORUM_ALL;
    options->set = RPC_OPTION_W | RPC_OPTION_PW;
    for (unsigned i = 0; i < READS_MAX && cluster_run(cluster, cluster->heap.now_us + SECOND_US);
         i++) {
        op = cluster_call(cluster, &order);
        if (!op || op->state == OP_DONE)
            break;
    }
}

static void judge_key(struct sim_cluster *cluster, unsigned key, const struct buffer *held)
{
    CLEANUP(object_fini) struct object object = {0};
    struct bytes copies[DRIVER_NODES] = {0};
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        if (cluster->checker.owners[key] >> i & 1)
            copies[count++] = buffer_bytes(&held[i]);
    checker_replicas(&cluster->checker, key, copies, count);
    if (copies[0].size > 0 && !object_decode(&object, copies[0]))
        checker_broken(&cluster->checker, 1, (int)key, "a stored object cannot be decoded");
    /* Expiry is rounded up to a second, and noticed a tick later. */
    if (copies[0].size > 0 && checker_all_over(&object, cluster->purged_ms - 2000))
        checker_broken(&cluster->checker, 6, (int)key, "a dead key was not purged");
    version_vector_join(&object.clock, &cluster->checker.ledger.key[key].purged);
    checker_settled(&cluster->checker, key, &object);
    if (excused(EXCUSE_DAMAGED_LAST_COPY, is_lost(cluster, key)))
        judge_lost_key(cluster, key);
    for (unsigned i = 0; i < cluster->driver.nodes && !cluster->checker.failed; i++)
        if (driver_is_member(&cluster->driver, i))
            read_finally(cluster, key, i, &object);
}

static bool has_marked_partition(const struct sim_cluster *cluster, unsigned node)
{
    const unsigned shift = 64 - partition_bits(cluster->partitions);

    for (unsigned p = 0; driver_is_member(&cluster->driver, node) && p < cluster->partitions; p++) {
        const struct merkle_source source = store_merkle_source(
            driver_part_of(&cluster->driver.machines[node], p)->node->replica.store);

        if (source.sum(source.context, (struct merkle_range){(uint64_t)p << shift, 64}).count > 0)
            return true;
    }
    return false;
}

/* A store has lost unknown keys while the other owners were catching up. Only an operator can end
 * that. The ledger still decides whether the loss of each write is excused. */
static bool give_up_unknown_keys(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (!has_marked_partition(cluster, i))
            continue;
        if (!cluster->checker.any_lost && !cluster->driver.any_disk_failed)
            checker_broken(&cluster->checker, 6, -1, "node %u reports a loss that never was", i);
        for (unsigned k = 0; k < cluster->driver.nodes; k++)
            cluster->driver.machines[k].store_harmed = true; /* its partitions are compared */
        workload_ask(&cluster->workload, 0, i, RPC_REPAIR);
        if (!cluster_run(cluster, cluster->heap.now_us + 2 * SECOND_US) || !cluster_quiet(cluster))
            return false;
    }
    return true;
}

bool cluster_judge(struct sim_cluster *cluster)
{
    struct holdings holdings = {0};

    /* A message that the network held back may still bring news. */
    if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US) || !cluster_ask(cluster) ||
        !cluster_quiet(cluster) || !give_up_unknown_keys(cluster) || !sim_groups_end(cluster) ||
        !types_checker_end(cluster) || !register_checker_end(cluster) || !cluster_purged(cluster) ||
        !cluster_quiet(cluster) || !types_checker_erased(cluster))
        return false;
    solo_puts_judge(cluster);
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        cluster->checker.started_us[i] = cluster->driver.machines[i].started_us;
        for (unsigned loop = 0; loop < cluster->driver.machines[i].loops; loop++)
            if (driver_is_member(&cluster->driver, i))
                read_disk(cluster, i, loop, &holdings);
    }
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        if (key < LEDGER_KEYS) /* the trees show that the copies of other keys are equal */
            judge_key(cluster, key, holdings.at[key]);
        for (unsigned i = 0; i < DRIVER_NODES; i++)
            buffer_fini(&holdings.at[key][i]);
    }
    return !cluster->checker.failed;
}
