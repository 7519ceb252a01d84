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

static void on_send(void *, uint64_t peer, struct bytes)
{
    addressee = peer;
}

static const char *name_of(void *, uint64_t)
{
    return NULL;
}

static uint32_t far_ms(void *, uint64_t peer)
{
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

static void test_a_far_peer_has_a_round_trip_more_to_acknowledge(void **)
{
    for (uint64_t peer = NEAR; peer <= FAR; peer++) {
        begin(1);
        announcements_meet(&announcements, peer, true);
        assert_int_equal(announcements_flush(&announcements, &nothing, NOW_MS),
                         NOW_MS + 50 + (peer == FAR ? FAR_MS : 0));
        end();
    }
}

static void test_an_epoch_is_fetched_from_a_near_peer_while_that_answers(void **)
{
    const struct announcement said = {
        .cluster = 1, .number = 2, .digest = 3, .flags = ANNOUNCES_YOU};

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

static void queue_message(void *context, uint64_t, struct bytes message)
{
    buffer_append_u32(context, (uint32_t)message.size);
    buffer_append(context, message.data, message.size);
}

/* Announces news, and takes the messages that have arrived. Returns how many those were. */
static unsigned take_step(struct announcements *own_end, uint64_t peer, unsigned step,
                          const struct buffer *arrived)
{
    const struct announcement own = {.wanted = step};
    struct reader reader = {.rest = buffer_bytes(arrived)};
    unsigned count = 0;

    (void)announcements_flush(own_end, &own, NOW_MS + step);
    for (; reader.rest.size > 0; count++) {
        announcements_receive(own_end, peer, reader_bytes(&reader, reader_u32(&reader)),
                              NOW_MS + step);
        (void)announcements_flush(own_end, &own, NOW_MS + step);
    }
    return count;
}

/* Two peers have news in each step, and a message takes a step. */
static void test_news_faster_than_a_round_trip_causes_no_storm(void **)
{
    struct agreement agreements[2] = {{.self = SELF}, {.self = FAR}};
    struct announcements ends[2];
    struct buffer sent[2] = {0};

    for (unsigned i = 0; i < 2; i++) {
        ends[i] = (struct announcements){.agreement = &agreements[i],
                                         .prng = {i + 1},
                                         .run = i + 1,
                                         .context = &sent[i],
                                         .send = queue_message,
                                         .name_of = name_of,
                                         .far_ms = far_ms};
        announcements_meet(&ends[i], agreements[!i].self, true);
    }
    for (unsigned step = 1; step <= 40; step++) {
        struct buffer arrived[2] = {sent[1], sent[0]};

        sent[0] = sent[1] = (struct buffer){0};
        for (unsigned i = 0; i < 2; i++) {
            const unsigned count = take_step(&ends[i], agreements[!i].self, step, &arrived[i]);

            if (step > 10) /* the news, and the answer to the other's */
                assert_int_equal(count, 2);
            buffer_fini(&arrived[i]);
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        buffer_fini(&sent[i]);
        announcements_fini(&ends[i]);
        agreement_fini(&agreements[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_far_peer_has_a_round_trip_more_to_acknowledge),
        cmocka_unit_test(test_an_epoch_is_fetched_from_a_near_peer_while_that_answers),
        cmocka_unit_test(test_news_faster_than_a_round_trip_causes_no_storm),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
