/* SPDX-License-Identifier: Apache-2.0
 *
 * Sampled gets, and what the nodes count for each level. The rig's clock is simulated, so the tests
 * know of each get whether it has missed an acknowledged write. */
#include "node/env/settings.h"
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { DELAY_MS = 4 };

static const unsigned first_three[] = {0, 1, 2};

static void sample_all_gets(struct fixture *f)
{
    for (unsigned i = 0; i < f->rig.count; i++)
        f->rig.machines[i].node->env.config.read_repair_chance = PER_MILLION;
}

static const struct rpc_options *at(struct fixture *f, enum consistency level)
{
    f->options.set = RPC_OPTION_CONSISTENCY;
    f->options.consistency = level;
    return &f->options;
}

/* Returns the sum over all running nodes. */
static uint64_t count(struct fixture *f, const char *level, enum level_count what)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < f->rig.count; i++) {
        for (unsigned row = 0; f->rig.machines[i].node && row < LEVEL_ROWS; row++) {
            if (strcmp(level_row_name(row), level) == 0)
                sum += f->rig.machines[i].node->env.counters.levels.of[row][what];
        }
    }
    return sum;
}

static bool lose_writes_to_0(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 0 || message->kind != MESSAGE_APPLY;
}

static void test_a_sampled_get_is_not_answered_by_a_copy_that_is_behind(void **state)
{
    struct fixture *f = *state;
    uint32_t get;

    form_without_exchange(f, 3, 3);
    node_rig_kill(&f->rig, 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, "k", text("v"), NULL)), "");
    f->rig.filter = lose_writes_to_0;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 2500);
    sample_all_gets(f);
    f->rig.delay_ms = DELAY_MS; /* Its own copy would be the first to reply. */
    f->rig.group_size = 1;
    get = node_rig_get(&f->rig, 0, "k", at(f, CONSISTENCY_ONE));
    node_rig_run(&f->rig, 10 * DELAY_MS);
    assert_int_equal(node_rig_values(&f->rig, get), 1);
    assert_int_equal(f->rig.machines[0].node->env.counters.repairs, 1); /* It was behind. */
    assert_int_equal(count(f, "one", LEVEL_SAMPLED), 1);
    assert_int_equal(count(f, "one", LEVEL_STALE_AFTER_ONE), 0);
}

struct race {
    enum consistency write, read;
    unsigned writer, reader;
    int after_ms; /* The get begins so long after the put has begun, or before it. */
};

/* Returns whether the get has missed a put that was acknowledged before it began. */
static bool run_race(struct fixture *f, const struct race *race)
{
    char key[NODE_RIG_KEY_SIZE];
    bool acknowledged = false;
    uint32_t put, get;

    (void)snprintf(key, sizeof(key), "k%u", f->rig.requests);
    if (race->after_ms < 0) {
        get = node_rig_get(&f->rig, race->reader, key, at(f, race->read));
        node_rig_run(&f->rig, (uint64_t)-race->after_ms);
        put = node_rig_put(&f->rig, race->writer, key, text("v"), at(f, race->write));
    } else {
        put = node_rig_put(&f->rig, race->writer, key, text("v"), at(f, race->write));
        node_rig_run(&f->rig, (uint64_t)race->after_ms);
        acknowledged = node_rig_code(&f->rig, put) != NULL;
        get = node_rig_get(&f->rig, race->reader, key, at(f, race->read));
    }
    node_rig_run(&f->rig, 7 * DELAY_MS);
    assert_string_equal(code(f, put), "");
    assert_string_equal(code(f, get), "");
    return acknowledged && node_rig_values(&f->rig, get) == 0;
}

/* Races a put and a get between all nodes, and at each distance in time. Each get that has missed
 * its put must be counted, and none that began after the put had reached all owners. Returns how
 * many have missed it. */
