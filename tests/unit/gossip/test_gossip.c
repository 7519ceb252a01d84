/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/gossip_fixture.h"

static void test_lonely_node_calls_its_seeds_until_one_answers(void **)
{
    struct fixture f;
    const struct address seeds[2] = {address_of(SELF), address_of(2)};

    fixture_init(&f);
    gossip_set_seeds(f.gossip, seeds, 2);
    pass(&f, 3500);
    assert_in_range(f.sent_count, 3, 4); /* once a second, never itself */
    assert_non_null(find_record(find(&f, DATAGRAM_DIGEST, 2), SELF));
    forget_sent(&f);
    meet(&f, 1);
    pass_answering(&f, 3 * SECOND_MS);
    forget_sent(&f);
    pass(&f, 400);
    assert_null(find(&f, DATAGRAM_DIGEST, 2)); /* a known member's address */
    fixture_fini(&f);
}

static void test_island_still_calls_seeds_that_nobody_has(void **)
{
    struct fixture f;
    const struct address stranger = address_of(9);
    bool called = false;

    fixture_init(&f);
    meet(&f, 1);
    gossip_set_seeds(f.gossip, &stranger, 1);
    for (int i = 0; i < 30 && !called; i++) {
        pass(&f, 500);
        called = find(&f, DATAGRAM_DIGEST, 9) != NULL;
        ack_all(&f);
    }
    assert_true(called);
    fixture_fini(&f);
}

static void test_ping_is_answered_by_its_target_only(void **)
{
    struct fixture f;
    struct datagram ping = {.kind = DATAGRAM_PING, .sequence = 7, .target = SELF};

    fixture_init(&f);
    meet(&f, 1);
    say(&f, 2, ping, NULL);
    assert_int_equal(find(&f, DATAGRAM_ACK, 2)->sequence, 7);
    assert_int_equal(f.seen.target, SELF);
    forget_sent(&f);
    ping.target = 3;
    say(&f, 2, ping, NULL);
    assert_null(find(&f, DATAGRAM_ACK, 0));
    fixture_fini(&f);
}

static void test_answering_member_is_never_suspected(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 3);
    pass_answering(&f, 60 * SECOND_MS);
    for (uint64_t id = 2; id <= 4; id++)
        assert_int_equal(member_of(&f, id).state, GOSSIP_ALIVE);
    assert_int_equal(gossip_counters(f.gossip).probes_failed, 0);
    fixture_fini(&f);
}

static void test_silent_member_is_pinged_often_suspected_and_dead(void **)
{
    struct fixture f;
    unsigned pings = 0;

    fixture_init(&f);
    meet(&f, 1);
    pass(&f, 1050);
    assert_int_equal(member_of(&f, 2).state, GOSSIP_SUSPECT);
    for (unsigned i = 0; i < f.sent_count; i++)
        pings += f.sent[i].bytes.data[1] == DATAGRAM_PING;
    assert_in_range(pings, 4, 8);
    pass(&f, 2 * SECOND_MS);
    assert_int_equal(member_of(&f, 2).state, GOSSIP_SUSPECT);
    pass(&f, 2 * SECOND_MS);
    assert_int_equal(member_of(&f, 2).state, GOSSIP_DEAD);
    assert_int_equal(f.told.id, 2);
    assert_int_equal(f.told.state, GOSSIP_DEAD);
    fixture_fini(&f);
}

static void test_helpers_are_asked_and_their_answer_counts(void **)
{
    struct fixture f;
    const struct datagram *request = NULL;

    fixture_init(&f);
    meet(&f, 2);
    for (int i = 0; i < 20 && request == NULL; i++) {
        pass(&f, 50);
        request = find(&f, DATAGRAM_PING_REQ, 0);
    }
    assert_non_null(request);
    say(&f, request->target == 2 ? 3 : 2,
        (struct datagram){
            .kind = DATAGRAM_ACK, .sequence = request->sequence, .target = request->target},
        NULL);
    pass(&f, 250);
    assert_int_equal(gossip_counters(f.gossip).probes_failed, 0);
    fixture_fini(&f);
}

