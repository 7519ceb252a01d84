/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the commands that the gateway refuses although Redis would have carried them out, and logs
 * the first of each command and cause. Many applications hide the errors of their cache, so this
 * may be the only sign that one does not fit. */
#pragma once

#include "proto/base/bytes.h"

enum {
    /* Clients can invent names. After this many rows, new commands are counted as "other". */
    REFUSALS_NAMED_MAX = 100,
    REFUSAL_CAUSES_MAX = 16,
    REFUSAL_NAME_SIZE = 24,
};

struct redis_refusals {
    unsigned count;
    struct redis_refusal {
        char command[REFUSAL_NAME_SIZE];
        const struct refusal_cause *cause;
        uint64_t count;
    } at[REFUSALS_NAMED_MAX + REFUSAL_CAUSES_MAX];
};

struct redis_command;

/* Looks for refusals in a finished command. `answer` is what its client gets. */
void redis_refusals_note(const struct redis_command *command, struct bytes answer);
void redis_refusals_metrics(const struct redis_refusals *refusals, struct buffer *text);
