/* SPDX-License-Identifier: Apache-2.0
 *
 * Divides the node's limits among its loops, at the start and after a reload. */
#include "node/io/disk/mapped_segment.h"
#include "node/io/log.h"
#include "node/io/start/setup.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/resource.h>

enum {
    DESCRIPTORS_RESERVED = 4096, /* for segments, links, files */
    DESCRIPTORS_WANTED = 1 << 20,
    UNSENT_BYTES_MIN = 32 << 20, /* room for two of the largest answers, and their copies */
    MAPPINGS_USUAL = 65530,      /* the default of vm.max_map_count */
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
    node->open_segments_max = fifth;
    for (unsigned i = 0; i < node->loops; i++) {
        struct loop_options *loop = &setup->options.loops[i].loop;

        loop->descriptors_max = MAX(fifth / node->loops, 1U);
        loop->clients.connections_max = MAX(node->connections_max / node->loops, 1U);
        loop->clients.surplus_max = MIN(loop->descriptors_max, (unsigned)CLIENTS_SURPLUS_MAX);
        loop->clients.unsent_bytes_max =
            MAX(inflight_share(node, INFLIGHT_UNSENT) / node->loops, (uint64_t)UNSENT_BYTES_MIN);
    }
}

/* Returns how many mappings the kernel allows a process. */
static uint64_t mappings_allowed(void)
{
    FILE *file = fopen("/proc/sys/vm/max_map_count", "re");
    char text[32];
    const bool known = file && fgets(text, sizeof(text), file);

    if (file)
        (void)fclose(file);
    return known ? strtoull(text, NULL, 10) : MAPPINGS_USUAL;
}

static uint64_t mappings_in_use(void)
{
    FILE *file = fopen("/proc/self/maps", "re");
    uint64_t lines = 0;

    if (!file)
        return 0;
    for (int next; (next = getc(file)) != EOF;)
        lines += next == '\n';
    (void)fclose(file);
    return lines;
}

/* AT_RANDOM points into the first stack, which lies at the end of the address space. That end is as
 * low as 512 GiB with some kernels for arm64. */
static uint64_t address_space_bytes(void)
{
    struct rlimit limit;
    const uint64_t end = getauxval(AT_RANDOM);

    return getrlimit(RLIMIT_AS, &limit) < 0 ? end : MIN(end, (uint64_t)limit.rlim_cur);
}

/* The allocator needs mappings and addresses too, and the process ends if it gets none. */
void setup_limit_mappings(const struct node_config *node)
{
    const uint64_t allowed = mappings_allowed(), used = mappings_in_use();

    mapped_segment_limit(MIN((allowed - MIN(allowed, used)) / 2,
                             address_space_bytes() / 4 / node->store.segment_bytes));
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
