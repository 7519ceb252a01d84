/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "tests/sim/world/cluster.h"

enum {
    FOLLOW_TIMEOUT_MS = 1000,
    FOLLOW_PAUSE_US = 60000,
    AWAY_US_MAX = 5000000,
    CATCH_UP_US = 20000000,
    EXPIRY_REPORTED_US = 13000000, /* An expiry may wait 10 s for that of a sibling. */
    LAST_PAUSE_US = 500000,
    LAST_TTL_MS = 1500,
    REGISTER_FOLLOWERS = 3, /* The others follow plain keys, which may have the same names. */
};

static uint64_t draw(struct sim_cluster *cluster, uint64_t limit)
{
    return prng_below(&cluster->followers.prng, limit);
}

/* Plans the next request. The answer to an earlier one no longer counts. */
static void ask_after(struct sim_cluster *cluster, struct sim_follower *follower, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us, CLUSTER_FOLLOWERS_KIND,
                 FOLLOWERS_ENDPOINT,
                 (uint64_t)(follower - cluster->followers.at) << 32 | ++follower->serial);
}

static void disconnect(struct sim_cluster *cluster, struct sim_follower *follower)
{
    if (follower->stream != 0)
        network_close(&cluster->network, follower->stream, FOLLOWERS_ENDPOINT);
    follower->stream = 0;
    buffer_clear(&follower->input);
}

/* It prefers its region, because a cursor is worth nothing in another. */
static void reconnect(struct sim_cluster *cluster, struct sim_follower *follower)
{
    const struct machine *machines = cluster->driver.machines;
    const unsigned site = machines[follower->node].site;
    const unsigned nodes =
        cluster->followers.ending ? cluster->driver.members : cluster->workload.targets;

    disconnect(cluster, follower);
    while (!cluster->options.scripted) {
        follower->node = driver_pick(&cluster->followers.prng, nodes);
        if (machines[follower->node].site == site || draw(cluster, 20) == 0)
            break;
    }
    follower->stream = driver_connect(&cluster->driver, FOLLOWERS_ENDPOINT, follower->node,
                                      (unsigned)draw(cluster, machines[follower->node].loops));
}

/* A register's get has half of the page's time, and may need other regions. */
static void ask_for_registers(struct sim_cluster *cluster, const struct sim_follower *follower,
                              struct rpc_options *options)
{
    options->set |= RPC_OPTION_REGISTERS;
    options->registers = true;
    options->timeout_ms = 2 * MAX(options->timeout_ms, cluster->workload.regions.timeout_ms_min);
    if (cluster->options.scripted)
        options->wait_ms = 0;
    if (follower->from_now && follower->cursor.size == 0)
        options->cursor = bytes_of_string("now");
}

static void send_follow(struct sim_cluster *cluster, struct sim_follower *follower)
{
    CLEANUP(buffer_fini) struct buffer message = {0};
    struct rpc_request request = {
        .method = RPC_FOLLOW,
        .bucket = follower->bucket,
        .options = {.set = RPC_OPTION_TIMEOUT_MS | RPC_OPTION_WAIT_MS | RPC_OPTION_PREFIX |
                           RPC_OPTION_CURSOR | RPC_OPTION_LIMIT | RPC_OPTION_RETURN_BODY,
                    .timeout_ms = FOLLOW_TIMEOUT_MS,
                    .wait_ms = cluster->followers.ending || draw(cluster, 3) == 0 ? 0 : 2000,
                    .prefix = follower->prefix,
                    .cursor = buffer_bytes(&follower->cursor),
                    .limit = follower->limit,
                    .return_body = true}};

    if (follower->register_count > 0)
        ask_for_registers(cluster, follower, &request.options);
    if (follower->stream == 0 || follower->waits || draw(cluster, 10) == 0)
        reconnect(cluster, follower);
    follower->waits = true;
    follower->sent_us = cluster->heap.now_us;
    follower_note_owners(cluster, follower);
    register_follower_ask(cluster, follower);
    ask_after(cluster, follower,
              (request.options.wait_ms + request.options.timeout_ms) * UINT64_C(1100));
    request.id = follower->serial;
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, follower->stream, FOLLOWERS_ENDPOINT, buffer_bytes(&message));
}

