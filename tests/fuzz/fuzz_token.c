/* SPDX-License-Identifier: Apache-2.0
 *
 * Only a signed context token decodes. The MAC keeps a fuzzer out, so the input is also read as
 * the context within: a context that context_decode accepts comes back the same from its token,
 * except for the marks of trimming, and not at all if one bit of the token is changed. */
#include "proto/model/context_token.h"

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int open_token(const struct cluster_keys *keys, struct bytes token, struct context *context)
{
    return context_token_decode(keys, bytes_of_string("b"), bytes_of_string("k"), token, context);
}

static void seal_and_open(const struct cluster_keys *keys, struct context *context)
{
    CLEANUP(context_fini) struct context opened = {0};
    CLEANUP(buffer_fini) struct buffer token = {0};
    CLEANUP(buffer_fini) struct buffer again = {0};
    CLEANUP(buffer_fini) struct buffer expected = {0};
    size_t bit;

    context_token_encode(keys, bytes_of_string("b"), bytes_of_string("k"), context, &token);
    assert(open_token(keys, buffer_bytes(&token), &opened) == 0);
    context_encode(&opened, &again);
    version_vector_drop_marks(&context->clock);
    context_encode(context, &expected);
    assert(bytes_equal(buffer_bytes(&again), buffer_bytes(&expected)));

    bit = digest64(buffer_bytes(&expected)) % (token.size * 8);
    token.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    assert(open_token(keys, buffer_bytes(&token), &opened) != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cluster_keys keys;
    static bool started;
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct reader reader = {.rest = bytes_of(data, size)};

    if (!started) {
        started = hash_start() == 0;
        assert(started);
        cluster_keys_derive(&keys, bytes_of_string("fuzz"), NULL);
    }
    assert(open_token(&keys, bytes_of(data, size), &context) != 0);
    if (!context_decode(&context, &reader))
        return 0;
    context_encode(&context, &encoded);
    assert(bytes_equal(buffer_bytes(&encoded), bytes_of(data, size - reader.rest.size)));
    seal_and_open(&keys, &context);
    return 0;
}
