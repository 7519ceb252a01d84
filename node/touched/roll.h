/* SPDX-License-Identifier: Apache-2.0
 *
 * A *roll* lists all loops of all members, with what each has answered in one poll. From that it
 * tells the state of the watch. It sends nothing itself. */
#pragma once

#include "node/touched/payloads.h"
#include "ring/layout.h"

/* Each standing includes those before it. */
enum standing {
    STANDING_VOID,     /* the loop has no list for this watch, and never counts again */
    STANDING_SILENT,   /* it may still have one */
    STANDING_ANSWERED, /* it has one */
    STANDING_QUIET,    /* and that has nothing new */
};

struct roll_loop {
    struct touch_mark mark;
    enum standing standing;
    struct call *call; /* poll.c's question, while it is under way */
};

struct roll {
    /* The owners before and after the present move, and the epoch in which they last changed. */
    const struct layout *from, *to;
    uint64_t changed;
    struct roll_loop *loops;
    unsigned count;
    unsigned *firsts; /* for each member, the index of its first loop */
};

/* The caller has set the members up to `changed`, and zeroed the rest. `loop_counts` has an element
 * for each member. All loops begin as void. */
void roll_init(struct roll *roll, const unsigned *loop_counts);
/* Gives the loops their marks, unless the owners have changed since the cursor was made. */
void roll_take_cursor(struct roll *roll, struct bytes cursor);
/* Returns whether the answer continues the watch. Only then do its registers count. */
bool roll_take_answer(struct roll *roll, unsigned index, const struct touch_answer *answer);
/* Whether the loops with at least this standing have a quorum of every partition's registers. */
bool roll_has_quorum(const struct roll *roll, enum standing least);
enum touched_state roll_state(const struct roll *roll);
void roll_append_cursor(const struct roll *roll, struct buffer *cursor);
void roll_fini(struct roll *roll);
