/* SPDX-License-Identifier: Apache-2.0
 *
 * What Redis's commands do to one key. An action is a pure function of the key's state, so it can
 * be applied again after a conflict. commands.c makes actions, and turn.c carries them out. */
#pragma once

#include "proto/base/bytes.h"

enum redis_change {
    CHANGE_NONE,
    CHANGE_SET,
    CHANGE_DELETE,
    CHANGE_EXPIRY,
    CHANGE_APPEND,
    CHANGE_ADD,
    CHANGE_ADD_FLOAT,
    CHANGE_RANGE,  /* writes `value` at the offset `number` */
    CHANGE_SCRIPT, /* whatever the script does; a read-only one has CHANGE_NONE */
};

/* Bits; all that are set must hold. */
enum redis_condition {
    IF_ABSENT = 1 << 0,
    IF_EXISTS = 1 << 1,
    IF_EQUAL = 1 << 2, /* the value is `expected` */
    IF_PERSISTENT = 1 << 3,
    IF_EXPIRING = 1 << 4,
    IF_LATER = 1 << 5, /* the new expiry is later than the old one */
    IF_SOONER = 1 << 6,
};

enum redis_expiry { EXPIRY_KEEP, EXPIRY_NEVER, EXPIRY_AFTER, EXPIRY_AT };

enum redis_answer {
    ANSWER_OK,        /* OK, or null if the condition fails */
    ANSWER_HELD,      /* 1 if the condition holds, else 0 */
    ANSWER_OLD_VALUE, /* or null */
    ANSWER_LENGTH,
    ANSWER_SUM,
    ANSWER_TYPE,
    ANSWER_TTL, /* this and the next are in units of `number` milliseconds */
    ANSWER_EXPIRY,
    ANSWER_RANGE,  /* the bytes from `number` to `last` */
    ANSWER_CLOCK,  /* the cluster's time */
    ANSWER_SCRIPT, /* `value` is its source, and `number` counts its keys; see script/script.h */
};

struct redis_action {
    enum redis_change change;
    enum redis_answer answer;
    enum redis_expiry expiry;
    unsigned conditions;
    int64_t number; /* the amount to add, or the expiry's milliseconds */
    int64_t last;
    struct bytes value, expected;
};

struct redis_state {
    bool exists;
    struct bytes value;  /* a view of a reply, a command or `room` */
    uint64_t expires_ms; /* Unix time; 0: never */
    uint64_t now_ms;
    /* What the actions have done so far. */
    bool changed;
    bool expiry_set;
    bool value_set; /* in another way than by adding `added` */
    bool has_added;
    int64_t added;
    struct buffer room;
};

/* Appends the command's answer. Returns whether the conditions held. */
bool redis_apply(const struct redis_action *action, struct redis_state *state, bool resp3,
                 struct buffer *answer);

/* Copies the value into `room`, unless it is there. */
void redis_keep_value(struct redis_state *state);

/* The one request to a register that does an action, without a read before it. */
enum redis_plan {
    PLAN_READ,
    PLAN_PUT,
    PLAN_PUT_IF_ABSENT,
    PLAN_PUT_IF_EXISTS,
    PLAN_DELETE,
    PLAN_TOUCH,
    PLAN_ADD,    /* of less than REDIS_SMALL_AMOUNT */
    PLAN_MODIFY, /* there is none: read, and write if the version still matches */
    PLAN_WATCH,  /* a read whose version matters, so it shares its turn with no write */
};

#define REDIS_SMALL_AMOUNT (INT64_C(1) << 40)

enum redis_plan redis_plan_of(const struct redis_action *action);
