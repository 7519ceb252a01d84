/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    PROMISE = 21,
    SECOND_US = 1000000,
    BEAT_US = 5000,
    POLL_US = 100000,
    TIMEOUT_MS = 5000,
    STEADY_PERCENT = 50,
    WINDOW_US = 4 * SECOND_US,
    RECOVERY_US = 10 * SECOND_US,
    KEY_SIZE = 8,
};

static const char bucket[] = "overload";

static unsigned count_writes(const struct sim_overload *overload)
{
    return (unsigned)(overload->writes.size / sizeof(struct overload_write));
}

static struct overload_write *write_at(const struct sim_overload *overload, unsigned index)
{
    assert(index < count_writes(overload));
    return (struct overload_write *)overload->writes.data + index;
}

bool overload_has_key(const struct store_key *at)
{
    return bytes_equal(at->bucket, bytes_of_string(bucket));
}

void overload_fini(struct sim_overload *overload)
{
    buffer_fini(&overload->writes);
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        buffer_fini(&overload->at[i].input);
}

/* --- the users ------------------------------------------------------------------------------ */

static void send_write(struct sim_cluster *cluster, bool is_wide)
{
    struct sim_overload *overload = &cluster->regions.overload;
    const unsigned node = driver_pick(&cluster->regions.prng,
                                      cluster->driver.members & cluster->checker.sites.machines[0]);
    const struct overload_write write = {.is_wide = is_wide};
    CLEANUP(buffer_fini) struct buffer message = {0};
    uint8_t key[KEY_SIZE];
    struct rpc_request request = {
        .id = count_writes(overload),
        .method = RPC_PUT,
        .bucket = bytes_of_string(bucket),
        .key = bytes_of(key, sizeof(key)),
        .value = bytes_of(cluster->checker.ledger.padding, overload->value_size),
        .options = {.set = RPC_OPTION_W | RPC_OPTION_TIMEOUT_MS,
                    .w = is_wide ? RPC_QUORUM_EACH : RPC_QUORUM_LOCAL,
                    .timeout_ms = TIMEOUT_MS}};

    bytes_store64(key, request.id);
    buffer_append(&overload->writes, &write, sizeof(write));
    if (overload->at[node].stream == 0)
        overload->at[node].stream = driver_connect(&cluster->driver, OVERLOAD_ENDPOINT, node, 0);
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, overload->at[node].stream, OVERLOAD_ENDPOINT,
                  buffer_bytes(&message));
}

static void send_due(struct sim_cluster *cluster, struct overload_flow *flow)
{
    const struct sim_overload *overload = &cluster->regions.overload;

    flow->due_bytes += overload->bytes_per_s * flow->percent / 100 * BEAT_US / SECOND_US;
    for (; flow->due_bytes >= overload->value_size; flow->due_bytes -= overload->value_size)
        send_write(cluster, flow == &overload->wide);
}

void overload_event(struct sim_cluster *cluster)
{
    struct sim_overload *overload = &cluster->regions.overload;

    send_due(cluster, &overload->wide);
    send_due(cluster, &overload->local);
    if (overload->wide.percent > 0)
        heap_push_at(&cluster->heap, cluster->heap.now_us + BEAT_US,
                     CLUSTER_REGIONS_KIND + REGIONS_WRITE, 0, 0);
}

static void take_answer(struct sim_cluster *cluster, struct bytes message)
{
    struct sim_overload *overload = &cluster->regions.overload;
    struct rpc_response response;

    if (rpc_response_decode(message, &response) != 0 || response.id >= count_writes(overload)) {
        checker_broken(&cluster->checker, 14, -1, "an answer is malformed");
        return;
    }
    overload->answered++;
    overload->succeeded += !response.failed;
    write_at(overload, response.id)->is_done = !response.failed;
    if (response.failed && !write_at(overload, response.id)->is_wide) {
        checker_broken(&cluster->checker, PROMISE, -1, "a local write fails: %.*s",
                       (int)response.message.size, response.message.data);
    }
    if (response.failed && cluster->options.log) {
        printf("%11.6f wide write %u fails: %.*s\n", (double)cluster->heap.now_us / 1e6,
               (unsigned)response.id, (int)response.message.size, response.message.data);
    }
}

