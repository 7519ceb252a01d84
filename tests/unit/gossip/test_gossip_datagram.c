/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/datagram.h"
#include "proto/base/prng.h"
#include "tests/unit/proto/vector_file.h"

enum { CLUSTER = 99 };

static struct record sample_record(enum gossip_state state)
{
    return (struct record){
        .id = 0x1122334455667788,
        .incarnation = 5,
        .payload_version = 9,
        .address = address_ipv4(0x7f000001, 7400),
        .state = state,
    };
}

static void assert_records_equal(const struct record *a, const struct record *b)
{
    assert_int_equal(a->id, b->id);
    assert_int_equal(a->incarnation, b->incarnation);
    assert_int_equal(a->payload_version, b->payload_version);
    assert_true(address_equal(&a->address, &b->address));
    assert_int_equal(a->state, b->state);
    assert_int_equal(a->has_payload, b->has_payload);
    assert_int_equal(a->accusers_count, b->accusers_count);
    assert_memory_equal(a->accusers, b->accusers, sizeof(a->accusers));
    assert_true(bytes_equal(a->payload, b->payload));
    assert_true(bytes_equal(a->tail, b->tail));
}

static void test_every_kind_comes_back_as_it_was(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram sent = {.push_pull = true,
                            .sequence = 77,
                            .from = 3,
                            .target = 4,
                            .window_ms = 250,
                            .digest = 0xdeadbeef,
                            .low = 10,
                            .high = UINT64_MAX,
                            .buckets = {1, 2, [DATAGRAM_BUCKETS - 1] = 3},
                            .asked_count = 2,
                            .asked = {8, 9}};
    struct datagram got;

    for (int kind = DATAGRAM_PING; kind <= DATAGRAM_ASK; kind++) {
        sent.kind = (enum datagram_kind)kind;
        datagram_begin(&buffer, CLUSTER, &sent);
        assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &got), 0);
        assert_int_equal(got.kind, kind);
        assert_true(got.push_pull);
        assert_int_equal(got.sequence, 77);
        assert_int_equal(got.from, 3);
        assert_int_equal(got.records_count, 0);
        if (kind <= DATAGRAM_NACK)
            assert_int_equal(got.target, 4);
        if (kind == DATAGRAM_PING_REQ)
            assert_int_equal(got.window_ms, 250);
        if (kind == DATAGRAM_ACK)
            assert_int_equal(got.digest, 0xdeadbeef);
        if (kind == DATAGRAM_DIGEST)
            assert_memory_equal(got.buckets, sent.buckets, sizeof(got.buckets));
        if (kind == DATAGRAM_SUMMARY)
            assert_true(got.low == 10 && got.high == UINT64_MAX);
        if (kind == DATAGRAM_ASK)
            assert_true(got.asked_count == 2 && got.asked[0] == 8 && got.asked[1] == 9);
    }
}

static void test_records_come_back_as_they_were(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    struct record sent[4] = {sample_record(GOSSIP_ALIVE), sample_record(GOSSIP_SUSPECT),
                             sample_record(GOSSIP_LEFT), sample_record(GOSSIP_REMOVED)};

    sent[0].has_payload = true;
    sent[0].payload = bytes_of("payload", 7);
    sent[0].tail = bytes_of("of tomorrow", 11);
    sent[1].accusers_count = 2;
    sent[1].accusers[0] = 1;
    sent[1].accusers[1] = 2;
    sent[2].address.ip[0] = 0x20; /* IPv6 */
    sent[2].has_payload = true;   /* and an empty payload */
    sent[3].address = address_ipv4(0, 0);
    datagram_begin(&buffer, CLUSTER, &datagram);
    for (unsigned i = 0; i < 4; i++)
        assert_true(datagram_add(&buffer, &sent[i]));
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram), 0);
    assert_int_equal(datagram.records_count, 4);
    for (unsigned i = 0; i < 4; i++)
        assert_records_equal(&datagram.records[i], &sent[i]);
}

static void test_state_rumour_is_small(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct record record = sample_record(GOSSIP_ALIVE);

    assert_true(datagram_add(&buffer, &record));
    assert_int_equal(buffer.size, DATAGRAM_RECORD_SIZE_MIN);
}

static void test_record_that_does_not_fit_changes_nothing(void **)
{
    static const uint8_t zeroes[GOSSIP_PAYLOAD_SIZE_MAX];
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_DIGEST};
    struct record record = sample_record(GOSSIP_SUSPECT);
    size_t size;

    record.address.ip[0] = 0x20;
    record.accusers_count = SUSPICION_ACCUSERS_MAX;
    record.has_payload = true;
    record.payload = bytes_of(zeroes, sizeof(zeroes));
    record.tail = bytes_of(zeroes, DATAGRAM_TAIL_SIZE_MAX);
    datagram_begin(&buffer, CLUSTER, &datagram);
    size = buffer.size;
    assert_true(datagram_add(&buffer, &record)); /* the largest fits behind any body */
    assert_int_equal(buffer.size - size, DATAGRAM_RECORD_SIZE_MAX);
    size = buffer.size;
    assert_false(datagram_add(&buffer, &record));
    assert_int_equal(buffer.size, size);
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram), 0);
}

