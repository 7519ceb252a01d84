/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/datagram_cipher.h"

#include <sodium.h>

static_assert(SEAL_NONCE_SIZE == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES, "its nonce");
static_assert(SEAL_TAG_SIZE == crypto_aead_xchacha20poly1305_ietf_ABYTES, "its tag");
static_assert(KEY_RING_DERIVED_SIZE == crypto_aead_xchacha20poly1305_ietf_KEYBYTES, "its key");

/* The associated data of the cipher: the datagram's header, which is sent in the clear, and the
 * digest of the cluster's name, which is not sent. */
struct associated {
    uint8_t data[SEAL_HEADER_SIZE + 8];
};

static struct associated associated_of(const struct seal *seal, const uint8_t *header)
{
    struct associated associated;

    memcpy(associated.data, header, SEAL_HEADER_SIZE);
    bytes_store64(associated.data + SEAL_HEADER_SIZE, seal->cluster);
    return associated;
}

void seal_init(struct seal *seal, struct bytes cluster_name, uint64_t node, uint64_t run)
{
    *seal = (struct seal){.cluster = digest64(cluster_name), .node = node, .run = run};
}

void seal_datagram(struct seal *seal, const struct key_ring *ring, struct bytes plaintext,
                   struct buffer *datagram)
{
    size_t start = datagram->size;
    struct associated associated;
    unsigned long long size = 0;
    const uint8_t *header;
    int r;

    assert(ring->count > 0);
    assert(seal->counter < UINT64_MAX);
    buffer_reserve(datagram, plaintext.size + SEAL_OVERHEAD);
    buffer_append_u8(datagram, SEAL_VERSION);
    buffer_append_u32(datagram, ring->at[0].id);
    buffer_append_u64(datagram, seal->node);
    buffer_append_u64(datagram, seal->run);
    buffer_append_u64(datagram, seal->counter);
    seal->counter++;

    header = datagram->data + start;
    associated = associated_of(seal, header);
    r = crypto_aead_xchacha20poly1305_ietf_encrypt(
        datagram->data + datagram->size, &size, plaintext.data, plaintext.size, associated.data,
        sizeof(associated.data), NULL, header + SEAL_HEADER_SIZE, ring->at[0].datagram_key);
    assert(r == 0);
    assert(size == plaintext.size + SEAL_TAG_SIZE);
    datagram->size += (size_t)size;
}

uint32_t seal_key_id(struct bytes datagram)
{
    struct reader reader = {.rest = datagram};

    if (datagram.size < SEAL_OVERHEAD || reader_u8(&reader) != SEAL_VERSION)
        return 0;
    return reader_u32(&reader);
}

int seal_open(const struct seal *seal, const struct key_ring *ring, struct bytes datagram,
              struct buffer *plaintext)
{
    const size_t sealed_start = SEAL_HEADER_SIZE + SEAL_NONCE_SIZE;
    struct associated associated;
    const struct ring_key *key;

    if (datagram.size > 0 && datagram.data[0] != SEAL_VERSION)
        return SEAL_E_VERSION;
    if (datagram.size < SEAL_OVERHEAD)
        return SEAL_E_MALFORMED;
    key = key_ring_find(ring, seal_key_id(datagram));
    if (!key)
        return SEAL_E_KEY;

    associated = associated_of(seal, datagram.data);
    buffer_reserve(plaintext, datagram.size - SEAL_OVERHEAD);
    if (crypto_aead_xchacha20poly1305_ietf_decrypt(
            plaintext->data + plaintext->size, NULL, NULL, datagram.data + sealed_start,
            datagram.size - sealed_start, associated.data, sizeof(associated.data),
            datagram.data + SEAL_HEADER_SIZE, key->datagram_key) != 0)
        return SEAL_E_DAMAGED;
    plaintext->size += datagram.size - SEAL_OVERHEAD;
    return 0;
}

void seal_refuse(const struct key_ring *ring, int outcome, struct buffer *datagram)
{
    assert(ring->count <= KEY_RING_MAX);
    assert(outcome >= SEAL_E_MALFORMED && outcome <= SEAL_E_DAMAGED);
    buffer_append_u8(datagram, SEAL_REFUSAL_VERSION);
    buffer_append_u8(datagram, (uint8_t)outcome);
    buffer_append_u8(datagram, (uint8_t)ring->count);
    for (unsigned i = 0; i < ring->count; i++)
        buffer_append_u32(datagram, ring->at[i].id);
}

bool seal_refusal_read(struct bytes datagram, struct seal_refusal *ret_refusal)
{
    struct reader reader = {.rest = datagram};
    struct seal_refusal refusal = {0};

    if (reader_u8(&reader) != SEAL_REFUSAL_VERSION)
        return false;
    refusal.outcome = reader_u8(&reader);
    refusal.count = reader_u8(&reader);
    if (refusal.outcome < SEAL_E_MALFORMED || refusal.outcome > SEAL_E_DAMAGED ||
        refusal.count > KEY_RING_MAX)
        return false;
    for (unsigned i = 0; i < refusal.count; i++)
        refusal.ids[i] = reader_u32(&reader);
    if (reader.failed || reader.rest.size > 0)
        return false;
    *ret_refusal = refusal;
    return true;
}
