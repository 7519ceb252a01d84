/* SPDX-License-Identifier: Apache-2.0
 *
 * Every file of a backup is a stream of bytes in frames, each compressed, and then encrypted or
 * given a checksum (BACKUP_FORMAT.md). A frame is bound to its file and its place
 * there, and the last one is marked. So damage, a swap of files and a cut are all detected. */
#pragma once

#include "proto/base/bytes.h"

#include <stdio.h>

constexpr int STREAM_ID_SIZE = 16;
constexpr int STREAM_KEY_SIZE = 32;
constexpr int STREAM_FRAME_SIZE = 128 << 10;

enum stream_kind { STREAM_MANIFEST = 1, STREAM_INDEX, STREAM_DATA };

enum stream_outcome {
    STREAM_E_DAMAGED = 1,
    STREAM_E_VERSION, /* the file has a newer format than this tool knows */
    STREAM_E_NEEDS_KEY,
    STREAM_E_NOT_ENCRYPTED,
    STREAM_E_WRONG_KEY,
};

/* The encryption key and the compression state that all streams of a directory share. A zeroed
 * codec does not encrypt. */
struct stream_codec {
    uint64_t key_id;
    uint8_t key[STREAM_KEY_SIZE];
    uint64_t kept_free; /* A write that would leave less room on the disk fails with -ENOSPC. */
    struct ZSTD_CCtx_s *compressor;
    struct ZSTD_DCtx_s *decompressor;
    struct buffer stored; /* one frame in the form that it has in the file */
};

/* Only manifests have later versions. A tool refuses a version that it does not know. Without one,
 * it would take the longer manifest for damaged, and its thinning would delete that backup's files.
 */
enum stream_version {
    STREAM_VERSION_FIRST = 1,
    STREAM_VERSION_GROUPS = 2,  /* since 0.6 */
    STREAM_VERSION_INDEXES = 3, /* since 1.0 */
};

struct stream {
    struct stream_codec *codec;
    FILE *file; /* The caller opens and closes it. */
    enum stream_kind kind;
    enum stream_version version; /* for writing; 0 stands for the first */
    uint8_t id[STREAM_ID_SIZE];  /* random */

    /* The first failure, as a stream_outcome or a negative errno. Once it is set, further reads and
     * writes do nothing. */
    int outcome;
    uint64_t frames, file_size; /* the frames and bytes that were read or written so far */
    uint64_t frame_at;          /* where the frame that was read last begins in the file */
    /* The file offset at which stream_resume last found an intact frame, or 0. */
    uint64_t resumed_at;
    bool ended; /* the last frame was read */
    struct buffer frame;
    size_t taken; /* bytes of `frame` that the reader has taken */
};

/* Derives the encryption key from the content of a key file. Returns NULL on success, or else a
 * phrase that says what is wrong. */
const char *stream_codec_set_key(struct stream_codec *codec, struct bytes text);
void stream_codec_fini(struct stream_codec *codec);

/* Before a stream begins, the caller sets its members from `codec` to `id`. For reading, `id` need
 * not be set, because it is read from the file. */
void stream_write_begin(struct stream *stream);
void stream_write(struct stream *stream, struct bytes bytes);
void stream_write_end(struct stream *stream);

void stream_read_begin(struct stream *stream);
/* Returns the next bytes without consuming them. There are at least `size` of them, unless the
 * stream ends or fails first. They are valid until the next call. */
struct bytes stream_peek_more(struct stream *stream, size_t size);
static inline struct bytes stream_peek(struct stream *stream, size_t size)
{
    const size_t left = stream->frame.size - stream->taken;

    return left >= size ? bytes_of(stream->frame.data + stream->taken, left)
                        : stream_peek_more(stream, size);
}
/* Consumes and returns between 1 and `max` bytes, or none if the stream has failed. Reading past
 * the end of the stream counts as damage. */
struct bytes stream_take(struct stream *stream, uint64_t max);
/* Passes over whole frames of a data file without reading or checking them, but over at most `max`
 * bytes. Returns how many bytes that was. It does nothing in the middle of a frame. */
uint64_t stream_skip_frames(struct stream *stream, uint64_t max);
/* Continues a failed stream at the next intact frame, and sets `frames` to the number of that
 * frame. The caller must have set `id`, because the file's header may be damaged. Returns false if
 * it finds no intact frame. */
MUST_CHECK bool stream_resume(struct stream *stream);
void stream_fail(struct stream *stream, int outcome);
void stream_fini(struct stream *stream);

/* Returns a phrase to print after the file's name, such as "is damaged". */
const char *stream_outcome_text(int outcome);
