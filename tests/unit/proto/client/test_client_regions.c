/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine in a cluster of three regions: where it stays, when it fails over and returns,
 * and how long it waits for far nodes. */
#include "proto/client/lib/regions/regions.h"
#include "tests/unit/proto/client/client_rig.h"

enum { MS = 1000, EU = 0, US = 1, ASIA = 2, REGIONS = 3, ANSWERS_MAX = 64 };
enum health { SERVES, DOWN, SILENT, LEAVING, FAILS };

static const char *const region_names[REGIONS] = {"eu", "us", "asia"};
static const char *const addresses[REGIONS][2] = {
    {"eu:1", "eu:2"}, {"us:1", "us:2"}, {"asia:1", "asia:2"}};

struct world {
    struct fixture f;
    enum health health[REGIONS];
    uint64_t round_trip_us[REGIONS];
    uint64_t work_us;           /* of a request for a key */
    unsigned requests[REGIONS]; /* for keys, that have arrived */
    struct {
        uint64_t link, due_us;
        struct buffer bytes;
    } answers[ANSWERS_MAX];
};

static unsigned region_at(const char *address)
{
    return address[0] == 'e' ? EU : address[0] == 'u' ? US : ASIA;
}

static void pack_hello(const struct world *w, unsigned region, struct buffer *out)
{
    unsigned serving = 0;

    for (unsigned i = 0; i < REGIONS; i++)
        serving += w->health[i] != LEAVING;
    pack_map(out, 4);
    pack_entry_array(out, "methods", 1);
    pack_str(out, "register_commit");
    pack_entry_str(out, "cluster_id", own_cluster);
    pack_entry_str(out, "region", region_names[region]);
    pack_entry_array(out, "regions", serving);
    for (unsigned i = 0; i < REGIONS; i++) {
        if (w->health[i] != LEAVING)
            pack_str(out, region_names[i]);
    }
}

static void pack_layout(unsigned region, bool others, struct buffer *out)
{
    static const uint8_t seed[HASH_KEY_SIZE], owners[] = {0, 0, 0, 1};

    pack_map(out, 8U + others);
    pack_entry_uint(out, "version", 1);
    pack_entry_uint(out, "digest", 1001);
    pack_entry_bin(out, "seed", bytes_of(seed, sizeof(seed)));
    pack_entry_uint(out, "partitions", 1);
    pack_entry_uint(out, "owner_count", 2);
    pack_entry_bin(out, "owners", bytes_of(owners, sizeof(owners)));
    pack_entry_str(out, "region", region_names[region]);
    pack_entry_array(out, "members", 2);
    for (unsigned i = 0; i < 2; i++) {
        pack_map(out, 1);
        pack_entry_str(out, "address", addresses[region][i]);
    }
    if (others)
        pack_entry_map(out, "regions", REGIONS - 1);
    for (unsigned i = 1; others && i < REGIONS; i++) {
        pack_entry_array(out, region_names[(region + i) % REGIONS], 2);
        pack_str(out, addresses[(region + i) % REGIONS][0]);
        pack_str(out, addresses[(region + i) % REGIONS][1]);
    }
}

static void pack_answer(const struct world *w, unsigned region, const struct rpc_request *request,
                        struct buffer *out)
{
    struct rpc_details details = RPC_MAY_APPLY(false);

    if (request->bucket.size && w->health[region] >= LEAVING) {
        details.region = w->health[region] == FAILS ? "asia" : NULL;
        rpc_error_encode(out, request->id, details.region ? RPC_UNAVAILABLE : RPC_NOT_READY, "no",
                         &details);
        return;
    }
    rpc_answer_begin(out, request->id);
    if (request->method == RPC_HELLO) {
        pack_hello(w, region, out);
    } else if (request->method == RPC_LAYOUT) {
        pack_layout(region, request->options.regions, out);
    } else {
        pack_map(out, 4);
        pack_entry_array(out, "values", 0);
        pack_entry_uint(out, "version", 1);
        pack_entry_uint(out, "value", 1);
        pack_entry_map(out, "regions", 1);
        pack_entry_map(out, "asia", 1);
        pack_entry_uint(out, "owners", 2);
    }
}

