/* SPDX-License-Identifier: Apache-2.0
 *
 * No bytes but a sealed datagram open. The tag keeps a fuzzer out, so the input is also sealed:
 * that opens to the same, and not with one bit changed. And it is read as a key file: what is
 * accepted, written, reads as the same ring. */
#include "proto/crypto/datagram_cipher.h"

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void seal_and_open(struct seal *seal, const struct key_ring *ring, struct bytes content)
{
    CLEANUP(buffer_fini) struct buffer datagram = {0};
    CLEANUP(buffer_fini) struct buffer plaintext = {0};
    size_t bit;
    int r;

    seal_datagram(seal, ring, content, &datagram);
    r = seal_open(seal, ring, buffer_bytes(&datagram), &plaintext);
    assert(r == 0);
    assert(bytes_equal(buffer_bytes(&plaintext), content));

    bit = digest64(content) % (datagram.size * 8);
    datagram.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    r = seal_open(seal, ring, buffer_bytes(&datagram), &plaintext);
    assert(r != 0);
    assert(plaintext.size == content.size);
}

/* What is read as a refusal is written the same. */
static void read_refusal(struct bytes datagram)
{
    CLEANUP(buffer_fini) struct buffer written = {0};
    struct seal_refusal refusal;
    struct key_ring ring = {0};

    if (!seal_refusal_read(datagram, &refusal))
        return;
    ring.count = refusal.count;
    for (unsigned i = 0; i < refusal.count; i++)
        ring.at[i].id = refusal.ids[i];
    seal_refuse(&ring, refusal.outcome, &written);
    assert(bytes_equal(buffer_bytes(&written), datagram));
}

static void decode_ring(struct bytes text)
{
    CLEANUP(buffer_fini) struct buffer written = {0};
    struct key_ring ring = {0}, again = {0};
    unsigned line;
    int r = key_ring_decode(text, &ring, &line);

    assert(line <= text.size);
    if (r != 0) {
        assert(ring.count == 0);
        return;
    }
    assert(ring.count > 0);
    key_ring_encode(&ring, &written);
    r = key_ring_decode(buffer_bytes(&written), &again, &line);
    assert(r == 0);
    assert(memcmp(&ring, &again, sizeof(ring)) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct key_ring ring;
    static struct seal seal;
    CLEANUP(buffer_fini) struct buffer plaintext = {0};
    struct bytes input = bytes_of(data, size);
    int r;

    if (ring.count == 0) {
        r = hash_start();
        assert(r == 0);
        key_ring_insecure(&ring, bytes_of_string("fuzz"));
        seal_init(&seal, bytes_of_string("fuzz"), 1, 2);
    }
    r = seal_open(&seal, &ring, input, &plaintext);
    assert(r != 0);
    seal_and_open(&seal, &ring, input);
    decode_ring(input);
    read_refusal(input);
    return 0;
}
