/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of a lock. */
#include "proto/client/lib/lock/lease.h"
#include "proto/client/lib/lock/locks.h"
#include "tests/unit/proto/client/client_rig.h"

enum { TTL_MS = 9000, TTL_US = TTL_MS * 1000 };

struct rig {
    struct lease lease;
    uint64_t now_us;
};

static const struct lease_answer conflict = {.outcome = LEASE_CONFLICT};
static const struct lease_answer unreachable = {.outcome = LEASE_TROUBLE};
static const struct lease_answer unknown = {.outcome = LEASE_TROUBLE, .may_apply = true};

static struct rig waiting(int64_t wait_ms)
{
    struct rig rig = {.now_us = SECOND};

    lease_init(&rig.lease, TTL_MS, wait_ms, 1, rig.now_us);
    return rig;
}

/* Lets time pass until the next request, and checks it. */
static void expect(struct rig *rig, enum shoal_method method, uint64_t version)
{
    struct shoal_register_request request = {0};

    rig->now_us = MAX(rig->now_us, lease_wake_us(&rig->lease));
    assert_true(lease_ask(&rig->lease, rig->now_us, &request));
    assert_int_equal(request.method, method);
    assert_int_equal(request.options.version, version);
    if (method != SHOAL_REGISTER_GET)
        assert_int_equal(request.options.condition, version ? SHOAL_IF_MATCH : SHOAL_IF_ABSENT);
    if (method == SHOAL_REGISTER_PUT || method == SHOAL_REGISTER_TOUCH)
        assert_int_equal(request.options.ttl_ms, TTL_MS);
}

static enum shoal_lock_state tell(struct rig *rig, struct lease_answer said)
{
    lease_answer(&rig->lease, &said, rig->now_us);
    return rig->lease.state;
}

static enum shoal_lock_state done(struct rig *rig, uint64_t version)
{
    return tell(rig, (struct lease_answer){.outcome = LEASE_DONE, .version = version});
}

static struct rig holding(void)
{
    struct rig rig = waiting(0);

    expect(&rig, SHOAL_REGISTER_PUT, 0);
    assert_int_equal(done(&rig, 10), SHOAL_LOCK_HELD);
    return rig;
}