static void test_helper_relays_an_ack_and_else_says_nack(void **)
{
    struct fixture f;
    struct datagram request = {
        .kind = DATAGRAM_PING_REQ, .sequence = 40, .target = 3, .window_ms = 300};
    uint32_t sequence;

    fixture_init(&f);
    meet(&f, 2);
    forget_sent(&f);
    say(&f, 2, request, NULL);
    sequence = find(&f, DATAGRAM_PING, 3)->sequence;
    say(&f, 3, (struct datagram){.kind = DATAGRAM_ACK, .sequence = sequence, .target = 3}, NULL);
    assert_int_equal(find(&f, DATAGRAM_ACK, 2)->sequence, 40);
    assert_int_equal(f.seen.target, 3);
    pass(&f, 300);
    assert_null(find(&f, DATAGRAM_NACK, 2));

    request.sequence = 41;
    say(&f, 2, request, NULL);
    pass(&f, 300);
    assert_int_equal(find(&f, DATAGRAM_NACK, 2)->sequence, 41);
    fixture_fini(&f);
}

static void test_requests_cannot_aim_this_node_at_strangers(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 1);
    forget_sent(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_PING_REQ, .target = 77, .window_ms = 300}, NULL);
    assert_null(find(&f, DATAGRAM_PING, 0));
    fixture_fini(&f);
}

static void test_accused_node_refutes_first_of_all(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 40); /* more rumours than fit into one datagram */
    forget_sent(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_PING, .target = SELF},
        &(struct record){.id = SELF,
                         .incarnation = 10,
                         .address = address_of(SELF),
                         .state = GOSSIP_SUSPECT,
                         .accusers_count = 1,
                         .accusers = {2}});
    assert_int_equal(member_of(&f, SELF).incarnation, 11);
    assert_int_equal(f.told.id, SELF);
    assert_int_equal(f.told.incarnation, 11);
    assert_int_equal(find(&f, DATAGRAM_ACK, 2)->records[0].id, SELF);
    assert_int_equal(f.seen.records[0].incarnation, 11);
    assert_int_equal(f.seen.records[0].state, GOSSIP_ALIVE);
    assert_int_equal(gossip_counters(f.gossip).refutations, 1);

    for (uint64_t id = 2; id < 42; id++) /* and still, behind newer rumours about others */
        say_record(&f, id, record_of(id, 2, GOSSIP_ALIVE));
    forget_sent(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_PING, .target = SELF}, NULL);
    assert_int_equal(find(&f, DATAGRAM_ACK, 2)->records[0].id, SELF);
    fixture_fini(&f);
}

static void test_old_accusation_is_not_answered(void **)
{
    struct fixture f;

    fixture_init(&f);
    say_record(&f, 2, record_of(SELF, 9, GOSSIP_DEAD));
    assert_int_equal(member_of(&f, SELF).incarnation, 10);
    say_record(&f, 2, record_of(SELF, 10, GOSSIP_ALIVE));
    assert_int_equal(member_of(&f, SELF).incarnation, 10);
    say_record(&f, 2, record_of(SELF, 20, GOSSIP_ALIVE)); /* a former life that was not persisted */
    assert_int_equal(member_of(&f, SELF).incarnation, 21);
    fixture_fini(&f);
}

