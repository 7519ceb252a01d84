/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs one script in a fresh sandbox, and keeps slow scripts from holding up other clients.
 *
 * The gateway has one thread, so everyone waits while a script runs. The watchdog bounds one run.
 * Two rules bound many runs: in one round of the event loop, no script begins after ROUND_US have
 * been spent on scripts; and after a slow script, its connection rests for a multiple of that time.
 * A turn that finds the round full waits in line (../turn.c). Within a turn, a script that may not
 * begin is postponed like a step that finds no memory (../session_memory.c).
 */
#include "proto/base/memory.h"
#include "proto/gateway/redis/script/private.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    ROUND_US = 45 * 1000,
    SLOW_US = 5 * 1000, /* the script of a lock or a limiter takes a few microseconds */
    REST_FACTOR = 3,
    /* For this long after a forced pause, a connection's scripts get less time in each round. */
    SUSPECT_US = 1000 * 1000,
};

/* --- the sandbox --- */

static void *allocate(void *context, void *block, size_t size, size_t new_size)
{
    struct redis_scripts *scripts = context;
    void *moved = script_heap_resize(scripts->heap, block, size, new_size);

    if (!moved && new_size > 0) {
        script_refuse(scripts->run, CAUSE_SCRIPT_LIMIT,
                      "LIMIT a script may use at most %d MiB of memory", SCRIPT_HEAP_SIZE >> 20);
    }
    return moved;
}

struct redis_scripts *scripts_of(struct gateway *gateway)
{
    struct redis_scripts *scripts = gateway->scripts;
    struct bytes used;

    if (scripts)
        return scripts;
    scripts = gateway->scripts = mem_alloc(sizeof(*scripts));
    for (unsigned i = 0; i < SCRIPT_CACHES; i++)
        TAILQ_INIT(&scripts->caches[i].scripts);
    scripts->heap = script_heap_new(SCRIPT_HEAP_SIZE);
    scripts->lua = lua_newstate(allocate, scripts);
    script_open_sandbox(scripts->lua);
    used = script_heap_used(scripts->heap);
    buffer_append(&scripts->snapshot, used.data, used.size);
    return scripts;
}

void redis_scripts_free(struct gateway *gateway)
{
    if (!gateway->scripts)
        return;
    script_cache_free(gateway->scripts);
    buffer_fini(&gateway->scripts->snapshot);
    mem_free(gateway->scripts->heap);
    mem_free(TAKE(gateway->scripts));
}

struct script_run *script_run_of(lua_State *lua)
{
    void *scripts;

    (void)lua_getallocf(lua, &scripts);
    return ((struct redis_scripts *)scripts)->run;
}

void script_shield(const struct script_run *run, bool on)
{
    run->session->connection->gateway->driver->shield(on);
}

void script_refuse(struct script_run *run, enum redis_cause cause, const char *format, ...)
{
    va_list arguments;

    if (run->refusal[0])
        return;
    run->cause = cause;
    va_start(arguments, format);
    (void)vsnprintf(run->refusal, sizeof(run->refusal), format, arguments);
    va_end(arguments);
}

int script_raise(lua_State *lua, const char *text)
{
    script_push_wrapped(lua, "err", bytes_of_string(text));
    return lua_error(lua);
}

/* --- a run; the watchdog may abandon this part at any point --- */

static void set_array(lua_State *lua, const char *name, const struct bytes *items, int count)
{
    lua_pushstring(lua, name);
    lua_createtable(lua, count, 0);
    for (int i = 0; i < count; i++) {
        script_push_bytes(lua, items[i]);
        lua_rawseti(lua, -2, i + 1);
    }
    lua_rawset(lua, LUA_GLOBALSINDEX);
}

/* This is the error handler of lua_pcall. It records the script's line while the stack still shows
 * where the error was raised. */
static int note_line(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    lua_Debug frame;

    for (int level = 1; level <= 2 && run->line <= 0; level++) {
        if (lua_getstack(lua, level, &frame) && lua_getinfo(lua, "l", &frame))
            run->line = frame.currentline;
    }
    return 1;
}

/* Replaces what a script has raised with the error that its client gets. */
static void describe_error(lua_State *lua, int line)
{
    const bool has_code = lua_istable(lua, -1);
    const char *text;

    if (has_code) {
        lua_pushstring(lua, "err");
        lua_rawget(lua, -2);
    }
    if (lua_isstring(lua, -1))
        text = lua_pushfstring(lua, "%s%s", has_code ? "" : "ERR ", lua_tostring(lua, -1));
    else
        text = lua_isnil(lua, -1) && !has_code ? "ERR nil" : "ERR unknown error";
    (void)lua_pushfstring(lua, "%s script: on %s:%d.", text, SCRIPT_CHUNK_NAME, line);
    script_push_wrapped(lua, "err", script_bytes_at(lua, -1));
}

static void execute(lua_State *lua, const struct script_run *run)
{
    const struct redis_command *command = run->step->command;
    const int key_count = (int)run->step->action.number;

    set_array(lua, "KEYS", command->arguments + 3, key_count);
    set_array(lua, "ARGV", command->arguments + 3 + key_count, (int)command->count - 3 - key_count);
    lua_pushcfunction(lua, note_line);
    lua_insert(lua, -2);
    if (lua_pcall(lua, 0, 1, -2) != 0)
        describe_error(lua, run->line);
    script_write_result(lua);
}