void overload_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct buffer *input = &cluster->regions.overload.at[event->from].input;
    size_t size;

    if (event->kind == NETWORK_CLOSED || event->kind == NETWORK_BROKEN)
        checker_broken(&cluster->checker, 14, -1, "node %u closes a connection", event->from);
    if (event->kind != NETWORK_BYTES)
        return;
    buffer_append(input, event->bytes.data, event->bytes.size);
    while (input->size > 0 && message_size(buffer_bytes(input), &scan_answer, &size, NULL) == 0) {
        take_answer(cluster, bytes_of(input->data, size));
        buffer_consume(input, size);
    }
}

/* --- records -------------------------------------------------------------------------------- */

void overload_on_stored(struct sim_cluster *cluster, unsigned machine, const struct store_key *at)
{
    write_at(&cluster->regions.overload, (unsigned)bytes_load64(at->key.data))->sites |=
        (uint8_t)(1U << cluster->driver.machines[machine].site);
}

/* The bytes of the first writes that site 0 has, and another site lacks. */
static uint64_t missing_bytes(const struct sim_cluster *cluster, unsigned count)
{
    const struct sim_overload *overload = &cluster->regions.overload;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < count; i++) {
        const unsigned sites = write_at(overload, i)->sites;

        if (sites != 0 && sites != (1U << cluster->regions.founded) - 1)
            bytes += overload->value_size;
    }
    return bytes;
}

struct merkle_sum overload_read_disk(struct sim_cluster *cluster, unsigned machine,
                                     unsigned partition, struct inspection *inspection)
{
    const struct layout *layout = cluster->membership.epoch->from;
    const struct sim_overload *overload = &cluster->regions.overload;
    struct merkle_sum sum = {0};

    for (unsigned i = 0; i < count_writes(overload); i++) {
        CLEANUP(buffer_fini) struct buffer object = {0};
        uint8_t key[KEY_SIZE];
        struct store_key at = {.space = STORE_OWN,
                               .bucket = bytes_of_string(bucket),
                               .key = bytes_of(key, sizeof(key)),
                               .partition = partition};

        bytes_store64(key, i);
        at.position = ring_position(cluster->ring_seed, at.bucket, at.key);
        if (layout_partition(layout, at.position) != partition)
            continue;
        if (inspection_read(inspection, &at, &object) == 0) {
            merkle_sum_add(
                &sum, (struct merkle_sum){.hash = merkle_hash(at.position, buffer_bytes(&object)),
                                          .count = 1});
        } else if (write_at(overload, i)->is_done &&
                   membership_owners(cluster, layout, at.position) >> machine & 1) {
            checker_broken(&cluster->checker, 1, -1, "node %u lacks write %u of the overload",
                           machine, i);
        }
    }
    return sum;
}

/* --- the run -------------------------------------------------------------------------------- */

struct window { /* the writes that were sent in some seconds */
    unsigned first, end;
    uint64_t carried_bytes; /* by the line to site 1 */
};

static bool run_for(struct sim_cluster *cluster, uint64_t us)
{
    return cluster_run(cluster, cluster->heap.now_us + us);
}

static struct window run_window(struct sim_cluster *cluster)
{
    const struct network_line *line = &cluster->network.lines[0][1];
    const uint64_t carried_bytes = line->carried_bytes;
    const unsigned first = count_writes(&cluster->regions.overload);

    (void)run_for(cluster, WINDOW_US);
    return (struct window){first, count_writes(&cluster->regions.overload),
                           line->carried_bytes - carried_bytes};
}

static void check_successes(struct sim_cluster *cluster, struct window window, const char *when)
{
    unsigned done = 0;

    for (unsigned i = window.first; i < window.end; i++)
        done += write_at(&cluster->regions.overload, i)->is_done;
    if (done * 100 < (window.end - window.first) * 99) {
        checker_broken(&cluster->checker, PROMISE, -1, "%u of %u wide writes succeed %s", done,
                       window.end - window.first, when);
    }
}

/* Goodput counts by the time of the answer, because the first writes of a burst cross for seconds.
 */