static int decode_with(struct bytes bytes, size_t at, uint8_t value)
{
    uint8_t copy[GOSSIP_DATAGRAM_SIZE_MAX];
    struct datagram datagram;

    memcpy(copy, bytes.data, bytes.size);
    copy[at] = value;
    return datagram_decode(bytes_of(copy, bytes.size), CLUSTER, &datagram);
}

static void test_what_is_not_ours_is_refused_by_name(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_PING};

    datagram_begin(&buffer, CLUSTER, &datagram);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 0, 2), DATAGRAM_E_VERSION);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 1, 0), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 1, 10), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 2, 2), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 3, 1), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_with(buffer_bytes(&buffer), 8, 98), DATAGRAM_E_CLUSTER);
    assert_int_equal(datagram_decode((struct bytes){0}, CLUSTER, &datagram), DATAGRAM_E_MALFORMED);
}

/* Encodes one record, changed after the fact by `edit`, and decodes it. */
static int decode_edited(const struct record *record, size_t offset, uint8_t value)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};

    datagram_begin(&buffer, CLUSTER, &datagram);
    assert_true(datagram_add(&buffer, record));
    return decode_with(buffer_bytes(&buffer), DATAGRAM_HEADER_SIZE + offset, value);
}

static void test_invalid_records_refuse_the_datagram(void **)
{
    enum { SIZE_AT = 0, FLAGS_AT = 10, INCARNATION_AT = 11, VERSION_AT = 19, PORT_AT = 31 };
    struct record alive = sample_record(GOSSIP_ALIVE);
    struct record suspect = sample_record(GOSSIP_SUSPECT);
    struct record full = sample_record(GOSSIP_ALIVE);

    full.has_payload = true;
    full.payload = bytes_of("p", 1);
    suspect.accusers_count = 1;
    assert_int_equal(decode_edited(&alive, 2, 1), 0); /* another id is as good */
    assert_int_equal(decode_edited(&alive, FLAGS_AT, 5), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, FLAGS_AT, 32), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, FLAGS_AT, 16), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, INCARNATION_AT, 0), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, INCARNATION_AT + 7, 1), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, VERSION_AT + 7, 0x80), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, SIZE_AT, 30), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&alive, SIZE_AT, 32), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&suspect, 33, 5), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&full, VERSION_AT, 0), DATAGRAM_E_MALFORMED);
    assert_int_equal(decode_edited(&full, 33, 2), DATAGRAM_E_MALFORMED);
    alive.address.port = 1;
    assert_int_equal(decode_edited(&alive, PORT_AT, 0), DATAGRAM_E_MALFORMED);
}

static void test_tail_is_bounded(void **)
{
    static const uint8_t zeroes[DATAGRAM_TAIL_SIZE_MAX + 1];
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    struct record record = sample_record(GOSSIP_ALIVE);
    size_t size_at = DATAGRAM_HEADER_SIZE;

    record.tail = bytes_of(zeroes, DATAGRAM_TAIL_SIZE_MAX);
    datagram_begin(&buffer, CLUSTER, &datagram);
    assert_true(datagram_add(&buffer, &record));
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram), 0);
    buffer_append_u8(&buffer, 0);
    buffer.data[size_at]++;
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram),
                     DATAGRAM_E_MALFORMED);
}

static void test_payload_is_bounded(void **)
{
    static const uint8_t zeroes[GOSSIP_PAYLOAD_SIZE_MAX];
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    struct record record = sample_record(GOSSIP_ALIVE);
    size_t payload_size_at = DATAGRAM_HEADER_SIZE + DATAGRAM_RECORD_SIZE_MIN;

    record.has_payload = true;
    record.payload = bytes_of(zeroes, sizeof(zeroes));
    record.tail = bytes_of("tail", 4);
    datagram_begin(&buffer, CLUSTER, &datagram);
    assert_true(datagram_add(&buffer, &record));
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram), 0);
    buffer.data[payload_size_at]++; /* takes a byte of the tail */
    assert_int_equal(datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram),
                     DATAGRAM_E_MALFORMED);
}

static void test_every_prefix_and_random_bytes_are_survived(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    struct record record = sample_record(GOSSIP_SUSPECT);
    struct prng prng = {.state = 4};
    size_t whole;
    unsigned accepted = 0;

    record.accusers_count = 2;
    record.has_payload = true;
    record.payload = bytes_of("payload", 7);
    datagram_begin(&buffer, CLUSTER, &datagram);
    assert_true(datagram_add(&buffer, &record));
    whole = buffer.size;
    for (size_t size = 0; size <= whole; size++) {
        int r = datagram_decode(bytes_of(buffer.data, size), CLUSTER, &datagram);

        assert_int_equal(r == 0, size == DATAGRAM_HEADER_SIZE || size == whole);
    }
    for (unsigned i = 0; i < 100000; i++) {
        size_t at = prng_below(&prng, whole);
        uint8_t before = buffer.data[at];

        buffer.data[at] = (uint8_t)prng_next(&prng);
        accepted += datagram_decode(buffer_bytes(&buffer), CLUSTER, &datagram) == 0;
        buffer.data[at] = before;
    }
    assert_in_range(accepted, 1, 99999);
}

