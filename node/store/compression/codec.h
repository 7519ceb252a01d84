/* SPDX-License-Identifier: Apache-2.0
 *
 * Compresses and decompresses single objects with zstd and a dictionary, and makes dictionaries.
 * This is the only part of the node that calls zstd.
 *
 * A compressed object is the id of its dictionary (u32), followed by one zstd frame. */
#pragma once

#include "proto/base/bytes.h"

enum {
    CODEC_OBJECT_SIZE_MAX = 64 << 10,     /* before compression */
    CODEC_DICTIONARY_SIZE_MAX = 64 << 10, /* with its entropy tables */
};

struct dictionary { /* all zeroes: none */
    /* The CRC32C of `bytes`. Because the id follows from the contents, a record whose dictionary
     * was lost is not decompressed with a later one by mistake. */
    uint32_t id;
    struct buffer bytes;
    struct ZSTD_DDict_s *for_reading;
    struct ZSTD_CDict_s *for_writing; /* made when it is first needed */
};

/* The working memory of zstd, and the latest results. All zeroes at first. */
struct codec {
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
    struct buffer compressed, plain, verified;
};

/* Objects that a dictionary is made from or tested on, one behind the other. */
struct samples { /* all zeroes: none */
    struct buffer bytes;
    size_t *sizes;
    unsigned count, capacity;
};

void samples_add(struct samples *samples, struct bytes object);
void samples_fini(struct samples *samples);

/* Copies the bytes. False: zstd does not accept them as a dictionary. */
MUST_CHECK bool dictionary_init(struct dictionary *dictionary, struct bytes bytes);
/* Takes a few milliseconds for 256 KiB of samples. False: they do not make a dictionary. */
MUST_CHECK bool dictionary_train(struct dictionary *dictionary, const struct samples *samples);
/* Frees the tables that only compression needs. They take five times as much memory as those for
 * decompression. */
void dictionary_stop_writing(struct dictionary *dictionary);
void dictionary_fini(struct dictionary *dictionary);
uint64_t dictionary_memory(const struct dictionary *dictionary);

/* Tells cheaply whether an object seems to be encrypted or compressed already. */
bool codec_looks_random(struct bytes object);
/* Returns the compressed object, which is valid until the next call of this function. The result is
 * empty if the object does not shrink to `size_max` bytes. */
struct bytes codec_compress(struct codec *codec, struct dictionary *dictionary, struct bytes object,
                            size_t size_max);
/* The id of the dictionary that a compressed object needs. */
uint32_t codec_dictionary_id(struct bytes compressed);
/* `*ret_object` is valid until the next call of this function. Returns false if the bytes are not
 * an object that was compressed with this dictionary. */
MUST_CHECK bool codec_decompress(struct codec *codec, const struct dictionary *dictionary,
                                 struct bytes compressed, struct bytes *ret_object);
void codec_fini(struct codec *codec);
uint64_t codec_memory(const struct codec *codec);