bool followers_ask(struct sim_cluster *cluster, unsigned node)
{
    struct sim_follower *follower = &cluster->followers.at[0];
    const uint64_t until_us = cluster->heap.now_us + CATCH_UP_US;
    uint32_t serial;

    if (follower->register_count == 0)
        register_follower_choose(cluster, follower);
    follower->limit = RPC_PAGE_KEYS_MAX;
    follower->node = node;
    disconnect(cluster, follower);
    send_follow(cluster, follower);
    for (serial = follower->serial; follower->serial == serial;)
        if (cluster->heap.now_us > until_us || !cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    return true;
}

void followers_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    struct sim_follower *follower = &cluster->followers.at[event->number >> 32];

    if ((uint32_t)event->number == follower->serial && cluster->followers.drawing)
        send_follow(cluster, follower);
}

static void take_follow_answer(struct sim_cluster *cluster, struct sim_follower *follower,
                               const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked page = {0};
    const bool leaves = follower->roams && !cluster->followers.ending && draw(cluster, 15) == 0;
    const bool crashes = follower->roams && draw(cluster, 8) == 0;

    follower->waits = response->failed; /* It then turns to another node. */
    cluster->followers.failures += response->failed;
    if (!response->failed && unpack_part(&page, response->result))
        follower_take_page(cluster, follower, &page.root, !crashes);
    else if (!response->failed || rpc_error_of(response->code) == RPC_BAD_REQUEST)
        follower_broken(cluster, follower, NULL, "a correct request gets no page");
    ask_after(cluster, follower, draw(cluster, leaves ? AWAY_US_MAX : FOLLOW_PAUSE_US));
}

static void take_bytes(struct sim_cluster *cluster, struct sim_follower *follower,
                       struct bytes bytes)
{
    struct rpc_response response;
    size_t size;

    buffer_append(&follower->input, bytes.data, bytes.size);
    if (message_size(buffer_bytes(&follower->input), &scan_answer, &size, NULL) != 0)
        return;
    if (rpc_response_decode(bytes_of(follower->input.data, size), &response) != 0)
        follower_broken(cluster, follower, NULL, "an answer is malformed");
    else if (response.id == follower->serial)
        take_follow_answer(cluster, follower, &response);
    buffer_consume(&follower->input, size);
}

void followers_network(struct sim_cluster *cluster, const struct network_event *event)
{
    for (unsigned i = 0; i < FOLLOWERS && event->kind != NETWORK_CONNECTED; i++) {
        struct sim_follower *follower = &cluster->followers.at[i];

        if (follower->stream == event->stream && event->kind == NETWORK_BYTES) {
            take_bytes(cluster, follower, event->bytes);
        } else if (follower->stream == event->stream) {
            disconnect(cluster, follower);
            ask_after(cluster, follower, FOLLOW_PAUSE_US);
        }
    }
}

static void choose_keys(struct sim_cluster *cluster, struct sim_follower *follower, unsigned sample)
{
    const struct store_key one = cluster_store_key(cluster, sample);

    follower->bucket = one.bucket;
    follower->prefix = bytes_of(one.key.data, draw(cluster, 2) * MIN(one.key.size, 2));
    for (unsigned key = 0; key < ALL_KEYS; key++) {
        const struct store_key at = cluster_store_key(cluster, key);

        if (bytes_equal(at.bucket, one.bucket) &&
            bytes_equal(follower->prefix,
                        bytes_of(at.key.data, MIN(at.key.size, follower->prefix.size)))) {
            assert(follower->key_count < FOLLOWED_KEYS_MAX);
            follower->keys[follower->key_count++].number = key;
        }
    }
}

static unsigned draw_sample(struct sim_cluster *cluster, unsigned follower)
{
    const unsigned first_plain = cluster->options.register_followers ? REGISTER_FOLLOWERS : 0;

    return (unsigned)(follower == first_plain && cluster->types_checker.enabled
                          ? FIRST_TYPED + draw(cluster, TYPES_KEYS)
                          : draw(cluster, LEDGER_KEYS));
}

