/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of `touched`. Questions and answers go between loops, and the client keeps the cursor.
 *
 *     mark       member u64 | loop u8 | loops u8 | run u64 | place u64
 *     cursor     the epoch in which the owners last changed u64 | marks
 *     question   mark | begins u8 | hold u8 | holder u8 | hold_ms u32 | size_max u32 | choice
 *     answer     run u64 | place u64 | changed u64 | more u8 | used u8 | rest_ms u32 | guests */
#pragma once

#include "node/requests/transactions/holds.h"
#include "proto/wire/touched.h"

/* How far a watch has read the list of one loop (node/replica/touches/touches.h). */
struct touch_mark {
    uint64_t member;
    unsigned loop, loops; /* which of the member's loops it is, and how many that has */
    uint64_t run;         /* the list belongs to this start of the loop; 0: there is no list */
    uint64_t place;
};

struct touch_question {
    struct touch_mark mark;
    bool begins; /* it begins a watch, so the mark has no run yet */
    enum touched_hold hold;
    enum holder holder;
    uint32_t hold_ms, size_max;
    struct bytes choice;
};

struct touch_answer {
    uint64_t run, place; /* the new mark; the run is 0 if the watch has missed touches */
    uint64_t changed;    /* the epoch in which the owners last changed, as this loop knows it */
    bool more;           /* the list goes on */
    bool used;           /* the loop's store has had a transaction */
    uint32_t rest_ms;
    struct bytes guests; /* the touched registers, as in proto/model/transaction_state.h */
};

void touch_mark_append(struct buffer *buffer, const struct touch_mark *mark);
/* Returns false at the end, or if the mark is cut short. */
MUST_CHECK bool touch_mark_next(struct reader *reader, struct touch_mark *ret_mark);
void touch_question_encode(const struct touch_question *question, struct buffer *buffer);
MUST_CHECK bool touch_question_decode(struct bytes bytes, struct touch_question *ret_question);
void touch_answer_encode(const struct touch_answer *answer, struct buffer *buffer);
MUST_CHECK bool touch_answer_decode(struct bytes bytes, struct touch_answer *ret_answer);
