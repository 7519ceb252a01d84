/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of transactions, on one register that is saved and loaded again after each. */
#include "proto/model/transaction_step.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOW_MS = 1000000, ONE = 1, OTHER, CLIENT, OTHER_CLIENT };

static struct register_rules rules;
static struct register_state held;
static struct buffer stored;

static void load(void)
{
    register_state_load(
        &held, &(struct register_record){.step = stored.size > 0, .state = buffer_bytes(&stored)},
        &rules);
}

static int reset(void **)
{
    rules = (struct register_rules){.wall_ms = NOW_MS,
                                    .purge_delay_ms = 60000,
                                    .epoch = 5,
                                    .epoch_versions = 100,
                                    .receipts_max = REGISTER_RECEIPTS_MAX};
    register_state_fini(&held);
    buffer_fini(&stored);
    load();
    return 0;
}

static struct request_id id_of(uint8_t caller)
{
    struct request_id id = {.bytes[8] = caller};

    request_id_stamp(&id, NOW_MS);
    return id;
}

static struct step step_of(enum step_kind kind, uint8_t attempt)
{
    return (struct step){.kind = kind,
                         .attempt = id_of(attempt),
                         .age = NOW_MS * UINT64_C(1000),
                         .epoch = 5,
                         .write = {.action = REGISTER_ADD,
                                   .id = id_of(CLIENT),
                                   .amount = 1,
                                   .min = INT64_MIN,
                                   .max = INT64_MAX}};
}

static struct register_outcome run(struct step step)
{
    struct register_outcome outcome;
    struct buffer next = {0};

    load();
    outcome = step_apply(&held, &step, &rules);
    if (held.changed) {
        register_state_save(&held, &rules, &next);
        buffer_fini(&stored);
        stored = next;
    }
    load();
    return outcome;
}

static void unlock(uint8_t attempt, uint64_t version)
{
    struct step step = step_of(STEP_UNLOCK, attempt);

    step.version = version;
    (void)run(step);
}

static bool has_value(const char *value)
{
    return held.has_value && bytes_equal(held.value, bytes_of_string(value));
}

static enum register_verdict single(enum register_action action)
{
    const struct register_request request = {.action = action, .id = id_of(OTHER_CLIENT)};

    load();
    return register_state_apply(&held, &request, &rules).verdict;
}

static void test_an_intent_blocks_others_until_its_own_unlock(void **)
{
    const uint64_t version = run(step_of(STEP_LOCK, ONE)).version;

    assert_int_equal(run(step_of(STEP_LOCK, ONE)).version, version);
    unlock(OTHER, version);
    assert_false(held.has_value);
    assert_int_equal(run(step_of(STEP_LOCK, OTHER)).verdict, REGISTER_BLOCKED);
    assert_int_equal(run(step_of(STEP_DECIDE, OTHER)).verdict, REGISTER_BLOCKED);
    assert_int_equal(run(step_of(STEP_PEEK, OTHER)).verdict, REGISTER_BLOCKED);
    assert_int_equal(single(REGISTER_GET), REGISTER_BLOCKED);
    assert_int_equal(single(REGISTER_DELETE), REGISTER_BLOCKED);
    unlock(ONE, version);
    assert_true(has_value("1") && held.version == version);
    assert_false(register_state_has_transaction(buffer_bytes(&stored)));
}

static void test_a_late_copy_of_a_lock_changes_nothing_twice(void **)
{
    const uint64_t version = run(step_of(STEP_LOCK, ONE)).version;

    unlock(ONE, version);
    assert_true(run(step_of(STEP_LOCK, ONE)).version > version);
    unlock(ONE, version);
    assert_true(has_value("1") && held.intent.size == 0);
}

static void test_a_get_passes_a_check_unless_the_value_has_expired(void **)
{
    struct step put = step_of(STEP_DECIDE, ONE), check = step_of(STEP_LOCK, OTHER);

    put.write.ttl_ms = 10;
    check.write = (struct register_request){.action = REGISTER_CHECK};
    assert_true(run(put).committed);
    assert_int_equal(run(check).verdict, REGISTER_DONE);
    assert_int_equal(single(REGISTER_GET), REGISTER_DONE);
    assert_int_equal(single(REGISTER_DELETE), REGISTER_BLOCKED);
    rules.wall_ms += 10;
    assert_int_equal(single(REGISTER_GET), REGISTER_BLOCKED);
}

