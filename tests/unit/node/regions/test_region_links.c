/* SPDX-License-Identifier: Apache-2.0
 *
 * Whole nodes on links that are slow, full or cut: what is sent first, what is refused, what is
 * left to repair, and how often a record crosses. */
#include "tests/unit/node/regions/region_fixture.h"

#include <stdio.h>

enum { BYTES_PER_MS = 300, WRITE_MS = BIG / BYTES_PER_MS };

/* Returns the first request; the others have the numbers that follow. */
static uint32_t put_many(struct fixture *f, unsigned count, int32_t w, unsigned every_ms)
{
    uint32_t last = 0;

    rpc_options_default(&f->options);
    set_quorum(f, RPC_OPTION_W, w);
    for (unsigned i = 0; i < count; i++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "k%u", f->rig.requests);
        last = node_rig_put(&f->rig, 0, key, bytes_of(f->big, BIG), &f->options);
        node_rig_run(&f->rig, every_ms);
    }
    return last + 1 - count;
}

static unsigned count_code(struct fixture *f, uint32_t first, unsigned count, const char *wanted)
{
    unsigned found = 0;

    for (unsigned i = 0; i < count; i++)
        found += strcmp(code(f, first + i), wanted) == 0;
    return found;
}

static uint64_t lag_of(struct fixture *f)
{
    return replica_region_lag_ms(&node_of(f, 0)->replica, 1);
}

static void run_until_no_lag(struct fixture *f)
{
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < 6000 && lag_of(f) > 0; i++)
        node_rig_run(&f->rig, 10);
    assert_int_equal(lag_of(f), 0);
}

static uint64_t fetched_bytes(struct fixture *f)
{
    uint64_t bytes = 0;

    for (unsigned i = copies; i < f->rig.count; i++)
        bytes += node_of(f, i) ? node_of(f, i)->env.counters.wan_repair_bytes : 0;
    return bytes;
}

static void test_a_local_burst_delays_no_client_and_is_left_to_repair(void **state)
{
    enum { KEYS = 600 };
    struct fixture *f = form_regions(state, 2, 1, set_region);
    const struct counters *counters = &node_of(f, 0)->env.counters;
    uint32_t wide, lock;

    f->rig.bytes_per_ms = BYTES_PER_MS;
    (void)put_many(f, KEYS, RPC_QUORUM_LOCAL, 0);
    wide = put_many(f, 1, RPC_QUORUM_EACH, 0);
    lock = node_rig_put_register(&f->rig, 0, "lock", text("mine"));
    node_rig_run(&f->rig, 500);
    assert_string_equal(code(f, wide), "");
    assert_string_equal(code(f, lock), "");
    assert_in_range(lag_of(f), 499, 510);
    assert_in_range(path_figures(&node_of(f, 0)->peers, 1).queue_ms, 450, 550);
    run_until_no_lag(f);
    assert_int_equal(root_of(f, 1).count, KEYS + 2);
    assert_in_range(counters->relay_drops, KEYS / 2, KEYS);
    assert_in_range(fetched_bytes(f), 0, counters->relay_drops * BIG * 11 / 10);
}

static void test_wide_writes_beyond_the_rate_are_refused_at_once(void **state)
{
    enum { KEYS = 1000, EVERY_MS = WRITE_MS / 3 };
    struct fixture *f = form_regions(state, 2, 1, set_region);
    uint32_t first, small;
    unsigned done;

    f->rig.bytes_per_ms = BYTES_PER_MS;
    (void)put_many(f, KEYS, RPC_QUORUM_EACH, EVERY_MS);
    first = put_many(f, KEYS, RPC_QUORUM_EACH, EVERY_MS);
    small = put(f, 0, "small", RPC_QUORUM_EACH);
    done = KEYS - count_code(f, first, KEYS, "overloaded");
    assert_in_range(done, KEYS * EVERY_MS / WRITE_MS * 8 / 10, KEYS / 2);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_code(f, first, KEYS, ""), done);
    assert_string_equal(code(f, small), "");
    assert_int_equal(root_of(f, 0).count,
                     2 * KEYS + 1 - count_code(f, first - KEYS, 2 * KEYS, "overloaded"));
    first = put_many(f, 100, RPC_QUORUM_EACH, 2 * WRITE_MS);
    assert_int_equal(count_code(f, first, 100, ""), 100);
}

