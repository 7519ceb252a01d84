/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients that take cuts. They dawdle between their requests, change nodes, and repeat a
 * request whose answer they have not got. They never compare sums, which world/backups.c does. */
#include "proto/wire/changes.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    TIMEOUT_MS = 1000,
    GRACE_US = 1020000,
    SHORT_REST_US = 8000,
    REST_US = 100000,
    LONG_REST_US = 2500000, /* enough for a purge, or a stage of a move */
    FAILURES_MAX = 8,
    ATTEMPTS_AT_END = 20,
};

static void broken(struct sim_cluster *cluster, const char *what)
{
    checker_broken(&cluster->checker, REGISTERS_PROMISE, -1, "cuts: %s", what);
}

static struct bytes name_of(const struct sim_cluster *cluster, unsigned key)
{
    return cluster->register_checker.keys[key].at.key;
}

/* --- requests --- */

static void plan(struct sim_cluster *cluster, struct cut_client *client, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us,
                 CLUSTER_REGISTERS_KIND + REGISTERS_CUTS, REGISTERS_ENDPOINT,
                 (uint64_t)(client - cluster->cuts.clients) << 32 | ++client->turn);
}

static void rest(struct sim_cluster *cluster, struct cut_client *client)
{
    struct prng *prng = &cluster->cuts.prng;
    uint64_t longest_us = SHORT_REST_US;

    if (client->stage == TAKES_PASS && cluster->registers.drawing && prng_chance(prng, 200000))
        longest_us = prng_chance(prng, 50000) ? LONG_REST_US : REST_US;
    client->waits = false;
    plan(cluster, client, client->rest_us + prng_below(prng, longest_us));
    client->rest_us = 0;
}

static void hang_up(struct sim_cluster *cluster, struct cut_client *client)
{
    if (client->stream != 0)
        network_close(&cluster->network, client->stream, REGISTERS_ENDPOINT);
    client->stream = 0;
    buffer_clear(&client->input);
}

static uint32_t timeout_ms(const struct sim_cluster *cluster)
{
    return MAX(TIMEOUT_MS, cluster->workload.regions.timeout_ms_min);
}

static void send_request(struct sim_cluster *cluster, struct cut_client *client,
                         struct rpc_request request)
{
    struct prng *prng = &cluster->cuts.prng;
    CLEANUP(buffer_fini) struct buffer message = {0};

    if (client->stream == 0 || prng_chance(prng, 250000)) {
        const unsigned node = driver_pick(prng, cluster->workload.targets);

        hang_up(cluster, client);
        client->stream =
            driver_connect(&cluster->driver, REGISTERS_ENDPOINT, node,
                           (unsigned)prng_below(prng, cluster->driver.machines[node].loops));
    }
    request.options.set |= RPC_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = timeout_ms(cluster);
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, client->stream, REGISTERS_ENDPOINT, buffer_bytes(&message));
    client->waits = true;
    plan(cluster, client, timeout_ms(cluster) * UINT64_C(1000) + GRACE_US);
}

static void send_step(struct sim_cluster *cluster, struct cut_client *client, enum cut_step step)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    CLEANUP(buffer_fini) struct buffer names = {0};

    for (unsigned key = 0; key < REGISTER_KEYS && step == CUT_FINISH; key++) {
        if (client->named >> key & 1)
            cut_names_append(&names, name_of(cluster, key));
    }
    cut_request_pack(
        &client->bucket, client->bucket.size > 0,
        &(struct cut_parameter){step, buffer_bytes(&client->cursor), buffer_bytes(&names)},
        &packed);
    client->reads = REGISTER_KEYS;
    send_request(cluster, client,
                 (struct rpc_request){.method = RPC_CUT, .value = buffer_bytes(&packed)});
}

static void read_register(struct sim_cluster *cluster, struct cut_client *client, unsigned key)
{
    const uint64_t position = cluster->register_checker.keys[key].at.position;
    CLEANUP(buffer_fini) struct buffer range = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};

    changes_range_append(&range, (struct changes_range){position, position});
    pack_array(&packed, 5);
    pack_array(&packed, 0);
    pack_bin(&packed, buffer_bytes(&range));
    pack_bin(&packed, bytes_of(NULL, 0));
    pack_bool(&packed, true);
    pack_uint(&packed, GROUPED_BUCKETS_MAX);
    client->reads = key;
    send_request(cluster, client,
                 (struct rpc_request){.method = RPC_CHANGES,
                                      .value = buffer_bytes(&packed),
                                      .options = {.set = RPC_OPTION_CONSISTENCY,
                                                  .consistency = CONSISTENCY_QUORUM}});
}

