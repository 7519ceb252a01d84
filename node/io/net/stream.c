/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/stream.h"

#include "proto/base/text.h"
#include "proto/base/value_limit.h"
#include "proto/io/tls.h"
#include "proto/wire/message.h"
#include "proto/wire/rpc_batch.h"

const char measure_found_tls[] = "this is a TLS handshake, but TLS is off on this node";
const char measure_found_proxy[] =
    "this is the PROXY protocol, which nodes do not speak: switch it off in the load balancer";

bool proxy_header_begins(struct bytes first)
{
    return first.size >= 6 &&
           (memcmp(first.data, "PROXY ", 6) == 0 || memcmp(first.data, "\r\n\r\n\0\r", 6) == 0);
}

int measure_request(struct bytes bytes, size_t *ret_size, const char **ret_why)
{
    static const char *const limits[] = {
        ("too large: a request may have 9 MiB, and " VALUE_LIMIT_TEXT),
        "too many values: a request may have 256, a batch 131072",
        "nested too deeply: a request may have 8 levels"};
    const int r = rpc_request_size(bytes, ret_size, ret_why);

    /* Both begin with a byte that MessagePack reads as a small number. */
    if (bytes.size > 0 && bytes.data[0] < 0x80 && ret_why &&
        (tls_begins(bytes) || proxy_header_begins(bytes))) {
        *ret_why = tls_begins(bytes) ? measure_found_tls : measure_found_proxy;
        return SCAN_E_REFUSED;
    }
    for (unsigned i = 0; r == SCAN_E_REFUSED && ret_why && i < ARRAY_SIZE(limits); i++) {
        if (text_begins_with(limits[i], *ret_why))
            *ret_why = limits[i];
    }
    return r;
}

int measure_frame(struct bytes bytes, size_t *ret_size, const char **ret_why)
{
    uint32_t content;

    if (bytes.size < FRAME_HEAD_SIZE) {
        *ret_size = FRAME_HEAD_SIZE;
        return SCAN_E_MORE;
    }
    content = (uint32_t)bytes.data[0] << 24 | (uint32_t)bytes.data[1] << 16 |
              (uint32_t)bytes.data[2] << 8 | bytes.data[3];
    if (content == 0 || content > FRAME_SIZE_MAX) {
        *ret_why = content ? "frame too large: it may have 32 MiB" : "empty frame";
        return SCAN_E_REFUSED;
    }
    *ret_size = FRAME_HEAD_SIZE + (size_t)content;
    return bytes.size < *ret_size ? SCAN_E_MORE : 0;
}

void frame_append_head(struct buffer *buffer, size_t size)
{
    uint8_t head[FRAME_HEAD_SIZE] = {(uint8_t)(size >> 24), (uint8_t)(size >> 16),
                                     (uint8_t)(size >> 8), (uint8_t)size};

    assert(size > 0);
    assert(size <= FRAME_SIZE_MAX);
    buffer_append(buffer, head, sizeof(head));
}

void frame_append(struct buffer *buffer, struct bytes content)
{
    frame_append_head(buffer, content.size);
    buffer_append(buffer, content.data, content.size);
}

struct bytes input_add(struct input *input, struct bytes arrived)
{
    if (input->kept.size == 0)
        return arrived;
    buffer_append(&input->kept, arrived.data, arrived.size);
    return buffer_bytes(&input->kept);
}

int input_next(struct input *input, struct bytes *rest, struct bytes *ret_message,
               const char **ret_why)
{
    size_t size = 0;
    int r;

    if (rest->size == 0 || rest->size < input->need)
        return INPUT_E_MORE;
    r = input->measure(*rest, &size, ret_why);
    if (r == SCAN_E_MORE) {
        assert(size > rest->size);
        input->need = size;
        return INPUT_E_MORE;
    }
    if (r != 0)
        return INPUT_E_REFUSED;
    assert(size > 0 && size <= rest->size);
    input->need = 0;
    *ret_message = bytes_of(rest->data, size);
    rest->data += size;
    rest->size -= size;
    return 0;
}

static void shrink(struct buffer *buffer)
{
    if (buffer->size == 0 && buffer->capacity > STREAM_KEPT_SIZE_MAX)
        buffer_fini(buffer);
}

void input_keep(struct input *input, struct bytes rest)
{
    assert(input->kept.size == 0 || rest.size <= input->kept.size);
    if (input->kept.size == 0)
        buffer_append(&input->kept, rest.data, rest.size);
    else
        buffer_consume(&input->kept, input->kept.size - rest.size);
    shrink(&input->kept);
}

void input_fini(struct input *input)
{
    buffer_fini(&input->kept);
    input->need = 0;
}

struct bytes output_pending(const struct output *output)
{
    if (output->queue.size == 0)
        return bytes_of(NULL, 0);
    return bytes_of(output->queue.data + output->sent, output->queue.size - output->sent);
}

/* The buffer is compacted only when most of it was sent, so each byte moves once. */
struct buffer *output_buffer(struct output *output)
{
    if (output->sent > output->queue.size / 2) {
        buffer_consume(&output->queue, output->sent);
        output->sent = 0;
    }
    return &output->queue;
}

void output_sent(struct output *output, size_t size)
{
    assert(size <= output->queue.size - output->sent);
    output->sent += size;
    if (output->sent == output->queue.size) {
        buffer_clear(&output->queue);
        output->sent = 0;
        shrink(&output->queue);
    }
}

void output_tighten(struct output *output)
{
    const struct bytes pending = output_pending(output);
    struct buffer rest = {0};

    if (pending.size >= output->queue.capacity / 3)
        return;
    buffer_append(&rest, pending.data, pending.size);
    output_fini(output);
    output->queue = rest;
}

void output_fini(struct output *output)
{
    buffer_fini(&output->queue);
    output->sent = 0;
}
