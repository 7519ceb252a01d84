/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's view of the cluster: what each node says of itself, and the ring. */
#include "proto/msgpack/tree.h"
#include "proto/tool/cli/json.h"
#include "proto/tool/demo/demo.h"

#include <stdio.h>

enum { STATUS_TIMEOUT_MS = 1000, WAIT_US = 60 * 1000 * 1000, PAUSE_MS = 100 };

/* Returns false if the node has not answered. The caller zeroes the reply first, and always frees
 * it with shoal_reply_fini. */
static bool ask(struct demo *demo, unsigned node, enum shoal_method method,
                struct shoal_reply *ret_reply)
{
    const struct shoal_request request = {
        .method = method,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = STATUS_TIMEOUT_MS}};

    return shoal_call(demo->one[node], &request, ret_reply) == 0 && !ret_reply->failed;
}

/* Returns the node's status, which the caller owns, or NULL if the node has not answered. */
static json_t *ask_status(struct demo *demo, unsigned node)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    return ask(demo, node, SHOAL_STATUS, &reply) ? json_of_packed(reply.result) : NULL;
}

static bool all_alive(const json_t *status)
{
    JSON_EACH (member, json_object_get(status, "members")) {
        if (!json_has_string(member, "state", "alive"))
            return false;
    }
    return true;
}

/* Counts the nodes that serve and see all others alive. `*ret_pending` gets the number of hints. */
static unsigned count_good(struct demo *demo, uint64_t *ret_pending)
{
    unsigned good = 0;

    *ret_pending = 0;
    for (unsigned i = 0; i < DEMO_NODES; i++) {
        json_auto_t *status = ask_status(demo, i);

        good += json_has_string(status, "state", "serving") && all_alive(status);
        *ret_pending += (uint64_t)json_get_number(status, "hints_pending");
    }
    return good;
}

static bool wait_for(struct demo *demo, bool drained, const char *what, uint64_t *ret_pending)
{
    const uint64_t end_us = shoal_now_us() + WAIT_US;
    unsigned good;

    do {
        good = count_good(demo, ret_pending);
        if (good == DEMO_NODES && (!drained || *ret_pending == 0))
            return true;
        /* No request is under way, so this only sleeps. */
        if (shoal_step(demo->all, PAUSE_MS))
            return false;
    } while (shoal_now_us() < end_us);
    demo_broken(demo, DEMO_STUCK, "%s: after %d s %u of %d nodes are well, %llu copies pending",
                what, WAIT_US / 1000000, good, DEMO_NODES, (unsigned long long)*ret_pending);
    return false;
}

bool demo_wait_serving(struct demo *demo, uint64_t *ret_pending)
{
    return wait_for(demo, false, "waiting for all nodes", ret_pending);
}

bool demo_wait_drained(struct demo *demo)
{
    long long delivered = 0;
    uint64_t pending;

    if (!wait_for(demo, true, "waiting for fallbacks to hand over copies", &pending))
        return false;
    for (unsigned node = 0; node < DEMO_NODES; node++) {
        json_auto_t *status = ask_status(demo, node);

        delivered += json_get_number(json_object_get(status, "counters"), "handed_off");
    }
    printf("  %lld hints have been delivered, and none is left\n", delivered);
    if (delivered == 0)
        demo_broken(demo, DEMO_CHOICE, "no fallback has delivered a hint");
    return true;
}

/* Pauses briefly. Once a minute has passed since `begun_us`, it reports `failure` and returns false
 * instead. */
static bool wait_a_moment(struct demo *demo, uint64_t begun_us, const char *failure)
{
    if (shoal_now_us() < begun_us + WAIT_US)
        return shoal_step(demo->all, PAUSE_MS) == 0;
    demo_broken(demo, DEMO_STUCK, "%s", failure);
    return false;
}

/* Returns the report in `status` on how far the node is behind. Returns NULL if the node does not
 * serve, or if the sender of the status has no link to it. */
static const json_t *report_of(const struct demo *demo, const json_t *status, unsigned node)
{
    JSON_EACH (member, json_object_get(status, "members")) {
        const json_t *report = json_object_get(member, "repair");

        if (json_has_string(member, "address", demo->addresses[node]))
            return json_is_object(report) ? report : NULL;
    }
    return NULL;
}

bool demo_wait_zone(struct demo *demo, unsigned zone)
{
    const uint64_t begun_us = shoal_now_us();
    bool ready;

    do {
        json_auto_t *status = ask_status(demo, zone);

        ready = report_of(demo, status, zone) && report_of(demo, status, zone + DEMO_ZONES);
    } while (!ready && wait_a_moment(demo, begun_us, "the nodes of a zone do not find each other"));
    return ready;
}

