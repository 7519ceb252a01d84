/* SPDX-License-Identifier: Apache-2.0 */
#include "node/touched/payloads.h"

#include "proto/model/transaction_state.h"

void touch_mark_append(struct buffer *buffer, const struct touch_mark *mark)
{
    buffer_append_u64(buffer, mark->member);
    buffer_append_u8(buffer, (uint8_t)mark->loop);
    buffer_append_u8(buffer, (uint8_t)mark->loops);
    buffer_append_u64(buffer, mark->run);
    buffer_append_u64(buffer, mark->place);
}

bool touch_mark_next(struct reader *reader, struct touch_mark *ret_mark)
{
    ret_mark->member = reader_u64(reader);
    ret_mark->loop = reader_u8(reader);
    ret_mark->loops = reader_u8(reader);
    ret_mark->run = reader_u64(reader);
    ret_mark->place = reader_u64(reader);
    return !reader->failed;
}

void touch_question_encode(const struct touch_question *question, struct buffer *buffer)
{
    touch_mark_append(buffer, &question->mark);
    buffer_append_u8(buffer, question->begins);
    buffer_append_u8(buffer, (uint8_t)question->hold);
    buffer_append_u8(buffer, (uint8_t)question->holder);
    buffer_append_u32(buffer, question->hold_ms);
    buffer_append_u32(buffer, question->size_max);
    buffer_append(buffer, question->choice.data, question->choice.size);
}

bool touch_question_decode(struct bytes bytes, struct touch_question *ret_question)
{
    struct reader reader = {.rest = bytes};

    if (!touch_mark_next(&reader, &ret_question->mark))
        return false;
    ret_question->begins = reader_u8(&reader) != 0;
    ret_question->hold = reader_u8(&reader);
    ret_question->holder = reader_u8(&reader);
    ret_question->hold_ms = reader_u32(&reader);
    ret_question->size_max = reader_u32(&reader);
    ret_question->choice = reader.rest;
    return !reader.failed && ret_question->hold <= TOUCHED_RELEASE &&
           ret_question->holder < HOLDERS;
}

void touch_answer_encode(const struct touch_answer *answer, struct buffer *buffer)
{
    buffer_append_u64(buffer, answer->run);
    buffer_append_u64(buffer, answer->place);
    buffer_append_u64(buffer, answer->changed);
    buffer_append_u8(buffer, answer->more);
    buffer_append_u8(buffer, answer->used);
    buffer_append_u32(buffer, answer->rest_ms);
    buffer_append(buffer, answer->guests.data, answer->guests.size);
}

bool touch_answer_decode(struct bytes bytes, struct touch_answer *ret_answer)
{
    struct reader reader = {.rest = bytes};
    struct bytes name;
    uint64_t version;

    ret_answer->run = reader_u64(&reader);
    ret_answer->place = reader_u64(&reader);
    ret_answer->changed = reader_u64(&reader);
    ret_answer->more = reader_u8(&reader) != 0;
    ret_answer->used = reader_u8(&reader) != 0;
    ret_answer->rest_ms = reader_u32(&reader);
    ret_answer->guests = reader.rest;
    while (reader.rest.size > 0 && guest_next(&reader, &name, &version))
        continue;
    return !reader.failed;
}
