/* SPDX-License-Identifier: Apache-2.0
 *
 * Lua scripts on one key (manual/use/redis.md). A script is one more kind of action: turn.c runs it
 * on the state that it has read, and runs it again if the conditional write meets a conflict.
 *
 *     commands.c   EVAL, EVALSHA and SCRIPT, and the cache of sources
 *     run.c        runs one script within its limits, and paces connections with slow scripts
 *     api.c        the table `redis`, whose `call` applies a command to the script's key
 *     values.c     converts between Lua's values and RESP
 *     sandbox.c    the global variables that a script sees
 *     heap.c       Lua's memory
 *
 * Scripts come from clients, so two mechanisms contain them. All of Lua lives in one block of
 * memory, which is reset to a snapshot before each run. So a script can neither grow beyond that
 * block nor leave anything behind. And the driver's watchdog (io/watchdog.c) abandons a run at any
 * instruction when its time is over, even inside Lua's pattern matcher. That is safe because the
 * next reset repairs the block. Code that changes anything else must be shielded from the watchdog,
 * and must call no function of Lua that can raise an error while it is. */
#pragma once

#include "proto/gateway/redis/session.h"

enum {
    /* This is also a guard. Lua 5.1's lexer counts the "=" of a long bracket in an int, and reads
     * out of bounds if a huge source makes that overflow (CVE-2025-46819). */
    SCRIPT_SOURCE_SIZE_MAX = 64 << 10,
    SCRIPT_HEAP_SIZE = 8 << 20,
    /* The limit on a script's answer, on a command's answer, and on the key's value. */
    SCRIPT_VALUE_SIZE_MAX = 4 << 20,
    SCRIPT_TIME_US = 30 * 1000, /* processor time; the scripts of a transaction share it */
};

/* commands.c */
void redis_eval(struct redis_command *command);
void redis_evalsha(struct redis_command *command);
void redis_script(struct redis_command *command);

/* run.c. script_apply works like redis_apply for a script, and writes to the step's answer. It
 * returns whether the script has changed the key. `spent_us` is the time that the scripts of its
 * transaction have used so far, and is increased. */
bool script_apply(struct redis_step *step, struct redis_state *state, uint64_t *spent_us);
/* Whether this round of the event loop has no time left for a script of the session. */
bool script_round_is_full(const struct redis_session *session);
/* Whether the session's next script must be postponed, so that other clients get their turn. */
bool script_must_wait(const struct redis_session *session);
/* Whether the session is still in its forced pause after a slow script. If so, this also schedules
 * a later turn for its connection. */
bool script_rests(struct redis_session *session);
