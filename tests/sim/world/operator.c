/* SPDX-License-Identifier: Apache-2.0 */
#include "node/control/machine.h"
#include "proto/base/bits.h"
#include "proto/client/lib/reply.h"
#include "proto/msgpack/write.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum { SOON_US = 3000, REPEAT_US = 300000, PAUSE_US_MAX = 1500000 };

/* --- commands -------------------------------------------------------------------------------- */

static void pack_command(const struct driver *driver, const struct command *command,
                         struct buffer *buffer)
{
    const char zone[] = {'z', (char)('1' + command->number), '\0'};

    if (command->method == RPC_WEIGHT || command->method == RPC_ZONE)
        pack_map(buffer, command->count);
    else
        pack_array(buffer, command->count);
    for (unsigned i = 0; i < command->count; i++) {
        pack_str(buffer, driver->machines[command->machines[i]].name);
        if (command->method == RPC_WEIGHT)
            pack_uint(buffer, command->number);
        else if (command->method == RPC_ZONE)
            pack_str(buffer, zone);
    }
}

void operator_send_request(struct sim_cluster *cluster, unsigned node,
                           const struct rpc_request *request)
{
    const unsigned loop =
        (unsigned)prng_below(&cluster->prng, cluster->driver.machines[node].loops);
    CLEANUP(buffer_fini) struct buffer message = {0};

    rpc_request_encode(request, &message);
    network_write(&cluster->network,
                  driver_connect(&cluster->driver, OPERATOR_ENDPOINT, node, loop),
                  OPERATOR_ENDPOINT, buffer_bytes(&message));
    cluster->admin.open++;
    cluster->admin.sent_us = cluster->faults.changed_us = cluster->heap.now_us;
}

void operator_send(struct sim_cluster *cluster, unsigned node, const struct command *command)
{
    struct rpc_request request = {.method = command->method,
                                  .options = {.force = true, .lost = true}};
    CLEANUP(buffer_fini) struct buffer parameter = {0};

    if (command->lost) {
        request.options.set =
            (command->unforced ? 0 : RPC_OPTION_FORCE) |
            (command->method == RPC_REMOVE || command->method == RPC_REGION ? RPC_OPTION_LOST : 0);
    }
    if (command->method == RPC_REGION)
        regions_pack_command(cluster, command, &parameter);
    else
        pack_command(&cluster->driver, command, &parameter);
    request.value = buffer_bytes(&parameter);
    operator_send_request(cluster, node, &request);
}

void operator_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct rpc_response response;
    struct shoal_reply reply;

    cluster->admin.open -= event->kind != NETWORK_CONNECTED;
    if (event->kind != NETWORK_BYTES)
        return;
    if (rpc_response_decode(event->bytes, &response) != 0) {
        checker_broken(&cluster->checker, 14, -1, "node %u answers garbage", event->from);
        return;
    }
    cluster->admin.accepted += !response.failed;
    cluster->admin.refused += response.failed;
    if (response.failed && cluster->options.log) {
        reply_init(&reply, SHOAL_STATUS);
        (void)reply_fill(&reply, &response, false, "");
        printf("%11.6f node %u refuses: %s\n", (double)cluster->heap.now_us / 1e6, event->from,
               reply.message);
        shoal_reply_fini(&reply);
    }
    network_close(&cluster->network, event->stream, OPERATOR_ENDPOINT);
}

bool operator_waits(const struct sim_cluster *cluster)
{
    return cluster->admin.open > 0 &&
           cluster->heap.now_us <
               cluster->admin.sent_us + 2 * (uint64_t)cluster->network.stream_timeout_us;
}

void operator_send_to_any(struct sim_cluster *cluster, const struct command *command)
{
    const unsigned node = driver_pick(&cluster->prng, cluster->driver.members);

    /* Force would let a restored node go on as a cluster of its own. */
    if (command->lost && !(cluster->faults.informed >> node & 1))
        return;
    if (driver_running(&cluster->driver, node) &&
        !driver_frozen(&cluster->driver, &cluster->driver.machines[node]))
        operator_send(cluster, node, command);
}

static struct command command_for(enum rpc_method method, unsigned machines)
{
    struct command command = {.method = method};

    for (unsigned i = 0; i < DRIVER_NODES; i++)
        if (machines >> i & 1)
            command.machines[command.count++] = i;
    return command;
}

/* --- what is left to do ---------------------------------------------------------------------- */