static void test_renews_at_a_third_and_keeps_its_token(void **)
{
    struct rig rig = holding();

    expect(&rig, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(rig.now_us, SECOND + TTL_US / 3);
    assert_int_equal(done(&rig, 11), SHOAL_LOCK_HELD);
    assert_int_equal(rig.lease.token, 10);
    lease_release(&rig.lease, rig.now_us);
    expect(&rig, SHOAL_REGISTER_DELETE, 11);
    assert_int_equal(done(&rig, 12), SHOAL_LOCK_RELEASED);
    assert_true(lease_wake_us(&rig.lease) == UINT64_MAX);
}

static void test_is_lost_before_the_ttl_from_the_last_sending_is_over(void **)
{
    struct rig rig = holding();
    uint64_t sent_us;

    expect(&rig, SHOAL_REGISTER_TOUCH, 10);
    sent_us = rig.now_us;
    rig.now_us += 2 * (uint64_t)SECOND;
    assert_int_equal(done(&rig, 11), SHOAL_LOCK_HELD);
    expect(&rig, SHOAL_REGISTER_TOUCH, 11); /* it hangs */
    rig.now_us = lease_wake_us(&rig.lease);
    assert_int_equal(rig.now_us, sent_us + TTL_US - TTL_US / 10);
    assert_int_equal(lease_until_us(&rig.lease), rig.now_us);
    assert_int_equal(done(&rig, 12), SHOAL_LOCK_LOST);
}

static enum shoal_lock_state expire_while_acquiring(struct rig *rig)
{
    expect(rig, SHOAL_REGISTER_PUT, 0);
    rig->now_us += TTL_US;
    assert_int_equal(done(rig, 10), SHOAL_LOCK_WAITING);
    expect(rig, SHOAL_REGISTER_TOUCH, 10);
    return tell(rig, conflict);
}

static void test_fails_if_the_ttl_is_shorter_than_a_request(void **)
{
    struct rig patient = waiting(-1), hasty = waiting(0);

    for (unsigned i = 1; i < LEASE_EXPIRIES_MAX; i++)
        assert_int_equal(expire_while_acquiring(&patient), SHOAL_LOCK_WAITING);
    assert_int_equal(expire_while_acquiring(&patient), SHOAL_LOCK_FAILED);
    assert_int_equal(expire_while_acquiring(&hasty), SHOAL_LOCK_FAILED);
    assert_true(patient.lease.too_short && hasty.lease.too_short);
}

static void test_a_conflict_is_a_loss(void **)
{
    struct rig renewing = holding(), releasing = holding();

    expect(&renewing, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(tell(&renewing, conflict), SHOAL_LOCK_LOST);
    lease_release(&renewing.lease, renewing.now_us);
    assert_int_equal(renewing.lease.state, SHOAL_LOCK_LOST);
    lease_release(&releasing.lease, releasing.now_us);
    expect(&releasing, SHOAL_REGISTER_DELETE, 10);
    assert_int_equal(tell(&releasing, conflict), SHOAL_LOCK_LOST);
}

static void test_reads_after_an_unknown_renewal_which_may_apply_even_later(void **)
{
    struct rig rig = holding();
    const uint64_t until_us = lease_until_us(&rig.lease);

    expect(&rig, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(tell(&rig, unknown), SHOAL_LOCK_HELD);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    assert_int_equal(done(&rig, 10), SHOAL_LOCK_HELD);
    expect(&rig, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(tell(&rig, conflict), SHOAL_LOCK_HELD);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    assert_int_equal(done(&rig, 11), SHOAL_LOCK_HELD);
    assert_int_equal(lease_until_us(&rig.lease), until_us); /* a get renews nothing */
    expect(&rig, SHOAL_REGISTER_TOUCH, 11);
    assert_int_equal(tell(&rig, unknown), SHOAL_LOCK_HELD);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    assert_int_equal(tell(&rig, conflict), SHOAL_LOCK_LOST);
}

static void test_waits_with_bounded_pauses_until_its_limit(void **)
{
    struct rig rig = waiting(5000), once = waiting(0), nowhere = waiting(-1);
    unsigned tries = 0;

    do {
        const uint64_t before_us = rig.now_us;

        expect(&rig, SHOAL_REGISTER_PUT, 0);
        assert_true(rig.now_us - before_us <= LEASE_PAUSE_US_MAX);
    } while (tell(&rig, ++tries == 3 ? unreachable : conflict) == SHOAL_LOCK_WAITING);
    assert_int_equal(rig.lease.state, SHOAL_LOCK_BUSY);
    assert_int_equal(rig.now_us, 6 * SECOND);
    assert_in_range(tries, 20, 100);
    expect(&once, SHOAL_REGISTER_PUT, 0);
    assert_int_equal(tell(&once, conflict), SHOAL_LOCK_BUSY);
    expect(&nowhere, SHOAL_REGISTER_PUT, 0);
    assert_int_equal(tell(&nowhere, unreachable), SHOAL_LOCK_FAILED);
}

static void test_a_slow_or_unknown_put_is_renewed_before_the_lock_is_held(void **)
{
    struct rig slow = waiting(0), unsure = waiting(0);

    expect(&slow, SHOAL_REGISTER_PUT, 0);
    slow.now_us += TTL_US / 2;
    assert_int_equal(done(&slow, 10), SHOAL_LOCK_WAITING);
    expect(&slow, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(done(&slow, 11), SHOAL_LOCK_HELD);
    assert_int_equal(slow.lease.token, 10);

    expect(&unsure, SHOAL_REGISTER_PUT, 0);
    assert_int_equal(tell(&unsure, unknown), SHOAL_LOCK_WAITING);
    expect(&unsure, SHOAL_REGISTER_GET, 0);
    assert_int_equal(done(&unsure, 10), SHOAL_LOCK_WAITING);
    expect(&unsure, SHOAL_REGISTER_TOUCH, 10);
    assert_int_equal(done(&unsure, 11), SHOAL_LOCK_HELD);
    assert_int_equal(unsure.lease.token, 10);
}

static void test_an_unknown_put_that_was_not_applied_does_not_blame_another_holder(void **)
{
    struct rig rig = waiting(0);

    expect(&rig, SHOAL_REGISTER_PUT, 0);
    assert_int_equal(tell(&rig, unknown), SHOAL_LOCK_WAITING);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    assert_int_equal(tell(&rig, (struct lease_answer){.outcome = LEASE_ABSENT}), SHOAL_LOCK_FAILED);
}

static void test_a_release_waits_for_the_request_under_way(void **)
{
    struct shoal_register_request request = {0};
    struct rig rig = waiting(-1), idle = waiting(-1);

    expect(&rig, SHOAL_REGISTER_PUT, 0);
    lease_release(&rig.lease, rig.now_us);
    assert_false(lease_ask(&rig.lease, rig.now_us, &request));
    assert_int_equal(done(&rig, 10), SHOAL_LOCK_RELEASING);
    expect(&rig, SHOAL_REGISTER_DELETE, 10);
    assert_int_equal(tell(&rig, unreachable), SHOAL_LOCK_FAILED);
    lease_release(&idle.lease, idle.now_us);
    assert_int_equal(idle.lease.state, SHOAL_LOCK_RELEASED);
}

static void test_a_lock_keeps_its_replies_and_tells_its_value_from_others(void **)
{
    const struct lock_wish wish = {{"b", 1}, {"k", 1}, {.holder = {"ann", 3}}, 0};
    CLEANUP(buffer_fini) struct buffer foreign = {0};
    struct shoal_reply reply;
    struct shoal_lock *lock;
    struct fixture f;
    struct locks locks = {.client = &f.client, .effects = &f.effects};
    const uint64_t link = start_with_one(&f);

    assert_int_equal(locks_add(&locks, &wish, 255, f.now_us, &lock), 0);
    locks_step(&locks, f.now_us);
    refuse_next(&f, RPC_TIMEOUT, true);
    assert_true(bytes_equal(f.heard.request.value, bytes_of_string("ann:00000000000000ff")));
    assert_false(client_take(&f.client, 0, &reply));
    assert_int_equal(locks_wake_us(&locks), 0);
    locks_step(&locks, f.now_us);
    rpc_answer_begin(&foreign, hear(&f)->id);
    pack_map(&foreign, 2);
    pack_entry_uint(&foreign, "version", 7);
    pack_str(&foreign, "value");
    pack_str(&foreign, "ann:0000000000000001");
    answer_bytes(&f, link, &foreign);
    locks_step(&locks, f.now_us);
    assert_int_equal(lock->lease.state, SHOAL_LOCK_BUSY);
    locks_fini(&locks);
    finish(&f);
}

static void test_waits_for_the_holder_by_gets(void **)
{
    const struct lease_answer held = {.outcome = LEASE_CONFLICT, .version = 7};
    struct rig rig = waiting(-1);

    expect(&rig, SHOAL_REGISTER_PUT, 0);
    tell(&rig, held);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    assert_true(rig.lease.rival == 7 && rig.lease.wait_ms > 0);
    tell(&rig, held); /* at once, as an older node does */
    assert_true(lease_wake_us(&rig.lease) > rig.now_us);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    tell(&rig, (struct lease_answer){.outcome = LEASE_ABSENT});
    assert_int_equal(lease_wake_us(&rig.lease), rig.now_us);
    expect(&rig, SHOAL_REGISTER_PUT, 0);
    tell(&rig, held);
    expect(&rig, SHOAL_REGISTER_GET, 0);
    lease_release(&rig.lease, rig.now_us);
    assert_int_equal(rig.lease.state, SHOAL_LOCK_RELEASED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_waits_for_the_holder_by_gets),
        cmocka_unit_test(test_renews_at_a_third_and_keeps_its_token),
        cmocka_unit_test(test_is_lost_before_the_ttl_from_the_last_sending_is_over),
        cmocka_unit_test(test_a_conflict_is_a_loss),
        cmocka_unit_test(test_fails_if_the_ttl_is_shorter_than_a_request),
        cmocka_unit_test(test_reads_after_an_unknown_renewal_which_may_apply_even_later),
        cmocka_unit_test(test_waits_with_bounded_pauses_until_its_limit),
        cmocka_unit_test(test_a_slow_or_unknown_put_is_renewed_before_the_lock_is_held),
        cmocka_unit_test(test_an_unknown_put_that_was_not_applied_does_not_blame_another_holder),
        cmocka_unit_test(test_a_release_waits_for_the_request_under_way),
        cmocka_unit_test(test_a_lock_keeps_its_replies_and_tells_its_value_from_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
