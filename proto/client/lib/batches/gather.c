/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/batches/gather.h"

#include "proto/base/bits.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/lib/health.h"
#include "proto/client/lib/repeats.h"
#include "proto/msgpack/tree.h"
#include "proto/wire/rpc_batch.h"
#include "proto/wire/rpc_options.h"

#include <stdio.h>

enum {
    /* Two batches fit into a link, so that the node has work while an answer is read. */
    KEYS_MAX = ENDPOINT_PIPELINE_MAX / 2,
    BATCH_SIZE_MAX = 256 << 10,
    VALUE_SIZE_MAX = 64 << 10,
    /* The timeout of a key may differ by this much from that of its batch's first key. It is well
     * below CLIENT_GRACE_US. */
    TIMEOUTS_APART_MS = 100,
};

/* Records that the request `msgid` was sent in `batch`. A link's `batched` is an array of these. */
struct gathered {
    uint32_t batch, msgid;
};

static bool is_open(const struct link *link)
{
    const struct link_batch *batch = &link->batch;

    return batch->end > 0 && batch->end == link->out.size && batch->count < KEYS_MAX &&
           batch->end - batch->bucket_at < BATCH_SIZE_MAX;
}

struct link *gather_open_link(const struct endpoints *endpoints, unsigned index)
{
    struct link *links = endpoints->at[index].links;

    for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
        if (is_open(&links[lane]) && link_is_ready(&links[lane]))
            return &links[lane];
    }
    return NULL;
}

static bool is_open_for(const struct link *link, enum rpc_method method, struct bytes bucket)
{
    const struct link_batch *batch = &link->batch;

    return is_open(link) && batch->method == method &&
           bytes_equal(bytes_of(link->out.data + batch->bucket_at, batch->bucket_size), bucket);
}

bool gather_may_join(const struct link *link, const struct pending *pending)
{
    /* Whether a new write has to read first is decided only when it is sent. */
    const bool may_read = pending->read != READ_NONE;

    return link->batch.few_id == pending->few_id &&
           (is_open_for(link, pending->request.method, pending->request.bucket) ||
            (may_read && is_open_for(link, RPC_GET, pending->request.bucket)));
}

static bool fits_open_batch(const struct link *link, const struct rpc_request *request)
{
    const struct link_batch *batch = &link->batch;
    const uint32_t timeout_ms = request->options.timeout_ms;

    return is_open_for(link, request->method, request->bucket) &&
           batch->force == request->options.force &&
           MAX(batch->timeout_ms, timeout_ms) - MIN(batch->timeout_ms, timeout_ms) <=
               TIMEOUTS_APART_MS;
}

/* Writes a batch without keys. Its array has a head of three bytes, so that the count can grow. */
static void open_batch(struct client_turn *turn, struct link *link,
                       const struct rpc_request *request)
{
    static const uint8_t no_keys[] = {0xdc, 0, 0};
    const uint32_t msgid = GATHER_MSGID | (link->batch.msgid + 1);
    struct rpc_request empty = {.id = msgid,
                                .method = rpc_batch_method(request->method),
                                .bucket = request->bucket,
                                .value = bytes_of(no_keys, sizeof(no_keys))};
    CLEANUP(buffer_fini) struct buffer options = {0};

    if (request->options.force) {
        empty.options = (struct rpc_options){.set = RPC_OPTION_FORCE, .force = true};
        pack_map(&options, 1);
        rpc_options_encode(&empty.options, RPC_OPTION_FORCE, &options);
    }
    dispatch_write(turn, link, &empty);
    link->batch = (struct link_batch){.msgid = msgid,
                                      .method = request->method,
                                      .force = request->options.force,
                                      .timeout_ms = request->options.timeout_ms,
                                      .bucket_at = link->out.size - options.size - sizeof(no_keys) -
                                                   request->bucket.size,
                                      .bucket_size = request->bucket.size,
                                      .tail_size = options.size};
}

static void add_key(struct link *link, const struct rpc_request *request)
{
    const uint64_t options = request->options.set & ~RPC_OPTION_FORCE;
    const bool has_value = rpc_methods[request->method].parameters == RPC_TAKES_VALUE;
    struct link_batch *batch = &link->batch;
    const struct gathered gathered = {batch->msgid, request->id};
    struct buffer *out = &link->out;
    uint8_t tail[sizeof("force") + 2], *head;

    assert(batch->tail_size <= sizeof(tail));
    out->size -= batch->tail_size;
    memcpy(tail, out->data + out->size, batch->tail_size);
    pack_array(out, 2 + has_value);
    pack_bin(out, request->key);
    if (has_value)
        pack_bin(out, request->value);
    pack_map(out, BITS_COUNT(options));
    rpc_options_encode(&request->options, options, out);
    buffer_append(out, tail, batch->tail_size);
    batch->end = out->size;
    batch->count++;
    head = out->data + batch->bucket_at + batch->bucket_size;
    head[1] = (uint8_t)(batch->count >> 8);
    head[2] = (uint8_t)batch->count;
    buffer_append(&link->batched, &gathered, sizeof(gathered));
}

