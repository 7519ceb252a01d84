/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/channel.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>
#include <sodium.h>

/* One side, and what it has read and not yet sent. */
struct side {
    struct identity identity;
    struct key_ring keys;
    struct bytes cluster;
    struct channel channel;
    struct buffer plaintext, wire;
};

struct fixture {
    struct side dialler, acceptor;
};

static void add_key(struct side *side, uint8_t number)
{
    uint8_t secret[CLUSTER_KEY_SIZE] = {[9] = number};

    assert_int_equal(key_ring_add(&side->keys, secret), 0);
}

static uint32_t id_of(uint8_t number)
{
    struct side side = {0};

    add_key(&side, number);
    return side.keys.at[0].id;
}

static void side_init(struct side *side, const char *name)
{
    uint8_t secret[IDENTITY_KEY_SIZE] = {[2] = (uint8_t)*name};

    assert_int_equal(identity_init(&side->identity, name, secret), 0);
    side->cluster = bytes_of_string("shoal");
}

static void begin_side(struct side *side, bool initiator)
{
    static const uint8_t ephemeral[2][NOISE_KEY_SIZE] = {{[5] = 5}, {[5] = 6}};

    channel_init(&side->channel,
                 &(struct channel_config){.initiator = initiator,
                                          .identity = &side->identity,
                                          .keys = &side->keys,
                                          .cluster_name = side->cluster,
                                          .ephemeral_secret = ephemeral[initiator]},
                 &side->wire);
}

static void begin(struct fixture *fixture)
{
    begin_side(&fixture->dialler, true);
    begin_side(&fixture->acceptor, false);
}

static int setup(void **state)
{
    static struct fixture fixture;

    fixture = (struct fixture){0};
    *state = &fixture;
    if (hash_start() < 0)
        return 1;
    side_init(&fixture.dialler, "dialler");
    side_init(&fixture.acceptor, "acceptor");
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    struct side *sides[] = {&fixture->dialler, &fixture->acceptor};

    for (unsigned i = 0; i < ARRAY_SIZE(sides); i++) {
        channel_fini(&sides[i]->channel);
        buffer_fini(&sides[i]->plaintext);
        buffer_fini(&sides[i]->wire);
    }
    return 0;
}

/* Carries what `from` has to send in pieces of `piece` bytes. */
static int carry(struct side *from, struct side *to, size_t piece)
{
    int r = 0;

    for (size_t at = 0; at < from->wire.size && r == 0; at += piece) {
        struct bytes bytes = bytes_of(from->wire.data + at, MIN(piece, from->wire.size - at));

        r = channel_receive(&to->channel, bytes, &to->plaintext, &to->wire);
    }
    buffer_clear(&from->wire);
    return r;
}

static void open_channel(struct fixture *fixture, size_t piece)
{
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, piece), 0);
    assert_false(channel_is_open(&fixture->dialler.channel));
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, piece), 0);
    assert_true(channel_is_open(&fixture->dialler.channel));
    assert_false(channel_is_open(&fixture->acceptor.channel));
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, piece), 0);
    assert_true(channel_is_open(&fixture->acceptor.channel));
    assert_int_equal(fixture->dialler.plaintext.size, 0);
    assert_int_equal(fixture->acceptor.plaintext.size, 0);
}

static void send_text(struct side *from, struct side *to, const char *text)
{
    buffer_clear(&to->plaintext);
    assert_int_equal(channel_send(&from->channel, bytes_of_string(text), &from->wire), 0);
    assert_int_equal(carry(from, to, SIZE_MAX), 0);
    assert_true(bytes_equal(buffer_bytes(&to->plaintext), bytes_of_string(text)));
}

static void open_with_one_key(struct fixture *fixture)
{
    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    open_channel(fixture, SIZE_MAX);
}

static void assert_says(const struct side *side, const char *words)
{
    const char *why = channel_why(&side->channel);

    if (!strstr(why, words))
        fail_msg("\"%s\" does not say \"%s\"", why, words);
}

