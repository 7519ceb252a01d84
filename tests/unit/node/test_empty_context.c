/* SPDX-License-Identifier: Apache-2.0
 *
 * The context of a get that found nothing, in whole nodes. */
#include "tests/unit/support/node_fixture.h"

static void use_context(struct fixture *f, uint32_t request)
{
    assert_string_equal(code(f, request), "");
    f->options.set |= RPC_OPTION_CONTEXT;
    f->options.context = node_rig_context(&f->rig, request);
    assert_non_null(f->options.context.data);
}

/* Each of the four nodes gets such a delete, so one of them forwards it. */
static void check_later_value_stays(struct fixture *f, uint32_t found_nothing, const char *key)
{
    use_context(f, found_nothing);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("never read"), NULL)), "");
    for (unsigned i = 0; i < 4; i++) {
        const uint32_t request = node_rig_delete(&f->rig, i, key, &f->options);

        assert_string_equal(code(f, request), "");
        assert_int_equal(node_rig_number(&f->rig, request, "siblings", NULL), 1);
    }
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 2, key, NULL)), 1);
}

static void test_a_delete_with_it_removes_nothing(void **state)
{
    struct fixture *f = *state;
    struct rpc_options head = f->options;

    form(f, 4, 3);
    head.set |= RPC_OPTION_HEAD;
    head.head = true;
    check_later_value_stays(f, node_rig_get(&f->rig, 0, "get", NULL), "get");
    check_later_value_stays(f, node_rig_get(&f->rig, 0, "head", &head), "head");
    check_later_value_stays(f, node_rig_delete(&f->rig, 0, "delete", NULL), "delete");
    f->options.set |= RPC_OPTION_LWW;
    f->options.lww = true;
    check_later_value_stays(f, node_rig_get(&f->rig, 0, "lww", NULL), "lww");
}

static void test_expired_and_purged_keys_give_a_context(void **state)
{
    struct fixture *f = *state;
    struct rpc_options brief = f->options;

    form(f, 4, 3);
    brief.set |= RPC_OPTION_TTL_MS;
    brief.ttl_ms = 50;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "expired", text("v"), &brief)), "");
    node_rig_run(&f->rig, 100);
    check_later_value_stays(f, node_rig_get(&f->rig, 0, "expired", NULL), "expired");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "purged", text("v"), NULL)), "");
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "purged", NULL)), "");
    for (unsigned i = 0;
         node_rig_context(&f->rig, node_rig_get(&f->rig, 0, "purged", NULL)).size > 25; i++) {
        assert_true(i < 60);
        node_rig_run(&f->rig, 5000);
    }
    check_later_value_stays(f, node_rig_get(&f->rig, 0, "purged", NULL), "purged");
}

static void test_a_delete_of_nothing_stores_nothing_and_counts_its_owners(void **state)
{
    struct fixture *f = *state;
    uint32_t request;

    form(f, 3, 3);
    use_context(f, node_rig_get(&f->rig, 0, "k", NULL));
    request = node_rig_delete(&f->rig, 1, "k", &f->options);
    assert_int_equal(node_rig_number(&f->rig, request, "acks", "owners"), 2);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 0);
}

static void test_a_put_and_a_get_accept_it(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    use_context(f, node_rig_get(&f->rig, 0, "k", NULL));
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, "k", &f->options)), 0);
    for (unsigned i = 0; i < 2; i++) {
        const uint32_t request = node_rig_put(&f->rig, i, "k", text("v"), &f->options);

        assert_int_equal(node_rig_number(&f->rig, request, "siblings", NULL), i + 1);
    }
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "other", &f->options)), "bad_request");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_delete_with_it_removes_nothing),
        TEST(test_expired_and_purged_keys_give_a_context),
        TEST(test_a_delete_of_nothing_stores_nothing_and_counts_its_owners),
        TEST(test_a_put_and_a_get_accept_it),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
