/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/write_quorum.h"
#include "proto/wire/message.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Three owners and two fallbacks; target 0 coordinates unless said otherwise. */
struct fixture {
    struct write_quorum put;
    struct write_effects effects;
    struct write_options options;
    bool down[PREFLIST_MAX];
};

static int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    f->options = (struct write_options){.w = 2, .pw = 1, .sloppy = true};
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    test_free(*state);
    return 0;
}

static void step(struct fixture *f, int kind, unsigned target)
{
    write_quorum_step(&f->put,
                      &(struct write_event){.kind = kind,
                                            .target = target,
                                            .durable = f->options.dw > 0,
                                            .outcome = MESSAGE_NOT_READY},
                      &f->effects);
}

static void start(struct fixture *f, unsigned self)
{
    const struct preflist list = {.owner_count = 3, .count = 5, .member = {0, 1, 2, 3, 4}};

    write_quorum_init(&f->put, &f->options, &list, self, f->down);
    step(f, WRITE_START, 0);
}

static void test_sends_to_all_other_owners_and_answers_at_w(void **state)
{
    struct fixture *f = *state;

    start(f, 0);
    assert_int_equal(f->effects.ask_count, 2);
    assert_int_equal(f->effects.asks[0].stands_for, -1);
    step(f, WRITE_ACK, 0);
    assert_false(f->effects.answer);
    step(f, WRITE_ACK, 2);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_int_equal(f->put.acks.owners, 2);
    assert_false(f->put.finished); /* the third still owes an ack */
    step(f, WRITE_ACK, 1);
    assert_true(f->put.finished);
}

static void test_a_fallback_stands_in_for_an_owner_that_is_down(void **state)
{
    struct fixture *f = *state;

    f->down[2] = true;
    start(f, 0);
    assert_int_equal(f->effects.ask_count, 2);
    assert_int_equal(f->effects.asks[1].target, 3);
    assert_int_equal(f->effects.asks[1].stands_for, 2);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 3);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.acks.owners, 1);
    assert_int_equal(f->put.acks.fallbacks, 1);
}

static void test_a_lost_link_brings_a_stand_in_even_after_the_answer(void **state)
{
    struct fixture *f = *state;

    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 1);
    assert_true(f->put.answered);
    step(f, WRITE_FAILED, 2);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 3);
    step(f, WRITE_FAILED, 3);
    assert_int_equal(f->effects.asks[0].target, 4);
    step(f, WRITE_ACK, 4);
    assert_true(f->put.finished);
}

static void test_fallbacks_do_not_count_for_pw(void **state)
{
    struct fixture *f = *state;

    f->down[1] = f->down[2] = true;
    f->options.pw = 2;
    start(f, 0);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
    assert_int_equal(f->effects.ask_count, 2); /* whoever can still takes it */
}

static void test_without_sloppy_it_fails_at_once(void **state)
{
    struct fixture *f = *state;

    f->down[1] = f->down[2] = true;
    f->options.sloppy = false;
    start(f, 0);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
    assert_int_equal(f->effects.ask_count, 0);
}

static void test_dw_counts_synced_copies_only(void **state)
{
    struct fixture *f = *state;

    f->options.dw = 2;
    start(f, 0);
    step(f, WRITE_ACK, 0);
    write_quorum_step(&f->put,
                      &(struct write_event){.kind = WRITE_ACK, .target = 1, .durable = false},
                      &f->effects);
    assert_false(f->put.answered);
    step(f, WRITE_ACK, 2);
    assert_true(f->put.answered);
    assert_int_equal(f->put.acks.durable, 2);
}

static void test_a_fallback_coordinates_when_no_owner_can(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = f->down[2] = true;
    f->options.pw = 0;
    start(f, 3);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 4);
    step(f, WRITE_ACK, 3);
    step(f, WRITE_ACK, 4);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_int_equal(f->put.acks.fallbacks, 2);
}

static void test_a_silent_owner_gets_a_stand_in_at_half_time(void **state)
{
    struct fixture *f = *state;

    f->options.w = 3;
    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 1);
    step(f, WRITE_HALF, 0);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].stands_for, 2);
    step(f, WRITE_ACK, 3);
    assert_int_equal(f->put.outcome, WRITE_OK);
}

static void test_the_deadline_is_a_timeout(void **state)
{
    struct fixture *f = *state;

    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_DEADLINE, 0);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_E_TIMEOUT);
    assert_true(f->put.finished);
}

