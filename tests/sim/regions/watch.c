/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches what crosses between sites, and what the loops say about other regions. */
#include "node/machine.h"
#include "node/requests/request.h"
#include "tests/sim/world/cluster.h"

enum {
    PROMISE = 21,
    SECOND_US = 1000000,
    BURST_S = 2,         /* of wan_rate, that a node may fetch at once */
    ROUNDING_MS = 2,     /* of the lag */
    CALL_MS_MAX = 15000, /* a link that is silent for so long must have been given up */
    SILENT_US = 100000,  /* SILENT_MS of node/requests/regions/relays.c */
    REQUESTS_MAX = 100,  /* of a loop; hasty clients have fewer */
};

static unsigned site_of(const struct sim_cluster *cluster, unsigned machine)
{
    return cluster->driver.machines[machine].site;
}

static bool owns_in_both(const struct sim_cluster *cluster, const struct epoch *epoch,
                         unsigned site)
{
    return regions_copies(cluster, epoch->from, site) > 0 &&
           regions_copies(cluster, epoch->to, site) > 0;
}

/* A site without owners hands its hints and records over to another. */
static bool may_hand_over(const struct sim_cluster *cluster, unsigned machine)
{
    return sites_fewest(&cluster->checker.sites, site_of(cluster, machine), 0) == 0;
}

/* --- frames --------------------------------------------------------------------------------- */

static void count_fetched(struct sim_cluster *cluster, unsigned machine, size_t size)
{
    struct sim_regions *regions = &cluster->regions;
    const uint64_t rate = cluster->driver.config.wan_rate, now_us = cluster->heap.now_us;
    const uint64_t paid = (now_us - regions->fetched[machine].at_us) * rate / SECOND_US;
    uint64_t *bytes = &regions->fetched[machine].bytes;

    if (cluster->driver.machines[machine].started_us > regions->fetched[machine].at_us)
        *bytes = 0;
    *bytes = *bytes - MIN(*bytes, paid) + size;
    regions->fetched[machine].at_us = now_us;
    regions->answer_bytes = MAX(regions->answer_bytes, (uint64_t)size);
    if (rate > 0 &&
        *bytes > BURST_S * rate + cluster->driver.machines[machine].loops * regions->answer_bytes) {
        checker_broken(&cluster->checker, PROMISE, -1,
                       "node %u has fetched %llu bytes more than wan_rate allows", machine,
                       (unsigned long long)*bytes);
    }
}

static void count_relay(struct sim_cluster *cluster, unsigned to, const struct message *message)
{
    struct rpc_request request;
    struct rpc_refusal refusal;
    int key;

    if (!message->object.data || rpc_request_decode(message->payload, &request, &refusal) != 0)
        return;
    key = ledger_key_find(request.bucket, request.key);
    if (key >= 0 && message->flags & MESSAGE_REPAIR)
        cluster->regions.written_back[key][site_of(cluster, to)]++;
    else if (key >= 0)
        cluster->regions.relayed[key][site_of(cluster, to)]++;
}

/* The requests for a register follow a transaction's intent into its region. */
static bool is_passed(const struct sim_cluster *cluster, const struct message *message)
{
    return cluster->options.transactions && message->kind == MESSAGE_FORWARD &&
           message->flags & MESSAGE_PASSED;
}

void regions_on_frame(struct sim_cluster *cluster, unsigned from, unsigned to, struct bytes content)
{
    struct message message;

    if (to >= DRIVER_NODES || site_of(cluster, from) == site_of(cluster, to) ||
        !message_decode(content, &message))
        return;
    if (message.kind == MESSAGE_EXCHANGED)
        count_fetched(cluster, to, message.payload.size);
    if (message.kind == MESSAGE_RELAY)
        count_relay(cluster, to, &message);
    if ((message.kind == MESSAGE_APPLY || message.kind == MESSAGE_FORWARD) &&
        !may_hand_over(cluster, from) && !is_passed(cluster, &message)) {
        checker_broken(&cluster->checker, PROMISE, -1,
                       "node %u sends a message of kind %u to node %u in another region", from,
                       message.kind, to);
    }
}