/* `global_quorum` waits for most regions, so one full link of two must not stop it. */
static void test_only_a_full_link_that_a_request_needs_refuses_it(void **state)
{
    struct fixture *f = form_regions(state, 3, 1, set_region);
    uint32_t first;

    f->rig.bytes_per_ms = BYTES_PER_MS;
    f->rig.fast = 1U << 0 | 1U << 1;
    first = put_many(f, 600, RPC_QUORUM_EACH, WRITE_MS / 3);
    while (strcmp(code(f, first), "overloaded") != 0 && f->rig.requests < 1000)
        first = put_many(f, 1, RPC_QUORUM_EACH, 0);
    assert_true(says(f, first, "the link to region c is full"));
    assert_string_equal(code(f, put_many(f, 1, RPC_QUORUM_GLOBAL, 0)), "");
}

static void test_a_short_cut_repeats_few_writes(void **state)
{
    enum { KEYS = 200 };
    struct fixture *f = form_regions(state, 2, 3, set_region);
    const unsigned before = f->rig.frames[MESSAGE_RELAY];
    uint32_t first;

    cut_region(f, 1, true);
    first = put_many(f, KEYS / 10, RPC_QUORUM_EACH, 0);
    node_rig_run(&f->rig, 300);
    assert_in_range(f->rig.frames[MESSAGE_RELAY] - before, KEYS / 10 + 1, 5 * KEYS / 20);
    (void)put_many(f, KEYS - KEYS / 10, RPC_QUORUM_EACH, 2);
    cut_region(f, 1, false);
    node_rig_run(&f->rig, 500);
    assert_int_equal(count_code(f, first, KEYS, ""), KEYS);
    assert_in_range(f->rig.frames[MESSAGE_RELAY] - before, KEYS, KEYS * 12 / 10);
}

static void test_no_write_is_repeated_while_the_link_has_a_queue(void **state)
{
    enum { SLOWER = 3 };
    struct fixture *f = form_regions(state, 2, 1, set_region);
    const struct peers *peers = &node_of(f, 0)->peers;

    f->rig.bytes_per_ms = BYTES_PER_MS / SLOWER;
    (void)put_many(f, 5, RPC_QUORUM_EACH, 0);
    (void)put_many(f, 50, RPC_QUORUM_EACH, BIG / f->rig.bytes_per_ms + 2);
    assert_int_equal(path_figures(peers, 1).queued_bytes, 0);
    assert_false(path_may_repeat(peers, 1));
    node_rig_run(&f->rig, 2000);
    assert_true(path_may_repeat(peers, 1));
}

static void test_a_relay_that_has_waited_for_half_its_time_is_not_sent(void **state)
{
    enum { KEYS = 600 };
    struct fixture *f = form_regions(state, 2, 1, set_region);
    const unsigned before = f->rig.frames[MESSAGE_RELAY];
    uint32_t first;

    f->rig.bytes_per_ms = BYTES_PER_MS;
    first = put_many(f, KEYS, RPC_QUORUM_EACH, 0);
    node_rig_run(&f->rig, 3500);
    assert_int_equal(count_code(f, first, KEYS, ""), f->rig.frames[MESSAGE_RELAY] - before);
    assert_true(says(f, first + KEYS - 1, "the link to it is full"));
    run_until_no_lag(f);
    assert_int_equal(root_of(f, 1).count, KEYS);
}

static void miss_writes(struct fixture *f, unsigned count)
{
    lose_region(f, 1);
    (void)put_many(f, count, RPC_QUORUM_LOCAL, 0);
    f->rig.bytes_per_ms = BYTES_PER_MS;
    f->rig.fast = 7U << copies;
    cut_region(f, 1, false);
}

static void test_a_missed_record_crosses_once_for_all_owners(void **state)
{
    enum { KEYS = 900 };
    struct fixture *f = form_regions(state, 2, 3, set_region);

    miss_writes(f, KEYS);
    run_until_no_lag(f);
    for (unsigned i = copies; i < f->rig.count; i++)
        assert_int_equal(root_of(f, i).count, KEYS);
    assert_in_range(fetched_bytes(f), KEYS * BIG, KEYS * BIG * 11 / 10);
}

/* Whether the machine has finished a comparison with any owner in the first region. */
static bool has_compared_far(struct fixture *f, unsigned machine, uint64_t since_ms)
{
    const struct node *node = node_of(f, machine);

    for (unsigned i = 0; i < copies; i++) {
        const int member = layout_find(node->cluster.layout, node_rig_id(i));
        const struct merkle_owner owner = {(unsigned)member, 0, 1};

        if (repair_compared_ms(node->replica.votes.repair, owner) >= since_ms)
            return true;
    }
    return false;
}