static unsigned run_races(struct fixture *f, enum consistency write, enum consistency read)
{
    const enum level_count bound =
        write == CONSISTENCY_ONE ? LEVEL_STALE_AFTER_ONE : LEVEL_STALE_AFTER_QUORUM;
    unsigned missed = 0;

    for (unsigned nodes = 0; nodes < 3 * 3; nodes++) {
        for (int after_ms = -DELAY_MS; after_ms <= 2 * DELAY_MS; after_ms += 2) {
            const struct race race = {write, read, nodes / 3, nodes % 3, after_ms};
            const uint64_t before = count(f, consistency_name(read), bound);
            const bool stale = run_race(f, &race);

            assert_in_range(count(f, consistency_name(read), bound) - before, stale,
                            after_ms < DELAY_MS);
            missed += stale;
        }
    }
    return missed;
}

static void test_the_counts_are_upper_bounds_and_find_no_stale_read_for_quorum(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    sample_all_gets(f);
    f->rig.delay_ms = DELAY_MS; /* Node 2 is far from the other two. */
    f->rig.group_size = 2;
    assert_int_equal(run_races(f, CONSISTENCY_QUORUM, CONSISTENCY_QUORUM), 0);
    assert_true(count(f, "quorum", LEVEL_STALE_AFTER_ONE) > 0); /* Writes were under way. */
    assert_true(run_races(f, CONSISTENCY_ONE, CONSISTENCY_QUORUM) > 0);
    assert_int_equal(count(f, "quorum", LEVEL_STALE_AFTER_QUORUM), 0);
    assert_true(run_races(f, CONSISTENCY_QUORUM, CONSISTENCY_ONE) > 0);
    assert_true(run_races(f, CONSISTENCY_ONE, CONSISTENCY_ONE) > 0);
    assert_int_equal(count(f, "one", LEVEL_SAMPLED), count(f, "one", LEVEL_READS));
    assert_int_equal(count(f, "one", LEVEL_READS) + count(f, "quorum", LEVEL_READS),
                     count(f, "one", LEVEL_WRITES) + count(f, "quorum", LEVEL_WRITES));
}

static void test_an_owner_that_is_down_may_have_had_the_missed_write(void **state)
{
    struct fixture *f = *state;
    uint32_t get;

    form_without_exchange(f, 3, 3);
    sample_all_gets(f);
    f->rig.filter = lose_writes_to_0;
    assert_string_equal(
        code(f, node_rig_put(&f->rig, 1, "k", text("v"), at(f, CONSISTENCY_QUORUM))), "");
    node_rig_kill(&f->rig, 1);
    get = node_rig_get(&f->rig, 0, "k", at(f, CONSISTENCY_ONE));
    node_rig_run(&f->rig, 10);
    assert_int_equal(node_rig_values(&f->rig, get), 0);
    assert_int_equal(count(f, "one", LEVEL_STALE_AFTER_QUORUM), 1);
}

static void test_a_write_needs_a_fallback_only_if_its_owners_are_too_few(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_key(&f->rig, first_three, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_W, 3);
    assert_string_equal(code(f, node_rig_put(&f->rig, 3, key, text("v"), &f->options)), "");
    assert_string_equal(
        code(f, node_rig_put(&f->rig, 0, key, text("v"), at(f, CONSISTENCY_QUORUM))), "");
    assert_int_equal(count(f, "2", LEVEL_WRITES), 1);
    assert_int_equal(count(f, "2", LEVEL_FALLBACK_WRITES), 0);
    assert_int_equal(count(f, "3", LEVEL_WRITES), 1); /* It was forwarded, and counts once. */
    assert_int_equal(count(f, "3", LEVEL_FALLBACK_WRITES), 1);
    assert_int_equal(count(f, "quorum", LEVEL_WRITES), 1);
    assert_int_equal(count(f, "quorum", LEVEL_FALLBACK_WRITES), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_sampled_get_is_not_answered_by_a_copy_that_is_behind),
        TEST(test_the_counts_are_upper_bounds_and_find_no_stale_read_for_quorum),
        TEST(test_an_owner_that_is_down_may_have_had_the_missed_write),
        TEST(test_a_write_needs_a_fallback_only_if_its_owners_are_too_few),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
