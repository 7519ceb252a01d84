/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/siphash.h"

static inline uint64_t rotate(uint64_t value, unsigned bits)
{
    return value << bits | value >> (64 - bits);
}

static inline void rounds(uint64_t v[static 4], unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        v[0] += v[1];
        v[2] += v[3];
        v[1] = rotate(v[1], 13) ^ v[0];
        v[3] = rotate(v[3], 16) ^ v[2];
        v[0] = rotate(v[0], 32);
        v[2] += v[1];
        v[0] += v[3];
        v[1] = rotate(v[1], 17) ^ v[2];
        v[3] = rotate(v[3], 21) ^ v[0];
        v[2] = rotate(v[2], 32);
    }
}

static inline void add_word(uint64_t v[static 4], uint64_t word)
{
    v[3] ^= word;
    rounds(v, 2);
    v[0] ^= word;
}

/* The words spell "somepseudorandomlygeneratedbytes". */
static inline void begin(struct siphash *hash, const uint8_t key[static HASH_KEY_SIZE])
{
    uint64_t k0 = bytes_load64(key), k1 = bytes_load64(key + 8);

    *hash = (struct siphash){
        .v = {k0 ^ UINT64_C(0x736f6d6570736575), k1 ^ UINT64_C(0x646f72616e646f6d),
              k0 ^ UINT64_C(0x6c7967656e657261), k1 ^ UINT64_C(0x7465646279746573)}};
}

void siphash128_init(struct siphash *hash, const uint8_t key[static HASH_KEY_SIZE])
{
    begin(hash, key);
    hash->v[1] ^= 0xee;
}

static ALWAYS_INLINE void add(struct siphash *hash, struct bytes bytes)
{
    unsigned held = hash->size % 8;
    const uint8_t *data = bytes.data;
    size_t left = bytes.size;

    if (left == 0)
        return;
    hash->size += left;
    if (left < 8) {
        const uint64_t word = bytes_load_some(data, left);

        hash->tail |= word << (8 * held);
        if (held + left < 8)
            return;
        add_word(hash->v, hash->tail);
        hash->tail = word >> (64 - 8 * held);
        return;
    }
    /* Whole words are loaded at both ends, and the shifts drop the bytes that are too many. */
    add_word(hash->v, hash->tail | bytes_load64(data) << (8 * held));
    data += 8 - held;
    for (left -= 8 - held; left >= 8; data += 8, left -= 8)
        add_word(hash->v, bytes_load64(data));
    hash->tail = bytes_load64(bytes.data + bytes.size - 8) >> 8 >> (56 - 8 * left);
}

/* Works on a copy of the state, which can stay in registers. `*hash` itself cannot, because the
 * compiler must assume that `bytes` may overlap it. */
void siphash_add(struct siphash *hash, struct bytes bytes)
{
    struct siphash copy = *hash;

    add(&copy, bytes);
    *hash = copy;
}

static inline void add_end(struct siphash *hash)
{
    add_word(hash->v, hash->tail | hash->size << 56);
}

static inline uint64_t finish(struct siphash *hash)
{
    rounds(hash->v, 4);
    return hash->v[0] ^ hash->v[1] ^ hash->v[2] ^ hash->v[3];
}

static inline uint64_t end64(struct siphash *hash)
{
    add_end(hash);
    hash->v[2] ^= 0xff;
    return finish(hash);
}

uint64_t hash64(const uint8_t key[static HASH_KEY_SIZE], struct bytes bytes)
{
    struct siphash hash;

    begin(&hash, key);
    add(&hash, bytes);
    return end64(&hash);
}

uint64_t ring_position(const uint8_t seed[static HASH_KEY_SIZE], struct bytes bucket,
                       struct bytes key)
{
    struct siphash hash;

    assert(bucket.size <= UINT8_MAX);
    begin(&hash, seed);
    hash.tail = bucket.size;
    hash.size = 1;
    add(&hash, bucket);
    add(&hash, key);
    return end64(&hash);
}

static ALWAYS_INLINE struct hash128 end128(struct siphash *hash)
{
    struct hash128 result;

    add_end(hash);
    hash->v[2] ^= 0xee;
    result.low = finish(hash);
    hash->v[1] ^= 0xdd;
    result.high = finish(hash);
    return result;
}

struct hash128 siphash128_end(struct siphash *hash)
{
    return end128(hash);
}

struct hash128 siphash128_named(const uint8_t secret[static HASH_KEY_SIZE], struct bytes bucket,
                                struct bytes key, struct bytes content)
{
    struct siphash hash;

    assert(bucket.size <= UINT8_MAX && key.size <= UINT16_MAX);
    siphash128_init(&hash, secret);
    hash.tail = bucket.size | key.size << 8;
    hash.size = 3;
    add(&hash, bucket);
    add(&hash, key);
    add(&hash, content);
    return end128(&hash);
}
