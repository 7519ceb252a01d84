/* SPDX-License-Identifier: Apache-2.0
 *
 * Many transactions at once leave room for each other, and for single requests. */
#include "proto/msgpack/write.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

static struct fixture *formed(void **state, void (*configure)(struct node_config *config))
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    f->rig.group_size = 1;
    f->rig.delay_ms = 1;
    return f;
}

/* Each key is a word of `keys`. A commit adds 1 to each. */
static uint32_t transact(struct fixture *f, unsigned machine, enum rpc_method method,
                         const char *keys)
{
    CLEANUP(buffer_fini) struct buffer items = {0};
    unsigned count = 1;

    for (const char *at = keys; *at; at++)
        count += *at == ' ';
    pack_array(&items, count);
    for (unsigned i = 0; i < count; i++) {
        const size_t size = strcspn(keys, " ");
        struct map_writer map = pack_map_open(&items);

        pack_str(pack_key(&map, "bucket"), "b");
        pack_bin(pack_key(&map, "key"), bytes_of(keys, size));
        if (method == RPC_REGISTER_COMMIT)
            pack_uint(pack_key(&map, "add"), 1);
        pack_map_close(&map);
        keys += size + 1;
    }
    return node_rig_command(&f->rig, machine, method, buffer_bytes(&items), &f->options);
}

/* Each commit has two guests of its own, and the home "k". Returns the first request. */
static uint32_t commit_at_one_home(struct fixture *f, unsigned count)
{
    uint32_t first = 0;

    for (unsigned i = 0; i < count; i++) {
        char keys[32];
        uint32_t request;

        (void)snprintf(keys, sizeof(keys), "a%u b%u k", i, i);
        request = transact(f, i % 3, RPC_REGISTER_COMMIT, keys);
        first = i == 0 ? request : first;
    }
    return first;
}

static unsigned count_with(struct fixture *f, uint32_t first, unsigned count, const char *wanted)
{
    unsigned found = 0;

    for (unsigned i = 0; i < count; i++)
        found += strcmp(code(f, first + i), wanted) == 0;
    return found;
}

static void assert_a_put_goes_between(struct fixture *f, unsigned commits)
{
    const uint32_t first = commit_at_one_home(f, commits);
    uint32_t put;

    node_rig_run(&f->rig, 20);
    put = node_rig_put_register(&f->rig, 0, "k", text("0"));
    node_rig_run(&f->rig, 20);
    assert_string_equal(code(f, put), "");
    assert_in_range(count_with(f, first, commits, ""), 1, commits / 2);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(count_with(f, first, commits, ""), commits);
}

static void test_a_single_write_goes_between_the_commits_of_a_home(void **state)
{
    assert_a_put_goes_between(formed(state, NULL), 100);
}

static void test_more_commits_than_a_cohort_holds_block_nobody(void **state)
{
    assert_a_put_goes_between(formed(state, NULL), 600);
}

static void test_waiting_steps_take_no_room_from_forwarded_requests(void **state)
{
    struct fixture *f = formed(state, NULL);

    (void)commit_at_one_home(f, 300);
    node_rig_run(&f->rig, 400);
    for (unsigned i = 0; i < 3; i++) {
        const struct window *window = &node_of(f, i)->requests.peers_window;

        assert_int_equal(window->used[TRACK_MAIN], 0);
        assert_int_equal(window->latency_us, 0);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_single_write_goes_between_the_commits_of_a_home),
        TEST(test_more_commits_than_a_cohort_holds_block_nobody),
        TEST(test_waiting_steps_take_no_room_from_forwarded_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