static void test_both_sides_read_what_the_other_wrote(void **state)
{
    struct fixture *fixture = *state;

    open_with_one_key(fixture);
    send_text(&fixture->dialler, &fixture->acceptor, "hello");
    send_text(&fixture->acceptor, &fixture->dialler, "hello to you");
    send_text(&fixture->dialler, &fixture->acceptor, "again");
    assert_string_equal(channel_why(&fixture->dialler.channel), "");
}

static void test_each_learns_who_the_other_is(void **state)
{
    struct fixture *fixture = *state;

    open_with_one_key(fixture);
    assert_int_equal(channel_peer_id(&fixture->dialler.channel),
                     fixture->acceptor.identity.node_id);
    assert_int_equal(channel_peer_id(&fixture->acceptor.channel),
                     fixture->dialler.identity.node_id);
}

static void test_an_adopted_id_is_told_in_both_directions(void **state)
{
    struct fixture *fixture = *state;

    identity_adopt(&fixture->dialler.identity, 7);
    identity_adopt(&fixture->acceptor.identity, UINT64_MAX);
    open_with_one_key(fixture);
    assert_int_equal(channel_peer_id(&fixture->dialler.channel), UINT64_MAX);
    assert_int_equal(channel_peer_id(&fixture->acceptor.channel), 7);
}

static void test_bytes_may_arrive_one_by_one(void **state)
{
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    open_channel(fixture, 1);
    assert_int_equal(
        channel_send(&fixture->dialler.channel, bytes_of_string("slow"), &fixture->dialler.wire),
        0);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, 1), 0);
    assert_true(bytes_equal(buffer_bytes(&fixture->acceptor.plaintext), bytes_of_string("slow")));
}

static void test_the_first_words_may_follow_the_handshake_at_once(void **state)
{
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), 0);
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, SIZE_MAX), 0);
    send_text(&fixture->dialler, &fixture->acceptor, "hello");
}

static void test_much_goes_in_few_records(void **state)
{
    const size_t size = 5 * CHANNEL_RECORD_PLAIN_MAX + 1;
    struct fixture *fixture = *state;
    uint8_t *bytes = test_malloc(size);

    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(i ^ i >> 8);
    open_with_one_key(fixture);
    for (size_t piece = 1000; piece < 200000; piece = piece * 3 + 1) {
        buffer_clear(&fixture->acceptor.plaintext);
        assert_int_equal(
            channel_send(&fixture->dialler.channel, bytes_of(bytes, size), &fixture->dialler.wire),
            0);
        assert_int_equal(fixture->dialler.wire.size,
                         size + (size_t)6 * (CHANNEL_HEAD_SIZE + NOISE_TAG_SIZE));
        assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, piece), 0);
        assert_true(bytes_equal(buffer_bytes(&fixture->acceptor.plaintext), bytes_of(bytes, size)));
    }
    test_free(bytes);
}

static void test_nothing_to_send_is_no_record(void **state)
{
    struct fixture *fixture = *state;

    open_with_one_key(fixture);
    assert_int_equal(
        channel_send(&fixture->dialler.channel, bytes_of(NULL, 0), &fixture->dialler.wire), 0);
    assert_int_equal(fixture->dialler.wire.size, 0);
}

static void test_rotation_never_parts_two_nodes(void **state)
{
    static const struct {
        uint8_t dialler[2], acceptor[2], chosen;
    } steps[] = {
        {{1}, {1}, 1},       {{1, 2}, {1}, 1},    {{1}, {1, 2}, 1},
        {{1, 2}, {1, 2}, 1}, {{2, 1}, {1, 2}, 2}, {{1, 2}, {2, 1}, 1},
        {{2}, {2, 1}, 2},    {{2, 1}, {2}, 2},    {{2}, {2}, 2},
    };
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
        assert_int_equal(teardown(state), 0);
        assert_int_equal(setup(state), 0);
        for (unsigned j = 0; j < 2; j++) {
            if (steps[i].dialler[j])
                add_key(&fixture->dialler, steps[i].dialler[j]);
            if (steps[i].acceptor[j])
                add_key(&fixture->acceptor, steps[i].acceptor[j]);
        }
        open_channel(fixture, SIZE_MAX);
        assert_int_equal(channel_key_id(&fixture->dialler.channel), id_of(steps[i].chosen));
        assert_int_equal(channel_key_id(&fixture->acceptor.channel), id_of(steps[i].chosen));
        send_text(&fixture->dialler, &fixture->acceptor, "hello");
        send_text(&fixture->acceptor, &fixture->dialler, "hello");
    }
}

