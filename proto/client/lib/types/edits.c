/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/types/edits.h"

#include "proto/base/memory.h"

#include <errno.h>

enum { EDIT_OVERHEAD = 2 * PACK_HEAD_SIZE_MAX, CHANGE_SIZE_LARGE = 4 << 10 };

static uint32_t count_of(const struct shoal_change_request *request, enum shoal_action action)
{
    uint32_t count = 0;

    for (size_t i = 0; i < request->edit_count; i++)
        count += request->edits[i].action == action;
    return count;
}

static bool increments(const struct shoal_change_request *request)
{
    return request->type == SHOAL_TYPE_COUNTER ||
           (request->type == SHOAL_TYPE_MAP && count_of(request, SHOAL_EDIT_ADD) > 0);
}

static bool removes(const struct shoal_change_request *request)
{
    return count_of(request, SHOAL_EDIT_REMOVE) > 0 && !context_is_given_empty(&request->options);
}

static bool edit_valid(enum shoal_type type, const struct shoal_edit *edit)
{
    if ((edit->name.size && !edit->name.data) || (edit->value.size && !edit->value.data))
        return false;
    if (edit->action == SHOAL_EDIT_SET)
        return type == SHOAL_TYPE_MAP;
    return type != SHOAL_TYPE_COUNTER &&
           (edit->action == SHOAL_EDIT_ADD || edit->action == SHOAL_EDIT_REMOVE);
}

/* The node checks the limits of names and counts, and its error names them. */
static int check_edits(const struct shoal_change_request *request)
{
    size_t size = 0;

    if ((unsigned)request->type < SHOAL_TYPE_COUNTER || (unsigned)request->type > SHOAL_TYPE_MAP ||
        (request->edit_count && !request->edits) ||
        (request->amount && request->type != SHOAL_TYPE_COUNTER))
        return SHOAL_E_ARGUMENT;
    for (size_t i = 0; i < request->edit_count; i++) {
        const struct shoal_edit *edit = &request->edits[i];

        if (!edit_valid(request->type, edit))
            return SHOAL_E_ARGUMENT;
        size += MIN(edit->name.size, SHOAL_VALUE_SIZE_MAX) +
                MIN(edit->value.size, SHOAL_VALUE_SIZE_MAX) + EDIT_OVERHEAD;
        if (size > SHOAL_VALUE_SIZE_MAX)
            return SHOAL_E_SIZE;
    }
    return size <= CHANGE_SIZE_LARGE || mem_available(2 * size) ? 0 : -ENOMEM;
}

static void pack_part(const struct shoal_change_request *request, enum shoal_action action,
                      const char *name, struct buffer *packed)
{
    const bool pairs = request->type == SHOAL_TYPE_MAP && action != SHOAL_EDIT_REMOVE;
    size_t map;

    pack_str(packed, name);
    map = pack_map_begin(packed);
    if (!pairs)
        pack_array(packed, count_of(request, action));
    for (size_t i = 0; i < request->edit_count; i++) {
        const struct shoal_edit *edit = &request->edits[i];

        if (edit->action != action)
            continue;
        pack_bin(packed, bytes_of(edit->name.data, edit->name.size));
        if (action == SHOAL_EDIT_SET)
            pack_bin(packed, bytes_of(edit->value.data, edit->value.size));
        else if (pairs)
            pack_int(packed, edit->amount);
    }
    if (pairs)
        pack_map_end(packed, map);
}

static void pack_change(const struct shoal_change_request *request, struct buffer *packed)
{
    const size_t map = pack_map_begin(packed);

    if (request->type == SHOAL_TYPE_COUNTER) {
        pack_str(packed, "add");
        pack_int(packed, request->amount);
    } else {
        if (!context_is_given_empty(&request->options))
            pack_part(request, SHOAL_EDIT_REMOVE, "remove", packed);
        pack_part(request, SHOAL_EDIT_ADD, "add", packed);
        if (request->type == SHOAL_TYPE_MAP)
            pack_part(request, SHOAL_EDIT_SET, "set", packed);
    }
    pack_map_end(packed, map);
}

int edits_pack(const struct shoal_change_request *request, struct buffer *packed,
               struct shoal_request *ret_plain)
{
    const struct shoal_options *options = &request->options;
    int r = check_edits(request);

    if (r)
        return r;
    if ((request->expires_ms && !request->has_expiry) ||
        ((options->set & SHOAL_OPTION_KEY_TTL_MS) && (options->set & SHOAL_OPTION_TTL_MS)) ||
        ((options->set & SHOAL_OPTION_RETRY) && options->retry && increments(request)))
        return SHOAL_E_OPTIONS;
    pack_change(request, packed);
    *ret_plain = (struct shoal_request){.method = SHOAL_PUT, /* a put has the same limits */
                                        .bucket = request->bucket,
                                        .key = request->key,
                                        .value = shoal_view(packed->data, packed->size),
                                        .options = *options,
                                        .tag = request->tag,
                                        .once = request->once};
    if (options->set & SHOAL_OPTION_KEY_TTL_MS) { /* edits_complete sets it */
        ret_plain->options.set &= ~(uint32_t)SHOAL_OPTION_KEY_TTL_MS;
        ret_plain->options.ttl_ms = 0;
    }
    r = pending_check(ret_plain);
    ret_plain->method = SHOAL_CHANGE;
    return r;
}

void edits_complete(struct pending *pending, const struct shoal_change_request *request)
{
    struct rpc_options *options = &pending->request.options;

    pending->request.change = (struct rpc_change){
        .type = (uint8_t)request->type, .counts = increments(request), .removes = removes(request)};
    if (request->options.set & SHOAL_OPTION_KEY_TTL_MS) {
        options->key_ttl_ms = request->options.ttl_ms;
        options->set |= RPC_OPTION_KEY_TTL_MS;
    }
    if (request->has_expiry) {
        options->expires_ms = request->expires_ms;
        options->set = (options->set & ~RPC_OPTION_TTL_MS) | RPC_OPTION_EXPIRES_MS;
    }
}
