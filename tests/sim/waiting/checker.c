/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/world/cluster.h"

enum { NOTICE_US = 1000000, POLL_US = 5000000 };

void waiters_broken(struct sim_cluster *cluster, const struct sim_waiter *waiter, const char *what)
{
    static const char *const targets[] = {"plain key", "typed key", "register"};

    checker_broken(&cluster->checker, 20, waiter->target == WAITER_PLAIN ? (int)waiter->key : -1,
                   "%s: %s %u at node %u, with version %llu, wait_ms %u, sent at %.6f s", what,
                   targets[waiter->target], waiter->key, waiter->node,
                   (unsigned long long)waiter->version, waiter->wait_ms,
                   (double)waiter->sent_us / 1e6);
}

bool waiter_undisturbed(const struct sim_cluster *cluster, const struct sim_waiter *waiter)
{
    const struct machine *machine = &cluster->driver.machines[waiter->node];

    return machine->running && machine->started_us <= waiter->sent_us &&
           machine->disturbed_us <= waiter->sent_us;
}

static uint64_t hash_values(const msgpack_object *result, bool *ret_any)
{
    const msgpack_object *values = unpack_find(result, "values");
    uint64_t hash = 1;
    struct bytes value;

    *ret_any = unpack_bytes(unpack_find(result, "value"), &value);
    if (*ret_any)
        hash = digest64(value);
    for (unsigned i = 0; values && i < values->via.array.size; i++) {
        *ret_any = true;
        if (unpack_bytes(&values->via.array.ptr[i], &value))
            hash = prng_mix(hash) ^ digest64(value);
    }
    return hash;
}

static void judge_content(struct sim_cluster *cluster, const struct sim_waiter *waiter,
                          const msgpack_object *result, uint64_t version)
{
    const uint64_t slot = prng_mix(prng_mix(waiter->key * 4 + waiter->target) ^ version) | 1;
    const uint64_t *known = map_get(&cluster->waiters.contents, slot);
    bool any;
    const uint64_t hash = hash_values(result, &any);

    if (any != (version != 0))
        waiters_broken(cluster, waiter, "version 0 does not stand for a key without values");
    if (waiter->target == WAITER_REGISTER) /* its own checker knows when versions may repeat */
        return;
    if (known && *known != hash)
        waiters_broken(cluster, waiter, "one version stands for two contents");
    if (!known)
        map_set(&cluster->waiters.contents, slot, mem_copy(&hash, sizeof(hash)));
}

/* While copies differ, the node's own reads may see other ones than the probes do. */
static void judge_probe(struct sim_cluster *cluster, struct sim_waiter *waiter, bool changed)
{
    const struct waiters *waiters = &cluster->waiters;
    const bool calm = cluster->workload.faultless;
    const uint64_t allowed_us = NOTICE_US + (calm && !waiters->lose_notices ? 0 : POLL_US);

    if (!changed || !(calm || waiters->settled))
        waiter->differs_us = 0;
    else if (waiter->differs_us == 0)
        waiter->differs_us = cluster->heap.now_us;
    else if (waiter->probed_us > waiter->differs_us + allowed_us)
        waiters_broken(cluster, waiter, "a request has missed a change");
}

static void judge_end(struct sim_cluster *cluster, struct sim_waiter *waiter, bool changed)
{
    const uint64_t waited_ms = (cluster->heap.now_us - waiter->sent_us) / 1000;

    if (!changed && waited_ms + 1 < waiter->wait_ms)
        waiters_broken(cluster, waiter, "a wait has ended early, without a change");
    cluster->waiters.changes += changed;
    cluster->waiters.unchanged += !changed;
    waiter->answered_us = cluster->heap.now_us;
}

/* A node that leaves the cluster tells its waiting clients to use another. */
static bool is_sent_away(const struct sim_cluster *cluster, const struct sim_waiter *waiter,
                         const struct rpc_response *response)
{
    return rpc_error_of(response->code) == RPC_NOT_READY &&
           !(cluster->workload.targets >> waiter->node & 1);
}

static bool has_fallbacks(const msgpack_object *result)
{
    const msgpack_object *answers = unpack_find(result, "answers");
    uint64_t count;

    return answers && unpack_uint(unpack_find(answers, "fallbacks"), UINT64_MAX, &count) &&
           count > 0;
}

void waiters_judge(struct sim_cluster *cluster, struct sim_waiter *waiter,
                   const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked result = {0};
    const bool is_probe = response->id % 2;
    const msgpack_object *changed;
    uint64_t version = 0;

    if (response->failed) {
        if (rpc_error_of(response->code) == RPC_BAD_REQUEST)
            waiters_broken(cluster, waiter, "a correct request is refused");
        if (cluster->checker.all_up && !is_sent_away(cluster, waiter, response))
            waiters_broken(cluster, waiter, "a request fails although all owners are up");
        cluster->waiters.failures += !is_probe;
        waiter->differs_us = 0;
        return;
    }
    changed = unpack_part(&result, response->result) ? unpack_find(&result.root, "changed") : NULL;
    if (!changed || !unpack_uint(unpack_find(&result.root, "version"), RPC_TIME_MAX, &version) ||
        changed->via.boolean != (version != waiter->version)) {
        waiters_broken(cluster, waiter, "`changed` does not fit the versions");
        return;
    }
    if (cluster->checker.all_up && has_fallbacks(&result.root))
        waiters_broken(cluster, waiter, "a fallback counts, although all owners are up");
    judge_content(cluster, waiter, &result.root, version);
    if (is_probe) {
        judge_probe(cluster, waiter, changed->via.boolean);
        return;
    }
    judge_end(cluster, waiter, changed->via.boolean);
    waiter->version = version;
}
