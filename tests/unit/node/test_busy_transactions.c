/* SPDX-License-Identifier: Apache-2.0
 *
 * Many transactions at once leave room for each other, and for single requests. */
#include "node/requests/request.h"
#include "proto/model/transaction_step.h"
#include "proto/msgpack/write.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { LARGE = 256 << 10, INFLIGHT_MAX = 8 << 20 };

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

/* Each key is a word of `keys`. A commit adds 1 to each. A word that ends with "!" is hot, one
 * that ends with "?" must exist, and one that ends with "-" must not. */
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
        const char mark = keys[size - 1];
        const char *flag = mark == '!'   ? "hot"
                           : mark == '?' ? "if_exists"
                           : mark == '-' ? "if_absent"
                                         : NULL;
        struct map_writer map = pack_map_open(&items);

        pack_str(pack_key(&map, "bucket"), "b");
        pack_bin(pack_key(&map, "key"), bytes_of(keys, size - (flag != NULL)));
        if (flag)
            pack_bool(pack_key(&map, flag), true);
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

/* The first commit locks "a" and needs "b". The second locks "b" and needs "a". */
static void assert_no_deadlock(struct fixture *f, unsigned apart_ms)
{
    const uint32_t first = transact(f, 0, RPC_REGISTER_COMMIT, "a b");

    node_rig_run(&f->rig, apart_ms);
    (void)transact(f, 0, RPC_REGISTER_COMMIT, "a b c");
    node_rig_run(&f->rig, PATIENCE_MS_FIRST / 2);
    assert_int_equal(count_with(f, first, 2, ""), 2);
}

static void test_an_older_commit_does_not_wait_for_a_younger_one(void **state)
{
    assert_no_deadlock(formed(state, NULL), 1);
}

static void test_commits_of_the_same_age_do_not_wait_for_each_other(void **state)
{
    assert_no_deadlock(formed(state, NULL), 0);
}

static void test_commits_of_the_same_age_seldom_abort_each_other(void **state)
{
    struct fixture *f = formed(state, NULL);
    const uint32_t first = transact(f, 0, RPC_REGISTER_COMMIT, "a b");

    for (unsigned i = 1; i < 64; i++)
        (void)transact(f, 0, RPC_REGISTER_COMMIT, "a b");
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_with(f, first, 64, ""), 64);
    assert_in_range(node_of(f, 0)->env.counters.transaction_attempts, 64, 68);
}

static void put_large(struct fixture *f, const char *key)
{
    static const uint8_t large[LARGE];
    const uint32_t put = node_rig_put_register(&f->rig, 0, key, bytes_of(large, LARGE));

    node_rig_run(&f->rig, 20);
    assert_string_equal(code(f, put), "");
}

static uint32_t snapshots(struct fixture *f, const char *keys, unsigned count)
{
    const uint32_t first = transact(f, 0, RPC_REGISTER_SNAPSHOT, keys);

    for (unsigned i = 1; i < count; i++)
        (void)transact(f, 0, RPC_REGISTER_SNAPSHOT, keys);
    return first;
}

static uint64_t read_rounds(struct fixture *f)
{
    uint64_t rounds = 0;

    for (unsigned i = 0; i < 3; i++)
        rounds += node_of(f, i)->env.counters.register_rounds[0];
    return rounds;
}

static void limit_memory(struct node_config *config)
{
    config->inflight_bytes_max = INFLIGHT_MAX;
}

static void test_snapshots_of_a_large_value_are_paced_like_gets(void **state)
{
    struct fixture *f = formed(state, NULL);
    uint64_t before;
    uint32_t first;

    put_large(f, "k");
    before = read_rounds(f);
    first = snapshots(f, "k", 49);
    assert_true(f->rig.machines[0].client_paused);
    node_rig_run(&f->rig, 100);
    assert_int_equal(count_with(f, first, 49, ""), 49);
    assert_int_equal(read_rounds(f) - before, 1 + 3); /* the first, and then 16 in each cohort */
    assert_false(f->rig.machines[0].client_paused);
}

