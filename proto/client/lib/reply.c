/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/reply.h"

#include "proto/base/memory.h"
#include "proto/client/lib/answers/items.h"
#include "proto/client/lib/callers.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/client/shoal_scan.h"
#include "proto/client/shoal_transaction.h"
#include "proto/msgpack/tree.h"

#include <stdio.h>

enum { MESSAGE_SIZE_MAX = 1024 }; /* longer messages of errors are cut */
enum { PAGE_RETRY_MS = 200 };

void reply_init(struct shoal_reply *reply, enum shoal_method method)
{
    *reply = (struct shoal_reply){.method = method,
                                  .message = "",
                                  .needed = -1,
                                  .got = -1,
                                  .may_apply = -1,
                                  .retry_after_ms = -1,
                                  .siblings = -1,
                                  .counts = {-1, -1, -1, -1},
                                  .node = ""};
}

void shoal_reply_fini(struct shoal_reply *reply)
{
    if (!reply)
        return;
    mem_free(reply->memory);
    reply_init(reply, reply->method);
}

static int find_count(const msgpack_object *map, const char *key)
{
    uint64_t value;

    return unpack_uint(unpack_find(map, key), INT32_MAX, &value) ? (int)value : -1;
}

static void fill_counts(struct shoal_reply *reply, const msgpack_object *map)
{
    if (!map)
        return;
    reply->counts = (struct shoal_counts){.owners = find_count(map, "owners"),
                                          .fallbacks = find_count(map, "fallbacks"),
                                          .unknown = find_count(map, "unknown"),
                                          .durable = find_count(map, "durable")};
}

static void fill_details(struct shoal_reply *reply, const msgpack_object *details)
{
    const msgpack_object *may_apply = unpack_find(details, "may_apply");
    uint64_t retry_after_ms;

    reply->needed = find_count(details, "needed");
    reply->got = find_count(details, "got");
    if (may_apply && may_apply->type == MSGPACK_OBJECT_BOOLEAN)
        reply->may_apply = may_apply->via.boolean;
    if (unpack_uint(unpack_find(details, "retry_after_ms"), INT64_MAX, &retry_after_ms))
        reply->retry_after_ms = (int64_t)retry_after_ms;
}

/* Translates a view into the response to a view of the same bytes in the reply's copy. */
static struct shoal_bytes view_in_copy(const struct shoal_reply *reply, struct bytes result,
                                       struct bytes view)
{
    const uint8_t *copy = reply->result.data;

    assert(view.size == 0 ||
           (view.data >= result.data && view.data + view.size <= result.data + result.size));
    return (struct shoal_bytes){view.size ? copy + (view.data - result.data) : copy, view.size};
}

/* The parts of a result that need memory in addition to the result's own bytes. */
struct parts {
    bool head;
    struct bytes reason;            /* of a failure */
    const msgpack_object *values;   /* an array of values, or of sizes with `head`; NULL: none */
    const msgpack_object *explains; /* NULL: none */
    unsigned value_count, explanation_count;
    size_t text_size; /* of the texts in `explains`, with terminators */
};

static const msgpack_object *find_array(const msgpack_object *map, const char *key)
{
    const msgpack_object *found = unpack_find(map, key);

    return found && found->type == MSGPACK_OBJECT_ARRAY ? found : NULL;
}

static struct bytes find_text(const msgpack_object *map, const char *key)
{
    struct bytes text;

    return unpack_bytes(unpack_find(map, key), &text) ? text : bytes_of(NULL, 0);
}

/* Reads one value. With `head`, the answer has only the value's size, and the view's data is
 * NULL. */
static bool read_value(const msgpack_object *object, bool head, struct bytes *ret_value)
{
    uint64_t size;

    if (!head)
        return unpack_bytes(object, ret_value);
    if (!unpack_uint(object, SIZE_MAX, &size))
        return false;
    *ret_value = bytes_of(NULL, size);
    return true;
}

static const char *const explained[] = {"node", "role", "verdict"};

static void measure_explains(const msgpack_object *explains, struct parts *parts)
{
    parts->explains = explains;
    parts->explanation_count = explains ? explains->via.array.size : 0;
    for (unsigned i = 0; i < parts->explanation_count; i++) {
        for (unsigned j = 0; j < ARRAY_SIZE(explained); j++)
            parts->text_size += find_text(&explains->via.array.ptr[i], explained[j]).size + 1;
    }
}

