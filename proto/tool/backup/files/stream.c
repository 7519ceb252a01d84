/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/stream.h"

#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/base/text_file.h"
#include "proto/tool/io/directory.h"

#include <errno.h>
#include <zstd.h>

#include <sodium.h>

#define MAGIC "SHOALBAK"

enum {
    HEADER_SIZE = 8 + 2 + 2 + 8 + STREAM_ID_SIZE + 8,
    TAG_SIZE = 16,
    NONCE_SIZE = STREAM_ID_SIZE + 8,
    STORED_SIZE_MAX = ZSTD_COMPRESSBOUND(STREAM_FRAME_SIZE) + TAG_SIZE,
    /* Frames of indexes are smaller, because a backup reads many indexes at once. */
    INDEX_FRAME_SIZE = 32 << 10,
    KEY_TEXT_MIN = 32,
    /* How far behind a damaged frame stream_resume looks for an intact one. */
    SEARCHED_BYTES = 2 << 20,
    /* How many frame numbers stream_resume tries, because the damage may span several frames. */
    SEARCHED_FRAMES = 64,
    BLOCK_SIZE = 4096,
};

constexpr uint32_t LAST_FRAME = UINT32_C(1) << 31;

static_assert(NONCE_SIZE == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES, "the id and a number");
static_assert(STREAM_ID_SIZE == HASH_KEY_SIZE, "the id is the checksum's key");

/* --- the key --- */

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

const char *stream_codec_set_key(struct stream_codec *codec, struct bytes text)
{
    static const char purpose[] = "shoal backup key";
    crypto_generichash_state state;
    size_t count = 0;

    if (text_file_is_utf16(text))
        return TEXT_FILE_UTF16;
    if (hash_start() < 0)
        return "cannot be used, because libsodium does not start";
    text = text_file_without_bom(text);
    (void)crypto_generichash_init(&state, (const uint8_t *)purpose, sizeof(purpose) - 1,
                                  STREAM_KEY_SIZE);
    for (size_t i = 0; i < text.size; i++) {
        if (is_blank(text.data[i]))
            continue;
        if (text.data[i] < '!' || text.data[i] > '~')
            return "must be ASCII text, as from 'head -c 32 /dev/urandom | base64'";
        (void)crypto_generichash_update(&state, &text.data[i], 1);
        count++;
    }
    if (count < KEY_TEXT_MIN)
        return "needs at least 32 random characters, as from 'head -c 32 /dev/urandom | base64'";
    (void)crypto_generichash_final(&state, codec->key, STREAM_KEY_SIZE);
    codec->key_id = digest64(bytes_of(codec->key, STREAM_KEY_SIZE)) | 1;
    return NULL;
}

void stream_codec_fini(struct stream_codec *codec)
{
    (void)ZSTD_freeCCtx(codec->compressor);
    (void)ZSTD_freeDCtx(codec->decompressor);
    buffer_fini(&codec->stored);
    sodium_memzero(codec, sizeof(*codec));
}

/* --- frames --- */

void stream_fail(struct stream *stream, int outcome)
{
    if (stream->outcome == 0)
        stream->outcome = outcome;
    stream->taken = stream->frame.size;
}

static void make_nonce(const struct stream *stream, bool last, uint8_t ret_nonce[NONCE_SIZE])
{
    memcpy(ret_nonce, stream->id, STREAM_ID_SIZE);
    bytes_store64(ret_nonce + STREAM_ID_SIZE, stream->frames << 8 | stream->kind << 1 | last);
}

static void make_checksum(const uint8_t nonce[NONCE_SIZE], struct bytes bytes,
                          uint8_t ret_tag[TAG_SIZE])
{
    uint8_t key[HASH_KEY_SIZE];
    struct hash128 hash;

    memcpy(key, nonce, sizeof(key));
    bytes_store64(key, bytes_load64(key) ^ bytes_load64(nonce + STREAM_ID_SIZE));
    hash = hash128(key, bytes);
    bytes_store64(ret_tag, hash.low);
    bytes_store64(ret_tag + 8, hash.high);
}