static void begin_backup(struct sim_cluster *cluster, struct cut_client *client)
{
    const unsigned drawn = (unsigned)prng_below(&cluster->cuts.prng, 2 * REGISTER_KEYS);

    client->stage = TAKES_CUT;
    client->bucket =
        drawn < REGISTER_KEYS ? ledger_bucket(register_names[drawn]) : bytes_of(NULL, 0);
    client->backup = (struct sim_backup){.begun_us = cluster->heap.now_us};
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (client->bucket.size == 0 ||
            bytes_equal(client->bucket, ledger_bucket(register_names[key])))
            client->backup.keys |= 1U << key;
    }
    client->unread = client->backup.keys;
    client->open = client->named = client->failures = 0;
    buffer_clear(&client->cursor);
    buffer_clear(&client->formers);
    former_homes_fini(&client->homes);
    send_step(cluster, client, CUT_BEGIN);
}

static void go_on(struct sim_cluster *cluster, struct cut_client *client)
{
    struct prng *prng = &cluster->cuts.prng;

    if (client->stage == TAKES_NONE && cluster->registers.drawing &&
        (client != &cluster->cuts.clients[CUT_CLIENTS - 1] ||
         cluster->cuts.commit_us + SHORT_REST_US / 8 >= cluster->heap.now_us))
        begin_backup(cluster, client);
    else if (client->stage == TAKES_PASS && prng_chance(prng, 700000))
        read_register(cluster, client, driver_pick(prng, client->unread));
    else if (client->stage == TAKES_PASS)
        send_step(cluster, client, CUT_FETCH);
    else if (client->stage == TAKES_REST || client->stage == TAKES_NAMED)
        send_step(cluster, client, CUT_FINISH);
    else if (client->stage == TAKES_LEAVE)
        send_step(cluster, client, CUT_END);
}

static void lose_cut(struct sim_cluster *cluster, struct cut_client *client)
{
    cluster->cuts.lost++;
    client->stage = TAKES_LEAVE;
}

static void note_failure(struct sim_cluster *cluster, struct cut_client *client)
{
    if (client->stage == TAKES_CUT || client->stage == TAKES_LEAVE)
        client->stage = TAKES_NONE;
    else if (++client->failures == FAILURES_MAX)
        lose_cut(cluster, client);
}

/* --- former states --- */

/* Returns how many owners have reported the register. */
static unsigned choose(const struct cut_client *client, struct bytes name, struct former *ret_best)
{
    struct former_choice choice = {0};
    struct former former;

    for (struct reader reader = {.rest = buffer_bytes(&client->formers)};
         former_next(&reader, &former);) {
        if (bytes_equal(former.name, name) && former_choice_add(&choice, &client->homes, &former))
            *ret_best = former;
    }
    return choice.has_best ? choice.count : 0;
}

static void find_open(struct sim_cluster *cluster, struct cut_client *client)
{
    former_homes_close(&client->homes);
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        struct former best;
        const unsigned count = choose(client, name_of(cluster, key), &best);

        client->open |= (unsigned)(count > 0) << key;
        client->named |= (client->open >> key & (count < client->enough)) << key;
    }
    cluster->cuts.named += client->named != 0;
}

static void end_backup(struct sim_cluster *cluster, struct cut_client *client)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        struct saved_register *saved = &client->backup.saved[key];
        struct former best = {0};
        struct former_state state;

        if (!(client->open >> key & 1))
            continue;
        if (choose(client, name_of(cluster, key), &best) == 0) {
            broken(cluster, "no owner has reported a register that was asked for by name");
            return;
        }
        if (former_lacks_home(&best, &client->homes)) {
            broken(cluster, "no owner has reported the home of a pending change");
            return;
        }
        state = former_outcome(&best, &client->homes);
        *saved = (struct saved_register){.has_value = state.has_value, .version = state.version};
        if (state.has_value && !history_value_decode(state.value, &saved->value))
            broken(cluster, "a former state has a value that nobody wrote");
        cluster->cuts.committed += state.version != best.state.version;
    }
    cluster->cuts.patched += client->open != 0;
    cut_checker_judge(cluster, &client->backup);
    client->stage = TAKES_LEAVE;
}

