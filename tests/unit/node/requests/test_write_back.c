/* SPDX-License-Identifier: Apache-2.0
 *
 * Gets whose copies differ: what they send, and what they wait for. Anti-entropy and sampled reads
 * are off, so only the get itself can spread a write. */
#include "tests/unit/node/regions/region_fixture.h"

static void configure(struct node_config *config)
{
    set_region(config);
    config->read_repair_chance = 0;
}

static struct fixture *form_quiet(void **state, unsigned regions)
{
    struct fixture *f = form_regions(state, regions, 3, configure);

    f->rig.no_exchange = true;
    return f;
}

static bool loses_copies(void *context, unsigned from, unsigned to, const struct message *message)
{
    return message->kind != MESSAGE_APPLY && swallow_relayed_writes(context, from, to, message);
}

static struct rpc_options *at(struct fixture *f, enum consistency level)
{
    rpc_options_default(&f->options);
    f->options.set = level == CONSISTENCY_NONE ? 0 : RPC_OPTION_CONSISTENCY;
    f->options.consistency = level;
    return &f->options;
}

/* Adds a value that only this machine stores. */
static void put_alone(struct fixture *f, unsigned machine)
{
    f->rig.filter = loses_copies;
    assert_string_equal(
        code(f, node_rig_put(&f->rig, machine, "k", bytes_of(f->big, BIG), at(f, CONSISTENCY_ONE))),
        "");
    f->rig.filter = NULL;
}

static uint32_t get_at(struct fixture *f, unsigned machine, enum consistency level)
{
    const uint32_t request = node_rig_get(&f->rig, machine, "k", at(f, level));

    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms += 10)
        node_rig_run(&f->rig, 10);
    return request;
}

static int values_at(struct fixture *f, unsigned machine, enum consistency level)
{
    return node_rig_values(&f->rig, get_at(f, machine, level));
}

static unsigned copies_in(struct fixture *f, unsigned region)
{
    return (unsigned)(root_of(f, 3 * region).count + root_of(f, 3 * region + 1).count +
                      root_of(f, 3 * region + 2).count);
}

static void fill_disk(struct fixture *f, unsigned machine)
{
    node_rig_feed(
        &f->rig, machine,
        &(struct event){.kind = EVENT_DISK_SPACE, .free_bytes = 1, .total_bytes = 1 << 30});
}

static void test_a_get_at_a_majority_level_waits_until_a_majority_has_its_result(void **state)
{
    static const enum consistency majorities[] = {
        CONSISTENCY_TWO, CONSISTENCY_THREE,        CONSISTENCY_QUORUM,
        CONSISTENCY_ALL, CONSISTENCY_LOCAL_QUORUM, CONSISTENCY_EACH_QUORUM};
    struct fixture *f = form_quiet(state, 1);

    put_alone(f, 0);
    f->rig.filter = loses_copies;
    for (unsigned i = 0; i < ARRAY_SIZE(majorities); i++) {
        const uint32_t request = get_at(f, 0, majorities[i]);

        assert_string_equal(code(f, request), "timeout");
        assert_true(says(f, request, "a later get could miss this result unless 2 owners have it"));
    }
    assert_int_equal(values_at(f, 0, CONSISTENCY_NONE), 1);
    assert_int_equal(values_at(f, 0, CONSISTENCY_ONE), 1);
    assert_int_equal(values_at(f, 0, CONSISTENCY_ANY), 1);
    f->rig.filter = NULL;
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    node_rig_kill(&f->rig, 0);
    assert_int_equal(values_at(f, 1, CONSISTENCY_QUORUM), 1);
}

static void test_a_delete_that_a_get_has_shown_stays(void **state)
{
    struct fixture *f = form_quiet(state, 1);

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_ALL)), "");
    f->rig.filter = loses_copies;
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", at(f, CONSISTENCY_ONE))), "");
    assert_string_equal(code(f, get_at(f, 0, CONSISTENCY_QUORUM)), "timeout");
    f->rig.filter = NULL;
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 0);
    node_rig_kill(&f->rig, 0);
    assert_int_equal(values_at(f, 1, CONSISTENCY_QUORUM), 0);
}

/* Sends a request for the bucket `b`, and lets it run until its timeout. */
static uint32_t ask(struct fixture *f, struct rpc_request request, enum consistency level)
{
    CLEANUP(buffer_fini) struct buffer message = {0};

    request.id = ++f->rig.requests;
    request.bucket = bytes_of_string("b");
    request.options = *at(f, level);
    rpc_request_encode(&request, &message);
    node_rig_feed(&f->rig, 0,
                  &(struct event){.kind = EVENT_CLIENT_BYTES,
                                  .from = NODE_RIG_CLIENT,
                                  .bytes = buffer_bytes(&message)});
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request.id); ms += 10)
        node_rig_run(&f->rig, 10);
    return request.id;
}