static void test_the_values_of_snapshots_leave_memory_for_other_requests(void **state)
{
    struct fixture *f = formed(state, limit_memory);
    uint32_t first;

    for (char key[] = "a"; key[0] <= 'd'; key[0]++)
        put_large(f, key);
    first = snapshots(f, "a b c d", 16);
    for (unsigned ms = 0; ms < 100; ms++) {
        node_rig_run(&f->rig, 1);
        assert_true(node_of(f, 0)->env.request_bytes < INFLIGHT_MAX);
    }
    assert_in_range(count_with(f, first, 16, "overloaded"), 1, 15);
    assert_int_equal(count_with(f, first, 16, "overloaded") + count_with(f, first, 16, ""), 16);
}

static void limit_connections_too(struct node_config *config)
{
    limit_memory(config);
    config->client_bytes_max = INFLIGHT_MAX / 4;
}

static void limit_connections_tightly(struct node_config *config)
{
    config->client_bytes_max = 2 * sizeof(struct request);
}

/* A paused connection answers no ping, so its client would give it up while the commit waits. */
static void test_one_commit_does_not_pause_its_connection(void **state)
{
    struct fixture *f = formed(state, limit_connections_tightly);
    const uint32_t request = transact(f, 0, RPC_REGISTER_COMMIT, "a b c");

    assert_false(f->rig.machines[0].client_paused);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_with(f, request, 1, ""), 1);
}

/* The estimate for the steps is generous, so it may pause a connection, but must refuse nothing. */
static void test_a_burst_of_commits_pauses_its_connection(void **state)
{
    struct fixture *f = formed(state, limit_connections_too);
    const unsigned count = INFLIGHT_MAX / 2 / (2 * 100 * sizeof(struct request)) + 1;
    char keys[6 * 100 + 1];
    uint32_t first = 0;

    for (unsigned i = 0; i < count; i++) {
        uint32_t request;

        for (size_t key = 0; key < 100; key++)
            (void)snprintf(keys + 6 * key, sizeof(keys) - 6 * key, "%02uk%02zu ", i % 100, key);
        keys[sizeof(keys) - 2] = 0;
        request = transact(f, 0, RPC_REGISTER_COMMIT, keys);
        first = i == 0 ? request : first;
    }
    assert_true(f->rig.machines[0].client_paused);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_with(f, first, count, ""), count);
    assert_false(f->rig.machines[0].client_paused);
}

static void test_a_commit_that_cannot_apply_does_not_end_as_unknown(void **state)
{
    struct fixture *f = formed(state, NULL);
    char keys[] = "a k";

    f->options.set |= RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 50;
    f->rig.machines[1].frozen = f->rig.machines[2].frozen = true;
    for (; keys[0] < 'g'; keys[0]++) {
        const uint32_t commit = transact(f, 0, RPC_REGISTER_COMMIT, keys);

        node_rig_run(&f->rig, 60);
        assert_string_equal(code(f, commit), "timeout");
        assert_int_equal(node_rig_number(&f->rig, commit, "may_apply", NULL), 0);
    }
}

/* Each machine in turn leaves 60 commits behind, so that one of them is not the proposer of "a". */
static void assert_orphans_block_nobody(struct fixture *f, bool freezes, unsigned ms)
{
    for (unsigned dead = 0; dead < 3; dead++) {
        uint32_t commit;

        for (unsigned i = 0; i < 60; i++) {
            char keys[32];

            (void)snprintf(keys, sizeof(keys), "a z%u", i);
            (void)transact(f, dead, RPC_REGISTER_COMMIT, keys);
        }
        node_rig_run(&f->rig, 20);
        if (freezes)
            f->rig.machines[dead].frozen = true;
        else
            node_rig_kill(&f->rig, dead);
        commit = transact(f, (dead + 1) % 3, RPC_REGISTER_COMMIT, "a z");
        node_rig_run(&f->rig, ms);
        assert_string_equal(code(f, commit), "");
        f->rig.machines[dead].frozen = false;
        if (!freezes)
            node_rig_start(&f->rig, dead);
        node_rig_run(&f->rig, 10000);
    }
}

