/* SPDX-License-Identifier: Apache-2.0
 *
 * Every file of a backup is a stream of bytes in frames, each compressed, and then encrypted or
 * given a checksum (manual/reference/backup-format.md). A frame is bound to its file and its place
 * there, and the last one is marked. So damage, a swap of files and a cut are all detected. */
#pragma once

#include "proto/base/bytes.h"

#include <stdio.h>

enum { STREAM_ID_SIZE = 16, STREAM_KEY_SIZE = 32, STREAM_FRAME_SIZE = 128 << 10 };

enum stream_kind { STREAM_MANIFEST = 1, STREAM_INDEX, STREAM_DATA };

enum stream_outcome {
    STREAM_E_DAMAGED = 1,
    STREAM_E_VERSION, /* of a later format */
    STREAM_E_NEEDS_KEY,
    STREAM_E_NOT_ENCRYPTED,
    STREAM_E_WRONG_KEY,
};

/* What all streams of a directory share. All zeroes: no key. */
struct stream_codec {
    uint64_t key_id;
    uint8_t key[STREAM_KEY_SIZE];
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
    struct buffer stored; /* one frame */
};

struct stream {
    struct stream_codec *codec;
    FILE *file; /* the caller's */
    enum stream_kind kind;
    bool has_groups; /* for writing a manifest, which a tool before 0.6 must then refuse */
    uint8_t id[STREAM_ID_SIZE]; /* random */

    /* The first failure: a stream_outcome or a negative errno. Later calls do nothing. */
    int outcome;
    uint64_t frames, file_size; /* so far */
    uint64_t frame_at;          /* where the frame that was read last begins in the file */
    uint64_t resumed_at;        /* where stream_resume last went on; 0: it has not */
    bool ended;                 /* the last frame was read */
    struct buffer frame;
    size_t taken; /* bytes of `frame` that the reader has taken */
};

/* Derives the key from the content of a key file. NULL, or a phrase that says what is wrong. */
const char *stream_codec_set_key(struct stream_codec *codec, struct bytes text);
void stream_codec_fini(struct stream_codec *codec);

/* To begin, set the members up to `id`. A reader takes the id from the file. */
void stream_write_begin(struct stream *stream);
void stream_write(struct stream *stream, struct bytes bytes);
void stream_write_end(struct stream *stream);

void stream_read_begin(struct stream *stream);
/* The next bytes, without taking them; at least `size` unless the stream ends or fails before.
 * They are valid until the next call. */
struct bytes stream_peek_more(struct stream *stream, size_t size);
static inline struct bytes stream_peek(struct stream *stream, size_t size)
{
    const size_t left = stream->frame.size - stream->taken;

    return left >= size ? bytes_of(stream->frame.data + stream->taken, left)
                        : stream_peek_more(stream, size);
}
/* Takes 1 to `max` bytes. Returns none if the stream has failed. Reading past its end counts as
 * damage. */
struct bytes stream_take(struct stream *stream, uint64_t max);
/* After a failure: goes on at the next intact frame, whose number is then in `frames`. The caller
 * has set `id`, because the header may be the damaged part. False: there is no such frame. */
MUST_CHECK bool stream_resume(struct stream *stream);
void stream_fail(struct stream *stream, int outcome);
void stream_fini(struct stream *stream);

/* Returns a phrase to print after the file's name, such as "is damaged". */
const char *stream_outcome_text(int outcome);