static void test_a_stand_in_that_hangs_is_stood_in_for(void **state)
{
    struct fixture *f = *state;

    f->down[2] = true;
    f->options.w = 3;
    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 1);
    step(f, WRITE_DOWN, 3);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 4);
    assert_int_equal(f->effects.asks[0].stands_for, 2);
    step(f, WRITE_ACK, 4);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_true(f->put.finished); /* it does not wait for what hangs */
}

static void test_an_owner_and_its_stand_in_are_one_copy(void **state)
{
    struct fixture *f = *state;

    f->options.w = f->options.dw = 3;
    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_DOWN, 1);
    assert_int_equal(f->effects.asks[0].stands_for, 1);
    step(f, WRITE_ACK, 3);
    step(f, WRITE_ACK, 1); /* which takes the copy over, and the fallback erases it */
    assert_false(f->put.answered);
    step(f, WRITE_ACK, 2);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_int_equal(f->put.acks.owners, 3);
    assert_int_equal(f->put.acks.fallbacks, 0);
    assert_int_equal(f->put.acks.durable, 3);
}

static void test_it_fails_at_once_when_no_other_owner_can_be_covered(void **state)
{
    struct fixture *f = *state;

    f->options.w = 3;
    f->down[4] = true;
    start(f, 0);
    step(f, WRITE_DOWN, 1);
    step(f, WRITE_FAILED, 2); /* the only fallback keeps the copy of the first */
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
}

static void test_a_coordinating_fallback_covers_any_one_owner(void **state)
{
    struct fixture *f = *state;

    f->options.w = 3;
    f->down[4] = true;
    start(f, 3);
    step(f, WRITE_ACK, 3);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_FAILED, 2);
    assert_false(f->put.answered); /* its copy is that of the third, once the second has its own */
    step(f, WRITE_ACK, 1);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_int_equal(f->put.acks.owners, 2);
    assert_int_equal(f->put.acks.fallbacks, 1);
}

static void test_a_coordinating_fallback_cannot_meet_pw_2(void **state)
{
    struct fixture *f = *state;

    f->options.pw = 2;
    start(f, 3);
    assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
    assert_int_equal(f->put.lacks, WRITE_LACKS_PW);
}

static void test_it_gives_up_early_when_all_others_are_silent(void **state)
{
    const struct preflist list = {.owner_count = 3, .count = 8}; /* not all fallbacks are tried */
    struct fixture *f = *state;

    write_quorum_init(&f->put, &f->options, &list, 0, f->down);
    step(f, WRITE_START, 0);
    step(f, WRITE_ACK, 0);
    for (unsigned target = 1; target < 5; target++) {
        assert_false(f->effects.answer); /* some fallback may still answer */
        step(f, WRITE_DOWN, target);
    }
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
}

static void test_it_waits_for_one_silent_owner_that_it_needs(void **state)
{
    struct fixture *f = *state;

    f->options = (struct write_options){.w = 3, .pw = 3};
    start(f, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 1);
    step(f, WRITE_DOWN, 2); /* no other coordinator could do without it */
    assert_false(f->effects.answer);
    step(f, WRITE_ACK, 2);
    assert_true(f->effects.answer);
    assert_int_equal(f->put.outcome, WRITE_OK);
}

static void decline(struct fixture *f, unsigned target)
{
    write_quorum_step(&f->put,
                      &(struct write_event){
                          .kind = WRITE_FAILED, .target = target, .outcome = MESSAGE_MEMORY_FULL},
                      &f->effects);
}

static void check_asks_for_needed_hint(const struct fixture *f, unsigned ask, int owner)
{
    assert_in_range(ask + 1, 1, f->effects.ask_count);
    assert_int_equal(f->effects.asks[ask].stands_for, owner);
    assert_false(f->put.targets[f->effects.asks[ask].target].spare);
}

static void test_a_declined_spare_hint_goes_to_no_other_fallback(void **state)
{
    struct fixture *f = *state;

    f->down[2] = true;
    start(f, 0);
    assert_true(f->put.targets[3].spare);
    decline(f, 3);
    assert_int_equal(f->effects.ask_count, 0);
    step(f, WRITE_ACK, 0);
    step(f, WRITE_ACK, 1);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_true(f->put.finished);
}

static void test_a_hint_that_w_or_dw_needs_is_not_spare(void **state)
{
    struct fixture *f = *state;
    const struct write_options options[] = {{.w = 3, .sloppy = true},
                                            {.w = 1, .dw = 3, .sloppy = true}};

    f->down[2] = true;
    for (unsigned i = 0; i < ARRAY_SIZE(options); i++) {
        f->options = options[i];
        start(f, 0);
        check_asks_for_needed_hint(f, 1, 2);
    }
}

