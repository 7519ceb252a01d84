/* SPDX-License-Identifier: Apache-2.0
 *
 * In the demo, a node loses its store and refills it; then each replica is read alone. */
#include "proto/tool/demo/demo.h"
#include "proto/tool/io/process.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAUSE_MS = 10 };

bool demo_run(struct demo *demo, const char *const *arguments)
{
    const int id = process_start(arguments);
    int code = -1;

    while (id >= 0 && !process_ended(id, &code)) {
        /* No request is under way, so this only sleeps. */
        if (shoal_step(demo->all, PAUSE_MS))
            break;
    }
    if (code)
        demo_broken(demo, DEMO_STUCK, "%s %s %s failed", arguments[0], arguments[1], arguments[2]);
    return code == 0;
}

/* Runs the cluster's script with this verb for a node, which is counted from 0. */
static bool run_script(struct demo *demo, const char *verb, unsigned node)
{
    const char number[] = {(char)('1' + node), '\0'};

    if (strcmp(verb, "kill") == 0)
        demo_count_repairs(demo, node);
    return demo_run(demo, (const char *[]){demo->script, verb, number, NULL});
}

static bool run_script_for_each(struct demo *demo, const char *verb, unsigned first,
                                unsigned stride)
{
    for (unsigned node = first; node < DEMO_NODES; node += stride) {
        if (!run_script(demo, verb, node))
            return false;
    }
    return true;
}

bool demo_wipe(struct demo *demo)
{
    uint64_t begun_us;

    printf("  -- node%d is killed, its store is removed, and it is started again\n",
           DEMO_WIPED + 1);
    if (!run_script(demo, "kill", DEMO_WIPED) || !run_script(demo, "wipe", DEMO_WIPED))
        return false;
    begun_us = shoal_now_us();
    return run_script(demo, "start", DEMO_WIPED) && demo_watch_refill(demo, begun_us);
}

/* Each zone has one replica of every key. While only one zone runs, no other replica can answer in
 * its place or repair it. */
bool demo_verify_replicas(struct demo *demo)
{
    uint64_t digests[DEMO_ZONES], pending;

    puts("  -- all nodes are killed");
    if (!run_script_for_each(demo, "kill", 0, 1))
        return false;
    for (unsigned zone = 0; zone < DEMO_ZONES; zone++) {
        printf("  -- only zone %c runs: node%u and node%u\n", 'a' + zone, zone + 1,
               zone + 1 + DEMO_ZONES);
        if (!run_script_for_each(demo, "start", zone, DEMO_ZONES) || !demo_wait_zone(demo, zone) ||
            !demo_verify_zone(demo, zone, &digests[zone]) || !demo_change_cart(demo, zone) ||
            !run_script_for_each(demo, "kill", zone, DEMO_ZONES))
            return false;
        printf("  digest of all its values: %016" PRIx64 "\n", digests[zone]);
        if (digests[zone] != digests[0])
            demo_broken(demo, DEMO_REPLICA, "zones a and %c have different values", 'a' + zone);
    }
    puts("  -- all nodes are started again");
    return run_script_for_each(demo, "start", 0, 1) && demo_wait_serving(demo, &pending);
}
