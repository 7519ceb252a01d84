/* SPDX-License-Identifier: Apache-2.0
 *
 * The global variables of a script: those parts of Lua's libraries that only compute. Nothing here
 * reaches files, modules, the environment or bytecode.
 *
 * Valkey patches its own copy of Lua 5.1, but we link the system's, which may lack those fixes. The
 * guards in this folder keep scripts away from the faults, and test_redis_scripts.py tries each. */
#include "proto/gateway/redis/script/private.h"

#include <lualib.h>

enum {
    /* Lua 5.1's matcher recurses once for each item of a pattern, and does not check the stack. */
    PATTERN_SIZE_MAX = 4096,
    /* Lua has the same limit for `unpack`, but checks it with a sum that can overflow. */
    UNPACKED_MAX = 8000,
};

/* `load` and `loadstring` would get around the checks on bytecode and on the size of a source.
 * `newproxy` would let a script run code inside the collector, and `getfenv` and `setfenv` would
 * let it change the environments of functions. */
static const char *const kept_globals[] = {
    "_G",           "_VERSION", "assert",   "collectgarbage", "error",        "gcinfo",
    "getmetatable", "ipairs",   "math",     "next",           "pairs",        "pcall",
    "rawequal",     "rawget",   "rawset",   "select",         "setmetatable", "string",
    "table",        "tonumber", "tostring", "type",           "unpack",       "xpcall"};

/* Redis has these globals, and the gateway does not. A script that uses one is refused as
 * UNSUPPORTED, because the script itself is correct. Before you provide one, look at its fixes in
 * Valkey, such as that of `bit` (CVE-2024-31449). */
static const char *const missing_globals[] = {"bit",        "cjson", "cmsgpack", "coroutine",
                                              "loadstring", "os",    "struct"};

static bool is_among(lua_State *lua, int index, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count && lua_type(lua, index) == LUA_TSTRING; i++) {
        if (strcmp(lua_tostring(lua, index), names[i]) == 0)
            return true;
    }
    return false;
}

static int read_unknown_global(lua_State *lua)
{
    const char *name = luaL_checkstring(lua, 2);

    if (is_among(lua, 2, missing_globals, ARRAY_SIZE(missing_globals)))
        script_refuse(script_run_of(lua), CAUSE_SCRIPT_LIBRARY,
                      "UNSUPPORTED Shoal's scripts have no '%s'", name);
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", name);
}

static int write_new_global(lua_State *lua)
{
    return luaL_error(lua, "Attempt to modify a readonly table");
}

/* --- replacements for Lua's functions; each has the original as its upvalue --- */

static int call_original(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* A long pattern would overflow the C stack, which ends the process. */
static int checked_match(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);

    if (lua_type(lua, 2) != LUA_TSTRING || lua_objlen(lua, 2) <= PATTERN_SIZE_MAX)
        return call_original(lua);
    script_refuse(run, CAUSE_SCRIPT_LIMIT, "LIMIT a pattern in a script may have at most %d bytes",
                  PATTERN_SIZE_MAX);
    return script_raise(lua, run->refusal);
}

static int checked_find(lua_State *lua)
{
    const bool is_plain = lua_toboolean(lua, 4);

    return is_plain ? call_original(lua) : checked_match(lua);
}

/* For a huge range, Lua's count overflows, and it writes beyond its stack (CVE-2025-46817). */
static int checked_unpack(lua_State *lua)
{
    int64_t first, last;

    luaL_checktype(lua, 1, LUA_TTABLE);
    first = luaL_optint(lua, 2, 1);
    last = luaL_optint(lua, 3, (int)lua_objlen(lua, 1));
    if (last - first >= UNPACKED_MAX)
        return luaL_error(lua, "too many results to unpack");
    return call_original(lua);
}

