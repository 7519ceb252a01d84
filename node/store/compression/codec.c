/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/compression/codec.h"

#include "node/store/log/crc32c.h"
#include "proto/base/memory.h"

#include <zdict.h>
#include <zstd.h>

enum {
    LEVEL = 3, /* level 5 takes twice as long and gains less than 1 % */
    ID_SIZE = sizeof(uint32_t),
    EXCERPT_SIZE_MAX = 2048, /* the most that a dictionary takes from one sample */
    SAMPLES_PER_EXCERPT = 4,
    RANDOM_WINDOW = 256,
    RANDOM_DISTINCT = 140, /* 256 random bytes have 162 different values, and text has below 100 */
};

void samples_add(struct samples *samples, struct bytes object)
{
    if (samples->count == samples->capacity) {
        samples->capacity = MAX(64U, 2 * samples->capacity);
        samples->sizes = mem_resize(samples->sizes, samples->capacity, sizeof(*samples->sizes));
    }
    samples->sizes[samples->count++] = object.size;
    buffer_append(&samples->bytes, object.data, object.size);
}

void samples_fini(struct samples *samples)
{
    buffer_fini(&samples->bytes);
    mem_free(samples->sizes);
    *samples = (struct samples){0};
}

bool dictionary_init(struct dictionary *dictionary, struct bytes bytes)
{
    *dictionary = (struct dictionary){0};
    if (bytes.size == 0 || bytes.size > CODEC_DICTIONARY_SIZE_MAX)
        return false;
    dictionary->for_reading = ZSTD_createDDict(bytes.data, bytes.size);
    if (!dictionary->for_reading)
        return false;
    dictionary->id = crc32c(0, bytes);
    buffer_append(&dictionary->bytes, bytes.data, bytes.size);
    return true;
}

/* The dictionary's contents are simply some of the samples, and zstd computes entropy tables from
 * the others. zstd's own trainer searches for the best excerpts instead. Its result compresses 5 %
 * better, but it takes fifty times as long, which an event loop cannot afford. */
bool dictionary_train(struct dictionary *dictionary, const struct samples *samples)
{
    CLEANUP(buffer_fini) struct buffer contents = {0};
    CLEANUP(samples_fini) struct samples others = {0};
    CLEANUP(mem_freep) uint8_t *made = mem_resize(NULL, CODEC_DICTIONARY_SIZE_MAX, 1);
    size_t at = 0, size;

    for (unsigned i = 0; i < samples->count; at += samples->sizes[i++]) {
        const struct bytes sample = bytes_of(samples->bytes.data + at, samples->sizes[i]);
        const size_t excerpt = MIN(sample.size, EXCERPT_SIZE_MAX);

        if (contents.size * SAMPLES_PER_EXCERPT <= at &&
            contents.size + excerpt <= CODEC_DICTIONARY_SIZE_MAX)
            buffer_append(&contents, sample.data, excerpt);
        else
            samples_add(&others, sample);
    }
    if (others.count == 0)
        return false;
    size = ZDICT_finalizeDictionary(made, CODEC_DICTIONARY_SIZE_MAX, contents.data, contents.size,
                                    others.bytes.data, others.sizes, others.count,
                                    (ZDICT_params_t){.compressionLevel = LEVEL, .dictID = 1});
    return !ZDICT_isError(size) && dictionary_init(dictionary, bytes_of(made, size));
}

void dictionary_stop_writing(struct dictionary *dictionary)
{
    (void)ZSTD_freeCDict(TAKE(dictionary->for_writing));
}

void dictionary_fini(struct dictionary *dictionary)
{
    dictionary_stop_writing(dictionary);
    (void)ZSTD_freeDDict(dictionary->for_reading);
    buffer_fini(&dictionary->bytes);
    *dictionary = (struct dictionary){0};
}

uint64_t dictionary_memory(const struct dictionary *dictionary)
{
    return dictionary->bytes.capacity + ZSTD_sizeof_DDict(dictionary->for_reading) +
           ZSTD_sizeof_CDict(dictionary->for_writing);
}