/* A wide write also goes to the site's next owner each time that its relay stays silent. That needs
 * no fault, because the pages of wide scans can fill the line for long enough. */
static unsigned repeats_max(const struct sim_cluster *cluster, const struct op *op, unsigned site)
{
    const uint64_t round_trip_us = 2ULL * cluster->network.lines[op->reach.site][site].delay_us;
    const unsigned other_owners = MAX(op->reach.at[site].most, 1U) - 1;

    if (op->state != OP_DONE || op->reach.site == site || !rpc_quorum_is_wide(op->reach.quorum))
        return 0;
    return MIN((unsigned)((op->end_us - op->begin_us) / (SILENT_US + 2 * round_trip_us)),
               op->attempts * other_owners);
}

/* Every acknowledged put must have crossed, and no attempt twice unless its relay was silent. A get
 * at a wide level may send its result across once. */
static void check_crossings(struct sim_cluster *cluster, unsigned key, unsigned site)
{
    const struct ledger *ledger = &cluster->checker.ledger;
    const unsigned relayed = cluster->regions.relayed[key][site];
    unsigned least = 0, most = 0, wide_gets = cluster->queries.wide_gets[key];

    for (const struct op *op = ledger->ops; op < ledger->ops + ledger->op_count; op++) {
        if (op->kind == OP_GET && op->level != CONSISTENCY_NONE &&
            rpc_quorum_is_wide(op->reach.quorum))
            wide_gets += (op->key == key ? op->attempts : 0) + op->other_gets[key];
        if (op->key != key || op->kind == OP_GET || op->state == OP_REFUSED)
            continue;
        least += op->kind == OP_PUT && op->state == OP_DONE && op->attempts == 1 &&
                 op->reach.site != site && ledger->values[op->value].mint_count > 0;
        most += op->attempts - (op->state == OP_DONE && op->reach.site == site);
        most += repeats_max(cluster, op, site);
    }
    if (relayed < least || relayed > most) {
        checker_broken(&cluster->checker, PROMISE, (int)key,
                       "%u to %u writes have crossed to site %u in %u messages", least, most, site,
                       relayed);
    }
    if (cluster->regions.written_back[key][site] > wide_gets) {
        checker_broken(&cluster->checker, PROMISE, (int)key,
                       "%u wide gets have written back to site %u in %u messages", wide_gets, site,
                       cluster->regions.written_back[key][site]);
    }
}

bool regions_end_calm(struct sim_cluster *cluster)
{
    for (unsigned i = 0;
         cluster->regions.watches_calm && i < LEDGER_KEYS * cluster->regions.founded; i++)
        check_crossings(cluster, i % LEDGER_KEYS, i / LEDGER_KEYS);
    return !cluster->checker.failed;
}

/* --- records -------------------------------------------------------------------------------- */

static struct regions_loop *loop_of(struct sim_cluster *cluster, const struct driver_part *part)
{
    struct regions_loop *loop =
        &cluster->regions.loops[part->machine->index][part->number - MACHINE_LOOP];

    if (loop->life == part->machine->life)
        return loop;
    loop->life = part->machine->life;
    buffer_clear(&loop->unwritten);
    for (unsigned site = 0; site < SITES_MAX; site++)
        buffer_clear(&loop->unsent[site]);
    return loop;
}

static void check_hint(struct sim_cluster *cluster, unsigned machine,
                       const struct store_record *hint)
{
    for (unsigned i = 0; i < hint->target_count * cluster->driver.nodes; i++) {
        const struct machine *target = &cluster->driver.machines[i / hint->target_count];

        if (target->id == hint->targets[i % hint->target_count] &&
            target->site != site_of(cluster, machine) && !may_hand_over(cluster, machine)) {
            checker_broken(&cluster->checker, PROMISE, -1,
                           "node %u keeps a hint for node %u in another region", machine,
                           target->index);
        }
    }
}

