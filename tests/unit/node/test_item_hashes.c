/* SPDX-License-Identifier: Apache-2.0
 *
 * When an owner may use the index in place of its record. An owner whose reads stall answers only
 * if it does not read. */
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

/* Later puts replace its value. Afterwards the records are on disk only. */
static uint32_t put(struct fixture *f, unsigned machine, const char *value)
{
    const uint32_t request = node_rig_put(&f->rig, machine, "k", text(value), &f->options);

    node_rig_run(&f->rig, 300);
    if (!*code(f, request)) {
        f->options.context = node_rig_context(&f->rig, request);
        f->options.set |= RPC_OPTION_CONTEXT;
    }
    return request;
}

static struct fixture *begin(void **state)
{
    struct fixture *f = *state;

    form_without_exchange(f, 3, 3);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    assert_string_equal(code(f, put(f, 0, "precious")), "");
    return f;
}

static uint32_t get_from_all(struct fixture *f)
{
    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    return node_rig_get(&f->rig, 0, "k", &f->options);
}

static bool loses_applies(void *, unsigned, unsigned to, const struct message *message)
{
    return message->kind != MESSAGE_APPLY || to == 2;
}

static void test_equal_owners_read_neither_for_a_put_nor_for_a_get(void **state)
{
    struct fixture *f = begin(state);

    f->rig.machines[1].reads_stall = f->rig.machines[2].reads_stall = true;
    assert_string_equal(code(f, put(f, 0, "second")), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k", NULL)), 1);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 4); /* no read repair */
    assert_string_equal(code(f, get_from_all(f)), "no answer");
}

static void test_an_owner_with_another_object_merges_and_is_fetched(void **state)
{
    struct fixture *f = begin(state);

    f->rig.filter = loses_applies;
    (void)put(f, 1, "one");
    (void)put(f, 0, "other");
    node_rig_kill(&f->rig, 1);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k", NULL)), 2);
}

static bool loses_all_applies(void *, unsigned, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_APPLY;
}

/* One of the four nodes has no copy. It cannot say which hash it expects, so it must compare the
 * one that it gets. */
static void test_a_coordinator_without_a_copy_fetches_both_of_two_objects(void **state)
{
    struct fixture *f = *state;
    const struct cluster *cluster;
    struct key_preflist preflist;
    unsigned owners[3], outsider = 0 + 1 + 2 + 3;

    form_without_exchange(f, 4, 3);
    cluster = &f->rig.machines[0].node->cluster;
    cluster_preflist(cluster, cluster->epoch, text("b"), text("k"), &preflist);
    for (unsigned i = 0; i < ARRAY_SIZE(owners); i++) {
        owners[i] = (unsigned)(preflist_member(&preflist, i)->id - node_rig_id(0));
        outsider -= owners[i];
    }
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    f->rig.filter = loses_all_applies;
    (void)put(f, owners[0], "one");
    (void)put(f, owners[1], "other");
    node_rig_kill(&f->rig, owners[2]);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, outsider, "k", NULL)), 2);
}

static void test_owners_keep_their_right_to_mint(void **state)
{
    struct fixture *f = begin(state);
    const size_t size = node_rig_context(&f->rig, put(f, 1, "v")).size;

    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(node_rig_context(&f->rig, put(f, i % 2, "v")).size, size);
}

static void test_a_retry_is_compared_with_the_record(void **state)
{
    struct fixture *f = begin(state);
    struct rpc_options *options = &f->options;
    uint32_t request;

    f->rig.machines[2].reads_stall = true;
    name_request(f, 7);
    request_id_stamp(&options->request_id, node_rig_wall_ms(&f->rig));
    set_retry(f);
    request = put(f, 0, "again");
    node_rig_run(&f->rig, TIMEOUT_MS_DEFAULT);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 4);
    assert_string_not_equal(code(f, request), "");
}

static void test_a_record_that_is_known_to_be_damaged_has_no_hash(void **state)
{
    struct fixture *f = begin(state);

    node_rig_kill(&f->rig, 2);
    damage(f, 1, "precious");
    (void)node_rig_get(&f->rig, 1, "k", NULL);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", NULL)), "unavailable");
}

static void test_a_successor_replaces_damage_that_nobody_noticed(void **state)
{
    struct fixture *f = begin(state);

    damage(f, 1, "precious");
    assert_string_equal(code(f, put(f, 0, "second")), "");
    assert_int_equal(node_rig_values(&f->rig, get_from_all(f)), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_equal_owners_read_neither_for_a_put_nor_for_a_get),
        TEST(test_an_owner_with_another_object_merges_and_is_fetched),
        TEST(test_a_coordinator_without_a_copy_fetches_both_of_two_objects),
        TEST(test_owners_keep_their_right_to_mint),
        TEST(test_a_retry_is_compared_with_the_record),
        TEST(test_a_record_that_is_known_to_be_damaged_has_no_hash),
        TEST(test_a_successor_replaces_damage_that_nobody_noticed),
#undef TEST
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