/* seal and unseal work in place, on `size` bytes and the tag behind them. */
static void seal(const struct stream *stream, bool last, uint8_t *data, size_t size)
{
    uint8_t nonce[NONCE_SIZE];

    make_nonce(stream, last, nonce);
    if (stream->codec->key_id == 0)
        make_checksum(nonce, bytes_of(data, size), data + size);
    else
        (void)crypto_aead_xchacha20poly1305_ietf_encrypt(data, NULL, data, size, NULL, 0, NULL,
                                                         nonce, stream->codec->key);
}

static bool unseal(const struct stream *stream, bool last, uint8_t *data, size_t size)
{
    uint8_t nonce[NONCE_SIZE], tag[TAG_SIZE];

    make_nonce(stream, last, nonce);
    if (stream->codec->key_id != 0) {
        return crypto_aead_xchacha20poly1305_ietf_decrypt(data, NULL, NULL, data, size + TAG_SIZE,
                                                          NULL, 0, nonce, stream->codec->key) == 0;
    }
    make_checksum(nonce, bytes_of(data, size), tag);
    return memcmp(tag, data + size, TAG_SIZE) == 0;
}

/* --- writing --- */

static void put(struct stream *stream, struct bytes bytes)
{
    const uint64_t kept_free = stream->codec->kept_free;

    if (kept_free > 0 && file_free_bytes(stream->file) < kept_free + bytes.size)
        stream_fail(stream, -ENOSPC);
    if (stream->outcome == 0 && fwrite(bytes.data, 1, bytes.size, stream->file) != bytes.size)
        stream_fail(stream, errno ? -errno : -EIO);
    stream->file_size += bytes.size;
}

void stream_write_begin(struct stream *stream)
{
    CLEANUP(buffer_fini) struct buffer header = {0};

    buffer_append(&header, MAGIC, 8);
    buffer_append_u16(&header,
                      (uint16_t)(stream->version ? stream->version : STREAM_VERSION_FIRST));
    buffer_append_u16(&header, (uint16_t)stream->kind);
    buffer_append_u64(&header, stream->codec->key_id);
    buffer_append(&header, stream->id, STREAM_ID_SIZE);
    buffer_append_u64(&header, digest64(buffer_bytes(&header)));
    put(stream, buffer_bytes(&header));
}

/* An index is mostly hashes, which hardly compress, so it gets a very fast level of compression. */
static void write_frame(struct stream *stream, bool last)
{
    struct stream_codec *codec = stream->codec;
    struct buffer *stored = &codec->stored;
    size_t size;

    if (!codec->compressor && !(codec->compressor = ZSTD_createCCtx()))
        mem_refused(STREAM_FRAME_SIZE);
    buffer_clear(stored);
    buffer_reserve(stored, 4 + STORED_SIZE_MAX);
    size = ZSTD_compressCCtx(codec->compressor, stored->data + 4, STORED_SIZE_MAX - TAG_SIZE,
                             stream->frame.data, stream->frame.size,
                             stream->kind == STREAM_INDEX ? -20 : 1);
    /* The buffer is large enough for any result, so only a lack of memory can cause an
     * error. */
    if (ZSTD_isError(size))
        mem_refused(STREAM_FRAME_SIZE);
    seal(stream, last, stored->data + 4, size);
    buffer_append_u32(stored, (uint32_t)(size + TAG_SIZE) | (last ? LAST_FRAME : 0));
    put(stream, bytes_of(stored->data, 4 + size + TAG_SIZE));
    buffer_clear(&stream->frame);
    stream->frames++;
}

void stream_write(struct stream *stream, struct bytes bytes)
{
    const size_t frame_size = stream->kind == STREAM_INDEX ? INDEX_FRAME_SIZE : STREAM_FRAME_SIZE;

    while (bytes.size > 0 && stream->outcome == 0) {
        const size_t size = MIN(bytes.size, frame_size - stream->frame.size);

        buffer_append(&stream->frame, bytes.data, size);
        bytes = bytes_of(bytes.data + size, bytes.size - size);
        if (stream->frame.size == frame_size)
            write_frame(stream, false);
    }
}

void stream_write_end(struct stream *stream)
{
    write_frame(stream, true);
}

/* --- reading --- */