static void take_formers(struct sim_cluster *cluster, struct cut_client *client,
                         struct bytes formers)
{
    struct former former;

    for (struct reader reader = {.rest = formers}; former_next(&reader, &former);) {
        bool is_chosen = former.name.size == 0 && former.state.version == 0;

        for (unsigned key = 0; key < REGISTER_KEYS; key++)
            is_chosen |=
                client->backup.keys >> key & 1 && bytes_equal(former.name, name_of(cluster, key));
        if (!is_chosen)
            broken(cluster, "a backup learns of a bucket that it has not chosen");
        former_homes_take(&client->homes, &former);
    }
    buffer_append(&client->formers, formers.data, formers.size);
}

/* --- answers --- */

static void take_step(struct sim_cluster *cluster, struct cut_client *client,
                      const struct cut_answer *answer)
{
    if (cluster->options.log) {
        printf("%11.6f cut client %d, stage %d: state %d, %zu bytes of former states\n",
               (double)cluster->heap.now_us / 1e6, (int)(client - cluster->cuts.clients),
               (int)client->stage, (int)answer->state, answer->formers.size);
    }
    if (client->stage == TAKES_LEAVE || (client->stage == TAKES_CUT && answer->state != CUT_KEPT)) {
        client->rest_us = prng_chance(&cluster->cuts.prng, 900000) ? 1000 * answer->rest_ms : 0;
        client->stage = TAKES_NONE;
        return;
    }
    buffer_clear(&client->cursor);
    buffer_append(&client->cursor, answer->cursor.data, answer->cursor.size);
    take_formers(cluster, client, answer->formers);
    if (client->stage == TAKES_CUT) {
        client->backup.made_us = cluster->heap.now_us;
        client->layout = answer->layout;
        client->enough = answer->enough;
        client->stage = TAKES_PASS;
    } else if (answer->state == CUT_LOST) {
        lose_cut(cluster, client);
    } else if (answer->state == CUT_UNREACHED) {
        note_failure(cluster, client);
    } else if (answer->state == CUT_COMPLETE && client->stage == TAKES_REST) {
        find_open(cluster, client);
        client->stage = TAKES_NAMED;
        if (client->named == 0)
            end_backup(cluster, client);
    } else if (answer->state == CUT_COMPLETE) {
        end_backup(cluster, client);
    }
}

static bool read_entry(struct bytes packed, struct saved_register *saved)
{
    CLEANUP(unpacked_fini) struct unpacked entry = {0};
    const msgpack_object *values =
        unpack_part(&entry, packed) ? unpack_find(&entry.root, "values") : NULL;
    struct bytes value;

    if (!values || values->via.array.size != 1)
        return false;
    saved->has_value = unpack_bytes(unpack_find(values->via.array.ptr, "value"), &value);
    return unpack_uint(unpack_find(values->via.array.ptr, "version"), UINT64_MAX,
                       &saved->version) &&
           (!saved->has_value || history_value_decode(value, &saved->value));
}

static void take_records(struct sim_cluster *cluster, struct cut_client *client,
                         const msgpack_object *result)
{
    struct changes_record record = {0};
    struct bytes records;
    uint64_t layout;

    if (!unpack_uint(unpack_find(result, "layout"), UINT64_MAX, &layout) ||
        !unpack_bytes(unpack_find(result, "records"), &records)) {
        broken(cluster, "an answer of `changes` is malformed");
        return;
    }
    if (layout != client->layout) {
        lose_cut(cluster, client);
        return;
    }
    if (unpack_find(result, "incomplete") ||
        (changes_record_next(&(struct reader){.rest = records}, &record) &&
         record.flags & CHANGES_DAMAGED)) {
        note_failure(cluster, client);
        return;
    }
    if (record.flags & CHANGES_UNSETTLED)
        client->open |= 1U << client->reads;
    else if (record.entry.size > 0 &&
             !read_entry(record.entry, &client->backup.saved[client->reads]))
        broken(cluster, "an entry of `changes` is malformed");
    client->unread &= ~(1U << client->reads);
    if (client->unread == 0)
        client->stage = TAKES_REST;
}

