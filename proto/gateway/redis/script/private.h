/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/gateway/driver.h"
#include "proto/gateway/redis/script/script.h"

#include <lauxlib.h>
#include <lua.h>

enum { SCRIPT_SHA_SIZE = 40, SCRIPT_NUMBER_SIZE = 32 };

/* The name that error messages give to a script, as in Redis. */
#define SCRIPT_CHUNK_NAME "@user_script"

/* The state of one run of a script. It lies outside of Lua's memory, so that its buffers can be
 * freed however the run ends. */
struct script_run {
    struct redis_scripts *scripts;
    struct redis_session *session;
    struct bytes source;
    const struct redis_step *step; /* NULL: the script is only compiled */
    struct redis_state draft;      /* the key, as the script has changed it so far */
    struct buffer reply;           /* the answer to the last command that the script has called */
    struct buffer answer;
    struct prng prng;
    bool resp3; /* it has called redis.setresp(3) */
    int line;   /* where it raised an error */
    /* The error with which the gateway has stopped the script, or "". It replaces the script's
     * answer, and `draft` is discarded. */
    char refusal[256];
    enum redis_cause cause;
    /* With CAUSE_IN_SCRIPT: the name of the command, as far as it fits. */
    uint8_t called[REFUSAL_NAME_SIZE];
    size_t called_size;
};

struct script_cache {
    TAILQ_HEAD(cached_scripts, cached_script) scripts; /* the one used last is first */
    size_t size, count;
};

/* Scripts from SCRIPT LOAD and from EVAL are kept in separate caches. */
enum { CACHE_OF_LOAD, CACHE_OF_EVAL, SCRIPT_CACHES };

/* What the scripts of all connections share. */
struct redis_scripts {
    struct script_cache caches[SCRIPT_CACHES];

    struct script_heap *heap;
    struct buffer snapshot; /* a copy of the heap, taken before any script has run */
    lua_State *lua;
    struct script_run *run; /* the run in progress, or NULL */

    uint64_t round_us; /* gateway->now_us in the last turn of the event loop that ran scripts */
    uint64_t round_spent_us;
};

/* commands.c */
void script_sha(struct bytes text, char ret_sha[static SCRIPT_SHA_SIZE + 1]);
void script_cache_free(struct redis_scripts *scripts);

/* run.c */
struct redis_scripts *scripts_of(struct gateway *gateway);
/* Returns whether the source compiles. If it does not, the error becomes the command's answer. */
bool script_compiles(struct redis_command *command, struct bytes source);
struct script_run *script_run_of(lua_State *lua);
void script_shield(const struct script_run *run, bool on);
/* Notes the first reason for which the whole script fails. A script cannot undo it with pcall. */
void script_refuse(struct script_run *run, enum redis_cause cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int script_raise(lua_State *lua, const char *text); /* raises {err = text} */

/* api.c */
void script_open_api(lua_State *lua);

/* values.c */
void script_push_bytes(lua_State *lua, struct bytes bytes);
struct bytes script_bytes_at(lua_State *lua, int index); /* reads a string or a number */
/* Pushes the table {field = text}. */
void script_push_wrapped(lua_State *lua, const char *field, struct bytes text);
void script_push_reply(lua_State *lua, struct reader *reply);
const char *script_number_text(double number, char room[static SCRIPT_NUMBER_SIZE]);
/* Pops the script's result from Lua's stack, and appends it to the run's answer as RESP. */
void script_write_result(lua_State *lua);

/* sandbox.c */
void script_open_sandbox(lua_State *lua);

/* heap.c. The heap is freed with mem_free. */
struct script_heap *script_heap_new(size_t size);
/* Returns the used part of the heap. Restoring a copy of these bytes resets the heap to its present
 * state. */
struct bytes script_heap_used(const struct script_heap *heap);
/* As Lua's allocators do: a `new_size` of 0 frees the block, and shrinking never fails. */
void *script_heap_resize(struct script_heap *heap, void *block, size_t size, size_t new_size);
