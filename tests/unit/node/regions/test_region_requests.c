/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes, reads and registers in whole nodes of several regions. */
#include "proto/model/typed.h"
#include "tests/unit/node/regions/region_fixture.h"

static void test_a_write_crosses_once_and_reaches_all_owners(void **state)
{
    struct fixture *f = form_regions(state, 3, 2, set_region);

    f->rig.no_exchange = true;
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    assert_int_equal(f->rig.frames[MESSAGE_RELAY], 2);
    for (unsigned i = 0; i < f->rig.count; i++)
        assert_int_equal(root_of(f, i).count, 1);
}

static void test_a_local_write_holds_no_request_for_other_regions(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    cut_region(f, 1, true);
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    assert_int_equal(node_rig_values(&f->rig, get(f, 0, "k", RPC_QUORUM_LOCAL)), 1);
    assert_int_equal(node_of(f, 0)->requests.count, 0);
}

static void test_wide_quorums_count_regions(void **state)
{
    struct fixture *f = form_regions(state, 3, 2, set_region);
    uint32_t request = put(f, 0, "k", RPC_QUORUM_EACH);

    assert_string_equal(code(f, request), "");
    assert_true(says(f, request, "\xa7regions\x82"));
    lose_region(f, 2);
    request = put(f, 0, "k2", RPC_QUORUM_EACH);
    assert_string_equal(code(f, request), "unavailable");
    assert_true(says(f, request, "w=each_quorum cannot be met: region c cannot be reached"));
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    assert_string_equal(code(f, get(f, 0, "k", RPC_QUORUM_EACH)), "unavailable");
    assert_string_equal(code(f, put(f, 0, "k3", RPC_QUORUM_GLOBAL)), "");
    assert_string_equal(code(f, get(f, 2, "k3", RPC_QUORUM_GLOBAL)), "");
    assert_string_equal(code(f, put(f, 4, "k4", RPC_QUORUM_GLOBAL)), "unavailable");
    assert_string_equal(code(f, put(f, 4, "k4", RPC_QUORUM_LOCAL)), "");
}

static void test_one_of_two_regions_is_no_majority(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);

    lose_region(f, 1);
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_GLOBAL)), "unavailable");
}

static void test_a_silent_relay_is_passed_over(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    for (unsigned frozen = 3; frozen < 6; frozen++) {
        uint32_t request;

        f->rig.machines[frozen].frozen = true;
        request = put(f, 0, "k", RPC_QUORUM_EACH);
        node_rig_run(&f->rig, 200);
        assert_string_equal(code(f, request), "");
        f->rig.machines[frozen].frozen = false;
        node_rig_release(&f->rig);
    }
}

static void test_a_region_that_never_answers_is_named(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);
    uint32_t request;

    f->rig.filter = swallow_relayed_writes;
    request = put(f, 0, "k", RPC_QUORUM_EACH);
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_string_equal(code(f, request), "timeout");
    assert_true(says(f, request, "region b did not answer in time"));
}

static void test_a_wide_read_finds_and_repairs_what_has_not_arrived(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    f->rig.no_exchange = true;
    f->rig.filter = swallow_relayed_writes;
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    assert_int_equal(node_rig_values(&f->rig, get(f, 3, "k", RPC_QUORUM_LOCAL)), 0);
    assert_int_equal(node_rig_values(&f->rig, get(f, 3, "k", RPC_QUORUM_EACH)), 1);
    assert_int_equal(node_rig_values(&f->rig, get(f, 3, "k", RPC_QUORUM_LOCAL)), 1);
}

/* Returns the size of the set. The element expires. */
static int64_t add_element(struct fixture *f, unsigned machine, const char *element, int32_t r)
{
    CLEANUP(buffer_fini) struct buffer change = {0}, bytes = {0};
    const uint32_t request = ++f->rig.requests;

    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, r);
    f->options.set |= RPC_OPTION_TTL_MS;
    f->options.ttl_ms = 60000;
    pack_map(&change, 1);
    pack_entry_array(&change, "add", 1);
    pack_str(&change, element);
    rpc_request_encode(&(struct rpc_request){.id = request,
                                             .method = RPC_CHANGE,
                                             .change.type = DATA_SET,
                                             .bucket = text("b"),
                                             .key = text("k"),
                                             .value = buffer_bytes(&change),
                                             .options = f->options},
                       &bytes);
    node_rig_feed(&f->rig, machine,
                  &(struct event){.kind = EVENT_CLIENT_BYTES,
                                  .from = NODE_RIG_CLIENT,
                                  .bytes = buffer_bytes(&bytes)});
    node_rig_run(&f->rig, 20);
    return node_rig_number(&f->rig, request, "size", NULL);
}

static void test_a_change_whose_items_expire_reads_the_regions_of_its_quorum(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    f->rig.no_exchange = true;
    f->rig.filter = swallow_relayed_writes;
    assert_int_equal(add_element(f, 0, "x", RPC_QUORUM_LOCAL), 1);
    assert_int_equal(add_element(f, 3, "y", RPC_QUORUM_LOCAL), 1);
    assert_int_equal(add_element(f, 3, "y", RPC_QUORUM_EACH), 2);
}

static uint32_t get_with_context_of(struct fixture *f, unsigned machine, const char *key,
                                    uint32_t write)
{
    rpc_options_default(&f->options);
    f->options.set |= RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, write);
    return node_rig_get(&f->rig, machine, key, &f->options);
}