static void test_the_lag_ends_only_when_an_absent_owners_share_is_fetched_too(void **state)
{
    enum { KEYS = 150 };
    struct fixture *f = form_regions(state, 2, 3, set_region);
    uint64_t healed_ms;

    node_rig_kill(&f->rig, 5);
    miss_writes(f, KEYS);
    healed_ms = f->rig.now_ms;
    for (unsigned i = 0; i < 60000 && !has_compared_far(f, 3, healed_ms); i++)
        node_rig_run(&f->rig, 1);
    assert_int_equal(root_of(f, 3).count, KEYS);
    run_until_no_lag(f);
    assert_int_equal(root_of(f, 3).count, KEYS);
    assert_int_equal(root_of(f, 4).count, KEYS);
}

/* An older version names no size for the answer. */
static void test_a_partner_without_a_window_gets_small_answers_and_pauses(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);
    const struct peers *peers = &node_of(f, 0)->peers;
    const struct peer *partner = peer_of(peers, node_rig_id(1));

    assert_in_range(path_unpaced_bytes(partner), 1, BIG);
    partner->path->round_trip_ms = 100;
    assert_int_equal(path_note_served(peers, partner, BIG, true), 0);
    assert_in_range(path_note_served(peers, partner, BIG, false), 100, 300);
}

static bool keep_passed_on(void *context, unsigned, unsigned, const struct message *message)
{
    struct buffer *kept = context;

    if (kept->size == 0 && message->kind == MESSAGE_EXCHANGE &&
        message->payload.data[0] == EXCHANGE_PASS_ON)
        buffer_append(kept, message->payload.data, message->payload.size);
    return true;
}

static void set_short_epochs(struct node_config *config)
{
    set_region(config);
    config->epoch_ms = config->purge_delay_ms = 1000;
}

static void test_late_or_malformed_records_of_another_owner_are_refused(void **state)
{
    struct fixture *f = form_regions(state, 2, 2, set_short_epochs);
    CLEANUP(buffer_fini) struct buffer kept = {0};
    struct message late = {.kind = MESSAGE_EXCHANGE, .id = 1};

    lose_region(f, 1);
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    f->rig.filter = keep_passed_on;
    f->rig.filter_context = &kept;
    cut_region(f, 1, false);
    run_until_no_lag(f);
    f->rig.filter = NULL;
    assert_int_not_equal(kept.size, 0);
    late.payload = buffer_bytes(&kept);
    cluster_stamp(node_of(f, 2)->cluster.epoch, &late);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", NULL)), "");
    node_rig_run(&f->rig, 20000);
    say(f, 2, 3, &late);
    assert_int_equal(root_of(f, 3).count, 0);
    cluster_stamp(node_of(f, 2)->cluster.epoch, &late);
    late.payload.size--;
    say(f, 2, 3, &late);
    assert_int_equal(f->rig.last[MESSAGE_EXCHANGED].outcome, MESSAGE_NOT_READY);
    late.payload.size++;
    say(f, 2, 3, &late);
    assert_int_equal(root_of(f, 3).count, 1);
}

static void test_a_slow_link_within_a_region_gets_only_what_it_carries(void **state)
{
    enum { KEYS = 1200, REGISTERS = 12 };
    struct fixture *f = *state;
    uint32_t first, all;

    form(f, 3, 3);
    f->rig.bytes_per_ms = BYTES_PER_MS;
    f->rig.fast = 1U << 0 | 1U << 1;
    first = put_many(f, KEYS, RPC_QUORUM_LOCAL, WRITE_MS / 3);
    assert_int_equal(count_code(f, first, KEYS, ""), KEYS);
    all = put_many(f, 20, RPC_QUORUM_ALL, 0);
    for (unsigned i = 0; i < REGISTERS; i++) {
        const char key[] = {(char)('a' + i), 0};

        first = node_rig_put_register(&f->rig, 0, key, text("mine")) - i;
    }
    node_rig_run(&f->rig, 600);
    assert_int_equal(count_code(f, all, 20, ""), 20);
    assert_int_equal(count_code(f, first, REGISTERS, ""), REGISTERS);
    f->rig.fast = ~0U;
    node_rig_run(&f->rig, 10000);
    assert_int_equal(root_of(f, 2).hash, root_of(f, 0).hash);
    assert_false(node_of(f, 0)->peers.some_slow);
}