static void take_answer(struct sim_cluster *cluster, struct cut_client *client)
{
    CLEANUP(unpacked_fini) struct unpacked result = {0};
    struct rpc_response response;
    struct cut_answer answer;

    if (rpc_response_decode(buffer_bytes(&client->input), &response) != 0 || response.failed ||
        (cluster->registers.drawing && prng_chance(&cluster->cuts.prng, 20000)))
        note_failure(cluster, client);
    else if (client->reads < REGISTER_KEYS && unpack_part(&result, response.result))
        take_records(cluster, client, &result.root);
    else if (client->reads == REGISTER_KEYS && cut_answer_decode(response.result, &answer))
        take_step(cluster, client, &answer);
    else
        broken(cluster, "an answer is malformed");
    buffer_clear(&client->input);
}

static void give_up_request(struct sim_cluster *cluster, struct cut_client *client)
{
    hang_up(cluster, client);
    if (!client->waits)
        return;
    note_failure(cluster, client);
    rest(cluster, client);
}

bool sim_cuts_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct cut_client *client = cluster->cuts.clients;
    size_t size;

    while (client->stream != event->stream) {
        if (++client == cluster->cuts.clients + CUT_CLIENTS)
            return false;
    }
    if (event->kind != NETWORK_BYTES) {
        give_up_request(cluster, client);
        return true;
    }
    buffer_append(&client->input, event->bytes.data, event->bytes.size);
    if (message_size(buffer_bytes(&client->input), &scan_answer, &size, NULL) == 0) {
        take_answer(cluster, client);
        rest(cluster, client);
    }
    return true;
}

void sim_cuts_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    struct cut_client *client = &cluster->cuts.clients[event->number >> 32];

    if ((uint32_t)event->number != client->turn)
        return;
    if (client->waits)
        give_up_request(cluster, client);
    else
        go_on(cluster, client);
}

/* --- the run --- */

void sim_cuts_init(struct sim_cluster *cluster)
{
    static const uint32_t reported_max[] = {1, 2, 64};
    struct sim_cuts *cuts = &cluster->cuts;

    if (!cluster->options.cuts)
        return;
    cuts->prng.state = cluster->options.seed * 37 + 11;
    cluster->driver.config.cut_reported_max =
        reported_max[prng_below(&cuts->prng, ARRAY_SIZE(reported_max))];
    for (unsigned key = 0; key < REGISTER_KEYS; key++)
        cut_checker_stored(cluster, key, &(struct register_record){0});
}

void sim_cuts_start(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < CUT_CLIENTS && cluster->options.cuts; i++) {
        if (cluster->cuts.clients[i].stage == TAKES_NONE)
            rest(cluster, &cluster->cuts.clients[i]);
    }
}

void sim_cuts_notice_commit(struct sim_cluster *cluster)
{
    struct cut_client *client = &cluster->cuts.clients[CUT_CLIENTS - 1];

    cluster->cuts.commit_us = cluster->heap.now_us;
    if (client->stage == TAKES_NONE && prng_chance(&cluster->cuts.prng, 500000))
        plan(cluster, client, 0);
}

static bool are_idle(const struct sim_cuts *cuts)
{
    for (unsigned i = 0; i < CUT_CLIENTS; i++) {
        if (cuts->clients[i].stage != TAKES_NONE)
            return false;
    }
    return true;
}

static bool await_idle(struct sim_cluster *cluster)
{
    while (!are_idle(&cluster->cuts)) {
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    }
    return true;
}

bool sim_cuts_end(struct sim_cluster *cluster)
{
    struct cut_client *client = cluster->cuts.clients;

    for (unsigned attempt = 0; cluster->options.cuts; attempt++) {
        const unsigned lost = cluster->cuts.lost;

        if (attempt == ATTEMPTS_AT_END)
            broken(cluster, "a quiet cluster gives no cut");
        if (!await_idle(cluster) || !cluster_run(cluster, cluster->heap.now_us + attempt * REST_US))
            return false;
        begin_backup(cluster, client);
        if (!await_idle(cluster))
            return false;
        if (client->unread == 0 && cluster->cuts.lost == lost)
            break;
    }
    return true;
}

void sim_cuts_fini(struct sim_cuts *cuts)
{
    for (struct cut_client *client = cuts->clients; client < cuts->clients + CUT_CLIENTS;
         client++) {
        buffer_fini(&client->cursor);
        buffer_fini(&client->formers);
        buffer_fini(&client->input);
        former_homes_fini(&client->homes);
    }
    cut_checker_fini(cuts);
}