void gather_write(struct client_turn *turn, struct link *link, const struct rpc_request *request,
                  uint64_t few_id)
{
    if (request->value.size + request->options.context.size > VALUE_SIZE_MAX) {
        dispatch_write(turn, link, request);
        return;
    }
    if (!fits_open_batch(link, request) || link->batch.few_id != few_id)
        open_batch(turn, link, request);
    link->batch.few_id = few_id;
    add_key(link, request);
    health_note_bulk(link, HEALTH_BATCH_KEY_SIZE, turn->now_us);
}

/* Removes a batch from the link's `batched`, and copies the msgids of its requests. Returns their
 * number. */
static unsigned take_msgids(struct link *link, uint32_t batch, uint32_t ret_msgids[static KEYS_MAX])
{
    struct gathered *all = (struct gathered *)(void *)link->batched.data;
    const size_t total = link->batched.size / sizeof(*all);
    unsigned count = 0;

    for (size_t i = 0; i < total; i++) {
        if (all[i].batch == batch && count < KEYS_MAX)
            ret_msgids[count++] = all[i].msgid;
        else
            all[i - count] = all[i];
    }
    link->batched.size -= count * sizeof(*all);
    return count;
}

static bool had_no_room(const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked details = {0};

    return rpc_error_of(response->code) == RPC_TOO_LARGE &&
           unpack_part(&details, response->result) &&
           unpack_find(&details.root, RPC_BATCH_FULL_DETAIL);
}

static void take_result(struct client_turn *turn, unsigned index, struct link *link,
                        const struct rpc_response *response)
{
    struct pending *pending = dispatch_claim_request(turn, link, response->id);

    if (!pending)
        return;
    if (!response->failed || !had_no_room(response) || !repeats_allowed(turn, pending)) {
        dispatch_answer(turn, pending, index, link, response);
        return;
    }
    pending->batched = false;
    pending->maybe_applied |= pending_sends_write(pending);
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
}

/* Returns a copy of a key's result or error details, with the entry `unfit` added. The answer to a
 * batch has that entry only once, for all its keys. */
static struct bytes with_unfit(struct bytes map, struct bytes word, struct buffer *copy)
{
    struct reader reader = {.rest = map};
    struct packed head;

    if (!packed_next(&reader, &head) || head.type != PACKED_MAP)
        return map;
    buffer_clear(copy);
    pack_map(copy, (uint32_t)head.number + 1);
    buffer_append(copy, reader.rest.data, reader.rest.size);
    pack_str(copy, "unfit");
    pack_str_bytes(copy, word);
    return buffer_bytes(copy);
}

static bool has_awaited_syncs(struct reader results, unsigned count)
{
    const struct bytes syncs = bytes_of_string(rpc_reason_text(REASON_SYNCS));
    struct rpc_response part = {0};

    for (unsigned i = 0; i < count && rpc_batch_next_result(&results, &part); i++) {
        struct shoal_bytes details = shoal_view(part.result.data, part.result.size);
        struct wanted reason = {.name = "reason", .type = PACKED_STR};

        if (part.failed && wanted_read(&details, &reason, 1) &&
            bytes_equal(reason.value.bytes, syncs))
            return true;
    }
    return false;
}

void gather_answer(struct client_turn *turn, unsigned index, struct link *link,
                   const struct rpc_response *response)
{
    uint32_t msgids[KEYS_MAX];
    const unsigned count = take_msgids(link, response->id, msgids);
    struct rpc_response part = *response; /* the error of a whole batch is that of each key */
    const struct bytes unfit =
        response->failed ? bytes_of(NULL, 0) : health_unfit_reason(response->result);
    CLEANUP(buffer_fini) struct buffer copy = {0};
    struct reader results = {0};
    bool valid = response->failed || rpc_batch_open_results(response->result, count, &results);

    if (link->batch.msgid == response->id)
        link->batch.end = 0;
    link->batch_awaited_syncs = valid && !response->failed && has_awaited_syncs(results, count);
    for (unsigned i = 0; valid && i < count; i++) {
        valid = response->failed || rpc_batch_next_result(&results, &part);
        part.id = msgids[i];
        if (valid && unfit.size > 0)
            part.result = with_unfit(part.result, unfit, &copy);
        if (valid)
            take_result(turn, index, link, &part);
    }
    link->batch_awaited_syncs = false;
    if (!valid)
        (void)snprintf(link->refusal, sizeof(link->refusal),
                       "answered a batch with something malformed");
}