static void test_registers_leave_an_owner_whose_link_has_a_long_queue(void **state)
{
    enum { REGISTERS = 12 };
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.bytes_per_ms = BYTES_PER_MS;
    f->rig.fast = 1U << 0 | 1U << 1;
    (void)put_many(f, 1000, RPC_QUORUM_LOCAL, 0);
    node_rig_run(&f->rig, 1000);
    for (unsigned i = 0; i < REGISTERS; i++) {
        const char key[] = {(char)('a' + i), 0};

        assert_string_equal(code(f, node_rig_put_register(&f->rig, 0, key, text("mine"))), "");
    }
}

static void ignore_answer(struct node_rig *, struct bytes)
{
}

/* Puts a new key of 1 kB in the first region and another in the last, and lets `ms` pass. */
static void write_on_both_sides(struct fixture *f, unsigned *keys, unsigned ms)
{
    for (unsigned side = 0; side < 2; side++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "k%u", *keys);
        f->rig.requests = 0; /* the answers are not kept */
        (void)node_rig_put(&f->rig, side * 2 * copies + *keys / 2 % copies, key,
                           bytes_of(f->big, 1000), NULL);
        ++*keys;
    }
    node_rig_run(&f->rig, ms);
}

static uint64_t fewest_keys(struct fixture *f)
{
    uint64_t keys = UINT64_MAX;

    for (unsigned i = 0; i < f->rig.count; i++)
        keys = MIN(keys, root_of(f, i).count);
    return keys;
}

static uint64_t longest_lag_ms(struct fixture *f)
{
    uint64_t lag_ms = 0;

    for (unsigned i = 0; i < f->rig.count; i++) {
        for (unsigned region = 0; region < f->rig.count / copies; region++)
            lag_ms = MAX(lag_ms, replica_region_lag_ms(&node_of(f, i)->replica, region));
    }
    return lag_ms;
}