/* The checker has just decoded the record, and has learnt a new dot from it if it has one. */
void regions_on_stored(struct sim_cluster *cluster, unsigned machine,
                       const struct store_record *record)
{
    const struct checker *checker = &cluster->checker;
    const bool has_new_dot = checker->ledger.dot_count > cluster->regions.dots_known;
    const unsigned key = (unsigned)ledger_key_find(record->key.bucket, record->key.key);

    cluster->regions.dots_known = checker->ledger.dot_count;
    if (cluster->regions.founded == 0 || checker->failed)
        return;
    if (record->key.space != STORE_OWN)
        check_hint(cluster, machine, record);
    for (unsigned i = 0;
         has_new_dot && record->key.space == STORE_OWN && i < checker->decoded.version_count; i++) {
        const struct regions_write write = {.key = key,
                                            .partition = record->key.partition,
                                            .dot = checker->decoded.versions[i].dot};
        const struct mint *mint = ledger_mint_find(&checker->ledger, key, write.dot);
        const struct driver_part *part =
            driver_part_of(&cluster->driver.machines[machine], record->key.partition);

        if (mint && mint->at_us == cluster->heap.now_us && mint->owned == 1U << machine)
            buffer_append(&loop_of(cluster, part)->unwritten, &write, sizeof(write));
    }
}

/* --- steps ---------------------------------------------------------------------------------- */

/* A write begins to age when it is on the loop's disk. Only then may it leave. */
static void take_written(struct sim_cluster *cluster, const struct driver_part *part,
                         struct regions_loop *loop)
{
    while (loop->unwritten.size > 0) {
        struct regions_write write = *(const struct regions_write *)loop->unwritten.data;

        if (!version_vector_covers(&cluster->checker.on_disk[write.key][part->machine->index],
                                   write.dot))
            return;
        buffer_consume(&loop->unwritten, sizeof(write));
        write.written_ms = part->node->env.now_ms;
        for (unsigned site = 0; site < SITES_MAX; site++) {
            if (site != part->machine->site &&
                owns_in_both(cluster, part->node->cluster.epoch, site))
                buffer_append(&loop->unsent[site], &write, sizeof(write));
        }
    }
}

static bool has_had(const struct checker *checker, unsigned site, const struct regions_write *write)
{
    const unsigned value = ledger_dot_find(&checker->ledger, write->key, write->dot);

    for (unsigned i = 0; i < DRIVER_NODES; i++) {
        if (checker->sites.machines[site] >> i & 1 &&
            version_vector_covers(&checker->held[write->key][i], write->dot))
            return true;
    }
    return checker->ledger.values[value].written & checker->sites.machines[site] ||
           version_vector_covers(&checker->ledger.key[write->key].purged, write->dot);
}

/* After a handover, the lag of the new owners counts the write from the change on. */
static void check_lag(struct sim_cluster *cluster, const struct driver_part *part, unsigned site,
                      struct buffer *unsent)
{
    const struct node *node = part->node;
    const struct regions_write *oldest = (const struct regions_write *)unsent->data;
    uint64_t lag_ms;

    if (!owns_in_both(cluster, node->cluster.epoch, site) || node->cluster.is_out) {
        buffer_clear(unsent);
        return;
    }
    while (unsent->size > 0 && (has_had(&cluster->checker, site, oldest) ||
                                !epoch_owns(node->cluster.epoch, oldest->partition,
                                            (unsigned)node->cluster.self_member))) {
        buffer_consume(unsent, sizeof(*oldest));
        oldest = (const struct regions_write *)unsent->data;
    }
    if (unsent->size == 0)
        return;
    cluster->regions.lags_checked++;
    lag_ms = replica_region_lag_ms(
        &node->replica,
        (unsigned)layout_find_region(node->cluster.layout, cluster->checker.sites.names[site]));
    if (oldest->written_ms + lag_ms + ROUNDING_MS < node->env.now_ms) {
        checker_broken(
            &cluster->checker, PROMISE, (int)oldest->key,
            "node %u reports a lag of %llu ms, but site %u lacks its write of %llu ms ago",
            part->machine->index, (unsigned long long)lag_ms, site,
            (unsigned long long)(node->env.now_ms - oldest->written_ms));
    }
}

