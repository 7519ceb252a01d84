/* SPDX-License-Identifier: Apache-2.0 */
#include "node/cutting/payloads.h"

enum { MORE = 1 << 0, LACKS_REGISTERS = 1 << 1, IS_BUSY = 1 << 2 };

static void append_address(struct buffer *buffer, const struct loop_mark *mark)
{
    buffer_append_u64(buffer, mark->member);
    buffer_append_u8(buffer, (uint8_t)mark->loop);
    buffer_append_u8(buffer, (uint8_t)mark->loops);
}

static void read_address(struct reader *reader, struct loop_mark *mark)
{
    mark->member = reader_u64(reader);
    mark->loop = reader_u8(reader);
    mark->loops = reader_u8(reader);
}

void loop_mark_append(struct buffer *cursor, const struct loop_mark *mark)
{
    append_address(cursor, mark);
    buffer_append_u64(cursor, mark->mark);
    buffer_append_u64(cursor, mark->goal);
}

bool loop_mark_next(struct reader *cursor, struct loop_mark *ret_mark)
{
    read_address(cursor, ret_mark);
    ret_mark->mark = reader_u64(cursor);
    ret_mark->goal = reader_u64(cursor);
    return !cursor->failed;
}

void cut_question_encode(const struct cut_question *question, struct buffer *buffer)
{
    append_address(buffer, &question->to);
    buffer_append_u64(buffer, question->cut.id);
    buffer_append_u64(buffer, question->to.mark);
    buffer_append_u16(buffer, 0);
    buffer_append_u8(buffer, (uint8_t)question->cut.kind);
    buffer_append_u32(buffer, question->cut.pause_ms);
    buffer_append_u32(buffer, question->size_max);
    buffer_append_u8(buffer, (uint8_t)question->order);
    buffer_append_u64(buffer, question->to.goal);
    buffer_append_u32(buffer, (uint32_t)question->cut.choice.size);
    buffer_append(buffer, question->cut.choice.data, question->cut.choice.size);
    buffer_append(buffer, question->names.data, question->names.size);
}

bool cut_question_decode(struct bytes bytes, struct cut_question *ret_question)
{
    struct reader reader = {.rest = bytes};

    *ret_question = (struct cut_question){.order = ORDER_ASK};
    read_address(&reader, &ret_question->to);
    ret_question->cut.id = reader_u64(&reader);
    ret_question->to.mark = reader_u64(&reader);
    (void)reader_u16(&reader);
    ret_question->cut.kind = reader_u8(&reader);
    ret_question->cut.pause_ms = reader_u32(&reader);
    ret_question->size_max = reader_u32(&reader);
    if (reader.rest.size > 0 && reader.rest.data[0] >= ORDER_ASK) {
        ret_question->order = reader_u8(&reader);
        ret_question->to.goal = reader_u64(&reader);
        ret_question->cut.choice = reader_bytes(&reader, reader_u32(&reader));
        ret_question->names = reader.rest;
    }
    return !reader.failed && ret_question->order <= ORDER_END && ret_question->cut.kind < CUT_KINDS;
}

void cut_reply_encode(const struct cut_reply *reply, struct buffer *buffer)
{
    buffer_append_u64(buffer, reply->id);
    buffer_append_u64(buffer, reply->mark);
    buffer_append_u64(buffer, reply->changed);
    buffer_append_u8(buffer, (reply->more ? MORE : 0) |
                                 (reply->lacks_registers ? LACKS_REGISTERS : 0) |
                                 (reply->is_busy ? IS_BUSY : 0));
    buffer_append_u8(buffer, reply->used);
    buffer_append_u32(buffer, reply->rest_ms);
    if (reply->id == 0)
        return;
    buffer_append_u64(buffer, reply->goal);
    buffer_append(buffer, reply->list.data, reply->list.size);
}

bool cut_reply_decode(struct bytes bytes, struct cut_reply *ret_reply)
{
    struct reader reader = {.rest = bytes};
    unsigned flags;

    *ret_reply = (struct cut_reply){.id = reader_u64(&reader)};
    ret_reply->mark = reader_u64(&reader);
    ret_reply->changed = reader_u64(&reader);
    flags = reader_u8(&reader);
    ret_reply->more = flags & MORE;
    ret_reply->lacks_registers = flags & LACKS_REGISTERS;
    ret_reply->is_busy = flags & IS_BUSY;
    ret_reply->used = reader_u8(&reader) != 0;
    ret_reply->rest_ms = reader_u32(&reader);
    if (ret_reply->id != 0) {
        ret_reply->goal = reader_u64(&reader);
        ret_reply->list = reader.rest;
    }
    return !reader.failed;
}
