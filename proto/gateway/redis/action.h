/* SPDX-License-Identifier: Apache-2.0
 *
 * What Redis's commands do to one key. An action is a pure function of the key's state, so it can
 * be applied again after a conflict. commands.c makes actions, and turn.c carries them out. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/gateway/redis/refusals.h"

enum redis_change {
    CHANGE_NONE,
    CHANGE_SET,
    CHANGE_DELETE,
    CHANGE_EXPIRY,
    CHANGE_APPEND,
    CHANGE_ADD,
    CHANGE_ADD_FLOAT,
    CHANGE_RANGE,  /* writes `value` at the offset `number` */
    CHANGE_SCRIPT, /* a script that may write; a read-only script has CHANGE_NONE */
};

/* The conditions of an action, as bits. The action changes the key only if all of them hold. */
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
    ANSWER_OLD_VALUE, /* the value before the change, or null */
    ANSWER_LENGTH,
    ANSWER_SUM,
    ANSWER_TYPE,
    ANSWER_TTL,    /* the ttl, in units of `number` milliseconds */
    ANSWER_EXPIRY, /* the Unix time of the expiry, in the same units */
    ANSWER_RANGE,  /* the bytes from `number` to `last` */
    ANSWER_CLOCK,  /* the cluster's time */
    /* The result of a script (script/script.h). `value` is the script's source, and `number` is the
     * count of its keys. */
    ANSWER_SCRIPT,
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
    struct bytes value;  /* points into a reply, a command or `room` */
    uint64_t expires_ms; /* Unix time; 0: never */
    uint64_t now_ms;
    /* What the actions have done so far. */
    bool changed;
    bool expiry_set;
    bool value_set; /* the value has changed in another way than by adding `added` */
    bool has_added;
    int64_t added;
    struct buffer room;
    enum redis_cause cause; /* why the last action was refused, or CAUSE_NONE */
};

/* Applies an action to the key's state, and appends the command's answer to `answer`. Returns
 * whether the action's conditions held. */
bool redis_apply(const struct redis_action *action, struct redis_state *state, bool resp3,
                 struct buffer *answer);

/* Copies the value into `room`, unless it is there. */
void redis_keep_value(struct redis_state *state);

/* How an action is carried out on the key's register. Most plans need a single request, without a
 * read before it. */
enum redis_plan {
    PLAN_READ,
    PLAN_PUT,
    PLAN_PUT_IF_ABSENT,
    PLAN_PUT_IF_EXISTS,
    PLAN_DELETE,
    PLAN_TOUCH,
    PLAN_ADD,    /* only for amounts below REDIS_SMALL_AMOUNT */
    PLAN_MODIFY, /* reads the register, and writes it if its version is still the same */
    PLAN_WATCH,  /* the read of WATCH; it needs the exact version, so no write shares its turn */
};

constexpr int64_t REDIS_SMALL_AMOUNT = INT64_C(1) << 40;

enum redis_plan redis_plan_of(const struct redis_action *action);
