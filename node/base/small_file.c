/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/small_file.h"

#include "proto/base/hash.h"

enum { FILE_VERSION = 1, FRAME_SIZE = 20 };

void small_file_begin(struct buffer *contents, uint64_t magic)
{
    assert(contents->size == 0);
    buffer_append_u64(contents, magic);
    buffer_append_u32(contents, FILE_VERSION);
}

void small_file_end(struct buffer *contents)
{
    buffer_append_u64(contents, digest64(buffer_bytes(contents)));
    assert(contents->size >= FRAME_SIZE);
}

void small_file_replace(struct effects *effects, enum node_file file, struct buffer *contents)
{
    assert(file == NODE_FILE_CLUSTER || file == NODE_FILE_STATE);
    small_file_end(contents);
    effects_add(effects, &(struct effect){.kind = EFFECT_FILE_REPLACE, .file = file},
                buffer_bytes(contents));
}

bool small_file_open(struct bytes file, uint64_t magic, struct reader *ret_reader)
{
    struct reader tail;
    struct bytes body;

    if (file.size < FRAME_SIZE)
        return false;
    body = bytes_of(file.data, file.size - 8);
    tail = (struct reader){.rest = bytes_of(file.data + body.size, 8)};
    if (reader_u64(&tail) != digest64(body))
        return false;
    *ret_reader = (struct reader){.rest = body};
    return reader_u64(ret_reader) == magic && reader_u32(ret_reader) == FILE_VERSION;
}
