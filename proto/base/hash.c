/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hash.h"

#include "proto/base/siphash.h"

#include <errno.h>

#include <sodium.h>

int hash_start(void)
{
    static_assert(HASH_KEY_SIZE == crypto_shorthash_siphash24_KEYBYTES, "SipHash key");
    return sodium_init() < 0 ? -EIO : 0;
}

static void derive(uint8_t *ret_key, size_t size, const char *purpose, struct bytes cluster_name,
                   const uint8_t *cluster_key)
{
    crypto_generichash_state state;
    size_t key_size = cluster_key ? CLUSTER_KEY_SIZE : 0;
    uint8_t name_size = (uint8_t)cluster_name.size;
    int r = crypto_generichash_init(&state, cluster_key, key_size, MAX(size, 16));

    r |= crypto_generichash_update(&state, (const uint8_t *)purpose, strlen(purpose) + 1);
    r |= crypto_generichash_update(&state, &name_size, 1);
    r |= crypto_generichash_update(&state, cluster_name.data, cluster_name.size);
    r |= crypto_generichash_final(&state, ret_key, size);
    assert(r == 0);
}

static void derive_context(struct context_key *context, struct bytes cluster_name,
                           const uint8_t *cluster_key)
{
    uint8_t id[16];

    derive(context->key, sizeof(context->key), "shoal context", cluster_name, cluster_key);
    derive(id, sizeof(id), "shoal context id", cluster_name, cluster_key);
    context->id = (uint32_t)bytes_load64(id);
}

void cluster_keys_derive(struct cluster_keys *keys, struct bytes cluster_name,
                         const uint8_t cluster_key[CLUSTER_KEY_SIZE])
{
    assert(cluster_name.size <= CLUSTER_NAME_SIZE_MAX);
    *keys = (struct cluster_keys){.context_count = 1};
    derive_context(&keys->contexts[0], cluster_name, cluster_key);
    derive(keys->ring_seed, sizeof(keys->ring_seed), "shoal ring", cluster_name, cluster_key);
    derive(keys->tree_key, sizeof(keys->tree_key), "shoal tree", cluster_name, cluster_key);
}

void cluster_keys_replace(struct cluster_keys *keys, struct bytes cluster_name,
                          struct bytes secrets)
{
    unsigned count = (unsigned)(secrets.size / CLUSTER_KEY_SIZE);

    assert(secrets.size % CLUSTER_KEY_SIZE == 0);
    assert(count > 0 && count <= CLUSTER_KEYS_MAX);
    sodium_memzero(keys->contexts, sizeof(keys->contexts));
    keys->context_count = count;
    for (unsigned i = 0; i < count; i++)
        derive_context(&keys->contexts[i], cluster_name, secrets.data + i * CLUSTER_KEY_SIZE);
}

struct hash128 hash128(const uint8_t key[static HASH_KEY_SIZE], struct bytes bytes)
{
    struct siphash hash;

    siphash128_init(&hash, key);
    siphash_add(&hash, bytes);
    return siphash128_end(&hash);
}

uint64_t digest64(struct bytes bytes)
{
    uint8_t out[crypto_generichash_BYTES_MIN];
    int r = crypto_generichash(out, sizeof(out), bytes.data, bytes.size, NULL, 0);

    assert(r == 0);
    return bytes_load64(out);
}