static void test_the_waiting_locks_of_a_dead_node_block_nobody(void **state)
{
    assert_orphans_block_nobody(formed(state, NULL), false, 500);
}

static void test_the_waiting_locks_of_a_silent_node_block_nobody(void **state)
{
    assert_orphans_block_nobody(formed(state, NULL), true, 2000);
}

static void run_while_unreachable(struct fixture *f, unsigned machine)
{
    for (unsigned ms = 0; ms < 5000; ms++) {
        for (unsigned other = (machine + 1) % 3; other != machine; other = (other + 1) % 3)
            peer_of(&node_of(f, other)->peers, node_rig_id(machine))->interactive.down = true;
        node_rig_run(&f->rig, 1);
    }
}

/* Commits on one register through a node that the others take for silent, as if only their links to
 * it were broken. Returns how many further attempts these commits have needed. */
static uint64_t repeats_while_unreachable(struct fixture *f, unsigned machine, unsigned commits)
{
    const struct counters *counters = &node_of(f, machine)->env.counters;
    const uint64_t before = counters->transaction_attempts;
    uint32_t first = 0;

    for (unsigned i = 0; i < commits; i++) {
        char keys[32];
        uint32_t request;

        (void)snprintf(keys, sizeof(keys), "a z%u", i);
        request = transact(f, machine, RPC_REGISTER_COMMIT, keys);
        first = i == 0 ? request : first;
        node_rig_run(&f->rig, i == 0 ? 50 : 0);
    }
    run_while_unreachable(f, machine);
    assert_int_equal(count_with(f, first, commits, ""), commits);
    node_rig_run(&f->rig, 3000);
    return counters->transaction_attempts - before - commits;
}

/* Its lock of "a" waits behind the others until it is sent back, and "m" has failed by then. */
static void test_a_lock_that_is_sent_back_lets_no_later_item_be_named(void **state)
{
    struct fixture *f = formed(state, NULL);

    f->rig.delay_ms = 5;
    (void)transact(f, 0, RPC_REGISTER_COMMIT, "a z");
    node_rig_run(&f->rig, 500);
    for (unsigned machine = 0; machine < 3; machine++) {
        uint32_t order;

        for (unsigned i = 0; i < 60; i++) {
            char keys[32];

            (void)snprintf(keys, sizeof(keys), "a z%u", i);
            (void)transact(f, machine, RPC_REGISTER_COMMIT, keys);
        }
        node_rig_run(&f->rig, 1);
        order = transact(f, machine, RPC_REGISTER_COMMIT, "a- m? z");
        run_while_unreachable(f, machine);
        node_rig_run(&f->rig, 3000);
        assert_string_equal(code(f, order), "conflict");
        assert_int_equal(node_rig_number(&f->rig, order, "index", NULL), 0);
    }
}

static void test_a_node_that_cannot_be_reached_still_gets_its_locks(void **state)
{
    struct fixture *f = formed(state, NULL);
    uint64_t sent_back = 0;

    for (unsigned machine = 0; machine < 3; machine++) {
        assert_in_range(repeats_while_unreachable(f, machine, 20), 0, 5);
        sent_back += repeats_while_unreachable(f, machine, 200);
    }
    assert_true(sent_back > 20);
}

/* The home "z" is absent, so the nodes have no room for it. Each coordinator dies a little later.
 */
static void test_full_memory_keeps_no_guest_locked(void **state)
{
    struct fixture *f = formed(state, NULL);
    uint32_t put = node_rig_put_register(&f->rig, 0, "a", text("0"));

    node_rig_run(&f->rig, 1000);
    for (unsigned i = 0; i < 3; i++) {
        node_rig_kill(&f->rig, i);
        f->rig.machines[i].memory_max = 1;
        node_rig_start(&f->rig, i);
    }
    for (unsigned ms = 1; ms < 12; ms++) {
        assert_string_equal(code(f, put), "");
        node_rig_run(&f->rig, 5000);
        (void)transact(f, ms % 3, RPC_REGISTER_COMMIT, "a z");
        node_rig_run(&f->rig, ms);
        node_rig_kill(&f->rig, ms % 3);
        node_rig_run(&f->rig, 50);
        put = node_rig_put_register(&f->rig, (ms + 1) % 3, "a", text("0"));
        node_rig_run(&f->rig, 1000);
        node_rig_start(&f->rig, ms % 3);
    }
    assert_string_equal(code(f, put), "");
}