static void test_a_get_is_never_older_than_its_context(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);
    uint32_t first, second, request;

    f->rig.no_exchange = true;
    f->rig.filter = swallow_relayed_writes;
    first = put(f, 0, "k", RPC_QUORUM_LOCAL);
    second = put(f, 0, "k2", RPC_QUORUM_LOCAL);
    assert_int_equal(node_rig_values(&f->rig, get_with_context_of(f, 3, "k", first)), 1);
    lose_region(f, 0);
    request = get_with_context_of(f, 3, "k2", second);
    assert_string_equal(code(f, request), "stale");
    assert_true(says(f, request, "region a cannot be reached"));
}

static void test_a_key_that_one_region_has_lost_is_read_from_another(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);

    f->rig.no_exchange = true;
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    damage(f, 0, "the value");
    assert_int_equal(node_rig_values(&f->rig, get(f, 0, "k", RPC_QUORUM_LOCAL)), 1);
    lose_region(f, 1);
    assert_int_equal(node_rig_values(&f->rig, get(f, 0, "k", RPC_QUORUM_LOCAL)), 1);
}

static void test_a_delete_does_not_give_up_a_key_that_another_region_may_have(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    lose_region(f, 1);
    damage(f, 0, "the value");
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", NULL)), "incomplete");
}

static void test_registers_need_most_regions(void **state)
{
    struct fixture *f = form_regions(state, 3, 2, set_region);
    uint32_t request;

    lose_region(f, 2);
    assert_string_equal(code(f, node_rig_put_register(&f->rig, 0, "k", text("first"))), "");
    request = node_rig_put_register(&f->rig, 4, "k", text("second"));
    node_rig_run(&f->rig, 1000);
    assert_string_equal(code(f, request), "unavailable");
    assert_true(says(f, request, "region a cannot be reached; region b cannot be reached"));
    f->rig.no_exchange = true;
    cut_region(f, 2, false);
    node_rig_run(&f->rig, 15000);
    request = node_rig_ask(&f->rig, 4, RPC_REGISTER_GET, NULL);
    node_rig_run(&f->rig, 1000);
    assert_true(says(f, request, "first"));
}

/* A proposer of another process has prepared, for a request that arrived at this time. */
static void plant_promise(struct fixture *f, unsigned machine, uint64_t count, uint64_t wall_ms)
{
    const uint64_t round = count << 20 | -wall_ms % (1 << 20);
    const struct epoch *epoch = node_of(f, machine)->cluster.epoch;
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    CLEANUP(buffer_fini) struct buffer record = {0};
    struct message message = {
        .kind = MESSAGE_APPLY, .id = 7, .key = register_name(text("b"), text("k"), room)};

    register_encode(&(struct register_record){.promised = {epoch->number, round, 1}}, &record);
    message.object = buffer_bytes(&record);
    cluster_stamp(epoch, &message);
    say(f, !machine, machine, &message);
}

/* The rig's links take no time, so each ping would reset the first machine's estimate. */
static void run_one_round_trip(struct fixture *f)
{
    enum { ROUND_TRIP_MS = 100 };

    for (unsigned ms = 0; ms < ROUND_TRIP_MS; ms++) {
        peer_of(&node_of(f, 0)->peers, node_rig_id(1))->round_trip.ms = ROUND_TRIP_MS;
        node_rig_run(&f->rig, 1);
    }
}

static void test_a_proposer_waits_for_each_promise_to_an_older_request(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);
    const uint64_t older_ms = node_rig_wall_ms(&f->rig) - 10;
    uint32_t request;

    f->rig.no_exchange = true;
    run_one_round_trip(f);
    plant_promise(f, 1, 10, older_ms);
    request = node_rig_put_register(&f->rig, 0, "k", text("v"));
    assert_int_equal(node_of(f, 0)->env.counters.register_retries, 1);
    for (uint64_t count = 20; count <= 50; count += 10) {
        run_one_round_trip(f);
        assert_string_equal(code(f, request), "no answer");
        plant_promise(f, 0, count, older_ms);
    }
    for (unsigned i = 0; i < 3; i++)
        run_one_round_trip(f);
    assert_string_equal(code(f, request), "");
}

static void test_a_delete_that_finds_nothing_asks_no_region(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);
    uint32_t request;

    lose_region(f, 1);
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_EACH);
    request = node_rig_delete(&f->rig, 0, "k", &f->options);
    assert_string_equal(code(f, request), "");
    assert_true(says(f, request, "\xa7regions\x80"));
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_EACH);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", &f->options)), "unavailable");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_write_crosses_once_and_reaches_all_owners, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_local_write_holds_no_request_for_other_regions,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_wide_quorums_count_regions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_one_of_two_regions_is_no_majority, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_silent_relay_is_passed_over, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_region_that_never_answers_is_named, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_wide_read_finds_and_repairs_what_has_not_arrived,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_a_change_whose_items_expire_reads_the_regions_of_its_quorum, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_get_is_never_older_than_its_context, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_key_that_one_region_has_lost_is_read_from_another,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_a_delete_does_not_give_up_a_key_that_another_region_may_have, setup, teardown),
        cmocka_unit_test_setup_teardown(test_registers_need_most_regions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_proposer_waits_for_each_promise_to_an_older_request,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_delete_that_finds_nothing_asks_no_region, setup,
                                        teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