static void take_request(struct world *w, const struct rpc_request *request)
{
    const uint64_t link = w->f.heard.link;
    const unsigned region = region_at(client_address(&w->f.client, link));
    unsigned at = 0;

    w->requests[region] += request->bucket.size > 0;
    if (w->health[region] == DOWN)
        step(&w->f, CLIENT_CLOSED, link, bytes_of(NULL, 0));
    if (w->health[region] == DOWN || w->health[region] == SILENT)
        return;
    while (w->answers[at].link)
        assert_true(++at < ANSWERS_MAX);
    w->answers[at].link = link;
    w->answers[at].due_us =
        w->f.now_us + w->round_trip_us[region] + (request->bucket.size ? w->work_us : 0);
    pack_answer(w, region, request, &w->answers[at].bytes);
}

/* The nodes do their part, for 5 ms. */
static void play(struct world *w)
{
    const struct rpc_request *request;
    uint64_t link;

    while ((link = effect_of(&w->f, CLIENT_DIAL))) {
        const char *address = client_address(&w->f.client, link);

        if (address)
            step(&w->f, w->health[region_at(address)] == DOWN ? CLIENT_CLOSED : CLIENT_CONNECTED,
                 link, bytes_of(NULL, 0));
    }
    while ((request = hear(&w->f)))
        take_request(w, request);
    for (unsigned i = 0; i < ANSWERS_MAX; i++) {
        if (w->answers[i].link && w->answers[i].due_us <= w->f.now_us) {
            answer_bytes(&w->f, w->answers[i].link, &w->answers[i].bytes);
            buffer_fini(&w->answers[i].bytes);
            w->answers[i].link = 0;
        }
    }
    while (effect_of(&w->f, CLIENT_HANG_UP))
        continue;
    wait_us(&w->f, 5 * (uint64_t)MS);
}

static void open_world(struct world *w, const char *first, const char *second, const char *region,
                       const char *failover)
{
    const char *const nodes[] = {first, second};
    const struct client_config config = {.nodes = nodes,
                                         .node_count = second ? 2 : 1,
                                         .lanes = 1,
                                         .routing = true,
                                         .epoch_us = epoch_us};

    *w = (struct world){.f.now_us = SECOND};
    assert_int_equal(hash_start(), 0);
    assert_int_equal(client_init(&w->f.client, &config), 0);
    assert_int_equal(regions_set(&w->f.client, region, failover), 0);
}

static void close_world(struct world *w)
{
    for (unsigned i = 0; i < ANSWERS_MAX; i++)
        buffer_fini(&w->answers[i].bytes);
    finish(&w->f);
}

static struct shoal_reply await(struct world *w, uint64_t id)
{
    struct shoal_reply reply;

    while (!client_take(&w->f.client, id, &reply))
        play(w);
    return reply;
}

/* Makes a get, which must succeed in this region. Returns how long it took. */
static uint64_t get_from(struct world *w, unsigned region)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = await(w, submit(&w->f, SHOAL_GET, "k"));

    assert_string_equal(reply.message, "");
    assert_int_equal(region_at(reply.node), region);
    return reply.latency_us;
}

static void get_fails(struct world *w, const char *code, const char *part)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = await(w, submit(&w->f, SHOAL_GET, "k"));

    assert_string_equal(reply.code, code);
    assert_non_null(strstr(reply.message, part));
}

static void keep_getting(struct world *w, unsigned region, unsigned seconds)
{
    for (const uint64_t end_us = w->f.now_us + (uint64_t)seconds * SECOND; w->f.now_us < end_us;) {
        assert_true(get_from(w, region) < REGIONS_LEAVE_US);
        for (unsigned i = 0; i < 20; i++)
            play(w);
    }
}

static void test_takes_the_region_of_the_first_listed_node_that_answers(void **)
{
    struct world w;

    open_world(&w, "us:1", "eu:1", "", "");
    w.round_trip_us[US] = 150 * (uint64_t)MS;
    keep_getting(&w, US, 2);
    assert_int_equal(w.requests[EU], 0);
    close_world(&w);

    for (enum health health = DOWN; health <= SILENT; health++) {
        open_world(&w, "us:1", "eu:1", "", "");
        w.health[US] = health;
        assert_in_range(get_from(&w, EU), 0, (health == DOWN ? 100 : 1100) * MS);
        close_world(&w);
    }
}

static void test_finds_its_region_through_another_and_stays_there(void **)
{
    struct world w;

    open_world(&w, "us:1", NULL, "eu", "");
    keep_getting(&w, EU, 1);
    w.health[EU] = DOWN;
    for (unsigned i = 0; i < 3; i++)
        get_fails(&w, "unreachable", "the last tried");
    assert_int_equal(w.requests[US] + w.requests[ASIA], 0);
    close_world(&w);
}