/* What the files say in words. */
#define VECTOR_CLUSTER UINT64_C(0x1122334455667788)

static const struct record vector_alive = {.id = 0xb1b2b3b4b5b6b7b8,
                                           .incarnation = 5,
                                           .payload_version = 9,
                                           .address = {{[10] = 0xff, 0xff, 10, 0, 0, 1}, 7501},
                                           .has_payload = true,
                                           .payload = {(const uint8_t *)"abc", 3},
                                           .tail = {(const uint8_t *)"\1\2", 2}};
static const struct record vector_suspect = {.id = 0xc1c2c3c4c5c6c7c8,
                                             .incarnation = 6,
                                             .payload_version = 10,
                                             .address = {{0x20, 0x01, 0x0d, 0xb8, [15] = 1}, 7502},
                                             .state = GOSSIP_SUSPECT,
                                             .accusers_count = 2,
                                             .accusers = {0xd1d2d3d4, 0xe1e2e3e4}};

static void check_vector(const char *name, struct datagram *datagram, const struct record *first,
                         const struct record *second)
{
    const struct record *records[] = {first, second};
    CLEANUP(buffer_fini) struct buffer expected = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct datagram got;

    read_vector(name, &expected);
    datagram->sequence = 0x01020304;
    datagram->from = 0xa1a2a3a4a5a6a7a8;
    datagram_begin(&buffer, VECTOR_CLUSTER, datagram);
    for (unsigned i = 0; i < ARRAY_SIZE(records) && records[i]; i++)
        assert_true(datagram_add(&buffer, records[i]));
    if (!bytes_equal(buffer_bytes(&buffer), buffer_bytes(&expected)))
        fail_msg("%s: what it says is encoded as %zu other bytes", name, buffer.size);

    assert_int_equal(datagram_decode(buffer_bytes(&expected), VECTOR_CLUSTER, &got), 0);
    for (unsigned i = 0; i < ARRAY_SIZE(records) && records[i]; i++)
        assert_records_equal(&got.records[i], records[i]);
    datagram_begin(&buffer, VECTOR_CLUSTER, &got);
    assert_memory_equal(buffer.data, expected.data, buffer.size);
}

static void test_the_bytes_of_each_kind_are_those_of_its_vector(void **)
{
    const uint64_t target = 0xf1f2f3f4f5f6f7f8;
    struct datagram ping = {.kind = DATAGRAM_PING, .target = target};
    struct datagram ack = {.kind = DATAGRAM_ACK, .target = target, .digest = 0x0a0b0c0d};
    struct datagram request = {.kind = DATAGRAM_PING_REQ, .target = target, .window_ms = 250};
    struct datagram nack = {.kind = DATAGRAM_NACK, .target = target};
    struct datagram records = {.kind = DATAGRAM_GOSSIP};
    struct datagram digest = {.kind = DATAGRAM_DIGEST, .push_pull = true};
    struct datagram summary = {
        .kind = DATAGRAM_SUMMARY, .push_pull = true, .low = 0x10, .high = 0xfffffffffffffff0};
    struct datagram ask = {
        .kind = DATAGRAM_ASK, .asked_count = 2, .asked = {vector_alive.id, vector_suspect.id}};

    for (unsigned i = 0; i < DATAGRAM_BUCKETS; i++)
        digest.buckets[i] = 0x01000000 + i;
    check_vector("gossip-ping.hex", &ping, NULL, NULL);
    check_vector("gossip-ack.hex", &ack, NULL, NULL);
    check_vector("gossip-ping-request.hex", &request, NULL, NULL);
    check_vector("gossip-nack.hex", &nack, NULL, NULL);
    check_vector("gossip-records.hex", &records, &vector_alive, &vector_suspect);
    check_vector("gossip-digest.hex", &digest, NULL, NULL);
    check_vector("gossip-summary.hex", &summary, &vector_suspect, NULL);
    check_vector("gossip-ask.hex", &ask, NULL, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_kind_comes_back_as_it_was),
        cmocka_unit_test(test_records_come_back_as_they_were),
        cmocka_unit_test(test_state_rumour_is_small),
        cmocka_unit_test(test_record_that_does_not_fit_changes_nothing),
        cmocka_unit_test(test_what_is_not_ours_is_refused_by_name),
        cmocka_unit_test(test_invalid_records_refuse_the_datagram),
        cmocka_unit_test(test_tail_is_bounded),
        cmocka_unit_test(test_payload_is_bounded),
        cmocka_unit_test(test_every_prefix_and_random_bytes_are_survived),
        cmocka_unit_test(test_the_bytes_of_each_kind_are_those_of_its_vector),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
