/* SPDX-License-Identifier: Apache-2.0
 *
 * What the method `touched` does at moments that a test on real processes cannot choose. */
#include "proto/msgpack/write.h"
#include "proto/wire/touched.h"
#include "tests/unit/node/machine_fixture.h"

enum { NODES = 3 };

static uint32_t begin_transfer(struct fixture *f)
{
    CLEANUP(buffer_fini) struct buffer items = {0};

    form(f, NODES, NODES);
    node_rig_run(&f->rig, 3000);
    f->rig.group_size = 1;
    f->rig.delay_ms = 1;
    pack_array(&items, 2);
    for (unsigned i = 0; i < 2; i++) {
        pack_map(&items, 3);
        pack_entry_str(&items, "bucket", "bank");
        pack_entry_str(&items, "key", i == 0 ? "ann" : "bob");
        pack_entry_uint(&items, "add", 1);
    }
    return node_rig_command(&f->rig, 0, RPC_REGISTER_COMMIT, buffer_bytes(&items), NULL);
}

static uint32_t begin_watch(struct fixture *f, enum touched_hold hold)
{
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    uint32_t request;

    pack_array(&parameter, 3);
    pack_array(&parameter, 0);
    pack_bin(&parameter, text(""));
    pack_uint(&parameter, hold);
    request = node_rig_command(&f->rig, 0, RPC_TOUCHED, buffer_bytes(&parameter), NULL);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, request), "");
    return request;
}

static int64_t state_of_new_watch(struct fixture *f)
{
    return node_rig_number(&f->rig, begin_watch(f, TOUCHED_NO_HOLD), "state", NULL);
}

static void test_a_loop_counts_only_after_its_search_for_unfinished_registers(void **state)
{
    struct fixture *f = *state;
    const uint32_t commit = begin_transfer(f);

    while (f->rig.answers[commit].count == 0)
        node_rig_run(&f->rig, 1);
    for (unsigned i = 0; i < NODES; i++)
        node_rig_kill(&f->rig, i);
    for (unsigned i = 0; i < NODES; i++) {
        node_rig_start(&f->rig, i);
        node_rig_release(&f->rig); /* it opens its store, but has had no tick yet */
        f->rig.machines[i].reads_stall = true;
    }
    node_rig_run(&f->rig, 1000);
    assert_in_range(state_of_new_watch(f), TOUCHED_UNREACHED, TOUCHED_LOST);
    for (unsigned i = 0; i < NODES; i++)
        f->rig.machines[i].reads_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 300);
    assert_int_equal(state_of_new_watch(f), TOUCHED_BUSY);
}

static void test_a_commit_that_a_hold_sends_back_leaves_the_window(void **state)
{
    struct fixture *f = *state;
    const uint32_t commit = begin_transfer(f);
    const struct window *window = &node_of(f, 0)->requests.queue->window;

    assert_int_not_equal(window->used[TRACK_MAIN], 0);
    (void)begin_watch(f, TOUCHED_HOLD);
    assert_string_equal(code(f, commit), "no answer");
    assert_int_equal(window->used[TRACK_MAIN], 0);
    node_rig_run(&f->rig, 500);
    assert_string_equal(code(f, commit), "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_loop_counts_only_after_its_search_for_unfinished_registers),
        TEST(test_a_commit_that_a_hold_sends_back_leaves_the_window),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
