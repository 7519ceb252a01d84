/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges the followers of registers. Each request enters the history of each followed register as a
 * get of HISTORY_FOLLOWER. An entry is that get's answer, so it can show neither a write that never
 * takes effect nor a version that goes back. After `caught_up`, the follower's copy is the answer
 * for all other registers, so it must have every state that was chosen before the request. */
#include "node/machine.h"
#include "tests/sim/world/cluster.h"

static struct history *history_of(struct sim_cluster *cluster, const struct followed_register *key)
{
    return &cluster->register_checker.keys[key->number].history;
}

void register_follower_choose(struct sim_cluster *cluster, struct sim_follower *follower)
{
    struct prng *prng = &cluster->followers.prng;
    const unsigned keys = cluster->registers.style.keys;
    const unsigned sample = cluster->options.scripted ? 0 : (unsigned)prng_below(prng, keys);
    struct rpc_request request = {.bucket = ledger_bucket(register_names[sample])};

    if (!cluster->options.scripted) {
        follower->from_now = prng_chance(prng, 250000);
        if (prng_chance(prng, 250000))
            request.options.prefix = ledger_key_bytes(register_names[sample]);
    }
    follower->bucket = request.bucket;
    follower->prefix = request.options.prefix;
    for (unsigned key = 0; key < keys; key++)
        if (request_names_key(&request, register_names[key]))
            follower->registers[follower->register_count++].number = key;
}

/* With three or more regions, a state can be chosen without the follower's region. It is then due
 * only once a majority of the owners there has it, or at the quiet end of the run. */
static bool is_within_reach(const struct sim_cluster *cluster, const struct sim_follower *follower,
                            unsigned key)
{
    const struct sites *sites = &cluster->checker.sites;
    const struct epoch *epoch = cluster->membership.epoch;
    unsigned regions = 0;

    for (unsigned site = 0; site < sites->count; site++)
        regions += regions_copies(cluster, epoch->from, site) > 0 ||
                   regions_copies(cluster, epoch->to, site) > 0;
    return regions < 3 || cluster->followers.reported_ms != 0 ||
           register_has_reached(cluster, key, sites->machines[sites_find(sites, follower->node)]);
}

/* A follower that began with `now` is owed only the writes that have begun since its last reset. */
static bool was_written_since(const struct history *history, uint64_t since_us)
{
    for (unsigned i = history->count; i-- > 0 && history->ops[i].begin_us > since_us;)
        if (history->ops[i].method != RPC_REGISTER_GET && history->ops[i].outcome == HISTORY_DONE)
            return true;
    return false;
}

void register_follower_ask(struct sim_cluster *cluster, struct sim_follower *follower)
{
    const struct history_op get = {.caller = HISTORY_FOLLOWER,
                                   .method = RPC_REGISTER_GET,
                                   .min = INT64_MIN,
                                   .max = INT64_MAX,
                                   .begin_us = follower->sent_us,
                                   .end_us = follower->sent_us,
                                   .outcome = HISTORY_REFUSED}; /* until a page tells more */

    for (unsigned i = 0; i < follower->register_count; i++) {
        struct followed_register *key = &follower->registers[i];

        key->op = history_add(history_of(cluster, key), &get);
        key->is_due =
            is_within_reach(cluster, follower, key->number) &&
            (!follower->from_now || was_written_since(history_of(cluster, key), key->reset_us));
    }
}

/* Answers the request's get with the follower's copy, unless an entry has done so already. */
static void answer_get(struct sim_cluster *cluster, const struct sim_follower *follower,
                       const struct followed_register *key, unsigned caller)
{
    const struct history *history = history_of(cluster, key);
    struct history_op *op = key->op < history->count ? &history->ops[key->op] : NULL;

    /* The history begins anew when an excuse ends. */
    if (!op || op->caller != HISTORY_FOLLOWER || op->begin_us != follower->sent_us ||
        op->outcome != HISTORY_REFUSED)
        return;
    op->caller = caller;
    cluster->followers.registers_judged++;
    register_checker_answered(cluster, key->number, key->op, &key->state);
}