static void test_a_count_that_a_get_has_shown_stays(void **state)
{
    struct fixture *f = form_quiet(state, 1);
    const struct rpc_request increment = {.method = RPC_CHANGE,
                                          .change.type = DATA_COUNTER,
                                          .key = bytes_of_string("k"),
                                          .value = bytes_of_string("\x81\xa3"
                                                                   "add\x01")};

    f->rig.filter = loses_copies;
    assert_string_equal(code(f, ask(f, increment, CONSISTENCY_ONE)), "");
    assert_string_equal(code(f, get_at(f, 0, CONSISTENCY_QUORUM)), "timeout");
    f->rig.filter = NULL;
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    node_rig_kill(&f->rig, 0);
    assert_int_equal(values_at(f, 1, CONSISTENCY_QUORUM), 1);
}

static void test_a_value_that_a_batch_has_shown_stays(void **state)
{
    struct fixture *f = form_quiet(state, 1);
    const struct rpc_request batch = {.method = RPC_GET_MANY,
                                      .value = bytes_of_string("\x91\xa1k")};

    put_alone(f, 0);
    f->rig.filter = loses_copies;
    assert_true(says(f, ask(f, batch, CONSISTENCY_QUORUM), "a later get could miss this result"));
    f->rig.filter = NULL;
    assert_true(says(f, ask(f, batch, CONSISTENCY_QUORUM), "values"));
    node_rig_kill(&f->rig, 0);
    assert_int_equal(values_at(f, 1, CONSISTENCY_QUORUM), 1);
}

static void test_a_get_whose_copies_agree_sends_one_question(void **state)
{
    struct fixture *f = form_quiet(state, 1);

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_ALL)), "");
    memset(f->rig.frames, 0, sizeof(f->rig.frames));
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    assert_int_equal(f->rig.frames[MESSAGE_READ], 1);
    assert_true(f->rig.last[MESSAGE_READ_REPLY].flags & MESSAGE_ITEM_HASH);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 0);
}

static bool leaves_the_last_out(void *context, unsigned from, unsigned to,
                                const struct message *message)
{
    return to != 2 || loses_copies(context, from, to, message);
}

/* The coordinator lacks the key at first, and later one sibling. */
static void test_a_coordinator_that_is_behind_needs_one_round_trip(void **state)
{
    static const enum consistency levels[] = {CONSISTENCY_QUORUM, CONSISTENCY_QUORUM,
                                              CONSISTENCY_ALL};
    struct fixture *f = form_quiet(state, 1);

    for (unsigned i = 0; i < ARRAY_SIZE(levels); i++) {
        f->rig.filter = leaves_the_last_out;
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", bytes_of(f->big, BIG), NULL)),
                            "");
        f->rig.filter = NULL;
        memset(f->rig.frames, 0, sizeof(f->rig.frames));
        assert_int_equal(values_at(f, 2, levels[i]), (int)i + 1);
        assert_int_equal(f->rig.frames[MESSAGE_READ], levels[i] == CONSISTENCY_ALL ? 2 : 1);
        assert_int_equal(f->rig.frames[MESSAGE_APPLY], 0);
        assert_int_equal(values_at(f, 2, CONSISTENCY_ONE), (int)i + 1);
    }
}

static void test_the_own_copy_counts_once_it_is_written(void **state)
{
    struct fixture *f = form_quiet(state, 1);

    put_alone(f, 0);
    node_rig_kill(&f->rig, 2);
    f->rig.machines[1].writes_stall = true;
    assert_string_equal(code(f, get_at(f, 1, CONSISTENCY_QUORUM)), "timeout");
}

static void test_full_disks_do_not_stop_a_get(void **state)
{
    struct fixture *f = form_quiet(state, 1);

    put_alone(f, 0);
    fill_disk(f, 1);
    fill_disk(f, 2);
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    assert_int_equal(values_at(f, 1, CONSISTENCY_ALL), 1);
    node_rig_kill(&f->rig, 2);
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    assert_int_equal(root_of(f, 1).count, 0);
}

