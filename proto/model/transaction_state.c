/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/transaction_state.h"

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

static struct bytes read_sized(struct reader *reader)
{
    return reader_bytes(reader, reader_u32(reader));
}

void intent_encode(const struct intent *intent, struct buffer *buffer)
{
    buffer_append(buffer, intent->attempt.bytes, REQUEST_ID_SIZE);
    buffer_append_u64(buffer, intent->age);
    buffer_append_u64(buffer, intent->due_ms);
    buffer_append_u64(buffer, intent->version);
    buffer_append_u64(buffer, intent->expires_ms);
    buffer_append_u8(buffer, (uint8_t)intent->action);
    buffer_append_u8(buffer, (uint8_t)intent->region);
    append_sized(buffer, intent->home);
    buffer_append(buffer, intent->value.data, intent->value.size);
}

bool intent_decode(struct bytes bytes, struct intent *ret_intent)
{
    struct reader reader = {.rest = bytes};

    ret_intent->attempt = request_id_read(&reader);
    ret_intent->age = reader_u64(&reader);
    ret_intent->due_ms = reader_u64(&reader);
    ret_intent->version = reader_u64(&reader);
    ret_intent->expires_ms = reader_u64(&reader);
    ret_intent->action = reader_u8(&reader);
    ret_intent->region = reader_u8(&reader);
    ret_intent->home = read_sized(&reader);
    ret_intent->value = reader.rest;
    return !reader.failed;
}

bool intent_allows_gets(const struct register_state *state)
{
    struct intent intent;

    return !intent_decode(state->intent, &intent) ||
           (!register_action_writes(intent.action) && state->has_value == (intent.version != 0));
}

bool register_view_pending(const struct register_view *stored, struct register_view *ret_pending)
{
    struct intent intent;

    if (stored->intent.size == 0 || !intent_decode(stored->intent, &intent) ||
        !register_action_writes(intent.action))
        return false;
    *ret_pending = (struct register_view){.has_value = intent.action == REGISTER_PUT,
                                          .version = intent.version,
                                          .expires_ms = intent.expires_ms,
                                          .value = intent.value};
    return true;
}

bool register_has_pending_change(const struct register_record *record)
{
    struct register_view stored, pending;

    return register_has_intent(record) && register_view_of(record->state, &stored) &&
           register_view_pending(&stored, &pending);
}

void decision_append(struct buffer *decisions, const struct decision *decision)
{
    buffer_append(decisions, decision->attempt.bytes, REQUEST_ID_SIZE);
    buffer_append_u64(decisions, decision->due_ms);
    buffer_append_u64(decisions, decision->version);
    append_sized(decisions, decision->guests);
}

bool decision_next(struct reader *decisions, struct decision *ret_decision)
{
    ret_decision->attempt = request_id_read(decisions);
    ret_decision->due_ms = reader_u64(decisions);
    ret_decision->version = reader_u64(decisions);
    ret_decision->guests = read_sized(decisions);
    return !decisions->failed;
}

void guest_append(struct buffer *guests, struct bytes name, uint64_t version)
{
    append_sized(guests, name);
    buffer_append_u64(guests, version);
}

bool guest_next(struct reader *guests, struct bytes *ret_name, uint64_t *ret_version)
{
    *ret_name = read_sized(guests);
    *ret_version = reader_u64(guests);
    return !guests->failed;
}

uint64_t transaction_due_ms(struct bytes intent, struct bytes decisions)
{
    struct decision oldest;
    struct intent held;
    uint64_t due_ms = intent_decode(intent, &held) ? held.due_ms : UINT64_MAX;

    if (decision_next(&(struct reader){.rest = decisions}, &oldest))
        due_ms = MIN(due_ms, oldest.due_ms);
    return due_ms;
}