static bool get(struct stream *stream, uint8_t *ret_data, size_t size)
{
    if (fread(ret_data, 1, size, stream->file) != size)
        stream_fail(stream, ferror(stream->file) && errno ? -errno : STREAM_E_DAMAGED);
    stream->file_size += size;
    return stream->outcome == 0;
}

void stream_read_begin(struct stream *stream)
{
    uint8_t header[HEADER_SIZE] = {0};
    struct reader reader = {.rest = bytes_of(header + 8, sizeof(header) - 8)};
    unsigned version, kind;
    uint64_t key_id;
    bool is_known;

    if (!get(stream, header, sizeof(header)))
        return;
    version = reader_u16(&reader);
    kind = reader_u16(&reader);
    key_id = reader_u64(&reader);
    memcpy(stream->id, header + 20, STREAM_ID_SIZE);
    is_known = version >= STREAM_VERSION_FIRST &&
               version <= (kind == STREAM_MANIFEST ? STREAM_VERSION_INDEXES : STREAM_VERSION_FIRST);
    if (memcmp(header, MAGIC, 8) != 0 ||
        bytes_load64(header + HEADER_SIZE - 8) != digest64(bytes_of(header, HEADER_SIZE - 8)) ||
        (is_known && kind != stream->kind))
        stream_fail(stream, STREAM_E_DAMAGED);
    else if (!is_known)
        stream_fail(stream, STREAM_E_VERSION);
    else if (key_id != stream->codec->key_id && stream->codec->key_id == 0)
        stream_fail(stream, STREAM_E_NEEDS_KEY);
    else if (key_id != stream->codec->key_id)
        stream_fail(stream, key_id == 0 ? STREAM_E_NOT_ENCRYPTED : STREAM_E_WRONG_KEY);
}

/* Appends the next frame's bytes to `stream->frame`. Returns false if the frame is damaged. Only
 * the last frame may be empty. */
static bool read_frame(struct stream *stream)
{
    struct stream_codec *codec = stream->codec;
    unsigned long long content_size;
    uint8_t word[4];
    size_t size;

    stream->frame_at = stream->file_size;
    if (!get(stream, word, sizeof(word)))
        return false;
    stream->ended = bytes_load32(word) & LAST_FRAME;
    size = bytes_load32(word) & ~LAST_FRAME;
    buffer_clear(&codec->stored);
    buffer_reserve(&codec->stored, STORED_SIZE_MAX);
    if (size <= TAG_SIZE || size > STORED_SIZE_MAX || !get(stream, codec->stored.data, size))
        return false;
    size -= TAG_SIZE;
    if (!unseal(stream, stream->ended, codec->stored.data, size))
        return false;
    content_size = ZSTD_getFrameContentSize(codec->stored.data, size);
    if (content_size > STREAM_FRAME_SIZE || (content_size == 0 && !stream->ended))
        return false;
    if (!codec->decompressor && !(codec->decompressor = ZSTD_createDCtx()))
        mem_refused(STREAM_FRAME_SIZE);
    buffer_reserve(&stream->frame, content_size);
    if (ZSTD_decompressDCtx(codec->decompressor, stream->frame.data + stream->frame.size,
                            content_size, codec->stored.data, size) != content_size)
        return false;
    stream->frame.size += content_size;
    stream->frames++;
    return !stream->ended || stream->resumed_at > 0 || fgetc(stream->file) == EOF;
}

struct bytes stream_peek_more(struct stream *stream, size_t size)
{
    if (stream->taken > 0)
        buffer_consume(&stream->frame, stream->taken);
    stream->taken = 0;
    while (stream->frame.size < size && !stream->ended && stream->outcome == 0)
        if (!read_frame(stream))
            stream_fail(stream, STREAM_E_DAMAGED);
    return stream->outcome ? bytes_of(NULL, 0) : buffer_bytes(&stream->frame);
}

struct bytes stream_take(struct stream *stream, uint64_t max)
{
    struct bytes bytes = stream_peek(stream, 1);

    assert(max > 0);
    bytes.size = MIN(bytes.size, max);
    stream->taken += bytes.size;
    if (bytes.size == 0)
        stream_fail(stream, STREAM_E_DAMAGED);
    return bytes;
}

/* All frames but the last are full. If a size is damaged, the next frame that is read fails its
 * check. */