/* The writes go on all the time, so the owners' trees always differ by those that are under way. */
static void test_after_a_cut_the_lag_follows_the_data_within_two_seconds(void **state)
{
    enum { EVERY_MS = 10, CUT_MS = 15000 };
    struct fixture *f = form_regions(state, 3, 3, set_region);
    uint64_t healed_ms, data_ms = 0, lag_ms = 0;
    unsigned keys = 0;

    f->rig.answered = ignore_answer;
    f->rig.group_size = copies;
    f->rig.delay_ms = 75;
    node_rig_run(&f->rig, 70000); /* until the nodes take the delay for distance */
    cut_region(f, 2, true);
    for (unsigned ms = 0; ms < CUT_MS; ms += EVERY_MS)
        write_on_both_sides(f, &keys, EVERY_MS);
    cut_region(f, 2, false);
    healed_ms = f->rig.now_ms;
    while (lag_ms == 0 && f->rig.now_ms < healed_ms + 60000) {
        for (unsigned ms = 0; ms < 100; ms += EVERY_MS)
            write_on_both_sides(f, &keys, EVERY_MS);
        if (data_ms == 0 && fewest_keys(f) >= keys - 2 * 100 / EVERY_MS)
            data_ms = f->rig.now_ms - healed_ms;
        if (longest_lag_ms(f) < 1000)
            lag_ms = f->rig.now_ms - healed_ms;
    }
    assert_in_range(lag_ms, data_ms, data_ms + 2000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* Returns how many of the gets the second region has passed on, for a register of this size that
 * the first region has locked. */
static uint64_t passed_of(struct fixture *f, unsigned gets, size_t size)
{
    static const uint8_t value[50000];
    CLEANUP(buffer_fini) struct buffer items = {0};
    const struct counters *counters = &node_of(f, 1)->env.counters;
    const uint64_t before = counters->transaction_passed;
    uint64_t passed;
    uint32_t commit;

    assert_true(size <= sizeof(value));
    (void)node_rig_put_register(&f->rig, 0, "k", bytes_of(value, size));
    node_rig_run(&f->rig, 3000);
    pack_array(&items, 2);
    for (unsigned i = 0; i < 2; i++) {
        pack_map(&items, 3);
        pack_entry_str(&items, "bucket", "b");
        pack_entry_str(&items, "key", i == 0 ? "k" : "z");
        pack_entry_bool(&items, "delete", true);
    }
    commit = node_rig_batch(&f->rig, 0, RPC_REGISTER_COMMIT, buffer_bytes(&items), NULL);
    node_rig_run(&f->rig, 4 * (uint64_t)f->rig.delay_ms);
    for (unsigned i = 0; i < gets; i++)
        (void)node_rig_ask(&f->rig, 1, RPC_REGISTER_GET, NULL);
    node_rig_run(&f->rig, f->rig.delay_ms);
    passed = counters->transaction_passed - before;
    node_rig_run(&f->rig, 3000);
    assert_int_equal(count_code(f, commit, 1 + gets, ""), 1 + gets);
    return passed;
}

static struct fixture *form_distant_regions(void **state)
{
    struct fixture *f = *state;

    copies = 1;
    node_rig_init(&f->rig, 3, 1);
    f->rig.configure = set_region;
    f->rig.group_size = 1;
    f->rig.delay_ms = 50; /* from the start, because the ration depends on the round trip */
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 5000);
    return f;
}

static void test_few_large_values_are_passed_to_the_region_of_an_intent(void **state)
{
    struct fixture *f = form_distant_regions(state);

    assert_int_equal(passed_of(f, 30, 100), 30);
    assert_in_range(passed_of(f, 30, 50000), 1, 5);
}

/* Keeps the register "k" of 50 kB locked by the first region, with a queue of commits. */
static void keep_locked(struct fixture *f)
{
    static const uint8_t value[50000];
    CLEANUP(buffer_fini) struct buffer items = {0};

    (void)node_rig_put_register(&f->rig, 0, "k", bytes_of(value, sizeof(value)));
    node_rig_run(&f->rig, 3000);
    pack_array(&items, 2);
    for (unsigned i = 0; i < 2; i++) {
        pack_map(&items, 3);
        pack_entry_str(&items, "bucket", "b");
        pack_entry_str(&items, "key", i == 0 ? "k" : "z");
        pack_entry_bin(&items, "put", bytes_of(value, i == 0 ? sizeof(value) : 1));
    }
    for (unsigned i = 0; i < 15; i++) {
        (void)node_rig_batch(&f->rig, 0, RPC_REGISTER_COMMIT, buffer_bytes(&items), NULL);
        node_rig_run(&f->rig, f->rig.delay_ms);
    }
}

static void test_a_passed_get_also_answers_those_that_waited_before_it_left(void **state)
{
    enum { GETS = 100 };
    struct fixture *f = form_distant_regions(state);
    uint32_t first, late;

    keep_locked(f);
    first = node_rig_ask(&f->rig, 1, RPC_REGISTER_GET, NULL);
    for (unsigned i = 1; i < GETS; i++)
        (void)node_rig_ask(&f->rig, 1, RPC_REGISTER_GET, NULL);
    do {
        late = node_rig_ask(&f->rig, 1, RPC_REGISTER_GET, NULL);
        node_rig_run(&f->rig, 10);
    } while (f->rig.answers[first].count == 0);
    assert_int_equal(f->rig.answers[late].count, 0);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(count_code(f, first, late + 1 - first, ""), late + 1 - first);
    assert_in_range(node_of(f, 1)->env.counters.transaction_passed, 1, 15);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_local_burst_delays_no_client_and_is_left_to_repair),
        TEST(test_wide_writes_beyond_the_rate_are_refused_at_once),
        TEST(test_only_a_full_link_that_a_request_needs_refuses_it),
        TEST(test_a_short_cut_repeats_few_writes),
        TEST(test_no_write_is_repeated_while_the_link_has_a_queue),
        TEST(test_a_relay_that_has_waited_for_half_its_time_is_not_sent),
        TEST(test_a_missed_record_crosses_once_for_all_owners),
        TEST(test_the_lag_ends_only_when_an_absent_owners_share_is_fetched_too),
        TEST(test_after_a_cut_the_lag_follows_the_data_within_two_seconds),
        TEST(test_a_partner_without_a_window_gets_small_answers_and_pauses),
        TEST(test_late_or_malformed_records_of_another_owner_are_refused),
        TEST(test_a_slow_link_within_a_region_gets_only_what_it_carries),
        TEST(test_registers_leave_an_owner_whose_link_has_a_long_queue),
        TEST(test_few_large_values_are_passed_to_the_region_of_an_intent),
        TEST(test_a_passed_get_also_answers_those_that_waited_before_it_left),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