static void test_a_hint_that_the_new_owners_need_is_not_spare(void **state)
{
    struct fixture *f = *state;

    f->options.other = (struct owner_set){.owners = 1 << 1 | 1 << 2, .w = 2};
    f->down[2] = true;
    start(f, 0);
    check_asks_for_needed_hint(f, 1, 2);
}

/* With one fallback, the declined hint is the only way to the quorum. */
static void test_a_declined_hint_is_sent_again_when_it_is_needed(void **state)
{
    const int troubles[] = {WRITE_FAILED, WRITE_DOWN, WRITE_HALF};
    struct fixture *f = *state;

    f->down[2] = f->down[4] = true;
    for (unsigned i = 0; i < 2 * ARRAY_SIZE(troubles); i++) {
        start(f, 0);
        step(f, WRITE_ACK, 0);
        if (i % 2)
            decline(f, 3);
        step(f, troubles[i / 2], 1);
        if (!(i % 2))
            decline(f, 3);
        assert_false(f->put.answered);
        check_asks_for_needed_hint(f, 0, i % 2 ? 1 : 2);
        step(f, WRITE_ACK, 3);
        assert_true(f->effects.answer);
        assert_int_equal(f->put.outcome, WRITE_OK);
    }
}

/* Owner 2 has been given up, and 3 is copying in its place. Then owner 1 has failed. */
static void start_during_removal(struct fixture *f)
{
    f->options.other = (struct owner_set){.owners = 1 << 0 | 1 << 1 | 1 << 3, .w = 2, .pw = 1};
    f->options.removed = 1 << 2;
    f->down[1] = f->down[2] = true;
    start(f, 0);
    step(f, WRITE_ACK, 0);
}

static void test_a_new_owner_stands_in_for_an_old_one(void **state)
{
    struct fixture *f = *state;

    f->down[4] = true;
    start_during_removal(f);
    assert_false(f->put.answered);
    step(f, WRITE_ACK, 3);
    assert_true(f->put.answered);
    assert_int_equal(f->put.outcome, WRITE_OK);
    assert_int_equal(f->put.acks.owners, 1);
    assert_int_equal(f->put.acks.fallbacks, 1);
}

static void test_a_new_owner_counts_for_no_strict_quorum_of_the_old_ones(void **state)
{
    const struct write_options options[] = {{.w = 2}, {.w = 2, .pw = 2, .sloppy = true}};
    struct fixture *f = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(options); i++) {
        f->options = options[i];
        start_during_removal(f);
        assert_true(f->put.answered);
        assert_int_equal(f->put.outcome, WRITE_E_UNAVAILABLE);
    }
}

static void test_no_fallback_is_spent_on_a_removed_owner(void **state)
{
    struct fixture *f = *state;

    f->options.removed = 1 << 1;
    f->down[1] = f->down[2] = f->down[4] = true;
    start(f, 0);
    check_asks_for_needed_hint(f, 0, 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_sends_to_all_other_owners_and_answers_at_w),
        TEST(test_a_fallback_stands_in_for_an_owner_that_is_down),
        TEST(test_a_lost_link_brings_a_stand_in_even_after_the_answer),
        TEST(test_fallbacks_do_not_count_for_pw),
        TEST(test_without_sloppy_it_fails_at_once),
        TEST(test_dw_counts_synced_copies_only),
        TEST(test_a_fallback_coordinates_when_no_owner_can),
        TEST(test_a_silent_owner_gets_a_stand_in_at_half_time),
        TEST(test_the_deadline_is_a_timeout),
        TEST(test_a_stand_in_that_hangs_is_stood_in_for),
        TEST(test_an_owner_and_its_stand_in_are_one_copy),
        TEST(test_it_fails_at_once_when_no_other_owner_can_be_covered),
        TEST(test_a_coordinating_fallback_cannot_meet_pw_2),
        TEST(test_a_coordinating_fallback_covers_any_one_owner),
        TEST(test_it_gives_up_early_when_all_others_are_silent),
        TEST(test_it_waits_for_one_silent_owner_that_it_needs),
        TEST(test_a_declined_spare_hint_goes_to_no_other_fallback),
        TEST(test_a_hint_that_w_or_dw_needs_is_not_spare),
        TEST(test_a_hint_that_the_new_owners_need_is_not_spare),
        TEST(test_a_declined_hint_is_sent_again_when_it_is_needed),
        TEST(test_a_new_owner_stands_in_for_an_old_one),
        TEST(test_a_new_owner_counts_for_no_strict_quorum_of_the_old_ones),
        TEST(test_no_fallback_is_spent_on_a_removed_owner),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