static void check_goodput(struct sim_cluster *cluster)
{
    const struct sim_overload *overload = &cluster->regions.overload;
    const unsigned before = overload->succeeded;
    uint64_t bytes_per_s;

    (void)run_for(cluster, WINDOW_US);
    bytes_per_s = (overload->succeeded - before) * overload->value_size * SECOND_US / WINDOW_US;
    if (2 * bytes_per_s < overload->bytes_per_s) {
        checker_broken(&cluster->checker, PROMISE, -1,
                       "at three times the rate of the line, only %llu bytes a second succeed",
                       (unsigned long long)bytes_per_s);
    }
}

static void overload_lines(struct sim_cluster *cluster)
{
    struct sim_overload *overload = &cluster->regions.overload;
    const uint64_t us = (1 + prng_below(&cluster->regions.prng, 6)) * SECOND_US;

    for (unsigned site = 1; overload->kind == OVERLOAD_CUT && site < SITES_MAX; site++) {
        regions_cut(cluster, 0, site, cluster->heap.now_us + us);
        regions_cut(cluster, site, 0, cluster->heap.now_us + us);
    }
    overload->wide.percent = overload->kind == OVERLOAD_WIDE ? 300 : STEADY_PERCENT;
    overload->local.percent = overload->kind == OVERLOAD_LOCAL ? 200 : 0;
    if (run_for(cluster, us) && overload->kind == OVERLOAD_WIDE)
        check_goodput(cluster);
    overload->wide.percent = STEADY_PERCENT;
    overload->local.percent = 0;
}

/* Returns the first writes that must succeed again. */
static struct window recover(struct sim_cluster *cluster)
{
    const struct sim_overload *overload = &cluster->regions.overload;
    const unsigned count = count_writes(overload);
    const uint64_t gap_bytes = missing_bytes(cluster, count), since_us = cluster->heap.now_us;
    const uint64_t spare_per_s = overload->bytes_per_s * (100 - STEADY_PERCENT) / 100;
    const uint64_t until_us = since_us + RECOVERY_US + 2 * gap_bytes * SECOND_US / spare_per_s;
    struct window window;

    (void)run_for(cluster, RECOVERY_US);
    window = run_window(cluster);
    while (missing_bytes(cluster, count) > 0 && cluster->heap.now_us < until_us &&
           run_for(cluster, POLL_US)) {
    }
    if (missing_bytes(cluster, count) > 0) {
        checker_broken(&cluster->checker, PROMISE, -1,
                       "%.1f s after the overload, other regions still lack %llu of %llu bytes",
                       (double)(cluster->heap.now_us - since_us) / 1e6,
                       (unsigned long long)missing_bytes(cluster, count),
                       (unsigned long long)gap_bytes);
    }
    return window;
}

bool overload_run(struct sim_cluster *cluster)
{
    struct sim_overload *overload = &cluster->regions.overload;
    struct window before, after, last;

    overload->wide.percent = STEADY_PERCENT;
    overload_event(cluster);
    workload_start(&cluster->workload);
    registers_start(cluster);
    before = run_window(cluster);
    (void)run_for(cluster, 2 * SECOND_US); /* for their answers */
    overload_lines(cluster);
    after = recover(cluster);
    workload_stop(&cluster->workload); /* or their writes would count as repeats */
    registers_stop(cluster);
    (void)run_for(cluster, 2 * SECOND_US); /* for the last portions of repair */
    last = run_window(cluster);
    overload->wide.percent = 0;
    if (!run_for(cluster, TIMEOUT_MS * UINT64_C(1000) + SECOND_US))
        return false;
    if (overload->answered < count_writes(overload))
        checker_broken(&cluster->checker, 14, -1, "a write of the overload is not answered");
    check_successes(cluster, before, "before the overload");
    check_successes(cluster, after, "10 s after the overload");
    check_successes(cluster, last, "when no region lags any more");
    if (2 * last.carried_bytes > 3 * (last.end - last.first) * overload->value_size) {
        checker_broken(&cluster->checker, PROMISE, -1,
                       "after the overload, %llu bytes cross for %u writes of %zu bytes",
                       (unsigned long long)last.carried_bytes, last.end - last.first,
                       overload->value_size);
    }
    return !cluster->checker.failed;
}
