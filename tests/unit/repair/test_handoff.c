/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/hinted_handoff.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct budget idle;

/* Returns how many hints of this size it has. */
static unsigned portion(struct handoff_sender *sender, struct budget *budget, uint64_t size,
                        uint64_t now_ms)
{
    unsigned sent = 0;

    for (; handoff_may_send(sender, budget, 3, now_ms); sent++)
        handoff_sent(sender, size);
    handoff_portion_end(sender, budget, false, now_ms);
    return sent;
}

enum { BUSY_SHARE = 4, BUSY_RATE = BUSY_SHARE * 1000 / (HANDOFF_RECORDS * BUDGET_RECORD_US) };

static struct budget busy(void)
{
    return (struct budget){.share = BUSY_SHARE};
}

static void test_many_nodes_begin_fewer_each(void **)
{
    struct handoff_sender sender = {0};

    while (handoff_may_send(&sender, &idle, 64, 0))
        handoff_sent(&sender, 1);
    assert_int_equal(sender.under_way, 16);
}

static void test_a_credit_is_used_in_portions_after_its_pause(void **)
{
    struct handoff_sender sender = {0};

    handoff_acked(&sender, (struct handoff_credit){1500, 7}, 0);
    assert_int_equal(portion(&sender, &idle, 1, 6), 0);
    assert_int_equal(portion(&sender, &idle, 1, 7), 1024);
    assert_int_equal(portion(&sender, &idle, 1, 7), 0);
    assert_int_equal(portion(&sender, &idle, 1, 8), 476);
    handoff_acked(&sender, (struct handoff_credit){UINT32_MAX, 0}, 9);
    for (unsigned ms = 9; ms < 20; ms++)
        (void)portion(&sender, &idle, 1, ms);
    assert_int_equal(sender.under_way, HANDOFF_CREDIT_MAX);
}

static void test_a_credit_expires(void **)
{
    struct handoff_sender sender = {0};

    handoff_acked(&sender, (struct handoff_credit){1500, 0}, 0);
    assert_int_equal(portion(&sender, &idle, 1, HANDOFF_CREDIT_MS), HANDOFF_FIRST_MAX);
}

static void test_a_busy_sender_keeps_to_its_own_budget(void **)
{
    struct handoff_sender sender = {0};
    struct budget budget = busy();

    handoff_acked(&sender, (struct handoff_credit){HANDOFF_CREDIT_MAX, 0}, 1000);
    for (unsigned ms = 1000; ms < 1500; ms++)
        assert_in_range(portion(&sender, &budget, 1, ms), 0, budget_records(&budget));
    assert_in_range(sender.under_way, BUSY_RATE / 2, BUSY_RATE / 2 + budget_records(&budget));
}

static void test_begins_none_while_four_mebibytes_are_under_way(void **)
{
    struct handoff_sender sender = {0};

    assert_int_equal(portion(&sender, &idle, HANDOFF_BYTES_MAX - 1, 0), 1);
    assert_int_equal(portion(&sender, &idle, HANDOFF_BYTES_MAX, 1), 1);
    handoff_done(&sender, HANDOFF_BYTES_MAX - 1, false, 2);
    assert_false(handoff_may_send(&sender, &idle, 3, 2));
    handoff_done(&sender, HANDOFF_BYTES_MAX, false, 2);
    assert_true(handoff_may_send(&sender, &idle, 3, 2));
}

static void test_pauses_after_a_refusal_and_after_a_pass(void **)
{
    struct handoff_sender sender = {0};

    handoff_sent(&sender, 1);
    handoff_done(&sender, 1, true, 1000);
    assert_false(handoff_may_send(&sender, &idle, 3, 1000 + HANDOFF_REFUSED_MS - 1));
    assert_true(handoff_may_send(&sender, &idle, 3, 1000 + HANDOFF_REFUSED_MS));
    handoff_portion_end(&sender, &idle, true, 2000);
    assert_false(handoff_may_send(&sender, &idle, 3, 2000 + HANDOFF_PASS_MS - 1));
    assert_true(handoff_may_send(&sender, &idle, 3, 2000 + HANDOFF_PASS_MS));
}

static void test_an_owner_divides_its_credit_among_the_senders_of_late(void **)
{
    struct handoff_receiver receiver = {0};
    uint64_t periods[8] = {0};

    for (unsigned i = 0; i < 8; i++)
        assert_int_equal(handoff_grant(&receiver, &periods[i], &idle, 100, 0).hints,
                         4096 / (i + 1));
    assert_int_equal(handoff_grant(&receiver, periods, &idle, 100, 999).hints, 512);
    assert_int_equal(handoff_grant(&receiver, periods, &idle, 100, 1000).hints, 512);
    assert_int_equal(handoff_grant(&receiver, periods, &idle, 100, 2000).hints, 4096);
    assert_int_equal(handoff_grant(&receiver, periods, &idle, 1 << 20, 2000).hints, 4);
    assert_int_equal(handoff_grant(&receiver, periods, &idle, 8 << 20, 2000).hints, 1);
}

/* Each hint is acked at once, so only the pauses hold the senders back. */
static void test_many_idle_senders_keep_to_the_budget_of_a_busy_owner(void **)
{
    struct handoff_sender senders[10] = {0};
    struct handoff_receiver receiver = {0};
    struct budget budget = busy();
    uint64_t periods[10] = {0}, hints = 0;

    for (unsigned turn = 0; turn < 100000; turn++) {
        const unsigned ms = 1000 + turn / 10, i = turn % 10;

        for (unsigned left = portion(&senders[i], &idle, 100, ms); left > 0; left--, hints++) {
            handoff_acked(&senders[i], handoff_grant(&receiver, &periods[i], &budget, 100, ms), ms);
            handoff_done(&senders[i], 100, false, ms);
        }
    }
    /* The first credits are too large, because the owner does not know all senders yet. */
    assert_in_range(hints, 10 * BUSY_RATE, 10 * BUSY_RATE + 2 * HANDOFF_CREDIT_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_many_nodes_begin_fewer_each),
        cmocka_unit_test(test_a_credit_is_used_in_portions_after_its_pause),
        cmocka_unit_test(test_a_credit_expires),
        cmocka_unit_test(test_a_busy_sender_keeps_to_its_own_budget),
        cmocka_unit_test(test_begins_none_while_four_mebibytes_are_under_way),
        cmocka_unit_test(test_pauses_after_a_refusal_and_after_a_pass),
        cmocka_unit_test(test_an_owner_divides_its_credit_among_the_senders_of_late),
        cmocka_unit_test(test_many_idle_senders_keep_to_the_budget_of_a_busy_owner),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