static unsigned newcomers(const struct sim_cluster *cluster)
{
    const struct membership *membership = &cluster->membership;
    unsigned machines = 0;

    for (unsigned i = cluster->driver.config.nodes; i < cluster->driver.nodes; i++)
        machines |= (unsigned)!cluster->driver.machines[i].retired << i;
    return machines & ~(membership->ever_listed | membership->given_up);
}

/* False: nothing waits. */
static bool follow_up(struct sim_cluster *cluster)
{
    const unsigned doomed =
        cluster->membership.given_up & cluster->membership.listed & ~cluster->membership.awaited;
    const unsigned waiting = newcomers(cluster);
    const struct command *loss = &cluster->admin.loss;
    struct command command;

    if (!doomed && regions_idle_members(cluster)) {
        command = command_for(RPC_REMOVE, regions_idle_members(cluster));
        operator_send_to_any(cluster, &command);
        return true;
    }
    if (!doomed && !waiting)
        return false;
    command = command_for(doomed ? RPC_REMOVE : RPC_ADD, doomed ? doomed : waiting);
    command.lost = doomed != 0;
    if (doomed == 1U << loss->machines[0] && loss->count == 2 && waiting >> loss->machines[1] & 1)
        command = *loss;
    regions_adapt_command(cluster, &command);
    if (doomed || command.count > 1 || !cluster->driver.machines[command.machines[0]].joins)
        operator_send_to_any(cluster, &command);
    return true;
}

static void retire(struct sim_cluster *cluster, unsigned node)
{
    if (cluster->options.log)
        printf("%11.6f node %u is switched off for good\n", (double)cluster->heap.now_us / 1e6,
               node);
    driver_retire(&cluster->driver, node);
    membership_publish(cluster);
}

/* A node believes that it was removed only if a member that it knows says so. */
static bool can_be_told(const struct driver *driver, const struct control *control)
{
    for (unsigned i = 0; control->epoch && i < driver->nodes; i++) {
        if (driver_is_member(driver, i) &&
            agreement_stays(&control->agreement, driver->machines[i].id))
            return true;
    }
    return false;
}

static void retire_removed(struct sim_cluster *cluster)
{
    const unsigned wanted = cluster->membership.listed | newcomers(cluster);

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct machine *machine = &cluster->driver.machines[i];
        const struct control *control = machine->parts[MACHINE_CONTROL].control;

        /* Its backup was older than its membership, so it asked to join again before it was
         * switched off. */
        if (machine->retired && machine->joins && machine->store_harmed && wanted >> i & 1)
            membership_give_up(cluster, i);
        if (control && !((wanted | cluster->membership.awaited) >> i & 1) &&
            (control->agreement.removed_in ? !cluster_node_erases(cluster, i)
                                           : !can_be_told(&cluster->driver, control)))
            retire(cluster, i);
    }
}

void operator_tidy(struct sim_cluster *cluster)
{
    retire_removed(cluster);
    if (!cluster->options.scripted && cluster->heap.now_us >= cluster->admin.sent_us + REPEAT_US)
        (void)follow_up(cluster);
}

/* --- random commands ------------------------------------------------------------------------- */

bool operator_may_add(const struct sim_cluster *cluster)
{
    return cluster->driver.nodes < cluster->driver.config.nodes_max &&
           !faults_rotating(&cluster->faults);
}

unsigned operator_start_new(struct sim_cluster *cluster, unsigned site, bool joins)
{
    const unsigned node = driver_add(&cluster->driver);

    regions_place(cluster, node, site);
    cluster->driver.machines[node].joins = joins && site == 0; /* other sites may be removed */
    driver_start(&cluster->driver, node);
    return node;
}

/* The machine burns down, or it returns later, or it lives on: perhaps cut off with its clients. */
static void lose_member(struct sim_cluster *cluster)
{
    const unsigned node = driver_pick(&cluster->prng, cluster->driver.members);
    const uint64_t fate = prng_below(&cluster->prng, 4);
    struct command *loss = &cluster->admin.loss;

    if (cluster->faults.informed == 1U << node || !regions_may_lose(cluster, node))
        return;
    if (cluster->options.log)
        printf("%11.6f node %u is given up\n", (double)cluster->heap.now_us / 1e6, node);
    membership_give_up(cluster, node);
    if (fate == 0)
        retire(cluster, node);
    if (fate == 1)
        driver_power_loss(&cluster->driver, node, true);
    for (unsigned i = 0; fate == 2 && i < DRIVER_NODES; i++) {
        network_block(&cluster->network, i, node, i != node);
        network_block(&cluster->network, node, i, i != node);
    }
    *loss = (struct command){.method = RPC_REPLACE, .count = 1, .machines = {node}, .lost = true};
    if (operator_may_add(cluster) && prng_chance(&cluster->prng, 500000))
        loss->machines[loss->count++] =
            operator_start_new(cluster, cluster->driver.machines[node].site, false);
}

