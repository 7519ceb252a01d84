/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/indexes/requests.h"

#include "proto/base/hex.h"
#include "proto/base/utf8.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/sized.h"
#include "proto/msgpack/write.h"

static_assert((int)SHOAL_QUERY_SIZE_MAX == (int)RPC_QUERY_SIZE_MAX &&
                  (int)SHOAL_QUERY_CURSOR_SIZE_MAX == (int)RPC_QUERY_CURSOR_SIZE_MAX,
              "the limits are the protocol's");

int indexes_copy_sized(const void *given, void *ret_own, size_t own_size)
{
    const size_t size = given ? *(const size_t *)given : 0;

    return sized_copy(given, size, 2 * sizeof(size_t), ret_own, own_size);
}

static bool views_are_valid(const struct shoal_bytes *views, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!views || (!views[i].data && views[i].size > 0))
            return false;
    return true;
}

/* Appends the text as a JSON string. Returns false if it is not UTF-8, or too long for a query. It
 * also refuses NULL, which an unset variable gives: as a prefix, that would match all strings. */
static bool append_string(struct buffer *json, struct shoal_bytes string)
{
    const uint8_t *text = string.data;

    if (!text || text == shoal_unset_text().data || json->size > SHOAL_QUERY_SIZE_MAX ||
        string.size > SHOAL_QUERY_SIZE_MAX)
        return false;
    buffer_append_u8(json, '"');
    for (size_t at = 0, size; at < string.size; at += size) {
        const uint8_t byte = text[at];
        const char escape[] = {'\\', 'u', '0', '0', HEX_DIGITS[byte >> 4], HEX_DIGITS[byte & 15]};

        size = utf8_decode(text + at, string.size - at).size;
        if (size == 0)
            return false;
        if (byte < ' ' || byte == '"' || byte == '\\')
            buffer_append(json, escape, sizeof(escape));
        else
            buffer_append(json, text + at, size);
    }
    buffer_append_u8(json, '"');
    return true;
}

/* Copies the query, with one of its strings in place of each question mark outside quotes. */
static bool fill_in_strings(const struct shoal_query_request *request, struct buffer *json)
{
    const uint8_t *text = request->query.data;
    bool is_quoted = false, is_escaped = false;
    size_t used = 0;

    if (request->query.size == 0 || request->query.size > SHOAL_QUERY_SIZE_MAX)
        return false;
    for (size_t i = 0; i < request->query.size; i++) {
        if (is_quoted || text[i] != '?')
            buffer_append_u8(json, text[i]);
        else if (used == request->string_count || !append_string(json, request->strings[used++]))
            return false;
        is_quoted ^= text[i] == '"' && !is_escaped;
        is_escaped = text[i] == '\\' && !is_escaped;
    }
    return used == request->string_count && json->size <= SHOAL_QUERY_SIZE_MAX;
}

static int check_query(const struct shoal_query_request *request)
{
    const struct shoal_bytes views[] = {request->query, request->cursor};

    if (!views_are_valid(views, ARRAY_SIZE(views)) ||
        !views_are_valid(request->strings, request->string_count))
        return SHOAL_E_ARGUMENT;
    if (request->bucket.size == 0 || request->cursor.size > SHOAL_QUERY_CURSOR_SIZE_MAX)
        return SHOAL_E_SIZE;
    return request->limit > RPC_PAGE_KEYS_MAX ? SHOAL_E_OPTIONS : 0;
}

int indexes_add_query(struct pending_table *table, const struct shoal_query_request *given,
                      uint64_t now_us, struct pending **ret_pending)
{
    CLEANUP(buffer_fini) struct buffer json = {0};
    struct shoal_query_request request;
    struct shoal_request plain;
    struct rpc_options *options;
    struct bytes query;
    int r = indexes_copy_sized(given, &request, sizeof(request));

    if (r == 0)
        r = check_query(&request);
    if (r)
        return r;
    if (!fill_in_strings(&request, &json))
        return SHOAL_E_QUERY;
    query = buffer_bytes(&json);
    plain = (struct shoal_request){.method = SHOAL_SCAN,
                                   .bucket = request.bucket,
                                   .value = request.cursor,
                                   .options = request.options,
                                   .tag = request.tag,
                                   .once = request.once};
    r = pending_check_contents(&plain);
    if (r == 0)
        r = pending_add_further(table, &plain, &query, 1, now_us, ret_pending);
    if (r)
        return r;
    options = &(*ret_pending)->request.options;
    options->query = query;
    options->reverse = request.reverse;
    options->limit = request.limit ? request.limit : RPC_PAGE_KEYS_MAX;
    options->set |= RPC_OPTION_QUERY | RPC_OPTION_REVERSE | RPC_OPTION_LIMIT;
    options->set &= ~RPC_OPTION_PREFIX;
    return 0;
}

/* The node checks the fields, and says what is wrong with them. This only bounds their size. */
static int pack_fields(const struct shoal_index_request *request, struct buffer *packed)
{
    if (request->field_count > SHOAL_QUERY_SIZE_MAX)
        return SHOAL_E_QUERY;
    if (!views_are_valid(request->fields, request->field_count))
        return SHOAL_E_ARGUMENT;
    pack_array(packed, (uint32_t)request->field_count);
    for (size_t i = 0; i < request->field_count; i++) {
        const struct shoal_bytes field = request->fields[i];

        if (field.size > SHOAL_QUERY_SIZE_MAX || packed->size + field.size > SHOAL_QUERY_SIZE_MAX)
            return SHOAL_E_QUERY;
        pack_bin(packed, bytes_of(field.data, field.size));
    }
    return 0;
}

int indexes_add_change(struct pending_table *table, const struct shoal_index_request *given,
                       uint64_t now_us, struct pending **ret_pending)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct shoal_index_request request;
    struct shoal_request plain;
    int r = indexes_copy_sized(given, &request, sizeof(request));

    if (r)
        return r;
    if (request.method != SHOAL_DECLARE_INDEX && request.method != SHOAL_DROP_INDEX)
        return SHOAL_E_ARGUMENT;
    if (request.wait_ms)
        return SHOAL_E_OPTIONS;
    r = request.bucket.size == 0 ? SHOAL_E_SIZE : pack_fields(&request, &fields);
    if (r)
        return r;
    plain =
        (struct shoal_request){.method = request.method,
                               .bucket = request.bucket,
                               .value = shoal_view(fields.data, fields.size),
                               .options = {.set = request.timeout_ms ? SHOAL_OPTION_TIMEOUT_MS : 0,
                                           .timeout_ms = request.timeout_ms},
                               .tag = request.tag};
    r = pending_check_contents(&plain);
    return r ? r : pending_add(table, &plain, now_us, ret_pending);
}

void indexes_give_up(struct shoal_reply *reply, bool has_begun)
{
    /* A request that was sent, and that no node has refused, may have arrived. */
    const bool lacks_answer = reply->attempts > 0 && (strcmp(reply->code, "timeout") == 0 ||
                                                      strcmp(reply->code, "unreachable") == 0);
    const bool may_apply = has_begun || !reply->failed || lacks_answer;

    if (!reply->failed) {
        struct shoal_reply failure;

        reply_init(&failure, reply->method);
        reply_fail(&failure, "timeout", REASON_NONE, reply->node,
                   "the members have not yet agreed on this change of an index; look at `shoal "
                   "status`, and then repeat the request");
        failure.id = reply->id;
        failure.tag = reply->tag;
        shoal_reply_fini(reply);
        *reply = failure;
    }
    reply->may_apply = may_apply;
}