static void test_names_the_known_regions_for_a_mistyped_one(void **)
{
    struct world w;

    open_world(&w, "eu:1", NULL, "ue", "");
    get_fails(&w, "unreachable", "region 'ue' is unknown or does not serve; known: eu, us, asia");
    close_world(&w);

    open_world(&w, "eu:1", NULL, "", " us , aisa,");
    (void)get_from(&w, EU);
    assert_non_null(strstr(w.f.client.regions.problem, "'aisa'"));
    close_world(&w);
}

static void test_refuses_settings_that_do_not_fit(void **)
{
    struct fixture f;

    start(&f, 1, true);
    assert_int_equal(regions_set(&f.client, "eu,us", ""), SHOAL_E_REGION);
    assert_int_equal(regions_set(&f.client, "", "a,b,c,d,e,f"), SHOAL_E_REGION);
    assert_int_equal(regions_set(&f.client, "a-name-of-thirty-two-bytes-12345", ""),
                     SHOAL_E_REGION);
    (void)submit(&f, SHOAL_GET, "k");
    assert_int_equal(regions_set(&f.client, "eu", ""), SHOAL_E_REGION);
    finish(&f);
}

static void test_fails_over_after_two_seconds_without_a_node(void **)
{
    struct world w;

    for (enum health health = DOWN; health <= LEAVING; health++) {
        open_world(&w, "eu:1", NULL, "", "us,asia");
        keep_getting(&w, EU, 1);
        w.health[EU] = health;
        assert_in_range(get_from(&w, US), 2000 * MS, (health == SILENT ? 3700 : 2300) * MS);
        keep_getting(&w, US, 1);
        assert_string_equal(w.f.client.route.nodes[0].address, "us:1");
        w.health[US] = DOWN;
        assert_in_range(get_from(&w, ASIA), 2000 * MS, 2400 * MS);
        close_world(&w);
    }
}

static void test_does_not_fail_over_for_errors_or_short_outages(void **)
{
    struct world w;
    uint64_t id;

    open_world(&w, "eu:1", "us:1", "", "us");
    for (unsigned round = 0; round < 3; round++) {
        struct shoal_reply reply;

        keep_getting(&w, EU, 1);
        w.health[EU] = LEAVING;
        id = submit(&w.f, SHOAL_GET, "k");
        for (unsigned i = 0; i < 280; i++)
            play(&w);
        w.health[EU] = SERVES;
        reply = await(&w, id);
        assert_false(reply.failed);
        shoal_reply_fini(&reply);
    }
    w.health[EU] = FAILS;
    for (const uint64_t end_us = w.f.now_us + 5 * (uint64_t)SECOND; w.f.now_us < end_us;)
        get_fails(&w, "unavailable", "no");
    assert_int_equal(w.requests[US], 0);
    close_world(&w);
}

static void fail_over(struct world *w)
{
    open_world(w, "eu:1", NULL, "", "us");
    keep_getting(w, EU, 1);
    w->health[EU] = DOWN;
    (void)get_from(w, US);
}

static void test_returns_after_thirty_seconds_of_answers(void **)
{
    struct world w;

    fail_over(&w);
    w.health[EU] = LEAVING;
    keep_getting(&w, US, 40);
    w.health[EU] = SERVES;
    keep_getting(&w, US, 20);
    w.health[EU] = DOWN;
    keep_getting(&w, US, 5);
    w.health[EU] = SERVES;
    keep_getting(&w, US, 29);
    for (unsigned i = 0; i < 60; i++) {
        struct shoal_reply reply = await(&w, submit(&w.f, SHOAL_GET, "k"));

        assert_int_equal(reply.attempts, 1);
        shoal_reply_fini(&reply);
        wait_us(&w.f, 100 * (uint64_t)MS);
    }
    keep_getting(&w, EU, 3);
    close_world(&w);
}

static uint64_t submit_increment(struct world *w)
{
    const struct shoal_change_request request = {
        .type = SHOAL_TYPE_COUNTER,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .amount = 1,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = SHOAL_TIMEOUT_MS_MAX}};
    uint64_t id = 0;

    assert_int_equal(client_submit_change(&w->f.client, &request, w->f.now_us, &w->f.effects, &id),
                     0);
    return id;
}

static void test_never_repeats_an_increment_in_another_region(void **)
{
    struct shoal_reply reply;
    struct world w;

    open_world(&w, "eu:1", NULL, "", "us");
    keep_getting(&w, EU, 1);
    w.health[EU] = SILENT;
    reply = await(&w, submit_increment(&w));
    assert_string_equal(reply.code, "unknown");
    shoal_reply_fini(&reply);
    (void)get_from(&w, US);
    assert_int_equal(w.requests[US], 1);
    close_world(&w);
}

