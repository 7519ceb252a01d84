/* SPDX-License-Identifier: Apache-2.0
 *
 * Divides the node's limits among its loops, at the start and after a reload. */
#include "node/io/log.h"
#include "node/io/start/setup.h"

#include <inttypes.h>
#include <sys/resource.h>

enum {
    DESCRIPTORS_RESERVED = 4096, /* for segments, links, files */
    DESCRIPTORS_WANTED = 1 << 20,
    UNSENT_BYTES_MIN = 32 << 20, /* room for two of the largest answers, and their copies */
};

/* Raises the limit of open files, and returns how many client connections may be open. *ret_fifth
 * is a fifth of the remaining descriptors. Unauthenticated connections at the node port, surplus
 * clients and segment files may each use that many. If one of them could take all descriptors, the
 * disk would seem to fail. */
static unsigned raise_descriptors(unsigned connections_max, unsigned *ret_fifth)
{
    struct rlimit limit;
    rlim_t room;

    *ret_fifth = DESCRIPTORS_RESERVED / 5;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return connections_max;
    limit.rlim_cur = MIN(limit.rlim_max, (rlim_t)DESCRIPTORS_WANTED);
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0 && getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return connections_max;
    room = limit.rlim_cur > 2 * DESCRIPTORS_RESERVED ? limit.rlim_cur - DESCRIPTORS_RESERVED
                                                     : limit.rlim_cur / 2;
    if (connections_max > room) {
        log_write(LOG_WARNING,
                  "connections-limited configured=%u allowed=%" PRIu64
                  " hint=\"raise the limit of open files (ulimit -n, LimitNOFILE)\"",
                  connections_max, (uint64_t)room);
    }
    connections_max = (unsigned)MIN((rlim_t)connections_max, room);
    *ret_fifth = (unsigned)(limit.rlim_cur - connections_max) / 5;
    return connections_max;
}

void setup_port_limits(struct setup *setup)
{
    struct node_config *node = &setup->node;
    unsigned fifth;

    node->connections_max = raise_descriptors(node->connections_max, &fifth);
    for (unsigned i = 0; i < node->loops; i++) {
        struct loop_options *loop = &setup->options.loops[i].loop;

        loop->descriptors_max = MAX(fifth / node->loops, 1U);
        loop->clients.connections_max = MAX(node->connections_max / node->loops, 1U);
        loop->clients.surplus_max = MIN(loop->descriptors_max, (unsigned)CLIENTS_SURPLUS_MAX);
        loop->clients.unsent_bytes_max =
            MAX(node->inflight_bytes_max / 2 / node->loops, (uint64_t)UNSENT_BYTES_MIN);
    }
}

void setup_share_limits(struct node_config *node)
{
    node->inflight_bytes_max /= node->loops;
    node->memory_max /= node->loops;
    node->store.memory_bytes /= node->loops;
    node->repair_bytes_per_second = (node->repair_bytes_per_second + node->loops - 1) / node->loops;
    node->wan_rate = (node->wan_rate + node->loops - 1) / node->loops;
    node->store.unsynced_bytes_max /= node->loops;
    node->chosen.inflight /= node->loops;
    node->chosen.unsynced /= node->loops;
    /* The result must not be 0, which the store would replace by its default. A limit of one byte
     * admits no hint. */
    node->store.hint_bytes_max = MAX(node->store.hint_bytes_max / node->loops, UINT64_C(1));
}