bool regions_lag_at(const struct machine *machine)
{
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct node *node = machine->parts[MACHINE_LOOP + loop].node;

        for (unsigned region = 0; region < node->cluster.layout->region_count; region++)
            if (replica_region_lag_ms(&node->replica, region) > 0)
                return true;
    }
    return false;
}

/* The relays that a cut has held back arrive all at once. */
static unsigned count_own_requests(const struct node *node)
{
    const struct request *request;
    unsigned count = 0;

    TAILQ_FOREACH(request, &node->requests.all, in_all)
    count += !request->relayed;
    return count;
}

static void check_queues(struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct node *node = part->node;

    if (node->requests.count > REQUESTS_MAX && count_own_requests(node) > REQUESTS_MAX)
        checker_broken(&cluster->checker, PROMISE, -1, "node %u has %u requests",
                       part->machine->index, node->requests.count);
    MAP_FOR_EACH (const struct peer, peer, &node->peers.table) {
        const struct call *oldest = TAILQ_FIRST(&peer->interactive.calls);

        if (oldest && oldest->sent_us / 1000 + CALL_MS_MAX < node->env.now_ms)
            checker_broken(&cluster->checker, PROMISE, -1, "node %u keeps calls for a silent peer",
                           part->machine->index);
    }
}

static void check_trust(struct sim_cluster *cluster, const struct driver_part *part)
{
    const struct cluster *known = &part->node->cluster;

    for (unsigned i = 0; i < known->member_count; i++) {
        if (known->members[i].state != GOSSIP_ALIVE)
            checker_broken(&cluster->checker, PROMISE, -1,
                           "node %u suspects a member without a fault", part->machine->index);
    }
}

/* Without faults, clients go to a new region only when it is ready for them. */
static void note_serving(struct sim_cluster *cluster, const struct driver_part *part,
                         struct regions_loop *loop)
{
    const unsigned machine = part->machine->index;

    if (loop->serves == cluster_region_serves(&part->node->cluster))
        return;
    loop->serves = !loop->serves;
    cluster->regions.closed &= ~(1U << machine);
    for (unsigned i = 0; i < part->machine->loops; i++)
        cluster->regions.closed |= (unsigned)!cluster->regions.loops[machine][i].serves << machine;
    if (cluster->membership.epoch)
        membership_publish(cluster);
}

void regions_on_step(struct sim_cluster *cluster, const struct driver_part *part)
{
    struct regions_loop *loop;

    if (cluster->regions.founded == 0 || !part->node->cluster.epoch)
        return;
    loop = loop_of(cluster, part);
    note_serving(cluster, part, loop);
    take_written(cluster, part, loop);
    for (unsigned site = 0; site < SITES_MAX; site++)
        if (loop->unsent[site].size > 0)
            check_lag(cluster, part, site, &loop->unsent[site]);
    if (cluster->workload.faultless && cluster->regions.has_cuts)
        check_queues(cluster, part);
    if (cluster->regions.watches_calm)
        check_trust(cluster, part);
}

void regions_watch_fini(struct sim_regions *regions)
{
    overload_fini(&regions->overload);
    for (unsigned i = 0; i < DRIVER_NODES * DRIVER_LOOPS_MAX; i++) {
        struct regions_loop *loop = &regions->loops[i / DRIVER_LOOPS_MAX][i % DRIVER_LOOPS_MAX];

        buffer_fini(&loop->unwritten);
        for (unsigned site = 0; site < SITES_MAX; site++)
            buffer_fini(&loop->unsent[site]);
    }
}