static bool window_is_random(const uint8_t window[static RANDOM_WINDOW])
{
    bool seen[UINT8_MAX + 1] = {0};
    unsigned distinct = 0;

    for (unsigned i = 0; i < RANDOM_WINDOW; i++) {
        distinct += !seen[window[i]];
        seen[window[i]] = true;
    }
    return distinct > RANDOM_DISTINCT;
}

/* It checks two places, so that a single binary field does not make a whole document seem
 * random. */
bool codec_looks_random(struct bytes object)
{
    if (object.size < RANDOM_WINDOW)
        return false;
    return window_is_random(object.data + (object.size - RANDOM_WINDOW) / 3) &&
           window_is_random(object.data + (object.size - RANDOM_WINDOW) * 7 / 8);
}

static bool decompress_into(struct codec *codec, const struct dictionary *dictionary,
                            struct bytes compressed, struct buffer *object)
{
    unsigned long long size;

    if (compressed.size <= ID_SIZE || codec_dictionary_id(compressed) != dictionary->id)
        return false;
    size = ZSTD_getFrameContentSize(compressed.data + ID_SIZE, compressed.size - ID_SIZE);
    if (size == 0 || size > CODEC_OBJECT_SIZE_MAX) /* zstd's error codes are larger, too */
        return false;
    if (!codec->decompressor && !(codec->decompressor = ZSTD_createDCtx()))
        mem_refused(0);
    buffer_clear(object);
    buffer_reserve(object, size);
    if (ZSTD_decompress_usingDDict(codec->decompressor, object->data, size,
                                   compressed.data + ID_SIZE, compressed.size - ID_SIZE,
                                   dictionary->for_reading) != size)
        return false;
    object->size = size;
    return true;
}

struct bytes codec_compress(struct codec *codec, struct dictionary *dictionary, struct bytes object,
                            size_t size_max)
{
    const struct bytes none = {0};
    struct buffer *compressed = &codec->compressed;
    size_t size = ZSTD_compressBound(object.size);

    if (object.size > CODEC_OBJECT_SIZE_MAX || codec_looks_random(object))
        return none;
    if (!codec->compressor)
        codec->compressor = ZSTD_createCCtx();
    if (!dictionary->for_writing) {
        dictionary->for_writing =
            ZSTD_createCDict(dictionary->bytes.data, dictionary->bytes.size, LEVEL);
    }
    if (!codec->compressor || !dictionary->for_writing)
        return none;
    buffer_clear(compressed);
    buffer_append_u32(compressed, dictionary->id);
    buffer_reserve(compressed, size);
    size = ZSTD_compress_usingCDict(codec->compressor, compressed->data + ID_SIZE, size,
                                    object.data, object.size, dictionary->for_writing);
    if (ZSTD_isError(size) || ID_SIZE + size > size_max)
        return none;
    compressed->size += size;
    /* All owners of a key compress it, and then discard the original. A fault in the library would
     * destroy every copy, so each result is decompressed once before it is trusted. */
    if (!decompress_into(codec, dictionary, buffer_bytes(compressed), &codec->verified) ||
        !bytes_equal(buffer_bytes(&codec->verified), object))
        return none;
    return buffer_bytes(compressed);
}

uint32_t codec_dictionary_id(struct bytes compressed)
{
    return compressed.size >= ID_SIZE ? bytes_load32(compressed.data) : 0;
}

bool codec_decompress(struct codec *codec, const struct dictionary *dictionary,
                      struct bytes compressed, struct bytes *ret_object)
{
    if (!decompress_into(codec, dictionary, compressed, &codec->plain))
        return false;
    *ret_object = buffer_bytes(&codec->plain);
    return true;
}

void codec_fini(struct codec *codec)
{
    (void)ZSTD_freeCCtx(codec->compressor);
    (void)ZSTD_freeDCtx(codec->decompressor);
    buffer_fini(&codec->compressed);
    buffer_fini(&codec->plain);
    buffer_fini(&codec->verified);
    *codec = (struct codec){0};
}

uint64_t codec_memory(const struct codec *codec)
{
    return ZSTD_sizeof_CCtx(codec->compressor) + ZSTD_sizeof_DCtx(codec->decompressor) +
           codec->compressed.capacity + codec->plain.capacity + codec->verified.capacity;
}
