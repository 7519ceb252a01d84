/* SPDX-License-Identifier: Apache-2.0
 *
 * A *roll* lists all loops of all members, with what each has replied to one question. From that it
 * tells the state of the cut. It sends nothing itself. */
#pragma once

#include "node/cutting/payloads.h"
#include "ring/layout.h"

/* Each standing includes those before it. */
enum standing {
    STANDING_VOID,     /* the loop has no part in this cut, and never counts again */
    STANDING_SILENT,   /* it may still have one */
    STANDING_ANSWERED, /* it has one */
    STANDING_FINISHED, /* and it has reached its goal */
};

struct roll_loop {
    struct loop_mark mark;
    enum standing standing;
    struct call *call; /* poll.c's question, while it is under way */
};

struct roll {
    /* The owners that reads ask, and the epoch in which the owners last changed. Every write in
     * that epoch and its neighbours needs a quorum of these owners. */
    const struct layout *layout;
    uint64_t changed;
    uint64_t id; /* of the cut */
    struct roll_loop *loops;
    unsigned count;
    unsigned *firsts; /* for each member, the index of its first loop */
};

/* The caller has set `layout` and `changed`, and zeroed the rest. `loop_counts` has an element for
 * each member. All loops begin as void. */
void roll_init(struct roll *roll, const unsigned *loop_counts);
/* Takes the id. Gives the loops their marks, unless the owners have changed since the cut. */
void roll_take_cursor(struct roll *roll, struct bytes cursor);
/* Returns whether the reply continues the cut. Only then does its list count. */
bool roll_take_reply(struct roll *roll, unsigned index, const struct cut_reply *reply);
/* Whether the loops with at least this standing have a quorum of every partition's registers. */
bool roll_has_quorum(const struct roll *roll, enum standing least);
enum cut_state roll_state(const struct roll *roll);
/* Returns the lowest number such that any so many owners of a register include a quorum. */
unsigned roll_enough(const struct roll *roll);
/* The goals are left out once they are reached, so that the next CUT_FINISH sets new ones. */
void roll_append_cursor(const struct roll *roll, struct buffer *cursor);
void roll_fini(struct roll *roll);