static bool read_sum(const msgpack_object *result, int64_t *ret_sum)
{
    const msgpack_object *value = unpack_find(result, "value");

    if (!value || (value->type != MSGPACK_OBJECT_NEGATIVE_INTEGER &&
                   (value->type != MSGPACK_OBJECT_POSITIVE_INTEGER || value->via.u64 > INT64_MAX)))
        return false;
    *ret_sum = value->via.i64;
    return true;
}

static bool is_register_result(enum shoal_method method, const msgpack_object *result)
{
    const msgpack_object *value = unpack_find(result, "value");
    struct bytes bytes;
    uint64_t version;
    int64_t sum;

    if (!unpack_uint(unpack_find(result, "version"), UINT64_MAX, &version))
        return false;
    if (method == SHOAL_REGISTER_GET)
        return unpack_bytes(value, &bytes) || (value && value->type == MSGPACK_OBJECT_NIL);
    return method != SHOAL_REGISTER_ADD || read_sum(result, &sum);
}

/* Checks a result, and measures the memory that its reply needs. Returns false if the result is
 * malformed. No part of it may be used then, because the program might overwrite a value that it
 * has never seen, or take a get without values for "not found". */
static bool measure(enum shoal_method method, bool head, const msgpack_object *result,
                    struct parts *parts)
{
    const char *key = head ? "sizes" : "values";
    const bool wanted = method == SHOAL_GET;
    struct bytes value;

    *parts = (struct parts){.head = head};
    if (result->type != MSGPACK_OBJECT_MAP)
        return false;
    if (method_is(method, RPC_ON_REGISTER))
        return is_register_result(method, result);
    if (!wanted && method != SHOAL_PUT && method != SHOAL_DELETE && method != SHOAL_CHANGE)
        return true;
    measure_explains(find_array(result, "explain"), parts);
    parts->values = find_array(result, key);
    if (!parts->values)
        return !wanted && !unpack_find(result, key);
    parts->value_count = parts->values->via.array.size;
    for (unsigned i = 0; i < parts->value_count; i++) {
        if (!read_value(&parts->values->via.array.ptr[i], head, &value))
            return false;
    }
    return true;
}

/* Copies a text from the network as a string, and replaces its control characters, because it is
 * shown to people. Returns the position after the terminator. */
static char *copy_printable(char *to, struct bytes text)
{
    for (size_t i = 0; i < text.size; i++)
        to[i] = text.data[i] < 0x20 || text.data[i] == 0x7f ? '?' : (char)text.data[i];
    to[text.size] = '\0';
    return to + text.size + 1;
}

static void fill_values(struct shoal_reply *reply, struct bytes result, const struct parts *parts)
{
    struct bytes value;

    for (unsigned i = 0; i < parts->value_count; i++) {
        if (read_value(&parts->values->via.array.ptr[i], parts->head, &value)) {
            reply->values[reply->value_count++] = parts->head
                                                      ? (struct shoal_bytes){NULL, value.size}
                                                      : view_in_copy(reply, result, value);
        }
    }
}

static void fill_explanations(struct shoal_reply *reply, const struct parts *parts, char *text)
{
    for (unsigned i = 0; i < parts->explanation_count; i++) {
        const msgpack_object *map = &parts->explains->via.array.ptr[i];
        const char *texts[ARRAY_SIZE(explained)];
        uint64_t value;

        for (unsigned j = 0; j < ARRAY_SIZE(explained); j++) {
            texts[j] = text;
            text = copy_printable(text, find_text(map, explained[j]));
        }
        reply->explanations[reply->explanation_count++] = (struct shoal_explanation){
            .node = texts[0],
            .role = texts[1],
            .verdict = texts[2],
            .us = unpack_uint(unpack_find(map, "us"), INT64_MAX, &value) ? (int64_t)value : -1};
    }
}

static void fill_result(struct shoal_reply *reply, struct bytes bytes, const msgpack_object *result)
{
    const msgpack_object *answers = unpack_find(result, "answers");
    const struct bytes encoded = find_text(result, "context");

    if (encoded.size > 0)
        reply->context = view_in_copy(reply, bytes, encoded);
    reply->siblings = find_count(result, "siblings");
    fill_counts(reply, answers ? answers : unpack_find(result, "acks"));
}

/* Allocates one block for the reply's views, its packed result and its texts, in this order.
 * Returns where the texts of the explanations go. */