static void test_waits_for_requests_under_way_when_it_returns(void **)
{
    const struct shoal_request slow = {
        .method = SHOAL_GET,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = SHOAL_TIMEOUT_MS_MAX},
        .once = true};
    struct shoal_reply reply;
    struct world w;
    uint64_t id;

    fail_over(&w);
    w.health[EU] = SERVES;
    keep_getting(&w, US, 1);
    w.work_us = 45 * (uint64_t)SECOND;
    assert_int_equal(client_submit(&w.f.client, &slow, w.f.now_us, &w.f.effects, &id), 0);
    play(&w);
    w.work_us = 0;
    for (unsigned i = 0; i < 400; i++) {
        reply = await(&w, submit(&w.f, SHOAL_GET, "k"));
        shoal_reply_fini(&reply);
        for (unsigned k = 0; k < 18; k++)
            play(&w);
    }
    (void)get_from(&w, EU);
    reply = await(&w, id);
    assert_string_equal(reply.message, "");
    shoal_reply_fini(&reply);
    assert_false(w.f.client.regions.draining);
    close_world(&w);
}

static void test_sends_a_slow_request_to_a_far_node_once(void **)
{
    const struct shoal_register_request request = {
        .method = SHOAL_REGISTER_ADD, .bucket = {"b", 1}, .key = {"k", 1}, .amount = 1};
    static const unsigned round_trips_ms[] = {0, 150, 300};
    struct shoal_reply reply;
    struct world w;
    uint64_t id;

    for (unsigned i = 0; i < ARRAY_SIZE(round_trips_ms); i++) {
        open_world(&w, "eu:1", NULL, "", "");
        w.round_trip_us[EU] = round_trips_ms[i] * (uint64_t)MS;
        keep_getting(&w, EU, 3);
        w.work_us = 2 * (uint64_t)SECOND;
        assert_int_equal(
            client_submit_register(&w.f.client, &request, w.f.now_us, &w.f.effects, &id), 0);
        reply = await(&w, id);
        assert_false(reply.failed);
        assert_int_equal(reply.attempts, 1);
        shoal_reply_fini(&reply);
        close_world(&w);
    }
}

static void test_passes_wide_quorums_and_regions_on(void **)
{
    struct shoal_request request = {.method = SHOAL_GET,
                                    .bucket = {"b", 1},
                                    .key = {"k", 1},
                                    .options = {.set = SHOAL_OPTION_R, .r = SHOAL_EACH_QUORUM}};
    struct shoal_regions regions;
    struct shoal_reply reply;
    struct world w;
    uint64_t id;

    open_world(&w, "eu:1", NULL, "", "");
    keep_getting(&w, EU, 1);
    assert_int_equal(client_submit(&w.f.client, &request, w.f.now_us, &w.f.effects, &id), 0);
    reply = await(&w, id);
    assert_int_equal(w.f.heard.request.options.r, RPC_QUORUM_EACH);
    regions = shoal_regions_of(&reply);
    assert_int_equal(regions.count, 1);
    assert_string_equal(regions.at[0].name, "asia");
    assert_int_equal(regions.at[0].counts.owners, 2);
    shoal_reply_fini(&reply);

    w.health[EU] = FAILS;
    reply = await(&w, submit(&w.f, SHOAL_GET, "k"));
    regions = shoal_regions_of(&reply);
    assert_string_equal(regions.cause, "asia");
    shoal_reply_fini(&reply);

    request.options.pr = SHOAL_GLOBAL_QUORUM;
    assert_int_equal(pending_check(&request), SHOAL_E_OPTIONS);
    close_world(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_takes_the_region_of_the_first_listed_node_that_answers),
        cmocka_unit_test(test_finds_its_region_through_another_and_stays_there),
        cmocka_unit_test(test_names_the_known_regions_for_a_mistyped_one),
        cmocka_unit_test(test_refuses_settings_that_do_not_fit),
        cmocka_unit_test(test_fails_over_after_two_seconds_without_a_node),
        cmocka_unit_test(test_does_not_fail_over_for_errors_or_short_outages),
        cmocka_unit_test(test_returns_after_thirty_seconds_of_answers),
        cmocka_unit_test(test_never_repeats_an_increment_in_another_region),
        cmocka_unit_test(test_waits_for_requests_under_way_when_it_returns),
        cmocka_unit_test(test_sends_a_slow_request_to_a_far_node_once),
        cmocka_unit_test(test_passes_wide_quorums_and_regions_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