static void test_both_name_their_keys_when_they_share_none(void **state)
{
    char words[64];
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->dialler, 2);
    add_key(&fixture->acceptor, 3);
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    (void)snprintf(words, sizeof(words), "%08x here, %08x %08x at the peer", id_of(3), id_of(1),
                   id_of(2));
    assert_says(&fixture->acceptor, words);
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, SIZE_MAX), CHANNEL_E_FAILED);
    (void)snprintf(words, sizeof(words), "%08x %08x here, %08x at the peer", id_of(1), id_of(2),
                   id_of(3));
    assert_says(&fixture->dialler, words);
    assert_int_equal(fixture->dialler.wire.size, 0);
}

static void test_four_keys_on_each_side_fit_into_the_words(void **state)
{
    struct fixture *fixture = *state;

    for (unsigned i = 1; i <= KEY_RING_MAX; i++) {
        add_key(&fixture->dialler, (uint8_t)i);
        add_key(&fixture->acceptor, (uint8_t)(i + 100));
    }
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, SIZE_MAX), CHANNEL_E_FAILED);
    assert_says(&fixture->dialler, " at the peer");
}

static void test_both_say_so_when_the_clusters_differ(void **state)
{
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    fixture->acceptor.cluster = bytes_of_string("shoal2");
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    assert_says(&fixture->acceptor, "cluster_name");
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, SIZE_MAX), CHANNEL_E_FAILED);
    assert_says(&fixture->dialler, "cluster_name");
}

/* With the id of one key and the psk of another: only a liar has these. */
static void test_a_peer_that_only_claims_a_key_is_refused(void **state)
{
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    fixture->dialler.keys.at[0].link_psk[0] ^= 1;
    begin(fixture);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), 0);
    assert_int_equal(carry(&fixture->acceptor, &fixture->dialler, SIZE_MAX), 0);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    assert_int_equal(fixture->acceptor.wire.size, 0);
    assert_says(&fixture->acceptor, "damaged");
}

static int receive(struct side *side, const void *data, size_t size)
{
    return channel_receive(&side->channel, bytes_of(data, size), &side->plaintext, &side->wire);
}

static void test_a_peer_that_does_not_seal_is_told_from_garbage(void **state)
{
    static const uint8_t frame[] = {0, 0, 0, 60, 0x8a}, text[] = "GET / HTTP/1.1\r\n";
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    begin(fixture);
    assert_int_equal(receive(&fixture->dialler, frame, sizeof(frame)), CHANNEL_E_FAILED);
    assert_says(&fixture->dialler, "does not seal");
    assert_int_equal(receive(&fixture->acceptor, frame, sizeof(frame)), CHANNEL_E_FAILED);
    assert_says(&fixture->acceptor, "does not seal");

    assert_int_equal(teardown(state), 0);
    begin(fixture);
    assert_int_equal(receive(&fixture->acceptor, text, sizeof(text)), CHANNEL_E_FAILED);
    assert_says(&fixture->acceptor, "no handshake");
}

static void test_failure_is_for_good(void **state)
{
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    begin(fixture);
    assert_int_equal(receive(&fixture->acceptor, "garbage", 7), CHANNEL_E_FAILED);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    assert_int_equal(fixture->acceptor.wire.size, 0);
    assert_says(&fixture->acceptor, "no handshake");
}

