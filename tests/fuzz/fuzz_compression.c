/* SPDX-License-Identifier: Apache-2.0
 *
 * Any bytes, taken as a compressed object or as a dictionary, are refused or give an object within
 * the limit. Any bytes, taken as an object, come back the same if they are compressed. */
#include "node/store/compression/codec.h"

#include <stdio.h>

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct codec codec;

static void train(struct dictionary *dictionary)
{
    CLEANUP(samples_fini) struct samples samples = {0};
    bool trained;

    for (unsigned i = 0; i < 100; i++) {
        char text[100];

        (void)snprintf(text, sizeof(text), "{\"name\": \"user%u\", \"visits\": %u}", i, i * i);
        samples_add(&samples, bytes_of_string(text));
    }
    trained = dictionary_train(dictionary, &samples);
    assert(trained);
}

static void decompress_any(const struct dictionary *dictionary, struct bytes compressed)
{
    struct bytes object;

    if (codec_decompress(&codec, dictionary, compressed, &object))
        assert(object.size > 0 && object.size <= CODEC_OBJECT_SIZE_MAX);
}

/* A fuzzer would hardly guess a valid frame, so the input also damages one. */
static void compress_and_damage(struct dictionary *dictionary, struct bytes input)
{
    CLEANUP(buffer_fini) struct buffer copy = {0};
    const struct bytes compressed = codec_compress(&codec, dictionary, input, SIZE_MAX);
    struct bytes object;
    bool whole;

    if (compressed.size == 0)
        return;
    whole = codec_decompress(&codec, dictionary, compressed, &object);
    assert(whole && bytes_equal(object, input));
    buffer_append(&copy, compressed.data, compressed.size);
    for (size_t i = 0; i + 1 < MIN(input.size, (size_t)8); i += 2) {
        copy.data[input.data[i] % copy.size] ^= input.data[i + 1];
        decompress_any(dictionary, buffer_bytes(&copy));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct dictionary trained;
    CLEANUP(dictionary_fini) struct dictionary odd = {0};
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    if (trained.bytes.size == 0)
        train(&trained);
    buffer_append_u32(&bytes, trained.id);
    buffer_append(&bytes, data, size);
    decompress_any(&trained, buffer_bytes(&bytes));
    compress_and_damage(&trained, bytes_of(data, size));

    /* The input replaces the beginning of the dictionary's tables, behind zstd's magic and id. */
    buffer_clear(&bytes);
    buffer_append(&bytes, trained.bytes.data, trained.bytes.size);
    for (size_t i = 0; i < size && 8 + i < bytes.size; i++)
        bytes.data[8 + i] ^= data[i];
    if (dictionary_init(&odd, buffer_bytes(&bytes)))
        compress_and_damage(&odd, bytes_of(data, size));
    return 0;
}