static void test_commits_add_no_registers_to_a_full_node(void **state)
{
    struct fixture *f = formed(state, NULL);
    struct store_status store;
    uint32_t first;

    node_rig_kill(&f->rig, 2);
    f->rig.machines[2].memory_max = 1;
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    first = commit_at_one_home(f, 2);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_with(f, first, 2, ""), 2);
    store_status(node_of(f, 2)->replica.store, &store);
    assert_int_equal(store.keys, 0);
}

/* --- hot registers --- */

static void assert_k_is(struct fixture *f, const char *value)
{
    const uint32_t get = node_rig_ask(&f->rig, 0, RPC_REGISTER_GET, NULL);

    node_rig_run(&f->rig, 100);
    assert_true(bytes_equal(node_rig_bytes(&f->rig, get, "value"), text(value)));
}

/* A lock on "k" would take at least 4 ms for each commit. */
static void test_a_hot_register_decides_many_commits_in_one_round(void **state)
{
    struct fixture *f = formed(state, NULL);
    const uint32_t first = f->rig.requests + 1;

    for (unsigned i = 0; i < 100; i++) {
        char keys[32];

        (void)snprintf(keys, sizeof(keys), "a%u k! z%u", i, i);
        (void)transact(f, i % 3, RPC_REGISTER_COMMIT, keys);
    }
    node_rig_run(&f->rig, 50);
    assert_int_equal(count_with(f, first, 100, ""), 100);
    assert_k_is(f, "100");
}

/* Each list makes "k" the home, so each repeat finds the receipt. */
static void test_the_last_hot_item_by_name_keeps_the_receipt(void **state)
{
    static const char *const repeats[] = {"a! k! z", "z k! a!", "k! z a"};
    struct fixture *f = formed(state, NULL);

    f->options.set |= RPC_OPTION_REQUEST_ID | RPC_OPTION_RETRY;
    for (unsigned i = 0; i < 6; i++)
        f->options.request_id.bytes[i] = (uint8_t)(node_rig_wall_ms(&f->rig) >> (40 - 8 * i));
    for (unsigned i = 0; i < ARRAY_SIZE(repeats); i++) {
        const uint32_t commit = transact(f, i, RPC_REGISTER_COMMIT, repeats[i]);

        node_rig_run(&f->rig, 100);
        assert_string_equal(code(f, commit), "");
        f->options.retry = true;
    }
    assert_k_is(f, "1");
}

/* --- lost commits --- */

/* 100 commits fail at their item "x", and want to lock "k". Their turns would take over 400 ms. */
static void assert_lost_commits_take_no_turn(struct fixture *f, bool follows_a_condition)
{
    const uint32_t first = f->rig.requests + 1;
    uint32_t valid;

    for (unsigned i = 0; i < 100; i++) {
        char keys[48];

        (void)snprintf(keys, sizeof(keys), "a%u%s x%u? k z%u", i, follows_a_condition ? "" : "?", i,
                       i);
        (void)transact(f, i % 3, RPC_REGISTER_COMMIT, keys);
    }
    node_rig_run(&f->rig, 5);
    valid = transact(f, 0, RPC_REGISTER_COMMIT, "k z");
    node_rig_run(&f->rig, 60);
    assert_string_equal(code(f, valid), "");
    assert_int_equal(count_with(f, first, 100, "conflict"), 100);
    assert_k_is(f, "1");
}

static void test_commits_that_their_coordinator_refuses_take_no_turn(void **state)
{
    assert_lost_commits_take_no_turn(formed(state, NULL), false);
}