static void test_strangers_cannot_make_it_keep_much(void **state)
{
    enum { FITS = CHANNEL_SHAKE_SIZE_MAX, TOO_LONG = FITS + 1 };
    static const uint8_t fits[] = {FITS >> 8, FITS & 255, 0};
    static const uint8_t too_long[] = {TOO_LONG >> 8, TOO_LONG & 255, 0};
    struct fixture *fixture = *state;

    add_key(&fixture->acceptor, 1);
    add_key(&fixture->dialler, 1);
    begin(fixture);
    assert_int_equal(receive(&fixture->acceptor, fits, sizeof(fits)), 0);
    assert_int_equal(receive(&fixture->dialler, too_long, sizeof(too_long)), CHANNEL_E_FAILED);
    assert_int_equal(fixture->dialler.channel.kept.capacity, 0);
}

/* The record at `wire`, changed in one bit, does not open, and nothing after it does. */
static void check_damaged(struct fixture *fixture, struct bytes wire, size_t bit)
{
    struct channel copy = fixture->acceptor.channel;
    struct buffer bytes = {0}, plaintext = {0}, answer = {0};
    int r;

    buffer_append(&bytes, wire.data, wire.size);
    bytes.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    r = channel_receive(&copy, buffer_bytes(&bytes), &plaintext, &answer);
    if (r == 0) { /* it claims to be longer, and waits for the rest */
        static const uint8_t more[65536];

        assert_true(bit < 16);
        r = channel_receive(&copy, bytes_of(more, sizeof(more)), &plaintext, &answer);
    }
    assert_int_equal(r, CHANNEL_E_FAILED);
    assert_int_equal(channel_send(&copy, bytes_of_string("x"), &answer), CHANNEL_E_FAILED);
    assert_int_equal(plaintext.size, 0);
    assert_int_equal(answer.size, 0);
    assert_string_not_equal(channel_why(&copy), "");
    channel_fini(&copy);
    buffer_fini(&bytes);
    buffer_fini(&plaintext);
    buffer_fini(&answer);
}

static void test_any_changed_bit_ends_it(void **state)
{
    struct fixture *fixture = *state;

    open_with_one_key(fixture);
    assert_int_equal(
        channel_send(&fixture->dialler.channel, bytes_of_string("news"), &fixture->dialler.wire),
        0);
    for (size_t bit = 0; bit < 8 * fixture->dialler.wire.size; bit++)
        check_damaged(fixture, buffer_bytes(&fixture->dialler.wire), bit);
    assert_int_equal(carry(&fixture->dialler, &fixture->acceptor, SIZE_MAX), 0);
}

static void test_what_came_before_the_damage_is_handed_on(void **state)
{
    struct fixture *fixture = *state;
    struct side *dialler = &fixture->dialler, *acceptor = &fixture->acceptor;

    open_with_one_key(fixture);
    assert_int_equal(channel_send(&dialler->channel, bytes_of_string("good"), &dialler->wire), 0);
    assert_int_equal(channel_send(&dialler->channel, bytes_of_string("bad"), &dialler->wire), 0);
    dialler->wire.data[dialler->wire.size - 1] ^= 1;
    assert_int_equal(carry(dialler, acceptor, SIZE_MAX), CHANNEL_E_FAILED);
    assert_true(bytes_equal(buffer_bytes(&acceptor->plaintext), bytes_of_string("good")));
    assert_says(acceptor, "damaged");
}

static void test_an_empty_record_ends_it(void **state)
{
    static const uint8_t empty[] = {0, 0, 1};
    struct fixture *fixture = *state;

    open_with_one_key(fixture);
    assert_int_equal(receive(&fixture->dialler, empty, sizeof(empty)), CHANNEL_E_FAILED);
    assert_says(&fixture->dialler, "without content");
}

