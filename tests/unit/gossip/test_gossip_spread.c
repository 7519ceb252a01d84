/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/gossip_fixture.h"

static struct record with_payload(uint64_t id, uint64_t version, const char *payload)
{
    struct record record = record_of(id, 1, GOSSIP_ALIVE);

    record.payload_version = version;
    record.has_payload = payload != NULL;
    if (payload != NULL)
        record.payload = bytes_of_string(payload);
    return record;
}

static void test_newer_payload_is_asked_for_until_it_comes(void **)
{
    struct fixture f;
    unsigned asks = 0;

    fixture_init(&f);
    meet(&f, 2);
    forget_sent(&f);
    say_record(&f, 2, with_payload(3, 8, NULL));
    assert_int_equal(find(&f, DATAGRAM_ASK, 2)->asked[0], 3);
    assert_int_equal(member_of(&f, 3).payload_version, 0);
    pass(&f, 100);
    for (unsigned i = 0; i < f.sent_count; i++)
        asks += f.sent[i].bytes.data[1] == DATAGRAM_ASK;
    assert_in_range(asks, 3, 9);
    say_record(&f, 2, with_payload(3, 8, "theirs"));
    assert_true(bytes_equal(member_of(&f, 3).payload, bytes_of_string("theirs")));
    assert_int_equal(f.told.id, 3);
    forget_sent(&f);
    pass(&f, SECOND_MS);
    assert_null(find(&f, DATAGRAM_ASK, 0));
    fixture_fini(&f);
}

/* The only other member, 2, has just been pinged. */
static void init_with_open_ping(struct fixture *f)
{
    fixture_init(f);
    meet(f, 1);
    while (find(f, DATAGRAM_PING, 2) == NULL)
        pass(f, 1);
}

static void test_far_member_has_a_round_trip_more_to_send_a_payload(void **)
{
    struct fixture f;

    init_with_open_ping(&f);
    pass(&f, 150);
    ack_all(&f);
    assert_int_equal(gossip_far_ms(f.gossip, 2), 150);
    say_record(&f, 2, with_payload(2, 8, NULL));
    assert_non_null(find(&f, DATAGRAM_ASK, 2));
    forget_sent(&f);
    pass(&f, 170);
    assert_null(find(&f, DATAGRAM_ASK, 2));
    pass(&f, 50);
    assert_non_null(find(&f, DATAGRAM_ASK, 2));
    fixture_fini(&f);
}

static void test_a_pause_during_a_ping_does_not_delay_questions(void **)
{
    struct fixture f;

    init_with_open_ping(&f);
    f.now_ms += 300 * SECOND_MS;
    ack_all(&f);
    say_record(&f, 2, with_payload(2, 8, NULL));
    forget_sent(&f);
    pass(&f, SECOND_MS);
    assert_non_null(find(&f, DATAGRAM_ASK, 2));
    fixture_fini(&f);
}

static void test_payload_that_nobody_gives_is_given_up(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, with_payload(3, 8, NULL));
    pass_answering(&f, 10 * SECOND_MS);
    pass_answering(&f, SECOND_MS);
    forget_sent(&f);
    pass(&f, 400);
    assert_null(find(&f, DATAGRAM_ASK, 0));
    fixture_fini(&f);
}

static void test_older_payload_changes_nothing(void **)
{
    struct fixture f;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, with_payload(3, 8, "new"));
    say_record(&f, 2, with_payload(3, 7, "old"));
    assert_true(bytes_equal(member_of(&f, 3).payload, bytes_of_string("new")));
    fixture_fini(&f);
}

static void test_asked_node_sends_whole_records(void **)
{
    struct fixture f;
    struct datagram ask = {.kind = DATAGRAM_ASK, .asked_count = 3, .asked = {SELF, 3, 99}};
    const struct record *record;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, with_payload(3, 8, "theirs"));
    forget_sent(&f);
    say(&f, 2, ask, NULL);
    record = find_record(find(&f, DATAGRAM_GOSSIP, 2), 3);
    assert_true(bytes_equal(record->payload, bytes_of_string("theirs")));
    record = find_record(&f.seen, SELF);
    assert_true(bytes_equal(record->payload, bytes_of_string("mine")));
    assert_int_equal(f.seen.records_count, 2);
    fixture_fini(&f);
}