/* The wiped node can be refilled before the others have dialled it again. Until they have, they
 * refuse a write that needs all owners. */
static bool wait_linked_to_wiped(struct demo *demo, uint64_t begun_us)
{
    for (unsigned node = 0; node < DEMO_NODES;) {
        json_auto_t *status = ask_status(demo, node);

        if (report_of(demo, status, DEMO_WIPED))
            node++;
        else if (!wait_a_moment(demo, begun_us, "a node does not reach the wiped node"))
            return false;
    }
    return true;
}

bool demo_watch_refill(struct demo *demo, uint64_t begun_us)
{
    char line[DEMO_TEXT_SIZE] = "", shown[DEMO_TEXT_SIZE] = "";

    do {
        json_auto_t *status = ask_status(demo, DEMO_WIPED);
        const json_t *report = report_of(demo, status, DEMO_WIPED);
        const long long keys = json_get_number(status, "keys");

        if (report) {
            (void)snprintf(line, sizeof(line), "%6lld keys  %4lld of %lld partitions behind", keys,
                           json_get_number(report, "behind"),
                           json_get_number(report, "partitions"));
        }
        if (strcmp(line, shown) != 0)
            printf("  %4.1f s  %s\n", (double)(shoal_now_us() - begun_us) / 1e6, line);
        memcpy(shown, line, sizeof(shown));
        if (report && !json_get_string(status, "catching_up")[0])
            demo->refilled_us = shoal_now_us() - begun_us;
        demo->refilled_keys = (uint64_t)keys;
    } while (!demo->refilled_us && wait_a_moment(demo, begun_us, "the wiped node stays behind"));
    return demo->refilled_us > 0 && wait_linked_to_wiped(demo, begun_us);
}

void demo_count_repairs(struct demo *demo, unsigned node)
{
    json_auto_t *status = ask_status(demo, node);
    const json_t *counters = json_object_get(status, "counters");

    demo->hints_delivered += (uint64_t)json_get_number(counters, "handed_off");
    demo->read_repairs += (uint64_t)json_get_number(counters, "repairs");
    demo->records_fetched += (uint64_t)json_get_number(counters, "fetched");
}

/* Counts the partitions that each member owns, from the layout's packed table of owners. */
static void count_partitions(const struct shoal_reply *reply, unsigned *counts, unsigned size)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked;
    const msgpack_object *owners;
    struct bytes table;

    memset(counts, 0, size * sizeof(*counts));
    if (!unpack(&unpacked, bytes_of(reply->result.data, reply->result.size), &scan_answer))
        return;
    owners = unpack_find(&unpacked.root, "owners");
    if (!owners || !unpack_bytes(owners, &table))
        return;
    for (size_t i = 0; i + 1 < table.size; i += 2) {
        const unsigned member = (unsigned)(table.data[i] << 8 | table.data[i + 1]);

        if (member < size)
            counts[member]++;
    }
}

/* Prints the row of node `number`, if the layout has it. */
static void print_node(struct demo *demo, unsigned number, const json_t *members,
                       const unsigned *partitions)
{
    JSON_EACH (member, members) {
        json_auto_t *status = NULL;

        if (member_at >= DEMO_NODES || !json_has_string(member, "address", demo->addresses[number]))
            continue;
        status = ask_status(demo, number);
        printf("  %-8s %-5s %-10s %10u %10lld %10lld %8lld\n", json_get_string(member, "name"),
               json_get_string(member, "zone"),
               status ? json_get_string(status, "state") : "silent", partitions[member_at],
               json_get_number(status, "keys"), json_get_number(status, "log_bytes") / 1024,
               json_get_number(status, "hints_pending"));
    }
}

void demo_print_ring(struct demo *demo)
{
    unsigned counts[DEMO_NODES];
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *layout = NULL;

    if (!ask(demo, 0, SHOAL_LAYOUT, &reply))
        return;
    layout = json_of_packed(reply.result);
    count_partitions(&reply, counts, DEMO_NODES);
    printf("\nThe ring: layout version %lld, %s, %lld partitions, %lld owners each\n",
           json_get_number(layout, "version"), json_get_string(layout, "digest"),
           json_get_number(layout, "partitions"), json_get_number(layout, "owner_count"));
    printf("  %-8s %-5s %-10s %10s %10s %10s %8s\n", "node", "zone", "state", "partitions", "keys",
           "log KiB", "pending");
    for (unsigned i = 0; i < DEMO_NODES; i++)
        print_node(demo, i, json_object_get(layout, "members"), counts);
}
