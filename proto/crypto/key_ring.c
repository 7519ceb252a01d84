/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/key_ring.h"

#include "proto/base/hex.h"
#include "proto/base/text.h"
#include "proto/base/text_file.h"
#include "proto/crypto/identity.h"

#include <sodium.h>

static_assert(KEY_RING_DERIVED_SIZE <= crypto_generichash_BYTES_MAX, "one BLAKE2b");
static_assert(CLUSTER_KEY_SIZE <= crypto_generichash_KEYBYTES_MAX, "a key of BLAKE2b");

/* Derives a key by hashing `purpose`, its final zero byte and `more` with BLAKE2b. The hash is
 * keyed with `secret` unless that is NULL. */
static void derive(const uint8_t *secret, const char *purpose, struct bytes more,
                   uint8_t ret_key[static KEY_RING_DERIVED_SIZE])
{
    crypto_generichash_state state;
    int r = crypto_generichash_init(&state, secret, secret ? CLUSTER_KEY_SIZE : 0,
                                    KEY_RING_DERIVED_SIZE);

    r |= crypto_generichash_update(&state, (const uint8_t *)purpose, strlen(purpose) + 1);
    r |= crypto_generichash_update(&state, more.data, more.size);
    r |= crypto_generichash_final(&state, ret_key, KEY_RING_DERIVED_SIZE);
    assert(r == 0);
    sodium_memzero(&state, sizeof(state));
}

static void key_init(struct ring_key *key, const uint8_t *secret)
{
    static const struct bytes nothing;
    uint8_t id[KEY_RING_DERIVED_SIZE];

    memcpy(key->secret, secret, CLUSTER_KEY_SIZE);
    derive(secret, "shoal link", nothing, key->link_psk);
    derive(secret, "shoal datagram", nothing, key->datagram_key);
    derive(secret, "shoal key id", nothing, id);
    key->id = bytes_load32(id);
    sodium_memzero(id, sizeof(id));
}

static unsigned index_of(const struct key_ring *ring, uint32_t id)
{
    unsigned i = 0;

    assert(ring->count <= KEY_RING_MAX);
    while (i < ring->count && ring->at[i].id != id)
        i++;
    return i;
}

int key_ring_add(struct key_ring *ring, const uint8_t secret[static CLUSTER_KEY_SIZE])
{
    struct ring_key key;
    int r = 0;

    if (sodium_is_zero(secret, CLUSTER_KEY_SIZE))
        return KEY_RING_E_MALFORMED;
    key_init(&key, secret);
    if (index_of(ring, key.id) < ring->count)
        r = KEY_RING_E_PRESENT;
    else if (ring->count == KEY_RING_MAX)
        r = KEY_RING_E_FULL;
    else
        ring->at[ring->count++] = key;
    sodium_memzero(&key, sizeof(key));
    return r;
}

int key_ring_use(struct key_ring *ring, uint32_t id)
{
    unsigned index = index_of(ring, id);
    struct ring_key key;

    if (index == ring->count)
        return KEY_RING_E_UNKNOWN;
    key = ring->at[index];
    memmove(&ring->at[1], &ring->at[0], index * sizeof(key));
    ring->at[0] = key;
    sodium_memzero(&key, sizeof(key));
    return 0;
}

int key_ring_remove(struct key_ring *ring, uint32_t id)
{
    unsigned index = index_of(ring, id);

    if (index == ring->count)
        return KEY_RING_E_UNKNOWN;
    if (index == 0)
        return KEY_RING_E_PRIMARY;
    ring->count--;
    memmove(&ring->at[index], &ring->at[index + 1], (ring->count - index) * sizeof(ring->at[0]));
    sodium_memzero(&ring->at[ring->count], sizeof(ring->at[0]));
    return 0;
}

void key_ring_insecure(struct key_ring *ring, struct bytes cluster_name)
{
    uint8_t secret[KEY_RING_DERIVED_SIZE];
    int r;

    static_assert(sizeof(secret) == CLUSTER_KEY_SIZE, "a derived key will do");
    assert(cluster_name.size <= CLUSTER_NAME_SIZE_MAX);
    derive(NULL, "shoal insecure", cluster_name, secret);
    *ring = (struct key_ring){0};
    r = key_ring_add(ring, secret);
    assert(r == 0);
}

const struct ring_key *key_ring_find(const struct key_ring *ring, uint32_t id)
{
    unsigned index = index_of(ring, id);

    return index < ring->count ? &ring->at[index] : NULL;
}

void key_ring_encode(const struct key_ring *ring, struct buffer *text)
{
    for (unsigned i = 0; i < ring->count; i++) {
        hex_append(text, bytes_of(ring->at[i].secret, CLUSTER_KEY_SIZE));
        text_append(text, "\n");
    }
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

static int add_line(struct key_ring *ring, struct bytes line)
{
    uint8_t secret[CLUSTER_KEY_SIZE];
    int r = KEY_RING_E_MALFORMED;

    while (line.size > 0 && is_blank(line.data[line.size - 1]))
        line.size--;
    if (line.size == 0 || line.data[0] == '#')
        return 0;
    if (hex_decode(line, secret, sizeof(secret)))
        r = key_ring_add(ring, secret);
    sodium_memzero(secret, sizeof(secret));
    return r;
}

/* Whether the file is one binary key. A file of 32 hexadecimal digits has the same size, but is
 * refused, because it is more likely a text key that was cut in half. */
static bool is_raw(struct bytes text)
{
    uint8_t half[CLUSTER_KEY_SIZE / 2];
    bool digits = hex_decode(text, half, sizeof(half));

    sodium_memzero(half, sizeof(half));
    return text.size == CLUSTER_KEY_SIZE && !digits;
}

static int decode_lines(struct key_ring *ring, struct bytes text, unsigned *ret_line)
{
    struct bytes rest = text_file_without_bom(text);

    *ret_line = 0;
    if (is_raw(text))
        return key_ring_add(ring, text.data);
    while (rest.size > 0) {
        int r = add_line(ring, text_file_next_line(&rest));

        ++*ret_line;
        if (r != 0)
            return r;
    }
    *ret_line = 0;
    return ring->count > 0 ? 0 : KEY_RING_E_EMPTY;
}

int key_ring_decode(struct bytes text, struct key_ring *ret_ring, unsigned *ret_line)
{
    struct key_ring ring = {0};
    int r = decode_lines(&ring, text, ret_line);

    if (r == 0)
        *ret_ring = ring;
    key_ring_fini(&ring);
    return r;
}

unsigned key_ring_ids(struct bytes secrets, uint32_t ret_ids[static KEY_RING_MAX])
{
    struct key_ring ring = {0};
    unsigned count;

    for (size_t at = 0; at < secrets.size; at += CLUSTER_KEY_SIZE) {
        int r = key_ring_add(&ring, secrets.data + at);

        assert(r == 0);
        ret_ids[ring.count - 1] = ring.at[ring.count - 1].id;
    }
    count = ring.count;
    key_ring_fini(&ring);
    return count;
}

void key_ring_fini(struct key_ring *ring)
{
    sodium_memzero(ring, sizeof(*ring));
}