static int compile_and_execute(lua_State *lua)
{
    const struct script_run *run = script_run_of(lua);
    const struct bytes source = run->source;

    /* Lua trusts bytecode, which could therefore read and write all of the gateway's memory. */
    if (source.size > 0 && source.data[0] == LUA_SIGNATURE[0]) {
        lua_pushstring(lua, "bytecode is not accepted");
    } else if (!luaL_loadbuffer(lua, (const char *)source.data, source.size, SCRIPT_CHUNK_NAME)) {
        if (run->step)
            execute(lua, run);
        return 0;
    }
    (void)lua_pushfstring(lua, "ERR Error compiling script (new function): %s",
                          lua_tostring(lua, -1));
    script_push_wrapped(lua, "err", script_bytes_at(lua, -1));
    script_write_result(lua);
    return 0;
}

static void work(void *context)
{
    struct script_run *run = context;

    if (lua_cpcall(run->scripts->lua, compile_and_execute, NULL) != 0)
        script_refuse(run, CAUSE_SCRIPT_LIMIT, "LIMIT the script has exhausted Lua's stack");
}

/* --- limits and pace --- */

static void note_time(struct redis_scripts *scripts, struct redis_session *session, uint64_t us)
{
    const uint64_t now_us = session->connection->gateway->now_us;

    scripts->round_spent_us = us + (scripts->round_us == now_us ? scripts->round_spent_us : 0);
    scripts->round_us = now_us;
    if (us >= SLOW_US)
        session->rests_until_us = MAX(session->rests_until_us, now_us) + (1 + REST_FACTOR) * us;
}

bool script_round_is_full(const struct redis_session *session)
{
    const struct gateway *gateway = session->connection->gateway;
    const struct redis_scripts *scripts = gateway->scripts;
    const bool is_suspect =
        session->rests_until_us > 0 && gateway->now_us < session->rests_until_us + SUSPECT_US;

    return scripts->round_us == gateway->now_us &&
           scripts->round_spent_us >= (is_suspect ? SLOW_US : ROUND_US);
}

bool script_must_wait(const struct redis_session *session)
{
    return session->connection->gateway->now_us < session->rests_until_us ||
           script_round_is_full(session);
}

static void end_pause(struct gateway_call *call, struct shoal_reply *)
{
    call->connection = NULL;
}

bool script_rests(struct redis_session *session)
{
    if (session->connection->gateway->now_us >= session->rests_until_us)
        return false;
    if (!session->rest.connection) {
        session->rest = (struct gateway_call){.connection = session->connection, .done = end_pause};
        gateway_pause(&session->rest);
    }
    return true;
}

/* Runs a script for at most `limit_us`, and returns the time that it took. The caller frees the
 * run's answer and draft. */
static uint64_t run_within(struct script_run *run, uint64_t limit_us)
{
    struct gateway *gateway = run->session->connection->gateway;
    struct redis_scripts *scripts = run->scripts = scripts_of(gateway);
    uint64_t used_us = 0;

    scripts->run = run;
    if (limit_us > 0) {
        /* This also undoes changes to the metatable of strings, through which one client's code
         * could run in another's script, with that client's rights (CVE-2025-46818). */
        memcpy(scripts->heap, scripts->snapshot.data, scripts->snapshot.size);
        used_us = gateway->driver->run_limited(work, run, limit_us);
    }
    if (used_us >= limit_us) {
        script_refuse(run, CAUSE_SCRIPT_LIMIT,
                      "LIMIT a script or a transaction may compute for at most %d ms",
                      SCRIPT_TIME_US / 1000);
    }
    scripts->run = NULL;
    buffer_fini(&run->reply);
    if (run->refusal[0]) {
        buffer_fini(&run->answer);
        resp_error(&run->answer, "%s; it has changed nothing", run->refusal);
    }
    note_time(scripts, run->session, used_us);
    return used_us;
}

bool script_compiles(struct redis_command *command, struct bytes source)
{
    struct script_run run = {.session = command->session, .source = source};

    (void)run_within(&run, SCRIPT_TIME_US);
    buffer_append(&command->answer, run.answer.data, run.answer.size);
    command->cause = run.cause;
    buffer_fini(&run.answer);
    return command->answer.size == 0;
}

/* As in Redis, a script's writes stay in effect if it raises an error of its own afterwards. */
bool script_apply(struct redis_step *step, struct redis_state *state, uint64_t *spent_us)
{
    struct redis_session *session = step->root->session;
    struct script_run run = {.session = session,
                             .source = step->action.value,
                             .step = step,
                             .draft = *state,
                             .prng = {prng_next(&session->connection->gateway->prng)}};

    run.draft.room = (struct buffer){0};
    run.draft.changed = false;
    *spent_us += run_within(&run, SCRIPT_TIME_US - MIN(*spent_us, SCRIPT_TIME_US));
    buffer_fini(&step->answer);
    step->answer = run.answer;
    redis_refusals_note_step(step, run.cause,
                             run.cause == CAUSE_IN_SCRIPT ? bytes_of(run.called, run.called_size)
                                                          : step->command->arguments[0]);
    session->script_size -= session->script_size / 64;
    session->script_size = MAX(session->script_size, run.answer.size + run.draft.room.size);
    if (run.refusal[0] || !run.draft.changed) {
        buffer_fini(&run.draft.room);
        return false;
    }
    redis_keep_value(&run.draft);
    buffer_fini(&state->room);
    *state = run.draft;
    return true;
}