void followers_start(struct sim_cluster *cluster)
{
    struct followers *followers = &cluster->followers;

    followers->prng.state = cluster->options.seed ^ UINT64_C(0x666f6c6c6f770000);
    followers->drawing = cluster->options.followers;
    for (unsigned i = 0; followers->drawing && i < FOLLOWERS; i++) {
        struct sim_follower *follower = &followers->at[i];

        if (cluster->options.register_followers && i < REGISTER_FOLLOWERS)
            register_follower_choose(cluster, follower);
        else
            choose_keys(cluster, follower, draw_sample(cluster, i));
        follower->node = driver_pick(&followers->prng, cluster->workload.targets);
        follower->roams = draw(cluster, 2) == 0;
        follower->limit = follower->roams ? 1 + (unsigned)draw(cluster, 4) : RPC_PAGE_KEYS_MAX;
        ask_after(cluster, follower, 0);
    }
}

bool followers_catch_up(struct sim_cluster *cluster, bool must)
{
    struct followers *followers = &cluster->followers;
    const uint64_t since_us = cluster->heap.now_us;

    if (!cluster->options.followers)
        return true;
    followers->drawing = followers->ending = true;
    for (unsigned i = 0; i < FOLLOWERS; i++)
        ask_after(cluster, &followers->at[i], 0);
    for (struct sim_follower *at = followers->at; at < followers->at + FOLLOWERS; at++) {
        while (at->compared_us <= since_us && cluster->heap.now_us < since_us + CATCH_UP_US)
            if (!cluster_run(cluster, cluster->heap.now_us + FOLLOW_PAUSE_US))
                return false;
        if (at->compared_us <= since_us && must)
            follower_broken(cluster, at, NULL, "a follower cannot catch up");
    }
    followers->drawing = false;
    return !cluster->checker.failed;
}

static uint64_t earliest_wall_ms(const struct sim_cluster *cluster)
{
    uint64_t wall_ms = cluster->followers.latest_wall_ms;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct node *node = driver_part_of(&cluster->driver.machines[i], 0)->node;

        if (node && node->env.phase == NODE_SERVING)
            wall_ms = MIN(wall_ms, node->env.wall_ms);
    }
    return wall_ms;
}

/* The workload soon replaces most values that would expire, so these are left alone. Some keys
 * expire as a whole, and others keep their older siblings. */
static bool put_expiring_values(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        struct workload_order order = {
            .node = driver_pick(&cluster->followers.prng, cluster->driver.members),
            .key = key,
            .request.method = RPC_PUT,
            .value_size = 20};
        struct rpc_options *options = &order.request.options;

        if (ledger_class(key) != KEY_LOOSE)
            continue;
        rpc_options_default(options);
        options->set |= RPC_OPTION_TTL_MS | RPC_OPTION_OVERWRITE;
        options->ttl_ms = LAST_TTL_MS;
        options->overwrite = draw(cluster, 2) == 0;
        if (!cluster_call(cluster, &order))
            return false;
    }
    return true;
}

static bool follow_for(struct sim_cluster *cluster, uint64_t us)
{
    for (const uint64_t until_us = cluster->heap.now_us + us; cluster->heap.now_us < until_us;) {
        if (!followers_catch_up(cluster, true) ||
            !cluster_run(cluster, cluster->heap.now_us + LAST_PAUSE_US))
            return false;
    }
    return true;
}

bool followers_end(struct sim_cluster *cluster)
{
    uint64_t wall_ms;

    if (!cluster->options.followers)
        return true;
    if (!followers_catch_up(cluster, true) || !put_expiring_values(cluster) ||
        (cluster->options.register_followers &&
         !register_followers_put_leases(cluster, LAST_TTL_MS)) ||
        !follow_for(cluster, LAST_TTL_MS * UINT64_C(1000) + LAST_PAUSE_US))
        return false;
    wall_ms = earliest_wall_ms(cluster);
    if (!follow_for(cluster, EXPIRY_REPORTED_US))
        return false;
    cluster->followers.reported_ms = wall_ms;
    return followers_catch_up(cluster, true) && register_checker_histories(cluster);
}

void followers_fini(struct followers *followers)
{
    for (struct sim_follower *at = followers->at; at < followers->at + FOLLOWERS; at++) {
        buffer_fini(&at->cursor);
        buffer_fini(&at->input);
        for (unsigned i = 0; i < at->key_count; i++) {
            buffer_fini(&at->keys[i].values);
            buffer_fini(&at->keys[i].gone);
        }
    }
}
