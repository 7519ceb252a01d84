/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/context_token.h"

#include "proto/base/siphash.h"
#include "proto/model/object_private.h"

#include <sodium.h>

enum {
    TOKEN_HEAD_SIZE = 1 + 4,
    TOKEN_SIZE_MIN = TOKEN_HEAD_SIZE + 2 + 2 + CONTEXT_TOKEN_MAC_SIZE,
};

static void context_with_newest_retries(struct context *context, const struct object *object)
{
    CLEANUP(object_fini) struct object retries = {0};
    struct ids newest;

    id_set_join_retries(dead_of(&retries), dead_ids(object));
    newest = dead_ids(&retries);
    newest.count = MIN(retries.dead_count, CONTEXT_TOKEN_DEAD_IDS_MAX);
    if (newest.count < retries.dead_count)
        newest.at += retries.dead_count - newest.count;
    context_with_dead_ids(context, object, newest);
}

void context_for_client(struct context *context, const struct object *object)
{
    if (object->dead_count <= CONTEXT_TOKEN_DEAD_IDS_MAX || object->typed)
        context_of(context, object);
    else
        context_with_newest_retries(context, object);
}

/* SipHash-2-4 with 128 bits, which is designed as a MAC for short messages. */
static void token_mac(uint8_t ret_mac[static CONTEXT_TOKEN_MAC_SIZE],
                      const struct context_key *context_key, struct bytes bucket, struct bytes key,
                      struct bytes content)
{
    struct hash128 mac;

    assert(bucket.size <= BUCKET_SIZE_MAX && key.size <= KEY_SIZE_MAX);
    mac = siphash128_named(context_key->key, bucket, key, content);
    static_assert(CONTEXT_TOKEN_MAC_SIZE == sizeof(mac), "128 bits");
    bytes_store64(ret_mac, mac.low);
    bytes_store64(ret_mac + 8, mac.high);
}

size_t context_token_size(const struct context *context)
{
    return TOKEN_HEAD_SIZE + context_encoded_size(context) + CONTEXT_TOKEN_MAC_SIZE +
           (context->typed ? 4 + context->counters.size : 0);
}

bool context_token_is_empty(struct bytes token)
{
    return token.size == TOKEN_SIZE_MIN;
}

void context_token_encode(const struct cluster_keys *keys, struct bytes bucket, struct bytes key,
                          const struct context *context, struct buffer *token)
{
    const size_t start = token->size, size = context_token_size(context);
    uint8_t mac[CONTEXT_TOKEN_MAC_SIZE];

    assert(keys->context_count > 0);
    buffer_reserve(token, size);
    buffer_append_u8(token, !context->typed     ? CONTEXT_TOKEN_VERSION
                            : context->abridged ? CONTEXT_TOKEN_VERSION_ABRIDGED
                                                : CONTEXT_TOKEN_VERSION_TYPED);
    buffer_append_u32(token, keys->contexts[0].id);
    if (context->typed) {
        buffer_append_u32(token, (uint32_t)context->counters.size);
        buffer_append(token, context->counters.data, context->counters.size);
    }
    context_encode(context, token);
    token_mac(mac, &keys->contexts[0], bucket, key,
              bytes_of(token->data + start, token->size - start));
    buffer_append(token, mac, sizeof(mac));
    assert(token->size - start == size && size <= CONTEXT_TOKEN_SIZE_MAX);
}

static const struct context_key *find_key(const struct cluster_keys *keys, uint32_t id)
{
    for (unsigned i = 0; i < keys->context_count; i++) {
        if (keys->contexts[i].id == id)
            return &keys->contexts[i];
    }
    return NULL;
}

int context_token_decode(const struct cluster_keys *keys, struct bytes bucket, struct bytes key,
                         struct bytes token, struct context *ret_context)
{
    struct reader reader = {0};
    const struct context_key *context_key;
    uint8_t mac[CONTEXT_TOKEN_MAC_SIZE];
    struct bytes content;
    uint8_t version;

    if (token.size < TOKEN_SIZE_MIN || token.size > CONTEXT_TOKEN_SIZE_MAX)
        return CONTEXT_TOKEN_E_INVALID;
    if (bucket.size > BUCKET_SIZE_MAX || key.size > KEY_SIZE_MAX)
        return CONTEXT_TOKEN_E_INVALID;
    content = bytes_of(token.data, token.size - CONTEXT_TOKEN_MAC_SIZE);
    reader.rest = content;
    version = reader_u8(&reader);
    if (version < CONTEXT_TOKEN_VERSION || version > CONTEXT_TOKEN_VERSION_ABRIDGED)
        return CONTEXT_TOKEN_E_INVALID;
    context_key = find_key(keys, reader_u32(&reader));
    if (!context_key)
        return CONTEXT_TOKEN_E_EXPIRED;
    token_mac(mac, context_key, bucket, key, content);
    if (sodium_memcmp(mac, token.data + content.size, sizeof(mac)) != 0)
        return CONTEXT_TOKEN_E_INVALID;
    ret_context->typed = version != CONTEXT_TOKEN_VERSION;
    ret_context->abridged = version == CONTEXT_TOKEN_VERSION_ABRIDGED;
    if (ret_context->typed) {
        const struct bytes counters = reader_bytes(&reader, reader_u32(&reader));

        buffer_clear(&ret_context->counters);
        buffer_append(&ret_context->counters, counters.data, counters.size);
    }
    if (!context_decode(ret_context, &reader))
        return CONTEXT_TOKEN_E_INVALID;
    /* A node of 0.9 copies marks into its contexts. They must not be stored again, because a
     * context can outlive all copies of the write that its marks date. */
    if (version_vector_may_have_marks(&ret_context->clock))
        version_vector_drop_marks(&ret_context->clock);
    return 0;
}