uint64_t stream_skip_frames(struct stream *stream, uint64_t max)
{
    uint64_t skipped = 0;
    uint8_t word[4];

    assert(stream->kind == STREAM_DATA);
    while (max - skipped > STREAM_FRAME_SIZE && stream->taken == stream->frame.size &&
           stream->outcome == 0 && get(stream, word, sizeof(word))) {
        const uint32_t size = bytes_load32(word);

        if (size > STORED_SIZE_MAX || fseeko(stream->file, size, SEEK_CUR) != 0)
            stream_fail(stream, STREAM_E_DAMAGED);
        stream->file_size += size;
        stream->frames++;
        skipped += STREAM_FRAME_SIZE;
    }
    return skipped;
}

/* --- going on after damage --- */

/* Blocks that the disk cannot read are filled with zeroes. */
static void read_window(FILE *file, uint64_t from, struct buffer *window)
{
    while (window->size < SEARCHED_BYTES + STORED_SIZE_MAX) {
        uint8_t block[BLOCK_SIZE] = {0};
        size_t size;

        clearerr(file);
        if (fseeko(file, (off_t)(from + window->size), SEEK_SET) != 0)
            return;
        size = fread(block, 1, sizeof(block), file);
        buffer_append(window, block, ferror(file) ? sizeof(block) : size);
        if (feof(file))
            return;
    }
}

/* Whether an intact frame begins with these bytes. A frame's tag depends on its number, so this
 * tries the next few numbers, and leaves the one that fits in `stream->frames`. */
static bool begins_frame(struct stream *stream, struct bytes bytes)
{
    const uint32_t word = bytes_load32(bytes.data), size = word & ~LAST_FRAME;
    struct buffer *stored = &stream->codec->stored;
    const uint64_t first = stream->frames;

    if (size <= TAG_SIZE || size > STORED_SIZE_MAX || size > bytes.size - 4 ||
        (stream->codec->key_id == 0 && bytes_load32(bytes.data + 4) != ZSTD_MAGICNUMBER))
        return false;
    for (; stream->frames < first + SEARCHED_FRAMES; stream->frames++) {
        buffer_clear(stored);
        buffer_append(stored, bytes.data + 4, size);
        if (unseal(stream, word & LAST_FRAME, stored->data, size - TAG_SIZE))
            return true;
    }
    stream->frames = first;
    return false;
}

bool stream_resume(struct stream *stream)
{
    const uint64_t from = MAX(MAX(stream->frame_at, stream->resumed_at + 1), HEADER_SIZE);
    CLEANUP(buffer_fini) struct buffer window = {0};

    assert(stream->outcome != 0);
    if (!stream->file)
        return false;
    /* If other bytes followed the last frame, read_frame has counted that frame before it
     * failed. */
    if (stream->ended && stream->frames > 0 && stream->resumed_at == 0)
        stream->frames--;
    read_window(stream->file, from, &window);
    for (size_t at = 0; at + 4 < window.size; at++) {
        if (!begins_frame(stream, bytes_of(window.data + at, window.size - at)))
            continue;
        clearerr(stream->file);
        if (fseeko(stream->file, (off_t)(from + at), SEEK_SET) != 0)
            return false;
        stream->file_size = stream->resumed_at = from + at;
        stream->outcome = 0;
        stream->ended = false;
        stream->taken = 0;
        buffer_clear(&stream->frame);
        return true;
    }
    return false;
}

void stream_fini(struct stream *stream)
{
    buffer_fini(&stream->frame);
}

const char *stream_outcome_text(int outcome)
{
    switch (outcome) {
    case STREAM_E_DAMAGED:
        return "is damaged";
    case STREAM_E_VERSION:
        return "has a newer format; use the version of shoal that wrote it";
    case STREAM_E_NEEDS_KEY:
        return "is encrypted; name its key with --encryption-key-file";
    case STREAM_E_NOT_ENCRYPTED:
        return "is not encrypted; leave out --encryption-key-file, or use a new directory";
    case STREAM_E_WRONG_KEY:
        return "is encrypted with another key";
    case -ENOENT:
        return "is missing";
    default:
        return "cannot be read";
    }
}