/* As in Redis, pcall returns the error of a failed command as a string, and not as a table. */
static int plain_pcall(lua_State *lua)
{
    const int count = call_original(lua);

    if (lua_toboolean(lua, 1) || !lua_istable(lua, 2))
        return count;
    lua_getfield(lua, 2, "err");
    if (lua_isstring(lua, -1))
        lua_replace(lua, 2);
    lua_settop(lua, 2);
    return 2;
}

/* Replaces math.random, because Lua's own generator would share one state among all scripts. */
static int own_random(lua_State *lua)
{
    const uint64_t bits = prng_next(&script_run_of(lua)->prng);
    const int count = lua_gettop(lua);
    int64_t least, most;

    if (count == 0) {
        lua_pushnumber(lua, (double)(bits >> 11) * 0x1p-53);
        return 1;
    }
    if (count > 2)
        return luaL_error(lua, "wrong number of arguments");
    least = count == 2 ? luaL_checkint(lua, 1) : 1;
    most = luaL_checkint(lua, count);
    luaL_argcheck(lua, least <= most, count, "interval is empty");
    lua_pushinteger(lua, least + (int64_t)(bits % (uint64_t)(most - least + 1)));
    return 1;
}

static int own_seed(lua_State *lua)
{
    script_run_of(lua)->prng.state = (uint64_t)luaL_checkinteger(lua, 1);
    return 0;
}

static const struct {
    const char *library, *name;
    lua_CFunction function; /* NULL: it is removed */
} replacements[] = {
    {"_G", "pcall", plain_pcall},       {"_G", "unpack", checked_unpack},
    {"math", "random", own_random},     {"math", "randomseed", own_seed},
    {"string", "find", checked_find},   {"string", "match", checked_match},
    {"string", "gsub", checked_match},  {"string", "gmatch", checked_match},
    {"string", "gfind", checked_match}, {"string", "dump", NULL},
};

static void replace_functions(lua_State *lua)
{
    for (size_t i = 0; i < ARRAY_SIZE(replacements); i++) {
        lua_getglobal(lua, replacements[i].library);
        lua_getfield(lua, -1, replacements[i].name);
        if (replacements[i].function && lua_iscfunction(lua, -1))
            lua_pushcclosure(lua, replacements[i].function, 1);
        else
            lua_pushnil(lua);
        lua_setfield(lua, 1, replacements[i].name);
        lua_settop(lua, 0);
    }
}

static void remove_other_globals(lua_State *lua)
{
    lua_pushnil(lua);
    while (lua_next(lua, LUA_GLOBALSINDEX)) {
        lua_pop(lua, 1);
        if (is_among(lua, -1, kept_globals, ARRAY_SIZE(kept_globals)))
            continue;
        lua_pushvalue(lua, -1);
        lua_pushnil(lua);
        lua_rawset(lua, LUA_GLOBALSINDEX);
    }
}

void script_open_sandbox(lua_State *lua)
{
    static const lua_CFunction libraries[] = {luaopen_base, luaopen_table, luaopen_string,
                                              luaopen_math};
    static const luaL_Reg guards[] = {
        {"__index", read_unknown_global}, {"__newindex", write_new_global}, {NULL, NULL}};

    for (size_t i = 0; i < ARRAY_SIZE(libraries); i++) {
        lua_pushcfunction(lua, libraries[i]);
        lua_call(lua, 0, 0);
    }
    remove_other_globals(lua);
    replace_functions(lua);
    script_open_api(lua);
    lua_newtable(lua);
    luaL_register(lua, NULL, guards);
    lua_setmetatable(lua, LUA_GLOBALSINDEX);
    /* Keep a reference to the chunk's name, because Lua 5.1's parser does not protect that string
     * from the collector (CVE-2025-49844). */
    lua_pushboolean(lua, true);
    lua_setfield(lua, LUA_REGISTRYINDEX, SCRIPT_CHUNK_NAME);
    /* Make each step of the collector a whole cycle, because small steps cannot keep up with large
     * strings. */
    (void)lua_gc(lua, LUA_GCSETSTEPMUL, 0);
    (void)lua_gc(lua, LUA_GCCOLLECT, 0);
}
