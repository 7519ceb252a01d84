/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the commands that the gateway refuses although Redis would have carried them out, and logs
 * the first of each command and cause. Many applications hide the errors of their cache, so this
 * may be the only sign that one does not fit. */
#pragma once

#include "proto/base/bytes.h"

/* Why a command was refused. The place that refuses it says so. */
enum redis_cause {
    CAUSE_NONE,
    CAUSE_UNKNOWN_COMMAND,
    CAUSE_SERVER_COMMAND,
    CAUSE_UNKNOWN_SUBCOMMAND,
    CAUSE_IN_SCRIPT,
    CAUSE_SCRIPT_KEYS,
    CAUSE_SCRIPT_LIBRARY,
    CAUSE_NO_SCRIPTS,
    CAUSE_SEVERAL_KEYS,
    CAUSE_WATCHED_KEYS,
    CAUSE_IN_TRANSACTION,
    CAUSE_UNSUPPORTED,
    CAUSE_KEY_SIZE,
    CAUSE_VALUE_SIZE,
    CAUSE_SCRIPT_LIMIT,
    CAUSE_LIMIT,
    CAUSE_GATEWAY_MEMORY,
    REDIS_CAUSES,
};

enum {
    /* Clients can invent names. After this many rows, new commands are counted as "other". */
    REFUSALS_NAMED_MAX = 100,
    REFUSAL_NAME_SIZE = 24,
};

struct redis_refusals {
    unsigned count;
    struct redis_refusal {
        char command[REFUSAL_NAME_SIZE];
        enum redis_cause cause;
        uint64_t count;
    } at[REFUSALS_NAMED_MAX + REDIS_CAUSES];
};

struct redis_command;
struct redis_step;

/* Makes an error the command's answer, and keeps its cause for redis_refusals_note. */
void redis_refuse(struct redis_command *command, enum redis_cause cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Counts the command if it has been refused. */
void redis_refusals_note(const struct redis_command *command);
/* Counts the refusal of a step, but only once, although a conflict makes the step run again. `name`
 * is the command to blame. */
void redis_refusals_note_step(struct redis_step *step, enum redis_cause cause, struct bytes name);
void redis_refusals_metrics(const struct redis_refusals *refusals, struct buffer *text);