static void test_a_decision_answers_its_guests_until_it_is_forgotten(void **)
{
    CLEANUP(buffer_fini) struct buffer guests = {0};
    struct step decide = step_of(STEP_DECIDE, ONE), ask = step_of(STEP_ASK, ONE);

    guest_append(&guests, bytes_of_string("ann"), 7);
    guest_append(&guests, bytes_of_string("bob"), 8);
    decide.names = buffer_bytes(&guests);
    assert_true(run(decide).committed && run(decide).committed && has_value("1"));
    ask.names = bytes_of_string("bob");
    assert_int_equal(run(ask).version, 8);
    ask.names = bytes_of_string("only checked");
    assert_int_equal(run(ask).version, 0);
    assert_int_equal(single(REGISTER_GET), REGISTER_DONE);
    (void)run(step_of(STEP_FORGET, OTHER));
    assert_true(register_state_has_transaction(buffer_bytes(&stored)));
    (void)run(step_of(STEP_FORGET, ONE));
    assert_false(register_state_has_transaction(buffer_bytes(&stored)));
}

static void test_an_attempt_cannot_commit_after_an_ask_or_two_epochs(void **)
{
    assert_int_equal(run(step_of(STEP_ASK, ONE)).version, 0);
    assert_int_equal(run(step_of(STEP_DECIDE, ONE)).verdict, REGISTER_AGAIN);
    assert_int_equal(run(step_of(STEP_CONFIRM, ONE)).verdict, REGISTER_AGAIN);
    rules.epoch++;
    assert_int_equal(run(step_of(STEP_CONFIRM, OTHER)).verdict, REGISTER_DONE);
    rules.epoch++;
    assert_int_equal(run(step_of(STEP_DECIDE, OTHER)).verdict, REGISTER_AGAIN);
    assert_false(held.has_value);
}

/* Without a state, only the clock would refuse this old attempt. */
static void test_a_fence_outlasts_a_clock_that_goes_back(void **)
{
    rules.wall_ms += 2 * rules.purge_delay_ms;
    (void)run(step_of(STEP_ASK, ONE));
    rules.wall_ms = NOW_MS;
    assert_false(run(step_of(STEP_DECIDE, ONE)).committed);
}

static void test_a_repeated_request_counts_once(void **)
{
    struct step retry = step_of(STEP_DECIDE, OTHER);
    struct register_outcome outcome;

    assert_true(run(step_of(STEP_DECIDE, ONE)).committed);
    retry.refusal = REGISTER_CONFLICT; /* a guest has seen the first attempt's change */
    outcome = run(retry);
    assert_true(outcome.verdict == REGISTER_DONE && !outcome.committed && has_value("1"));
}

static void test_a_conflict_names_the_first_item_that_fails(void **state)
{
    const struct {
        uint8_t home, loser;
        int64_t home_max;
        enum register_verdict verdict;
        uint64_t index;
        const char *rank; /* a coordinator of 0.15 sends none */
    } cases[] = {{1, 2, 0, REGISTER_OUT_OF_BOUNDS, 1 | (uint64_t)RANK_HOME << RANK_SHIFT, "\7"},
                 {1, 2, 1, REGISTER_CONFLICT, 2 | UINT64_C(7) << RANK_SHIFT, "\7"},
                 {2, 1, 0, REGISTER_CONFLICT, 1, ""}};

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct step step = step_of(STEP_DECIDE, ONE);
        struct register_outcome outcome;

        (void)reset(state);
        step.refusal = REGISTER_CONFLICT;
        step.index = cases[i].home;
        step.loser = cases[i].loser;
        step.names = bytes_of_string(cases[i].rank);
        step.write.max = cases[i].home_max;
        outcome = run(step);
        assert_true(outcome.verdict == cases[i].verdict && outcome.index == cases[i].index);
        /* A late first attempt of the same request gets the same answer. */
        outcome = run(step_of(STEP_DECIDE, OTHER));
        assert_true(outcome.verdict == cases[i].verdict && outcome.index == cases[i].index);
        assert_false(held.has_value);
    }
}

#define TEST(name) cmocka_unit_test_setup(name, reset)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_intent_blocks_others_until_its_own_unlock),
        TEST(test_a_late_copy_of_a_lock_changes_nothing_twice),
        TEST(test_a_get_passes_a_check_unless_the_value_has_expired),
        TEST(test_a_decision_answers_its_guests_until_it_is_forgotten),
        TEST(test_an_attempt_cannot_commit_after_an_ask_or_two_epochs),
        TEST(test_a_fence_outlasts_a_clock_that_goes_back),
        TEST(test_a_repeated_request_counts_once),
        TEST(test_a_conflict_names_the_first_item_that_fails),
    };

    return cmocka_run_group_tests(tests, NULL, reset);
}
