/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/watch/waits.h"

#include "proto/base/prng.h"
#include "proto/msgpack/read.h"

int waits_check(const struct shoal_watch_request *request, struct shoal_request *ret_get)
{
    const uint32_t set = request->options.set;
    int r;

    *ret_get = (struct shoal_request){.method = SHOAL_GET,
                                      .bucket = request->bucket,
                                      .key = request->key,
                                      .options = request->options,
                                      .tag = request->tag};
    ret_get->options.set &= ~(uint32_t)SHOAL_OPTION_REGISTERS;
    r = pending_check(ret_get);
    if (r)
        return r;
    if (request->wait_ms > SHOAL_WAIT_MS_MAX || request->version > RPC_TIME_MAX)
        return SHOAL_E_OPTIONS;
    if (!(set & SHOAL_OPTION_REGISTERS))
        return 0;
    ret_get->method = SHOAL_REGISTER_GET;
    return ret_get->options.set & ~(uint32_t)SHOAL_OPTION_TIMEOUT_MS ? SHOAL_E_OPTIONS : 0;
}

static void let_wait(struct pending *pending, uint32_t wait_ms)
{
    pending->waits = true;
    pending->wait_until_us = pending->submitted_us + (uint64_t)wait_ms * 1000;
    pending->deadline_us += (uint64_t)wait_ms * 1000;
}

int waits_add_follow(struct pending_table *table, const struct shoal_follow_request *request,
                     uint64_t now_us, struct pending **ret_pending)
{
    const struct shoal_request plain = {.method = SHOAL_FOLLOW,
                                        .bucket = request->bucket,
                                        .key = request->prefix,
                                        .value = request->cursor,
                                        .options = request->options,
                                        .tag = request->tag};
    int r = pending_check_contents(&plain);

    if (request->bucket.size == 0 || request->cursor.size > SHOAL_FOLLOW_CURSOR_SIZE_MAX)
        return SHOAL_E_SIZE;
    if (request->limit > RPC_PAGE_KEYS_MAX || request->wait_ms > SHOAL_WAIT_MS_MAX)
        return SHOAL_E_OPTIONS;
    if (r == 0)
        r = pending_add(table, &plain, now_us, ret_pending);
    if (r)
        return r;
    let_wait(*ret_pending, request->wait_ms);
    (*ret_pending)->request.options.limit = request->limit ? request->limit : RPC_PAGE_KEYS_MAX;
    (*ret_pending)->request.options.set |= RPC_OPTION_LIMIT;
    return 0;
}

int waits_add_pending(struct pending_table *table, const struct shoal_watch_request *request,
                      uint64_t now_us, struct pending **ret_pending)
{
    struct shoal_request get;
    struct pending *pending;
    int r = waits_check(request, &get);

    if (r == 0)
        r = pending_add(table, &get, now_us, &pending);
    if (r)
        return r;
    let_wait(pending, request->wait_ms);
    pending->request.options.version = request->version;
    *ret_pending = pending;
    return 0;
}

void waits_set_options(struct pending *pending, uint64_t now_us)
{
    struct rpc_options *options = &pending->request.options;
    const uint64_t from_us = MAX(now_us, pending->wait_until_us);

    options->timeout_ms = (uint32_t)((pending->deadline_us - from_us + 999) / 1000);
    options->wait_ms = (uint32_t)((from_us - now_us + 999) / 1000);
    options->set |= RPC_OPTION_WAIT_MS | (pending_is_page(pending) ? 0 : RPC_OPTION_VERSION);
}

bool waits_abandon(struct client *client, uint64_t id)
{
    for (unsigned i = 0; i < client->pending.capacity; i++) {
        struct pending *pending = &client->pending.at[i];

        if (pending->id != id || !pending->waits || pending->state == PENDING_FREE)
            continue;
        pending->hidden |= pending->state != PENDING_DONE;
        pending->deadline_us = pending->submitted_us;
        client->wake_us = MIN(client->wake_us, pending->deadline_us);
        return pending->hidden;
    }
    return false;
}

/* Returns the packed value of the entry `wanted` in the reply's result, or an empty view if there
 * is none. */
static struct bytes entry_of(const struct shoal_reply *reply, const char *wanted)
{
    struct reader reader = {.rest = bytes_of(reply->result.data, reply->result.size)};
    struct bytes name, value;
    struct packed map;

    if (reply->failed || !packed_next(&reader, &map))
        return bytes_of(NULL, 0);
    while (packed_bytes(&reader, &name) && packed_take(&reader, &scan_answer, &value))
        if (bytes_equal(name, bytes_of_string(wanted)))
            return value;
    return bytes_of(NULL, 0);
}

bool shoal_watch_version(const struct shoal_reply *reply, uint64_t *ret_version)
{
    struct reader reader = {0};

    if (!reply || !ret_version || entry_of(reply, "changed").size == 0)
        return false;
    reader.rest = entry_of(reply, "version");
    return packed_uint(&reader, RPC_TIME_MAX, ret_version);
}

uint64_t waits_digest(const struct shoal_reply *reply)
{
    static const char names[][9] = {"values", "sizes", "value", "elements", "fields", "counters"};
    uint64_t digest = 0;

    if (reply->method == SHOAL_REGISTER_GET)
        return shoal_register_of(reply).version;
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        const struct bytes entry = entry_of(reply, names[i]);

        digest = prng_mix(digest) ^ (entry.size > 0 ? digest64(entry) : 0);
    }
    return digest;
}