static void test_own_payload_outbids_what_a_former_run_spread(void **)
{
    struct fixture f;
    uint64_t former = UINT64_C(1) << 40;
    const struct record *own;

    fixture_init(&f);
    meet(&f, 2);
    say_record(&f, 2, with_payload(SELF, former, "forgotten"));
    forget_sent(&f);
    pass(&f, 100);
    own = find_record(find(&f, DATAGRAM_GOSSIP, 0), SELF);
    assert_non_null(own);
    assert_int_equal(own->payload_version, former + 1);
    assert_true(bytes_equal(member_of(&f, SELF).payload, bytes_of_string("mine")));
    fixture_fini(&f);
}

static void test_change_of_payload_goes_out_at_once_and_once(void **)
{
    struct fixture f;
    uint64_t version, changed_ms;

    fixture_init(&f);
    meet(&f, 4);
    pass_answering(&f, 3 * SECOND_MS);
    forget_sent(&f);
    version = member_of(&f, SELF).payload_version;
    changed_ms = f.now_ms;
    gossip_set_payload(f.gossip, bytes_of_string("changed"));
    pass(&f, 0);
    assert_int_equal(f.sent[0].at_ms, changed_ms);
    assert_int_equal(find_record(find(&f, DATAGRAM_GOSSIP, 0), SELF)->payload_version, version + 1);
    gossip_set_payload(f.gossip, bytes_of_string("changed"));
    assert_int_equal(member_of(&f, SELF).payload_version, version + 1);
    fixture_fini(&f);
}

static void test_unknown_tail_is_kept_and_forwarded(void **)
{
    struct fixture f;
    struct record record = record_of(3, 2, GOSSIP_ALIVE);
    const struct record *forwarded;

    fixture_init(&f);
    meet(&f, 2);
    record.tail = bytes_of_string("of tomorrow");
    say_record(&f, 3, record);
    say_record(&f, 2, record_of(3, 1, GOSSIP_ALIVE)); /* an older record takes nothing away */
    forget_sent(&f);
    pass(&f, 100);
    forwarded = find_record(find(&f, DATAGRAM_GOSSIP, 0), 3);
    assert_true(bytes_equal(forwarded->tail, record.tail));
    fixture_fini(&f);
}

static void test_stranger_is_asked_who_it_is(void **)
{
    struct fixture f;

    fixture_init(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_PING, .target = SELF}, NULL);
    assert_int_equal(find(&f, DATAGRAM_ASK, 2)->asked[0], 2);
    forget_sent(&f);
    say(&f, 2, (struct datagram){.kind = DATAGRAM_ASK, .asked_count = 1, .asked = {SELF}}, NULL);
    assert_null(find(&f, DATAGRAM_ASK, 2)); /* two strangers do not ask for ever */
    fixture_fini(&f);
}

/* Two machines that know the same have the same digest: the second one's is taken from what it
 * sends to its seed. */
static void digest_of(struct fixture *f, struct datagram *ret_digest)
{
    const struct address seed = address_of(200);

    gossip_set_seeds(f->gossip, &seed, 1);
    forget_sent(f);
    pass(f, SECOND_MS);
    assert_non_null(find(f, DATAGRAM_DIGEST, 200));
    *ret_digest = f->seen;
}

static void test_equal_digest_is_not_answered_and_another_by_a_summary(void **)
{
    struct fixture f;
    struct datagram digest;

    fixture_init(&f);
    digest_of(&f, &digest);
    forget_sent(&f);
    say(&f, SELF + 1, digest,
        &(struct record){.id = 2, .incarnation = 1, .address = address_of(2)});
    assert_non_null(find_record(find(&f, DATAGRAM_SUMMARY, 2), 2)); /* 2 is new here */
    assert_non_null(find_record(&f.seen, SELF));
    assert_int_equal(f.seen.low, 0);
    assert_int_equal(f.seen.high, UINT64_MAX >> 5); /* only the bucket that differs */
    digest_of(&f, &digest);
    ack_all(&f);
    say(&f, 2, digest, NULL);
    assert_null(find(&f, DATAGRAM_SUMMARY, 2));
    fixture_fini(&f);
}