static void test_commits_that_their_home_refuses_take_no_turn(void **state)
{
    assert_lost_commits_take_no_turn(formed(state, NULL), true);
}

/* --- patience --- */

static uint64_t attempts(struct fixture *f)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < 3; i++)
        sum += node_of(f, i)->env.counters.transaction_attempts;
    return sum;
}

/* Each round takes 120 ms. The nodes learn that from the first commits, whose registers differ. */
static void test_commits_with_slow_rounds_need_one_attempt_each(void **state)
{
    struct fixture *f = formed(state, NULL);
    uint64_t before;
    uint32_t first;

    f->rig.delay_ms = 60;
    (void)transact(f, 0, RPC_REGISTER_COMMIT, "a b c d e f g h i j k l m n o p");
    node_rig_run(&f->rig, 3000);
    before = attempts(f);
    first = f->rig.requests + 1;
    for (unsigned i = 0; i < 3; i++) {
        (void)transact(f, 0, RPC_REGISTER_COMMIT, "a b c");
        node_rig_run(&f->rig, 100);
    }
    node_rig_run(&f->rig, 4000);
    assert_int_equal(count_with(f, first, 3, ""), 3);
    assert_int_equal(attempts(f) - before, 3);
}

static void stall_all_syncs(struct fixture *f, bool stall)
{
    for (unsigned i = 0; i < 3; i++)
        f->rig.machines[i].syncs_stall = stall;
    node_rig_release(&f->rig);
}

static void put_many_registers(struct fixture *f)
{
    char key[16];

    for (unsigned i = 0; i < 90; i++) {
        (void)snprintf(key, sizeof(key), "w%u", i);
        (void)node_rig_put_register(&f->rig, i % 3, key, text("0"));
    }
    node_rig_run(&f->rig, 900);
}

static void test_one_stall_of_many_writes_adds_little_patience(void **state)
{
    struct fixture *f = formed(state, NULL);

    /* A register's first write has a second round, whose speed would lower the mean again. */
    put_many_registers(f);
    stall_all_syncs(f, true);
    put_many_registers(f);
    stall_all_syncs(f, false);
    node_rig_run(&f->rig, 3000);
    for (unsigned i = 0; i < 3; i++)
        assert_in_range(node_of(f, i)->requests.proposers.sync_us, 1, 65 * 1000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_single_write_goes_between_the_commits_of_a_home),
        TEST(test_more_commits_than_a_cohort_holds_block_nobody),
        TEST(test_waiting_steps_take_no_room_from_forwarded_requests),
        TEST(test_an_older_commit_does_not_wait_for_a_younger_one),
        TEST(test_commits_of_the_same_age_do_not_wait_for_each_other),
        TEST(test_commits_of_the_same_age_seldom_abort_each_other),
        TEST(test_snapshots_of_a_large_value_are_paced_like_gets),
        TEST(test_the_values_of_snapshots_leave_memory_for_other_requests),
        TEST(test_one_commit_does_not_pause_its_connection),
        TEST(test_a_burst_of_commits_pauses_its_connection),
        TEST(test_a_commit_that_cannot_apply_does_not_end_as_unknown),
        TEST(test_the_waiting_locks_of_a_dead_node_block_nobody),
        TEST(test_the_waiting_locks_of_a_silent_node_block_nobody),
        TEST(test_a_node_that_cannot_be_reached_still_gets_its_locks),
        TEST(test_a_lock_that_is_sent_back_lets_no_later_item_be_named),
        TEST(test_full_memory_keeps_no_guest_locked),
        TEST(test_commits_add_no_registers_to_a_full_node),
        TEST(test_a_hot_register_decides_many_commits_in_one_round),
        TEST(test_the_last_hot_item_by_name_keeps_the_receipt),
        TEST(test_commits_that_their_coordinator_refuses_take_no_turn),
        TEST(test_commits_that_their_home_refuses_take_no_turn),
        TEST(test_commits_with_slow_rounds_need_one_attempt_each),
        TEST(test_one_stall_of_many_writes_adds_little_patience),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