static uint64_t number_in(const msgpack_object *map, const char *name)
{
    uint64_t number;

    return unpack_uint(unpack_find(map, name), UINT64_MAX, &number) ? number : 0;
}

/* Returns false if the entry is malformed. */
static bool read_state(const msgpack_object *entry, struct register_answer *ret_state)
{
    const msgpack_object *values = unpack_find(entry, "values");
    const msgpack_object *state = values ? values->via.array.ptr : NULL;
    struct bytes value;

    *ret_state = (struct register_answer){.outcome = HISTORY_DONE};
    if (unpack_find(entry, "deleted"))
        return !values;
    if (!state || values->via.array.size != 1 || unpack_find(state, "unsettled"))
        return false;
    ret_state->version = number_in(state, "version");
    ret_state->expires_ms = number_in(entry, "expires_ms");
    return ret_state->version > 0 && ret_state->expires_ms == number_in(state, "expires_ms") &&
           unpack_bytes(unpack_find(state, "value"), &value) &&
           history_value_decode(value, &ret_state->value);
}

static unsigned followed_partition(const struct sim_cluster *cluster,
                                   const struct followed_register *key)
{
    return cluster->register_checker.keys[key->number].at.partition;
}

void register_follower_take_entry(struct sim_cluster *cluster, struct sim_follower *follower,
                                  const msgpack_object *entry)
{
    const msgpack_object_bin name = unpack_find(entry, "key")->via.bin;

    for (unsigned i = 0; i < follower->register_count; i++) {
        struct followed_register *key = &follower->registers[i];

        if (!bytes_equal(ledger_key_bytes(register_names[key->number]),
                         bytes_of(name.ptr, name.size)) ||
            number_in(entry, "partition") != followed_partition(cluster, key))
            continue;
        if (!read_state(entry, &key->state))
            follower_broken(cluster, follower, NULL, "the entry of a register is malformed");
        key->doubtful = false;
        answer_get(cluster, follower, key, HISTORY_FOLLOWER);
        return;
    }
    follower_broken(cluster, follower, NULL, "a page has a register that was not asked for");
}

void register_follower_take_reset(struct sim_cluster *cluster, struct sim_follower *follower,
                                  uint64_t partition, bool saves_cursor)
{
    for (unsigned i = 0; i < follower->register_count; i++) {
        struct followed_register *key = &follower->registers[i];

        if (followed_partition(cluster, key) != partition)
            continue;
        key->doubtful = true;
        key->awaits_reset = !saves_cursor;
        key->reset_us = cluster->heap.now_us;
    }
}

void register_follower_compare(struct sim_cluster *cluster, struct sim_follower *follower)
{
    for (unsigned i = 0; i < follower->register_count; i++) {
        struct followed_register *key = &follower->registers[i];

        if (key->awaits_reset)
            follower_broken(cluster, follower, NULL, "a reset was not repeated");
        if (key->doubtful)
            key->state = (struct register_answer){.outcome = HISTORY_DONE};
        key->doubtful = false;
        if (key->is_due)
            answer_get(cluster, follower, key, HISTORY_COPY);
        if (key->state.expires_ms != 0 && key->state.expires_ms <= cluster->followers.reported_ms)
            follower_broken(cluster, follower, NULL, "the expiry of a register has not arrived");
    }
    follower->compared_us = follower->sent_us;
}

bool register_followers_put_leases(struct sim_cluster *cluster, uint32_t ttl_ms)
{
    for (unsigned key = 0; key < cluster->registers.style.keys; key++) {
        struct register_order order =
            registers_order(cluster, REGISTER_CLIENTS - 1, key, RPC_REGISTER_PUT);

        order.node = driver_pick(&cluster->followers.prng, cluster->driver.members);
        order.op.ttl_ms = ttl_ms;
        registers_issue(cluster, &order);
        if (!registers_await(cluster, order.client))
            return false;
    }
    return true;
}