static char *take_memory(struct shoal_reply *reply, const struct parts *parts, struct bytes result,
                         struct bytes message, const char *node)
{
    const size_t views_size = parts->value_count * sizeof(*reply->values);
    const size_t explanations_size = parts->explanation_count * sizeof(*reply->explanations);
    const struct bytes name = bytes_of_string(node);
    uint8_t *memory = mem_alloc(views_size + explanations_size + result.size + parts->reason.size +
                                1 + message.size + 1 + name.size + 1 + parts->text_size);
    uint8_t *at = memory + views_size + explanations_size;
    char *text = (char *)at + result.size;

    assert(!reply->memory);
    reply->memory = memory;
    if (parts->value_count)
        reply->values = (struct shoal_bytes *)(void *)memory;
    if (parts->explanation_count)
        reply->explanations = (struct shoal_explanation *)(void *)(memory + views_size);
    reply->result = (struct shoal_bytes){bytes_copy_to(&at, result).data, result.size};
    text = copy_printable(text, parts->reason);
    reply->message = text;
    text = copy_printable(text, message);
    reply->node = text;
    return copy_printable(text, name);
}

struct bytes reply_reason_in(const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked details;
    struct bytes reason;

    if (!unpack_part(&details, response->result) ||
        !unpack_bytes(unpack_find(&details.root, "reason"), &reason))
        return bytes_of_string("");
    return bytes_of(reason.data, MIN(reason.size, MESSAGE_SIZE_MAX));
}

/* A failure has no views, so take_memory has put the reason right behind its details. */
const char *shoal_reason_of(const struct shoal_reply *reply)
{
    if (!reply || !reply->failed || !reply->memory)
        return "";
    return (const char *)reply->memory + reply->result.size;
}

bool reply_has_reason(const struct shoal_reply *reply, enum rpc_reason reason)
{
    return strcmp(shoal_reason_of(reply), rpc_reason_text(reason)) == 0;
}

static void fill_failure(struct shoal_reply *reply, const struct rpc_response *response,
                         const char *node, const msgpack_object *details)
{
    const struct parts parts = {.reason = reply_reason_in(response)};
    struct bytes code = response->code, message = response->message;

    code.size = MIN(code.size, sizeof(reply->code) - 1);
    message.size = MIN(message.size, MESSAGE_SIZE_MAX);
    (void)take_memory(reply, &parts, response->result, message, node);
    (void)copy_printable(reply->code, code);
    fill_details(reply, details);
}

static uint64_t find_note(const msgpack_object *map, const char *key, uint64_t max)
{
    uint64_t value;

    return unpack_uint(unpack_find(map, key), max, &value) ? value : 0;
}

static struct reply_notes notes_of(enum shoal_method method, const msgpack_object *map)
{
    const msgpack_object *uncounted = method == SHOAL_DROP ? unpack_find(map, "uncounted") : NULL;
    struct reply_notes notes = {.layout = find_note(map, "layout", UINT64_MAX),
                                .timestamp_us = find_note(map, "timestamp_us", RPC_TIME_MAX),
                                .after_ms = find_note(map, "after_ms", CALLERS_TIME_MS_MAX),
                                .fitness = fitness_of(find_text(map, "unfit"))};

    if (unpack_is_true(uncounted)) {
        notes.uncounted = true;
        notes.is_last_page = find_text(map, "cursor").size == 0;
    }
    return notes;
}

static void fail_malformed(struct shoal_reply *reply, const char *node)
{
    reply_fail(reply, "malformed", REASON_NONE, node, "the answer is not what the protocol says");
    if (wire_method_writes(method_to_wire(reply->method)))
        reply->may_apply = 1;
}

struct reply_notes reply_fill(struct shoal_reply *reply, const struct rpc_response *response,
                              bool head, const char *node)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked;
    struct parts parts;
    bool valid;

    reply->failed = response->failed;
    valid = unpack_part(&unpacked, response->result);
    if (valid && response->failed) {
        fill_failure(reply, response, node, &unpacked.root);
    } else if (valid && measure(reply->method, head, &unpacked.root, &parts)) {
        char *text = take_memory(reply, &parts, response->result, bytes_of(NULL, 0), node);

        fill_values(reply, response->result, &parts);
        fill_explanations(reply, &parts, text);
        fill_result(reply, response->result, &unpacked.root);
    } else {
        fail_malformed(reply, node);
        return (struct reply_notes){0};
    }
    return notes_of(reply->method, &unpacked.root);
}

