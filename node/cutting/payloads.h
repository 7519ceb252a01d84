/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes with which loops make a cut. Questions and replies go between loops, and the client
 * keeps the cursor.
 *
 *     address    member u64 | loop u8 | loops u8
 *     cursor     the cut's id u64 | the epoch in which the owners last changed u64
 *                | for each loop that has the cut: address | mark u64 | goal u64
 *     question   address | id u64 | mark u64 | 0 u16 | kind u8 | pause_ms u32 | size_max u32
 *                | order u8 | goal u64 | u32 size, choice | names
 *     reply      id u64 | mark u64 | changed u64 | flags u8 | used u8 | rest_ms u32
 *                | unless the id is 0: goal u64 | homes or former states
 *
 * A node of 0.15 asks and answers with only the first line of each, and a question's choice. Either
 * release takes the other's question for ORDER_ASK, and replies with the id 0. */
#pragma once

#include "node/replica/cuts/cuts.h"
#include "proto/wire/cut.h"

constexpr uint64_t NO_GOAL = UINT64_MAX;

enum { HOMES_BYTES_MAX = 4 << 20 };

/* A choice begins with a byte below these. */
enum order {
    ORDER_ASK = 2,
    ORDER_PAUSE,       /* the reply has the homes of the loop's pending intents */
    ORDER_PAUSE_HOMES, /* the pause covers the named registers too */
    ORDER_CUT,         /* the names are the homes */
    ORDER_FETCH,
    ORDER_FINISH, /* without a goal, the loop reports the names, and sets the goal behind them */
    ORDER_END,
};

/* How far a backup has fetched the reports of one loop (node/replica/cuts/reports.h). */
struct loop_mark {
    uint64_t member;
    unsigned loop, loops; /* which of the member's loops it is, and how many that has */
    uint64_t mark;
    uint64_t goal; /* the mark at which CUT_FINISH has all that it needs from this loop */
};

struct cut_question {
    struct loop_mark to;
    enum order order;
    struct cut_order cut;
    uint32_t size_max;
    struct bytes names;
};

struct cut_reply {
    uint64_t id; /* 0: the loop has no part in the cut */
    uint64_t mark, goal;
    uint64_t changed;     /* the epoch in which the owners last changed, as this loop knows it */
    bool more;            /* it has further reports */
    bool lacks_registers; /* it has none in the chosen buckets */
    bool is_busy;         /* it could take part, but has not paused, or not for long enough */
    bool used;            /* its store has had a transaction */
    uint32_t rest_ms;
    struct bytes list;
};

void loop_mark_append(struct buffer *cursor, const struct loop_mark *mark);
/* Returns false at the end, or if the mark is cut short. */
MUST_CHECK bool loop_mark_next(struct reader *cursor, struct loop_mark *ret_mark);
void cut_question_encode(const struct cut_question *question, struct buffer *buffer);
MUST_CHECK bool cut_question_decode(struct bytes bytes, struct cut_question *ret_question);
void cut_reply_encode(const struct cut_reply *reply, struct buffer *buffer);
MUST_CHECK bool cut_reply_decode(struct bytes bytes, struct cut_reply *ret_reply);