static void test_higher_incarnation_wins_and_worse_state_at_the_same(void **state)
{
    static const struct {
        uint64_t incarnation;
        enum gossip_state state;
        uint64_t incarnation_after;
        enum gossip_state state_after;
    } steps[] = {
        {3, GOSSIP_ALIVE, 3, GOSSIP_ALIVE},   {2, GOSSIP_DEAD, 3, GOSSIP_ALIVE},
        {3, GOSSIP_DEAD, 3, GOSSIP_DEAD},     {3, GOSSIP_ALIVE, 3, GOSSIP_DEAD},
        {3, GOSSIP_LEFT, 3, GOSSIP_LEFT},     {3, GOSSIP_SUSPECT, 3, GOSSIP_LEFT},
        {4, GOSSIP_ALIVE, 4, GOSSIP_ALIVE},   {4, GOSSIP_SUSPECT, 4, GOSSIP_SUSPECT},
        {5, GOSSIP_ALIVE, 5, GOSSIP_ALIVE},   {1, GOSSIP_REMOVED, 5, GOSSIP_REMOVED},
        {9, GOSSIP_ALIVE, 5, GOSSIP_REMOVED},
    };
    struct fixture f;

    (void)state;
    fixture_init(&f);
    meet(&f, 2);
    for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
        say_record(&f, 2, record_of(3, steps[i].incarnation, steps[i].state));
        assert_int_equal(member_of(&f, 3).incarnation, steps[i].incarnation_after);
        assert_int_equal(member_of(&f, 3).state, steps[i].state_after);
    }
    fixture_fini(&f);
}

static void test_accusers_shorten_the_wait(void **)
{
    struct fixture f;
    struct record suspect = record_of(3, 1, GOSSIP_SUSPECT);

    fixture_init(&f);
    meet(&f, 8);
    suspect.accusers_count = 1;
    suspect.accusers[0] = 4;
    say_record(&f, 4, suspect);
    suspect.accusers_count = 3;
    suspect.accusers[1] = 5;
    suspect.accusers[2] = 6;
    say_record(&f, 5, suspect);
    suspect.accusers_count = 1;
    suspect.accusers[0] = 7;
    say_record(&f, 7, suspect);
    for (int i = 0; i < 29; i++) {
        pass(&f, 100);
        assert_int_equal(member_of(&f, 3).state, GOSSIP_SUSPECT);
        ack_all(&f);
    }
    pass(&f, 150);
    assert_int_equal(member_of(&f, 3).state, GOSSIP_DEAD);
    fixture_fini(&f);
}

static void test_dead_in_a_push_pull_is_only_suspected(void **)
{
    struct fixture f;
    struct record dead = record_of(3, 1, GOSSIP_DEAD);
    const struct datagram hearsay = {.kind = DATAGRAM_GOSSIP, .push_pull = true};

    fixture_init(&f);
    meet(&f, 2);
    say(&f, 2, hearsay, &dead);
    assert_int_equal(member_of(&f, 3).state, GOSSIP_SUSPECT);
    say_record(&f, 3, record_of(3, 2, GOSSIP_ALIVE));
    assert_int_equal(member_of(&f, 3).state, GOSSIP_ALIVE);
    say_record(&f, 2, record_of(3, 2, GOSSIP_DEAD));
    assert_int_equal(member_of(&f, 3).state, GOSSIP_DEAD);
    fixture_fini(&f);
}

static void test_the_dead_are_called_and_told(void **)
{
    struct fixture f;
    const struct record *told = NULL;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, record_of(3, 1, GOSSIP_DEAD));
    for (int i = 0; i < 30 && told == NULL; i++) {
        pass(&f, 100);
        told = find_record(find(&f, DATAGRAM_DIGEST, 3), 3);
        if (told == NULL)
            ack_all(&f);
    }
    assert_non_null(told);
    assert_int_equal(told->state, GOSSIP_DEAD);

    forget_sent(&f);
    say(&f, 3, (struct datagram){.kind = DATAGRAM_PING, .target = 99}, NULL);
    assert_int_equal(find_record(find(&f, DATAGRAM_GOSSIP, 3), 3)->state, GOSSIP_DEAD);
    fixture_fini(&f);
}

