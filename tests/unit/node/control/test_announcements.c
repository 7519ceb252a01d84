/* SPDX-License-Identifier: Apache-2.0
 *
 * When announcements are repeated, and which peer is asked for an epoch. */
#include "node/control/announcements.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SELF = 1, NEAR = 2, FAR = 3, PEERS_END = 10, FAR_MS = 150, NOW_MS = 1000 };

static const struct announcement nothing;
static struct agreement agreement;
static struct announcements announcements;
static uint64_t addressee; /* of the last message */

static void on_send(void *context, uint64_t peer, struct bytes message)
{
    (void)context;
    (void)message;
    addressee = peer;
}

static const char *name_of(void *context, uint64_t peer)
{
    (void)context;
    (void)peer;
    return NULL;
}

static uint32_t far_ms(void *context, uint64_t peer)
{
    (void)context;
    return peer == NEAR ? 0 : FAR_MS;
}

static void begin(uint64_t seed)
{
    agreement = (struct agreement){.self = SELF};
    announcements = (struct announcements){.agreement = &agreement,
                                           .prng = {seed},
                                           .run = 1,
                                           .send = on_send,
                                           .name_of = name_of,
                                           .far_ms = far_ms};
}

static void end(void)
{
    announcements_fini(&announcements);
    agreement_fini(&agreement);
}

static void test_a_far_peer_has_a_round_trip_more_to_acknowledge(void **state)
{
    (void)state;
    for (uint64_t peer = NEAR; peer <= FAR; peer++) {
        begin(1);
        announcements_meet(&announcements, peer, true);
        assert_int_equal(announcements_flush(&announcements, &nothing, NOW_MS),
                         NOW_MS + 50 + (peer == FAR ? FAR_MS : 0));
        end();
    }
}

static void test_an_epoch_is_fetched_from_a_near_peer_while_that_answers(void **state)
{
    const struct announcement said = {
        .cluster = 1, .number = 2, .digest = 3, .flags = ANNOUNCES_YOU};

    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        uint64_t wake_ms;

        begin(seed);
        for (uint64_t peer = NEAR; peer < PEERS_END; peer++)
            agreement_hear(&agreement, peer, &said);
        wake_ms = announcements_flush(&announcements, &nothing, NOW_MS);
        assert_int_equal(addressee, NEAR);
        for (unsigned tries = 0; tries < 10 && addressee == NEAR; tries++)
            wake_ms = announcements_flush(&announcements, &nothing, wake_ms);
        assert_int_not_equal(addressee, NEAR);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_far_peer_has_a_round_trip_more_to_acknowledge),
        cmocka_unit_test(test_an_epoch_is_fetched_from_a_near_peer_while_that_answers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
