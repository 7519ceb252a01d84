/* SPDX-License-Identifier: Apache-2.0
 *
 * Which nodes the client machine uses: those of its cluster, at their current addresses, and of
 * those the ones that work. */
#include "tests/unit/proto/client/client_rig.h"

static const char other_cluster[] = "ffffffffffffffff";

/* A put waits, and the only node has been sent the first hello. */
static uint64_t start_greeting(struct fixture *f, const char *expected)
{
    start(f, 1, false);
    f->client.token = mem_string("app.secret");
    assert_int_equal(client_expect_cluster(&f->client, expected), 0);
    (void)submit(f, SHOAL_PUT, "k");
    step(f, CLIENT_CONNECTED, effect_of(f, CLIENT_DIAL), bytes_of(NULL, 0));
    assert_int_equal(hear(f)->method, RPC_HELLO);
    assert_null(f->heard.request.options.token.data);
    assert_null(hear(f));
    return f->heard.link;
}

static void demand_token(struct fixture *f, const char *cluster_id)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_unauthorized_encode(&buffer, f->heard.request.id, "no", "token", -1, cluster_id);
    answer_bytes(f, f->heard.link, &buffer);
}

static void test_shows_the_token_to_its_own_cluster(void **)
{
    struct fixture f;

    (void)start_greeting(&f, own_cluster);
    demand_token(&f, own_cluster);
    assert_non_null(hear(&f)->options.token.data);
    answer_hello(&f, own_cluster);
    assert_int_equal(hear(&f)->method, RPC_PUT);
    finish(&f);
}

static void test_sends_nothing_to_a_node_outside_its_cluster(void **)
{
    const char *const told[] = {other_cluster, "", "nonsense"};
    const char *const reasons[] = {"another cluster", "not joined", "malformed"};
    struct fixture f;

    for (unsigned i = 0; i < ARRAY_SIZE(told); i++) {
        const uint64_t link = start_greeting(&f, own_cluster);

        demand_token(&f, told[i]);
        assert_null(hear(&f));
        assert_int_equal(effect_of(&f, CLIENT_HANG_UP), link);
        assert_non_null(strstr(f.client.endpoints.at[0].reason, reasons[i]));
        finish(&f);
    }
}

static void test_checks_a_node_again_that_had_not_joined(void **)
{
    struct fixture f;
    uint64_t early;

    start(&f, 2, false);
    (void)submit(&f, SHOAL_STATUS, "");
    early = effect_of(&f, CLIENT_DIAL);
    step(&f, CLIENT_CONNECTED, early, bytes_of(NULL, 0));
    assert_non_null(hear(&f));
    answer_hello(&f, NULL);
    assert_int_equal(hear(&f)->method, RPC_STATUS);
    (void)let_connect(&f);
    assert_non_null(hear(&f));
    assert_int_equal(f.heard.link, early);
    answer_hello(&f, other_cluster);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), early);
    finish(&f);
}

static void test_learns_new_addresses_under_the_same_digest(void **)
{
    struct fixture f;
    uint64_t link;

    start(&f, 1, true);
    (void)submit(&f, SHOAL_PING, "");
    link = let_connect(&f);
    answer_layout(&f, link, hear(&f)->id, 1, 1);
    answer(&f, link, hear(&f)->id);
    wait_us(&f, CLIENT_REFRESH_US);
    assert_true(client_wake_us(&f.client) == UINT64_MAX); /* an idle handle rests */
    (void)submit(&f, SHOAL_PING, "");
    assert_int_equal(hear(&f)->method, RPC_LAYOUT);
    answer_layout(&f, link, f.heard.request.id, 1, NODES);
    assert_int_equal(f.client.endpoints.count, NODES);
    finish(&f);
}

static void test_asks_for_addresses_after_a_link_has_failed(void **)
{
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    wait_us(&f, SECOND);
    step(&f, CLIENT_CLOSED, links[0], bytes_of(NULL, 0));
    (void)submit(&f, SHOAL_PING, "");
    assert_int_equal(hear(&f)->method, RPC_LAYOUT);
    finish(&f);
}

static void expect_put_at(struct fixture *f, uint64_t link)
{
    assert_non_null(hear(f));
    assert_int_equal(f->heard.link, link);
    answer(f, link, f->heard.request.id);
    expect_reply(f, 0, "");
}

static void test_shuns_a_node_in_trouble_for_a_while(void **)
{
    const enum rpc_error errors[] = {RPC_DISK_FULL, RPC_DISK_FAILED, RPC_MEMORY_FULL,
                                     RPC_UNAVAILABLE, RPC_REFUSED};
    uint64_t links[NODES];
    struct fixture f;

    for (unsigned i = 0; i < ARRAY_SIZE(errors); i++) {
        start_with_all(&f, links);
        (void)submit(&f, SHOAL_PUT, "k");
        refuse_next(&f, errors[i], 0);
        expect_put_at(&f, links[owner_of(&f, "k", 1)]);
        assert_false(f.heard.request.options.retry);
        (void)submit(&f, SHOAL_PUT, "k");
        expect_put_at(&f, links[owner_of(&f, "k", 1)]);
        wait_us(&f, CLIENT_SHUN_US);
        (void)submit(&f, SHOAL_PUT, "k");
        expect_put_at(&f, links[owner_of(&f, "k", 0)]);
        finish(&f);
    }
}

static void test_asks_each_node_once_and_remembers_what_may_apply(void **)
{
    struct shoal_reply reply;
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    (void)submit(&f, SHOAL_PUT, "k");
    refuse_next(&f, RPC_UNAVAILABLE, 1);
    refuse_next(&f, RPC_DISK_FULL, 0);
    assert_true(f.heard.request.options.retry);
    refuse_next(&f, RPC_DISK_FULL, 0);
    assert_true(client_take(&f.client, 0, &reply));
    assert_string_equal(reply.code, "disk_full");
    assert_int_equal(reply.may_apply, 1);
    assert_int_equal(reply.attempts, NODES);
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_a_refusal_waits_for_a_node_that_is_being_dialled(void **)
{
    struct fixture f;

    for (unsigned connects = 0; connects < 2; connects++) {
        start(&f, 2, false);
        (void)submit(&f, SHOAL_PUT, "k");
        (void)let_connect(&f);
        refuse_next(&f, RPC_DISK_FULL, 0);
        if (connects) {
            const uint64_t link = let_connect(&f);

            wait_us(&f, CLIENT_PAUSE_US);
            expect_put_at(&f, link);
        } else {
            wait_us(&f, SECOND);
            expect_reply(&f, 0, "disk_full");
        }
        finish(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shows_the_token_to_its_own_cluster),
        cmocka_unit_test(test_sends_nothing_to_a_node_outside_its_cluster),
        cmocka_unit_test(test_checks_a_node_again_that_had_not_joined),
        cmocka_unit_test(test_learns_new_addresses_under_the_same_digest),
        cmocka_unit_test(test_asks_for_addresses_after_a_link_has_failed),
        cmocka_unit_test(test_shuns_a_node_in_trouble_for_a_while),
        cmocka_unit_test(test_asks_each_node_once_and_remembers_what_may_apply),
        cmocka_unit_test(test_a_refusal_waits_for_a_node_that_is_being_dialled),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