static void test_removed_member_stays_out_and_is_told(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, record_of(3, 1, GOSSIP_REMOVED));
    assert_int_equal(f.told.id, 3);
    assert_int_equal(f.told.state, GOSSIP_REMOVED);
    forget_sent(&f);
    say(&f, 3, (struct datagram){.kind = DATAGRAM_PING, .target = SELF},
        &(struct record){.id = 3, .incarnation = 50, .address = address_of(3)});
    assert_int_equal(member_of(&f, 3).state, GOSSIP_REMOVED);
    assert_null(find(&f, DATAGRAM_ACK, 3));
    assert_int_equal(find_record(find(&f, DATAGRAM_GOSSIP, 3), 3)->state, GOSSIP_REMOVED);

    say_record(&f, 2, record_of(44, 1, GOSSIP_REMOVED)); /* never met: kept out all the same */
    say_record(&f, 44, record_of(44, 1, GOSSIP_ALIVE));
    assert_int_equal(member_of(&f, 44).state, GOSSIP_REMOVED);
    fixture_fini(&f);
}

static void test_node_that_learns_of_its_removal_is_silent(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, record_of(SELF, 1, GOSSIP_REMOVED));
    assert_int_equal(f.told.id, SELF);
    assert_int_equal(f.told.state, GOSSIP_REMOVED);
    forget_sent(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_PING, .target = SELF}, NULL);
    assert_int_equal(gossip_wake_ms(f.gossip), UINT64_MAX);
    assert_int_equal(f.sent_count, 0);
    fixture_fini(&f);
}

static void test_leaving_tells_peers_at_once_and_is_final(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 3);
    forget_sent(&f);
    gossip_leave(f.gossip, &f.effects);
    for (uint64_t id = 2; id <= 4; id++)
        assert_int_equal(find_record(find(&f, DATAGRAM_GOSSIP, id), SELF)->state, GOSSIP_LEFT);
    forget_sent(&f);
    say_record(&f, 2, record_of(SELF, 10, GOSSIP_DEAD));
    assert_int_equal(member_of(&f, SELF).incarnation, 10);
    assert_int_equal(gossip_wake_ms(f.gossip), UINT64_MAX);
    assert_int_equal(f.sent_count, 0);
    fixture_fini(&f);
}

static void test_node_that_stood_still_accuses_nobody_for_it(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 3);
    say_record(&f, 2, record_of(3, 1, GOSSIP_SUSPECT));
    pass(&f, 120); /* some probe is under way */
    f.now_ms += 60 * SECOND_MS;
    tick(&f);
    ack_all(&f);
    assert_int_equal(member_of(&f, 3).state, GOSSIP_SUSPECT);
    say_record(&f, 3, record_of(3, 2, GOSSIP_ALIVE));
    pass_answering(&f, SECOND_MS);
    for (uint64_t id = 2; id <= 4; id++)
        assert_int_equal(member_of(&f, id).state, GOSSIP_ALIVE);
    fixture_fini(&f);
}

static void test_foreign_and_malformed_datagrams_are_counted_and_dropped(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct fixture f;
    struct datagram ping = {.kind = DATAGRAM_PING, .from = 2, .target = SELF};
    struct gossip_event event = {
        .kind = GOSSIP_DATAGRAM, .now_ms = START_MS, .from = address_of(2)};

    fixture_init(&f);
    datagram_begin(&buffer, CLUSTER + 1, &ping);
    event.bytes = buffer_bytes(&buffer);
    gossip_step(f.gossip, &event, &f.effects);
    buffer.data[0]++;
    gossip_step(f.gossip, &event, &f.effects);
    event.bytes.size--;
    gossip_step(f.gossip, &event, &f.effects);
    event.bytes.size = 3;
    gossip_step(f.gossip, &event, &f.effects);
    assert_int_equal(gossip_counters(f.gossip).wrong_cluster, 1);
    assert_int_equal(gossip_counters(f.gossip).wrong_version, 2);
    assert_int_equal(gossip_counters(f.gossip).malformed, 1);
    assert_int_equal(gossip_counters(f.gossip).received, 4);
    assert_int_equal(f.sent_count, 0);
    assert_int_equal(gossip_count(f.gossip), 1);
    fixture_fini(&f);
}