static void test_an_owner_with_room_is_awaited_beside_a_full_one(void **state)
{
    struct fixture *f = form_quiet(state, 1);
    uint32_t request;

    put_alone(f, 0);
    fill_disk(f, 1);
    f->rig.machines[2].writes_stall = true;
    request = node_rig_get(&f->rig, 0, "k", at(f, CONSISTENCY_QUORUM));
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, request), "no answer");
    f->rig.machines[2].writes_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_a_wide_get_brings_its_result_to_the_regions_of_its_level(void **state)
{
    struct fixture *f = form_quiet(state, 3);
    uint32_t request;

    put_alone(f, 0);
    f->rig.filter = swallow_relayed_writes;
    assert_int_equal(values_at(f, 0, CONSISTENCY_LOCAL_QUORUM), 1);
    request = get_at(f, 0, CONSISTENCY_QUORUM);
    assert_string_equal(code(f, request), "timeout");
    assert_true(says(f, request, "level \"quorum\" cannot be met: region b"));
    f->rig.filter = NULL;
    request = get_at(f, 0, CONSISTENCY_EACH_QUORUM);
    assert_true(says(f, request, "\xa7regions\x82"));
    assert_false(says(f, request, "durable"));
    for (unsigned region = 0; region < 3; region++)
        assert_true(copies_in(f, region) >= 2);
    f->rig.frames[MESSAGE_RELAY] = 0;
    assert_int_equal(values_at(f, 0, CONSISTENCY_EACH_QUORUM), 1);
    assert_int_equal(f->rig.frames[MESSAGE_RELAY], 2);
}

/* With one owner down, the relay's read is sure to meet the only copy. */
static void test_a_region_holds_a_result_only_if_most_of_its_owners_do(void **state)
{
    struct fixture *f = form_quiet(state, 2);

    node_rig_kill(&f->rig, 5);
    node_rig_run(&f->rig, 100);
    put_alone(f, 3);
    f->rig.filter = swallow_relayed_writes;
    assert_string_equal(code(f, get_at(f, 0, CONSISTENCY_QUORUM)), "timeout");
}

static void test_a_full_region_does_not_stop_a_get(void **state)
{
    struct fixture *f = form_quiet(state, 2);

    put_alone(f, 0);
    for (unsigned machine = 3; machine < 6; machine++)
        fill_disk(f, machine);
    assert_int_equal(values_at(f, 0, CONSISTENCY_QUORUM), 1);
    assert_int_equal(copies_in(f, 1), 0);
}

/* --- syncs --- */

static const struct node_bucket section = {.name = "b"};

static void configure_safe(struct node_config *config)
{
    configure(config);
    config->default_consistency = CONSISTENCY_LOCAL_QUORUM;
    config->default_dw = 1;
    config->buckets = &section;
    config->bucket_count = 1;
}

static void stall_syncs(struct fixture *f, unsigned machines)
{
    for (unsigned i = 0; i < f->rig.count; i++)
        f->rig.machines[i].syncs_stall = machines >> i & 1;
    node_rig_release(&f->rig);
}

/* All owners have the key "old" synced, and then the key "k". The given machines have stalled their
 * syncs in between. */
static struct fixture *form_unsynced(void **state, unsigned regions, unsigned machines)
{
    struct fixture *f = form_regions(state, regions, 3, configure_safe);

    f->rig.no_exchange = true;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "old", text("v"), at(f, CONSISTENCY_ALL))),
                        "");
    stall_syncs(f, machines);
    set_quorum(f, RPC_OPTION_DW, 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    return f;
}

static const char *get_now(struct fixture *f, unsigned machine, const char *key,
                           enum consistency level)
{
    return code(f, node_rig_get(&f->rig, machine, key, at(f, level)));
}

static void test_a_get_waits_until_a_majority_has_synced_its_result(void **state)
{
    struct fixture *f = form_unsynced(state, 1, 07);
    const uint32_t request = node_rig_get(&f->rig, 0, "k", NULL);

    assert_string_equal(code(f, request), "no answer");
    stall_syncs(f, 05);
    assert_string_equal(code(f, request), "no answer");
    stall_syncs(f, 04);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_a_get_that_times_out_names_the_syncs(void **state)
{
    struct fixture *f = form_unsynced(state, 1, 06);
    const uint32_t request = get_at(f, 0, CONSISTENCY_NONE);

    assert_string_equal(code(f, request), "timeout");
    assert_true(says(f, request, "those that synced it: 1"));
    assert_true(says(f, request, "reason\xa5syncs"));
}

static void test_one_stalled_disk_holds_no_get_up(void **state)
{
    struct fixture *f = form_unsynced(state, 1, 01);

    /* The others must not wait for their later writes either. */
    stall_syncs(f, 07);
    (void)node_rig_put(&f->rig, 0, "later", text("v"), NULL);
    for (unsigned machine = 0; machine < 3; machine++)
        assert_string_equal(get_now(f, machine, "k", CONSISTENCY_NONE), "");
}

static void test_a_coordinator_that_is_behind_does_not_wait_for_its_stalled_disk(void **state)
{
    struct fixture *f = form_regions(state, 1, 3, configure_safe);

    f->rig.no_exchange = true;
    f->rig.filter = leaves_the_last_out;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    stall_syncs(f, 04);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 2, "k", NULL)), 1);
}