static void test_each_direction_switches_to_aes_and_renews_its_key(void **state)
{
    struct fixture *fixture = *state;
    struct side *dialler = &fixture->dialler, *acceptor = &fixture->acceptor;
    const struct noise_cipher *opens = &acceptor->channel.noise.receiving;

    open_with_one_key(fixture);
    channel_prefer_aes(&dialler->channel);
    for (unsigned i = 0; i < 5; i++) {
        const struct noise_cipher before = *opens;

        send_text(dialler, acceptor, "there");
        send_text(acceptor, dialler, "back");
        assert_int_equal(opens->aes, noise_has_aes());
        assert_int_equal(memcmp(before.key, opens->key, NOISE_KEY_SIZE) != 0,
                         opens->aes && i % 2 == 0);
        dialler->channel.aes_records_left = MIN(dialler->channel.aes_records_left, 1U);
    }
    assert_false(dialler->channel.noise.receiving.aes);
    assert_int_equal(channel_send(&dialler->channel, bytes_of_string("x"), &dialler->wire), 0);
    dialler->wire.data[CHANNEL_HEAD_SIZE] ^= 1;
    assert_int_equal(carry(dialler, acceptor, 1), CHANNEL_E_FAILED);
}

/* OpenSSL seals them, and nodes of older releases open them with libsodium. */
static void test_large_records_are_those_of_libsodium_and_arrive_in_any_pieces(void **state)
{
    static const size_t pieces[] = {1, 2, 3, 1000, CHANNEL_RECORD_PLAIN_MAX + 19, SIZE_MAX};
    static uint8_t bytes[2 * CHANNEL_RECORD_PLAIN_MAX + 5], opened[CHANNEL_RECORD_PLAIN_MAX];
    struct fixture *fixture = *state;
    struct side *dialler = &fixture->dialler, *acceptor = &fixture->acceptor;
    const struct noise_cipher *opens = &acceptor->channel.noise.receiving;
    const struct bytes content = bytes_of(bytes, sizeof(bytes));

    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)(i * i / 7);
    open_with_one_key(fixture);
    channel_prefer_aes(&dialler->channel);
    send_text(dialler, acceptor, "switch");
    for (unsigned i = 0; i < ARRAY_SIZE(pieces); i++) {
        const uint8_t nonce[12] = {[11] = (uint8_t)opens->nonce};

        buffer_clear(&acceptor->plaintext);
        assert_int_equal(channel_send(&dialler->channel, content, &dialler->wire), 0);
        assert_true(!opens->aes ||
                    crypto_aead_aes256gcm_decrypt(
                        opened, NULL, NULL, dialler->wire.data + CHANNEL_HEAD_SIZE,
                        sizeof(opened) + NOISE_TAG_SIZE, NULL, 0, nonce, opens->key) == 0);
        assert_int_equal(carry(dialler, acceptor, pieces[i]), 0);
        assert_true(bytes_equal(buffer_bytes(&acceptor->plaintext), content));
    }
    assert_int_equal(channel_send(&dialler->channel, content, &dialler->wire), 0);
    dialler->wire.data[CHANNEL_RECORD_PLAIN_MAX / 2] ^= 1;
    assert_int_equal(carry(dialler, acceptor, SIZE_MAX), CHANNEL_E_FAILED);
}

static void test_a_new_handshake_is_due_when_the_nonces_are_used_up(void **state)
{
    struct fixture *fixture = *state;
    struct side *dialler = &fixture->dialler;
    uint8_t bytes[CHANNEL_RECORD_PLAIN_MAX + 1] = {0};

    open_with_one_key(fixture);
    dialler->channel.noise.sending.nonce = UINT64_MAX - 1;
    assert_int_equal(
        channel_send(&dialler->channel, bytes_of(bytes, sizeof(bytes)), &dialler->wire),
        CHANNEL_E_FAILED);
    assert_int_equal(dialler->wire.size, 0);
    assert_says(dialler, "one handshake");
}

