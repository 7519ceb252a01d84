/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's view of the cluster: what each node says of itself, and the ring. */
#include "proto/client/tool/cli/json.h"
#include "proto/client/tool/demo/demo.h"
#include "proto/msgpack/tree.h"

#include <stdio.h>

enum { STATUS_TIMEOUT_MS = 1000, WAIT_US = 60 * 1000 * 1000, PAUSE_MS = 100 };

/* What a node says, or NULL; the caller owns it. */
static json_t *ask(struct demo *demo, unsigned node, enum shoal_method method,
                   struct shoal_reply *ret_reply)
{
    const struct shoal_request request = {
        .method = method,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = STATUS_TIMEOUT_MS}};
    json_t *json;

    if (shoal_call(demo->one[node], &request, ret_reply))
        return NULL;
    if (!ret_reply->failed) {
        json = json_of_packed(ret_reply->result);
        if (method == SHOAL_STATUS)
            shoal_reply_fini(ret_reply);
        return json;
    }
    shoal_reply_fini(ret_reply);
    return NULL;
}

static bool all_alive(const json_t *status)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(status, "members"), i, member)
    {
        if (strcmp(json_get_string(member, "state"), "alive") != 0)
            return false;
    }
    return true;
}

/* How many nodes serve and see all others alive; `*ret_pending` are the copies that wait. */
static unsigned count_good(struct demo *demo, uint64_t *ret_pending)
{
    struct shoal_reply reply;
    unsigned good = 0;

    *ret_pending = 0;
    for (unsigned i = 0; i < DEMO_NODES; i++) {
        json_t *status = ask(demo, i, SHOAL_STATUS, &reply);

        if (!status)
            continue;
        good += strcmp(json_get_string(status, "state"), "serving") == 0 && all_alive(status);
        *ret_pending += (uint64_t)json_get_number(status, "hints_pending");
        json_decref(status);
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
        if (shoal_step(demo->all, PAUSE_MS)) /* nothing is under way: waits */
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
    uint64_t pending;

    return wait_for(demo, true, "waiting for fallbacks to hand over copies", &pending);
}

/* False: the minute since `begun_us` is over. */
static bool wait_a_moment(struct demo *demo, uint64_t begun_us, const char *failure)
{
    if (shoal_now_us() < begun_us + WAIT_US)
        return shoal_step(demo->all, PAUSE_MS) == 0;
    demo_broken(demo, DEMO_STUCK, "%s", failure);
    return false;
}

/* How far the node is behind, as this status shows it; NULL: it does not serve, or has no link. */
static const json_t *report_of(const struct demo *demo, const json_t *status, unsigned node)
{
    const json_t *member;
    size_t i;

    json_array_foreach(json_object_get(status, "members"), i, member)
    {
        const json_t *report = json_object_get(member, "repair");

        if (strcmp(json_get_string(member, "address"), demo->addresses[node]) == 0)
            return json_is_object(report) ? report : NULL;
    }
    return NULL;
}

bool demo_wait_zone(struct demo *demo, unsigned zone)
{
    const uint64_t begun_us = shoal_now_us();
    struct shoal_reply reply;
    bool ready;

    do {
        json_t *status = ask(demo, zone, SHOAL_STATUS, &reply);

        ready = report_of(demo, status, zone) && report_of(demo, status, zone + DEMO_ZONES);
        json_decref(status);
    } while (!ready && wait_a_moment(demo, begun_us, "the nodes of a zone do not find each other"));
    return ready;
}

bool demo_watch_refill(struct demo *demo, uint64_t begun_us)
{
    char line[DEMO_TEXT_SIZE] = "", shown[DEMO_TEXT_SIZE] = "";
    struct shoal_reply reply;

    do {
        json_t *status = ask(demo, DEMO_WIPED, SHOAL_STATUS, &reply);
        const json_t *report = report_of(demo, status, DEMO_WIPED);
        const long long keys = json_get_number(status, "keys");

        if (report) {
            (void)snprintf(line, sizeof(line), "%6lld keys  %4lld of %lld partitions behind", keys,
                           (long long)json_get_number(report, "behind"),
                           (long long)json_get_number(report, "partitions"));
        }
        if (strcmp(line, shown) != 0)
            printf("  %4.1f s  %s\n", (double)(shoal_now_us() - begun_us) / 1e6, line);
        memcpy(shown, line, sizeof(shown));
        if (report && !json_get_string(status, "catching_up")[0])
            demo->refilled_us = shoal_now_us() - begun_us;
        demo->refilled_keys = (uint64_t)keys;
        json_decref(status);
    } while (!demo->refilled_us && wait_a_moment(demo, begun_us, "the wiped node stays behind"));
    return demo->refilled_us > 0;
}

/* How many partitions each member owns, from the packed table. */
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

/* Node `number`, where the layout knows it. */
static void print_node(struct demo *demo, unsigned number, const json_t *members,
                       const unsigned *partitions)
{
    struct shoal_reply reply;
    const json_t *member;
    size_t i;

    json_array_foreach(members, i, member)
    {
        json_t *status;

        if (i >= DEMO_NODES ||
            strcmp(demo->addresses[number], json_get_string(member, "address")) != 0)
            continue;
        status = ask(demo, number, SHOAL_STATUS, &reply);
        printf("  %-8s %-5s %-10s %10u %10lld %10lld %8lld\n", json_get_string(member, "name"),
               json_get_string(member, "zone"),
               status ? json_get_string(status, "state") : "silent", partitions[i],
               (long long)json_get_number(status, "keys"),
               (long long)json_get_number(status, "log_bytes") / 1024,
               (long long)json_get_number(status, "hints_pending"));
        json_decref(status);
    }
}

void demo_print_ring(struct demo *demo)
{
    unsigned counts[DEMO_NODES];
    struct shoal_reply reply;
    json_t *layout = ask(demo, 0, SHOAL_LAYOUT, &reply);

    if (!layout)
        return;
    count_partitions(&reply, counts, DEMO_NODES);
    shoal_reply_fini(&reply);
    printf("\nThe ring: layout version %lld, %s, %lld partitions, %lld owners each\n",
           (long long)json_get_number(layout, "version"), json_get_string(layout, "digest"),
           (long long)json_get_number(layout, "partitions"),
           (long long)json_get_number(layout, "owner_count"));
    printf("  %-8s %-5s %-10s %10s %10s %10s %8s\n", "node", "zone", "state", "partitions", "keys",
           "log KiB", "pending");
    for (unsigned i = 0; i < DEMO_NODES; i++)
        print_node(demo, i, json_object_get(layout, "members"), counts);
    json_decref(layout);
}