static void test_table_is_bounded(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, GOSSIP_MEMBERS_MAX + 10);
    assert_int_equal(gossip_count(f.gossip), GOSSIP_MEMBERS_MAX);
    fixture_fini(&f);
}

static void test_scrambled_datagrams_do_no_harm(void **)
{
    static const uint32_t kinds = DATAGRAM_ASK;
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct fixture f;
    struct prng prng = {.state = 11};

    fixture_init(&f);
    meet(&f, 5);
    for (unsigned i = 0; i < 20000; i++) {
        struct datagram datagram = {.kind = (enum datagram_kind)(1 + prng_below(&prng, kinds)),
                                    .from = prng_below(&prng, 8),
                                    .sequence = (uint32_t)prng_below(&prng, 50),
                                    .target = prng_below(&prng, 8),
                                    .window_ms = (uint16_t)prng_next(&prng),
                                    .high = prng_next(&prng),
                                    .asked_count = 2,
                                    .asked = {1, 3}};
        struct record record = record_of(prng_below(&prng, 8), 1 + prng_below(&prng, 4),
                                         (enum gossip_state)prng_below(&prng, GOSSIP_LEFT));
        struct gossip_event event = {
            .kind = GOSSIP_DATAGRAM, .now_ms = f.now_ms, .from = address_of(2)};

        record.payload_version = prng_below(&prng, 4);
        datagram_begin(&buffer, CLUSTER, &datagram);
        (void)datagram_add(&buffer, &record);
        if (prng_below(&prng, 2) == 0)
            buffer.data[prng_below(&prng, buffer.size)] = (uint8_t)prng_next(&prng);
        event.bytes = buffer_bytes(&buffer);
        gossip_step(f.gossip, &event, &f.effects);
        pass(&f, prng_below(&prng, 20));
        assert_in_range(f.sent_count, 0, 1000); /* one datagram provokes few */
        forget_sent(&f);
    }
    assert_in_range(gossip_count(f.gossip), 8, GOSSIP_MEMBERS_MAX);
    fixture_fini(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lonely_node_calls_its_seeds_until_one_answers),
        cmocka_unit_test(test_island_still_calls_seeds_that_nobody_has),
        cmocka_unit_test(test_ping_is_answered_by_its_target_only),
        cmocka_unit_test(test_answering_member_is_never_suspected),
        cmocka_unit_test(test_silent_member_is_pinged_often_suspected_and_dead),
        cmocka_unit_test(test_helpers_are_asked_and_their_answer_counts),
        cmocka_unit_test(test_helper_relays_an_ack_and_else_says_nack),
        cmocka_unit_test(test_requests_cannot_aim_this_node_at_strangers),
        cmocka_unit_test(test_accused_node_refutes_first_of_all),
        cmocka_unit_test(test_old_accusation_is_not_answered),
        cmocka_unit_test(test_higher_incarnation_wins_and_worse_state_at_the_same),
        cmocka_unit_test(test_accusers_shorten_the_wait),
        cmocka_unit_test(test_dead_in_a_push_pull_is_only_suspected),
        cmocka_unit_test(test_the_dead_are_called_and_told),
        cmocka_unit_test(test_removed_member_stays_out_and_is_told),
        cmocka_unit_test(test_node_that_learns_of_its_removal_is_silent),
        cmocka_unit_test(test_leaving_tells_peers_at_once_and_is_final),
        cmocka_unit_test(test_node_that_stood_still_accuses_nobody_for_it),
        cmocka_unit_test(test_foreign_and_malformed_datagrams_are_counted_and_dropped),
        cmocka_unit_test(test_table_is_bounded),
        cmocka_unit_test(test_scrambled_datagrams_do_no_harm),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