/* Payloads that Noise takes and this protocol does not: made with the keys, so no accident. */
static void check_first_payload(struct fixture *fixture, const uint8_t *payload, size_t size)
{
    static const char prologue[] = "shoal link 1\0shoal";
    uint8_t ephemeral[NOISE_KEY_SIZE] = {1};
    struct noise noise;
    struct buffer message = {0};
    uint8_t head[2];

    noise_init(&noise,
               &(struct noise_config){.pattern = NOISE_XXPSK3,
                                      .initiator = true,
                                      .static_secret = fixture->dialler.identity.secret_key,
                                      .ephemeral_secret = ephemeral,
                                      .prologue = bytes_of(prologue, sizeof(prologue) - 1)});
    assert_int_equal(noise_write(&noise, bytes_of(payload, size), &message), 0);
    head[0] = (uint8_t)(message.size >> 8);
    head[1] = (uint8_t)message.size;
    begin_side(&fixture->acceptor, false);
    assert_int_equal(receive(&fixture->acceptor, head, sizeof(head)), 0);
    assert_int_equal(receive(&fixture->acceptor, message.data, message.size), CHANNEL_E_FAILED);
    assert_says(&fixture->acceptor, "malformed");
    assert_int_equal(fixture->acceptor.wire.size, 0);
    channel_fini(&fixture->acceptor.channel);
    buffer_fini(&message);
}

static void test_a_malformed_list_of_keys_is_refused(void **state)
{
    static const uint8_t payload[1 + 4 * (KEY_RING_MAX + 1)] = {KEY_RING_MAX + 1};
    static const uint8_t one[1 + 4 + 1] = {1};
    struct fixture *fixture = *state;

    add_key(&fixture->dialler, 1);
    add_key(&fixture->acceptor, 1);
    check_first_payload(fixture, payload, 0);
    check_first_payload(fixture, payload, sizeof(payload));
    check_first_payload(fixture, one, 4);
    check_first_payload(fixture, one, 6);
    begin(fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_sides_read_what_the_other_wrote),
        cmocka_unit_test(test_each_learns_who_the_other_is),
        cmocka_unit_test(test_an_adopted_id_is_told_in_both_directions),
        cmocka_unit_test(test_bytes_may_arrive_one_by_one),
        cmocka_unit_test(test_the_first_words_may_follow_the_handshake_at_once),
        cmocka_unit_test(test_much_goes_in_few_records),
        cmocka_unit_test(test_nothing_to_send_is_no_record),
        cmocka_unit_test(test_rotation_never_parts_two_nodes),
        cmocka_unit_test(test_both_name_their_keys_when_they_share_none),
        cmocka_unit_test(test_four_keys_on_each_side_fit_into_the_words),
        cmocka_unit_test(test_both_say_so_when_the_clusters_differ),
        cmocka_unit_test(test_a_peer_that_only_claims_a_key_is_refused),
        cmocka_unit_test(test_a_peer_that_does_not_seal_is_told_from_garbage),
        cmocka_unit_test(test_failure_is_for_good),
        cmocka_unit_test(test_strangers_cannot_make_it_keep_much),
        cmocka_unit_test(test_any_changed_bit_ends_it),
        cmocka_unit_test(test_what_came_before_the_damage_is_handed_on),
        cmocka_unit_test(test_an_empty_record_ends_it),
        cmocka_unit_test(test_each_direction_switches_to_aes_and_renews_its_key),
        cmocka_unit_test(test_large_records_are_those_of_libsodium_and_arrive_in_any_pieces),
        cmocka_unit_test(test_a_new_handshake_is_due_when_the_nonces_are_used_up),
        cmocka_unit_test(test_a_malformed_list_of_keys_is_refused),
    };
    struct CMUnitTest with_fixture[ARRAY_SIZE(tests)];

    for (unsigned i = 0; i < ARRAY_SIZE(tests); i++) {
        with_fixture[i] = tests[i];
        with_fixture[i].setup_func = setup;
        with_fixture[i].teardown_func = teardown;
    }
    return cmocka_run_group_tests(with_fixture, NULL, NULL);
}