static void test_summary_is_answered_by_what_is_newer_here(void **)
{
    struct fixture f;
    struct datagram summary = {.kind = DATAGRAM_SUMMARY, .push_pull = true, .low = 0, .high = 4};

    fixture_init(&f);
    meet(&f, 4);
    say_record(&f, 3, record_of(3, 7, GOSSIP_ALIVE));
    forget_sent(&f);
    say(&f, 2, summary, &(struct record){.id = 3, .incarnation = 6, .address = address_of(3)});
    assert_non_null(find(&f, DATAGRAM_GOSSIP, 2));
    assert_int_equal(find_record(&f.seen, 3)->incarnation, 7);
    assert_non_null(find_record(&f.seen, SELF)); /* not in the summary */
    assert_non_null(find_record(&f.seen, 4));
    assert_null(find_record(&f.seen, 5)); /* beyond its end */
    fixture_fini(&f);
}

static void test_summaries_of_a_large_table_join_without_gap(void **)
{
    struct fixture f;
    struct datagram digest = {.kind = DATAGRAM_DIGEST, .buckets = {1}}, summary;
    uint64_t next = 0;
    unsigned records = 0;

    fixture_init(&f);
    meet(&f, 300);
    forget_sent(&f);
    say(&f, 2, digest, NULL);
    for (unsigned i = 0; i < f.sent_count; i++) {
        assert_int_equal(datagram_decode(buffer_bytes(&f.sent[i].bytes), CLUSTER, &summary), 0);
        if (summary.kind != DATAGRAM_SUMMARY)
            continue;
        assert_int_equal(summary.low, next);
        next = summary.high + 1;
        records += summary.records_count;
        for (unsigned k = 0; k < summary.records_count; k++)
            assert_in_range(summary.records[k].id, summary.low, summary.high);
    }
    assert_int_equal(next, UINT64_C(1) << 59);
    assert_int_equal(records, 301);
    fixture_fini(&f);
}

static void test_differing_ack_starts_a_push_pull(void **)
{
    struct fixture f;
    const struct datagram *ping = NULL;

    fixture_init(&f);
    meet(&f, 1);
    pass_answering(&f, 3 * SECOND_MS);
    for (int i = 0; i < 20 && ping == NULL; i++) {
        pass(&f, 50);
        ping = find(&f, DATAGRAM_PING, 2);
    }
    assert_non_null(ping);
    forget_sent(&f);
    say(&f, 2,
        (struct datagram){
            .kind = DATAGRAM_ACK, .sequence = ping->sequence, .target = 2, .digest = 1},
        NULL);
    assert_non_null(find(&f, DATAGRAM_DIGEST, 2));
    fixture_fini(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_newer_payload_is_asked_for_until_it_comes),
        cmocka_unit_test(test_far_member_has_a_round_trip_more_to_send_a_payload),
        cmocka_unit_test(test_a_pause_during_a_ping_does_not_delay_questions),
        cmocka_unit_test(test_payload_that_nobody_gives_is_given_up),
        cmocka_unit_test(test_older_payload_changes_nothing),
        cmocka_unit_test(test_asked_node_sends_whole_records),
        cmocka_unit_test(test_own_payload_outbids_what_a_former_run_spread),
        cmocka_unit_test(test_change_of_payload_goes_out_at_once_and_once),
        cmocka_unit_test(test_unknown_tail_is_kept_and_forwarded),
        cmocka_unit_test(test_stranger_is_asked_who_it_is),
        cmocka_unit_test(test_equal_digest_is_not_answered_and_another_by_a_summary),
        cmocka_unit_test(test_summary_is_answered_by_what_is_newer_here),
        cmocka_unit_test(test_summaries_of_a_large_table_join_without_gap),
        cmocka_unit_test(test_differing_ack_starts_a_push_pull),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
