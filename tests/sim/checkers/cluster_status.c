/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes say of themselves and of each other when all is quiet. */
#include "proto/base/bits.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/world/cluster.h"

enum { SECOND_US = 1000000, ROUNDS_MAX = 16 }; /* 20 s in all */

static bool is_text(const msgpack_object *map, const char *key, const char *text)
{
    const msgpack_object *found = unpack_find(map, key);
    struct bytes bytes;

    return found && unpack_bytes(found, &bytes) && bytes_equal(bytes, bytes_of_string(text));
}

static bool is_number(const msgpack_object *map, const char *key, uint64_t number)
{
    const msgpack_object *found = unpack_find(map, key);
    uint64_t value;

    return found && unpack_uint(found, UINT64_MAX, &value) && value == number;
}

static bool is_true(const msgpack_object *map, const char *key)
{
    const msgpack_object *found = unpack_find(map, key);

    return found && found->type == MSGPACK_OBJECT_BOOLEAN && found->via.boolean;
}

/* When the faults have ended, a member may be unfit only because it lacks room or has a slow disk.
 */
static bool is_unfit_for_no_reason(const msgpack_object *member)
{
    const msgpack_object *reasons = unpack_find(member, "unfit");

    for (uint32_t i = 0; reasons && i < reasons->via.array.size; i++) {
        struct bytes word;

        if (!unpack_bytes(&reasons->via.array.ptr[i], &word) ||
            bytes_equal(word, bytes_of_string("cut_off")) ||
            bytes_equal(word, bytes_of_string("broken_link")))
            return true;
    }
    return !reasons;
}

/* All members are known and believed alive, by gossip and on the data path. A disk that had
 * failed must have recovered without an operator. */
static bool check_members(const struct sim_cluster *cluster, const msgpack_object *status)
{
    const msgpack_object *members = unpack_find(status, "members");
    int alive = 0;

    if (!members || members->type != MSGPACK_OBJECT_ARRAY ||
        members->via.array.size > cluster->driver.nodes)
        return false;
    for (uint32_t i = 0; i < members->via.array.size; i++) {
        const msgpack_object *member = &members->via.array.ptr[i];

        alive += is_text(member, "state", "alive") && !is_true(member, "routed_around") &&
                 !is_true(member, "udp_blocked") && !is_text(member, "disk", "failed") &&
                 !is_unfit_for_no_reason(member);
    }
    return alive == (int)BITS_COUNT(cluster->driver.members);
}

/* False: not all believe each other alive, or something is still under way. */
static bool check_status(struct sim_cluster *cluster, unsigned node, bool last)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct bytes bytes = buffer_bytes(&cluster->workload.clients[0].status);
    const msgpack_object *why;
    bool alive, idle;

    if (!unpack(&unpacked, bytes, &scan_answer)) {
        checker_broken(&cluster->checker, 14, -1, "node %u does not tell its status", node);
        return true;
    }
    why = unpack_find(&unpacked.root, "catching_up");
    if (why && why->type != MSGPACK_OBJECT_NIL)
        checker_broken(&cluster->checker, 6, -1, "node %u says that it is catching up", node);
    alive = check_members(cluster, &unpacked.root);
    idle =
        is_number(&unpacked.root, "requests", 0) && is_number(&unpacked.root, "inflight_bytes", 0);
    if (last && !alive)
        checker_broken(&cluster->checker, 11, -1, "node %u does not believe that all are alive",
                       node);
    if (last && !idle)
        checker_broken(&cluster->checker, 13, -1, "node %u still has requests under way", node);
    return alive && idle;
}

bool cluster_ask(struct sim_cluster *cluster)
{
    bool well = false;

    for (unsigned round = 1; !well && round <= ROUNDS_MAX; round++) {
        well = true;
        for (unsigned i = 0; i < cluster->driver.nodes; i++) {
            if (!driver_is_member(&cluster->driver, i))
                continue;
            workload_ask(&cluster->workload, 0, i, RPC_STATUS);
            if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US / 4))
                return false;
            well &= check_status(cluster, i, round == ROUNDS_MAX);
        }
    }
    return !cluster->checker.failed;
}