/* A loss that meets a drain could then leave no owner, or a single copy amid disk faults. */
static bool has_few_copies(const struct sim_cluster *cluster)
{
    const struct epoch *epoch = cluster->membership.epoch;

    return MIN(epoch->from->owner_count, epoch->to->owner_count) <= 2;
}

static bool may_lose(const struct sim_cluster *cluster)
{
    const struct epoch *epoch = cluster->membership.epoch;
    bool wanted = operator_waits(cluster);
    unsigned owners = 0;

    for (unsigned i = 0; i < epoch->to->member_count; i++)
        owners += epoch->goals[i].weight > 0;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        wanted |= driver_is_member(&cluster->driver, i) && cluster->membership.seen[i].wanted;
    if (owners <= MIN(cluster->n_max, 2U) || (wanted && has_few_copies(cluster)))
        return false;
    return cluster->faults.enabled & FAULT_GIVE_UP &&
           cluster->membership.listed == cluster->driver.members &&
           BITS_COUNT(cluster->driver.members) > 2;
}

static void draw_command(struct sim_cluster *cluster)
{
    static const enum rpc_method methods[] = {RPC_ADD,    RPC_ADD,    RPC_REMOVE, RPC_REMOVE,
                                              RPC_WEIGHT, RPC_WEIGHT, RPC_ZONE};
    struct prng *prng = &cluster->prng;
    unsigned machines = 1U << driver_pick(prng, cluster->driver.members);
    struct command command;

    if (prng_chance(prng, 250000))
        machines |= 1U << driver_pick(prng, cluster->driver.members);
    command = command_for(methods[prng_below(prng, ARRAY_SIZE(methods))], machines);
    command.number = (unsigned)prng_below(prng, 4);
    if (cluster->membership.epoch->stage != EPOCH_STABLE && prng_chance(prng, 300000))
        command = command_for(RPC_CANCEL, 0);
    if (command.method != RPC_ADD)
        operator_send_to_any(cluster, &command);
    for (unsigned i = 0;
         command.method == RPC_ADD && i < command.count && operator_may_add(cluster); i++)
        (void)operator_start_new(cluster, regions_draw_site(cluster), prng_chance(prng, 300000));
}

static void plan(struct sim_cluster *cluster, uint64_t pause_us_max)
{
    cluster->admin.next_us = cluster->heap.now_us + 1 + prng_below(&cluster->prng, pause_us_max);
    heap_push_at(&cluster->heap, cluster->admin.next_us, CLUSTER_OPERATOR_KIND, 0, 0);
}

void operator_start(struct sim_cluster *cluster)
{
    if (!(cluster->faults.enabled & FAULT_OPERATOR))
        return;
    cluster->admin.left = 2 + (unsigned)prng_below(&cluster->prng, cluster->options.seconds + 1);
    plan(cluster, PAUSE_US_MAX);
}

void operator_stop(struct sim_cluster *cluster)
{
    cluster->admin.next_us = 0;
}

void operator_notice(struct sim_cluster *cluster)
{
    cluster->faults.changed_us = cluster->heap.now_us;
    if (cluster->admin.next_us && prng_chance(&cluster->prng, 150000))
        plan(cluster, SOON_US);
    if (prng_chance(&cluster->prng, 250000))
        faults_hasten(&cluster->faults);
}

void operator_event(struct sim_cluster *cluster)
{
    struct prng *prng = &cluster->prng;
    bool waits;

    if (cluster->heap.now_us != cluster->admin.next_us)
        return;
    if (prng_chance(prng, 500000))
        retire_removed(cluster);
    waits = follow_up(cluster);
    if (cluster->admin.left > 0 &&
        (!waits || (!has_few_copies(cluster) && prng_chance(prng, 100000)))) {
        cluster->admin.left--;
        if (may_lose(cluster) && prng_chance(prng, 300000))
            lose_member(cluster);
        else if (cluster->faults.enabled & FAULT_MEMBERS && !regions_draw_command(cluster))
            draw_command(cluster);
    }
    cluster->faults.keys_fixed = newcomers(cluster) != 0;
    if (newcomers(cluster) || cluster->membership.listed != cluster->driver.members)
        plan(cluster, REPEAT_US);
    else
        plan(cluster, prng_chance(prng, 150000) ? SOON_US : PAUSE_US_MAX);
}