void reply_check_typed(struct shoal_reply *reply, const char *node)
{
    if (reply->failed || items_result_well_formed(bytes_of(reply->result.data, reply->result.size),
                                                  reply->method == SHOAL_CHANGE))
        return;
    shoal_reply_fini(reply);
    fail_malformed(reply, node);
}

void reply_check_snapshot(struct shoal_reply *reply, uint64_t count, const char *node)
{
    struct shoal_snapshot snapshot = {0};
    struct shoal_register found;
    uint64_t got = 0;

    if (reply->failed)
        return;
    if (shoal_snapshot_open(reply, &snapshot)) {
        while (got < count && shoal_snapshot_next(&snapshot, &found))
            got++;
    }
    if (got == count && snapshot.rest.size == 0)
        return;
    shoal_reply_fini(reply);
    fail_malformed(reply, node);
}

/* The search spares nearly all pages a walk through their entries. */
static bool page_has_unsettled(const struct shoal_reply *reply)
{
    static const char mark[] = "unsettled";
    struct shoal_scan_page page;
    struct shoal_entry entry;

    if (reply->failed || !memmem(reply->result.data, reply->result.size, mark, strlen(mark)) ||
        !shoal_scan_open(reply, &page))
        return false;
    while (shoal_page_next(&page.keys, &entry)) {
        if (shoal_entry_is_unsettled(&entry))
            return true;
    }
    return false;
}

void reply_check_page(struct shoal_reply *reply, const char *node)
{
    const struct shoal_bytes why = shoal_page_incomplete(reply);
    char message[RPC_MESSAGE_SIZE_MAX] = "the owners of a register cannot decide its state now";

    if (why.size > 0)
        (void)snprintf(message, sizeof(message), "%.*s", (int)why.size, (const char *)why.data);
    else if (!page_has_unsettled(reply))
        return;
    shoal_reply_fini(reply);
    reply_fail(reply, "unavailable", REASON_NONE, node, message);
    reply->retry_after_ms = PAGE_RETRY_MS;
}

struct shoal_register shoal_register_of(const struct shoal_reply *reply)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct shoal_register found = {0};
    struct bytes value;

    if (!reply || reply->result.size == 0 ||
        !unpack_part(&unpacked, bytes_of(reply->result.data, reply->result.size)))
        return found;
    found.version = find_note(&unpacked.root, "version", UINT64_MAX);
    found.expires_ms = find_note(&unpacked.root, "expires_ms", UINT64_MAX);
    found.exists = unpack_bytes(unpack_find(&unpacked.root, "value"), &value);
    if (found.exists)
        found.value = shoal_view(value.data, value.size);
    (void)read_sum(&unpacked.root, &found.sum);
    return found;
}

void reply_fail(struct shoal_reply *reply, const char *code, enum rpc_reason reason,
                const char *node, const char *message)
{
    const struct parts parts = {.reason = bytes_of_string(rpc_reason_text(reason))};

    assert(strlen(code) < sizeof(reply->code));
    reply->failed = true;
    memcpy(reply->code, code, strlen(code) + 1);
    (void)take_memory(reply, &parts, bytes_of(NULL, 0), bytes_of_string(message), node);
}

void reply_copy(struct shoal_reply *ret_copy, const struct shoal_reply *reply)
{
    const struct bytes result = bytes_of(reply->result.data, reply->result.size);
    const struct parts parts = {.reason = bytes_of_string(shoal_reason_of(reply))};

    *ret_copy = *reply;
    ret_copy->memory = NULL;
    ret_copy->value_count = ret_copy->explanation_count = 0;
    if (reply->failed)
        (void)take_memory(ret_copy, &parts, result, bytes_of_string(reply->message), reply->node);
    else
        (void)reply_fill(ret_copy, &(struct rpc_response){.result = result}, false, reply->node);
}

bool reply_may_pass(const struct shoal_reply *failure)
{
    static const char *const codes[] = {"unreachable", "unavailable", "incomplete", "timeout",
                                        "unknown",     "overloaded",  "not_ready"};

    for (unsigned i = 0; i < ARRAY_SIZE(codes); i++)
        if (strcmp(failure->code, codes[i]) == 0)
            return !reply_has_reason(failure, REASON_OTHER_CLUSTER);
    return false;
}
