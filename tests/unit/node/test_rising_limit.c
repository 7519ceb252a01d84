/* SPDX-License-Identifier: Apache-2.0
 *
 * Under a low rate limit, a node tells its peers to pause for up to a minute. When the limit is
 * lifted, it sends them a ping that ends the pause. Copying must then resume at once, even if that
 * ping overtakes a message with a pause, or the link is down at that moment. */
#include "tests/unit/node/machine_fixture.h"

enum {
    KEYS = 400,     /* more than one portion or the first hints can carry */
    LOW_LIMIT = 50, /* bytes a second, so that a single value causes the longest pause */
    SOON_MS = 5000,
    LINKS_LOST_MS = 15000,
};

/* Machines 0 and 1 own these keys. Machine 1 is the one that lacks them in each test. */
static void put_all_keys(struct fixture *f)
{
    char key[NODE_RIG_KEY_SIZE];

    for (unsigned i = 0; i < KEYS; i++) {
        node_rig_key(&f->rig, (unsigned[]){0, 1}, 2, i, key);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, bytes_of(f->big, BIG), NULL)),
                            "");
    }
}

static void lower_limit(struct fixture *f, unsigned machine)
{
    budget_set_limit(&node_of(f, machine)->env.budget, LOW_LIMIT);
}

static void lift_limit(struct fixture *f, unsigned machine)
{
    budget_set_limit(&node_of(f, machine)->env.budget, 0);
    background_limit_rose(&node_of(f, machine)->background);
    node_rig_run(&f->rig, 500);
}

static void assert_all_keys_arrive_soon(struct fixture *f)
{
    assert_in_range(root_of(f, 1).count, 0, KEYS - 1);
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, SOON_MS);
    assert_int_equal(root_of(f, 1).count, KEYS);
}

static void refill_from_a_limited_node(struct fixture *f, bool reads_stall)
{
    form(f, 2, 2);
    put_all_keys(f);
    node_rig_kill(&f->rig, 1);
    disk_wipe(&f->rig.machines[1].disk);
    f->rig.machines[1].wipes++;
    lower_limit(f, 0);
    f->rig.machines[0].reads_stall = reads_stall;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 1000);
}

static void test_the_news_overtakes_an_answer_with_a_pause(void **state)
{
    struct fixture *f = *state;

    refill_from_a_limited_node(f, true);
    lift_limit(f, 0);
    f->rig.machines[0].reads_stall = false;
    assert_all_keys_arrive_soon(f);
}

static void test_the_news_reaches_a_peer_that_had_no_link_at_the_time(void **state)
{
    struct fixture *f = *state;

    refill_from_a_limited_node(f, false);
    f->rig.cut[0][1] = f->rig.cut[1][0] = true;
    node_rig_run(&f->rig, LINKS_LOST_MS);
    lift_limit(f, 0);
    f->rig.cut[0][1] = f->rig.cut[1][0] = false;
    assert_all_keys_arrive_soon(f);
}

static void test_the_news_overtakes_the_ack_of_a_hint(void **state)
{
    struct fixture *f = *state;

    form_without_exchange(f, 3, 2);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    put_all_keys(f);
    f->rig.cut[2][1] = true; /* machine 2 has the hints */
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 500);
    lower_limit(f, 1);
    f->rig.machines[1].writes_stall = true;
    f->rig.cut[2][1] = false;
    node_rig_release(&f->rig);
    while (root_of(f, 1).count == 0 && f->rig.now_ms < LINKS_LOST_MS)
        node_rig_run(&f->rig, 10);
    lift_limit(f, 1);
    f->rig.machines[1].writes_stall = false;
    assert_all_keys_arrive_soon(f);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_the_news_overtakes_an_answer_with_a_pause),
        TEST(test_the_news_reaches_a_peer_that_had_no_link_at_the_time),
        TEST(test_the_news_overtakes_the_ack_of_a_hint),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
