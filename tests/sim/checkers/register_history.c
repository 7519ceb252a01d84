/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/register_history.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { TEXT_SIZE = 24, PRINTED_BEFORE = 40, PRINTED_AFTER = 15 };

static const char document_start[] = "{\"v\":";
static bool uses_documents;

unsigned history_add(struct history *history, const struct history_op *op)
{
    if (history->count == history->capacity) {
        history->capacity = MAX(64U, history->capacity * 2);
        history->ops = mem_resize(history->ops, history->capacity, sizeof(*history->ops));
    }
    history->ops[history->count] = *op;
    return history->count++;
}

void history_fini(struct history *history)
{
    mem_free(history->ops);
    *history = (struct history){0};
}

void history_use_documents(bool documents)
{
    uses_documents = documents;
}

void history_value_encode(struct history_value value, struct buffer *buffer)
{
    const char *const start = uses_documents ? document_start : "v";
    char text[sizeof(document_start) + TEXT_SIZE];
    const int size =
        snprintf(text, sizeof(text), "%s%" PRId64, value.is_text ? start : "", value.number);

    buffer_append(buffer, text, (size_t)size);
    if (value.is_text && uses_documents)
        document_finish(history_document(value), buffer);
}

static bool decode_document(struct bytes bytes, struct history_value *ret_value)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    buffer_append(&text, bytes.data, bytes.size);
    buffer_append_u8(&text, 0);
    ret_value->is_text = true;
    ret_value->number = strtoll((const char *)text.data + strlen(document_start), NULL, 10);
    buffer_clear(&text);
    history_value_encode(*ret_value, &text);
    return bytes_equal(bytes, buffer_bytes(&text));
}

bool history_value_decode(struct bytes bytes, struct history_value *ret_value)
{
    char text[TEXT_SIZE] = "", *end;

    if (uses_documents && bytes.size >= sizeof(document_start) && bytes.data[0] == '{')
        return decode_document(bytes, ret_value);
    if (bytes.size == 0 || bytes.size >= sizeof(text))
        return false;
    memcpy(text, bytes.data, bytes.size);
    errno = 0;
    ret_value->is_text = text[0] == 'v';
    ret_value->number = strtoll(text + ret_value->is_text, &end, 10);
    return errno == 0 && end == text + bytes.size;
}

static void print_request(const struct history_op *op)
{
    static const char *const methods[] = {"get", "put", "delete", "touch", "add"};
    static const char *const conditions[] = {"", " if_absent", " if_exists", " if_match"};

    if (op->transaction > 0)
        printf(" in transaction %u", op->transaction);
    printf(" %s", op->method == HISTORY_CHECK ? "check" : methods[op->method - RPC_REGISTER_GET]);
    if (op->method == RPC_REGISTER_PUT)
        printf(" %s%" PRId64, op->value.is_text ? "v" : "", op->value.number);
    if (op->method == RPC_REGISTER_ADD)
        printf(" %" PRId64, op->amount);
    if (op->min != INT64_MIN || op->max != INT64_MAX)
        printf(" within %" PRId64 "..%" PRId64, op->min, op->max);
    printf("%s", conditions[op->condition]);
    if (op->condition == HISTORY_IF_MATCH)
        printf(" %" PRIu64, op->match);
    if (op->ttl_ms > 0)
        printf(" ttl_ms %" PRIu64, op->ttl_ms);
    if (op->after_version > 0)
        printf(" after_version %" PRIu64, op->after_version);
    if (op->method != RPC_REGISTER_GET && !op->has_id)
        printf(" without an id");
}

static void print_op(const struct history_op *op)
{
    static const char *const outcomes[] = {"unknown", "done",    "conflict",
                                           "no sum",  "refused", "held"};

    printf("  %11.6f caller %u", (double)op->begin_us / 1e6, op->caller);
    print_request(op);
    printf(" -> %s", outcomes[op->outcome]);
    if (op->outcome == HISTORY_UNKNOWN || op->outcome == HISTORY_REFUSED)
        printf(" (%s)", op->error == RPC_OK ? "no answer" : rpc_error_text(op->error));
    printf(" version %" PRIu64, op->version);
    if (op->version > 0 && op->outcome != HISTORY_CONFLICT &&
        (op->method == RPC_REGISTER_GET || history_shows_sum(op)))
        printf(" value %s%" PRId64, op->value.is_text ? "v" : "", op->value.number);
    if (op->end_us != HISTORY_NEVER)
        printf(" at %.6f", (double)op->end_us / 1e6);
    if (op->attempts > 1)
        printf(" after %u attempts", op->attempts);
    printf("\n");
}

void history_print(const struct history *history, uint64_t around_us)
{
    unsigned at = 0;

    while (at < history->count && history->ops[at].begin_us < around_us)
        at++;
    for (unsigned i = 0; i < MIN(history->count, at + PRINTED_AFTER); i++) {
        const struct history_op *op = &history->ops[i];

        if (i + PRINTED_BEFORE >= at || op->end_us >= around_us)
            print_op(op);
    }
}
