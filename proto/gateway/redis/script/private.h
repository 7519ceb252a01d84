/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/gateway/driver.h"
#include "proto/gateway/redis/script/script.h"

#include <lauxlib.h>
#include <lua.h>

enum { SCRIPT_SHA_SIZE = 40, SCRIPT_NUMBER_SIZE = 32 };

/* The name that error messages give to a script, as in Redis. */
#define SCRIPT_CHUNK_NAME "@user_script"

/* One run. It lies outside of Lua's memory, and its buffers are freed however the run ends. */
struct script_run {
    struct redis_scripts *scripts;
    struct redis_session *session;
    struct bytes source;
    const struct redis_step *step; /* NULL: the script is only compiled */
    struct redis_state draft;      /* the key, as the script has changed it so far */
    struct buffer reply;           /* of its last command */
    struct buffer answer;
    struct prng prng;
    bool resp3;        /* it has called redis.setresp(3) */
    int line;          /* where it raised an error */
    char refusal[256]; /* if it is not empty, it is the answer, and the draft is dropped */
};

struct script_cache {
    TAILQ_HEAD(cached_scripts, cached_script) scripts; /* the one used last is first */
    size_t size, count;
};

/* A script is cached according to the command that brought it. */
enum { CACHE_OF_LOAD, CACHE_OF_EVAL, SCRIPT_CACHES };

/* What the scripts of all connections share. */
struct redis_scripts {
    struct script_cache caches[SCRIPT_CACHES];

    struct script_heap *heap;
    struct buffer snapshot; /* of the heap, with a sandbox in which nothing has run */
    lua_State *lua;
    struct script_run *run; /* the present one */

    uint64_t round_us; /* gateway->now_us in the last turn of the event loop that ran scripts */
    uint64_t round_spent_us;
};

/* commands.c */
void script_sha(struct bytes text, char ret_sha[static SCRIPT_SHA_SIZE + 1]);
void script_cache_free(struct redis_scripts *scripts);

/* run.c */
struct redis_scripts *scripts_of(struct gateway *gateway);
/* False: the source cannot be run, and the command has its answer. */
bool script_compiles(struct redis_command *command, struct bytes source);
struct script_run *script_run_of(lua_State *lua);
void script_shield(const struct script_run *run, bool on);
/* Notes the first reason for which the whole script fails. A script cannot undo it with pcall. */
void script_refuse(struct script_run *run, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
int script_raise(lua_State *lua, const char *text); /* raises {err = text} */

/* api.c */
void script_open_api(lua_State *lua);

/* values.c */
void script_push_bytes(lua_State *lua, struct bytes bytes);
struct bytes script_bytes_at(lua_State *lua, int index); /* of a string or a number */
void script_push_wrapped(lua_State *lua, const char *field, struct bytes text); /* {field = text} */
void script_push_reply(lua_State *lua, struct reader *reply);
const char *script_number_text(double number, char room[static SCRIPT_NUMBER_SIZE]);
void script_write_result(lua_State *lua); /* takes it from the top of the stack */

/* sandbox.c */
void script_open_sandbox(lua_State *lua);

/* heap.c. The heap is freed with mem_free. */
struct script_heap *script_heap_new(size_t size);
struct bytes script_heap_used(const struct script_heap *heap); /* copying it back resets the heap */
/* As Lua's allocators do: a `new_size` of 0 frees the block, and shrinking never fails. */
void *script_heap_resize(struct script_heap *heap, void *block, size_t size, size_t new_size);