static void test_other_keys_and_weaker_gets_wait_for_no_sync(void **state)
{
    struct fixture *f = form_unsynced(state, 1, 07);
    struct node_bucket *bucket = (struct node_bucket *)node_of(f, 0)->env.config.buckets;

    memset(f->rig.frames, 0, sizeof(f->rig.frames));
    assert_string_equal(get_now(f, 0, "old", CONSISTENCY_NONE), "");
    assert_string_equal(get_now(f, 0, "absent", CONSISTENCY_NONE), "");
    assert_string_equal(get_now(f, 0, "k", CONSISTENCY_ONE), "");
    assert_string_equal(get_now(f, 0, "k", CONSISTENCY_SLOPPY_QUORUM), "");
    node_of(f, 1)->env.config.default_dw = 0;
    assert_string_equal(get_now(f, 1, "k", CONSISTENCY_NONE), "");
    bucket->options = (struct rpc_options){.set = RPC_OPTION_DW};
    assert_string_equal(get_now(f, 0, "k", CONSISTENCY_NONE), "");
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 0);

    bucket->options = (struct rpc_options){.set = RPC_OPTION_R, .r = 3};
    assert_string_equal(get_now(f, 0, "k", CONSISTENCY_NONE), "no answer");
}

static void test_of_the_gets_without_values_only_that_before_a_write_does_not_wait(void **state)
{
    struct fixture *f = form_unsynced(state, 1, 07);

    at(f, CONSISTENCY_NONE)->set = RPC_OPTION_HEAD;
    f->options.head = true;
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", &f->options)), "no answer");
    f->options.set |= RPC_OPTION_NOTFOUND_OK;
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", &f->options)), "");
    f->options.head = false;
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", &f->options)), "no answer");
}

static void test_a_write_back_is_synced(void **state)
{
    struct fixture *f = form_regions(state, 1, 3, configure_safe);
    uint32_t request;

    f->rig.no_exchange = true;
    put_alone(f, 0);
    stall_syncs(f, 06);
    request = node_rig_get(&f->rig, 0, "k", NULL);
    assert_string_equal(code(f, request), "no answer");
    stall_syncs(f, 0);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_a_wide_get_waits_for_the_syncs_of_other_regions(void **state)
{
    struct fixture *f = form_unsynced(state, 2, 070);
    const uint32_t request = node_rig_get(&f->rig, 0, "k", at(f, CONSISTENCY_QUORUM));

    assert_string_equal(get_now(f, 0, "k", CONSISTENCY_NONE), "");
    assert_string_equal(get_now(f, 0, "old", CONSISTENCY_QUORUM), "");
    assert_string_equal(code(f, request), "no answer");
    stall_syncs(f, 0);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_get_at_a_majority_level_waits_until_a_majority_has_its_result),
        TEST(test_a_delete_that_a_get_has_shown_stays),
        TEST(test_a_count_that_a_get_has_shown_stays),
        TEST(test_a_value_that_a_batch_has_shown_stays),
        TEST(test_a_get_whose_copies_agree_sends_one_question),
        TEST(test_a_coordinator_that_is_behind_needs_one_round_trip),
        TEST(test_the_own_copy_counts_once_it_is_written),
        TEST(test_full_disks_do_not_stop_a_get),
        TEST(test_an_owner_with_room_is_awaited_beside_a_full_one),
        TEST(test_a_wide_get_brings_its_result_to_the_regions_of_its_level),
        TEST(test_a_region_holds_a_result_only_if_most_of_its_owners_do),
        TEST(test_a_full_region_does_not_stop_a_get),
        TEST(test_a_get_waits_until_a_majority_has_synced_its_result),
        TEST(test_a_get_that_times_out_names_the_syncs),
        TEST(test_one_stalled_disk_holds_no_get_up),
        TEST(test_a_coordinator_that_is_behind_does_not_wait_for_its_stalled_disk),
        TEST(test_other_keys_and_weaker_gets_wait_for_no_sync),
        TEST(test_of_the_gets_without_values_only_that_before_a_write_does_not_wait),
        TEST(test_a_write_back_is_synced),
        TEST(test_a_wide_get_waits_for_the_syncs_of_other_regions),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
