/* SPDX-License-Identifier: Apache-2.0
 *
 * The table `redis`, which Valkey also calls `server`. A command that a script calls is parsed like
 * one from a client, and its steps are then applied to the script's draft of the key. */
#include "proto/base/value_limit.h"
#include "proto/gateway/redis/script/private.h"

/* --- commands; the watchdog is held off while this part runs --- */

static void refuse_key(struct script_run *run, struct bytes key)
{
    if (run->step->key.size == 0) {
        script_refuse(run, CAUSE_SCRIPT_KEYS,
                      "UNSUPPORTED a script must get its key as KEYS[1], but this one has no keys "
                      "and uses '%.*s'",
                      RESP_SHOWN(key));
    } else {
        script_refuse(run, CAUSE_SCRIPT_KEYS,
                      "UNSUPPORTED a script may use only KEYS[1], but this one also uses '%.*s'",
                      RESP_SHOWN(key));
    }
}

static void apply_steps(struct script_run *run, struct redis_command *command)
{
    struct redis_state *draft = &run->draft;
    const uint8_t *before = draft->value.data;
    size_t size = 0;

    for (unsigned i = 0; i < command->step_count && !run->refusal[0]; i++) {
        struct redis_step *step = &command->steps[i];

        if (step->key.size > 0 && !bytes_equal(step->key, run->step->key)) {
            refuse_key(run, step->key);
            return;
        }
        step->held = redis_apply(&step->action, draft, false, &step->answer);
        if (draft->cause != CAUSE_NONE)
            command->cause = draft->cause;
        size += step->answer.size;
        if (size > SCRIPT_VALUE_SIZE_MAX ||
            (draft->changed && draft->value.size > SCRIPT_VALUE_SIZE_MAX)) {
            script_refuse(run, CAUSE_VALUE_SIZE,
                          "LIMIT a command in a script may read or write at most %d MiB, "
                          "and " VALUE_LIMIT_TEXT,
                          SCRIPT_VALUE_SIZE_MAX >> 20);
        }
    }
    if (draft->value.data != before) /* it may point into a Lua string, which will be collected */
        redis_keep_value(draft);
}

static void call_command(struct script_run *run, const struct bytes *arguments, unsigned count)
{
    struct redis_command *command = redis_command_new(run->session, arguments, count);
    const struct redis_spec *spec = command->spec;

    if (!spec || !(spec->traits & REDIS_SCRIPTED)) {
        run->called_size = MIN(arguments[0].size, sizeof(run->called));
        memcpy(run->called, arguments[0].data, run->called_size);
        script_refuse(run, CAUSE_IN_SCRIPT,
                      "UNSUPPORTED a script cannot call '%.*s': Shoal's scripts have the commands "
                      "for strings, on one key",
                      RESP_SHOWN(arguments[0]));
    } else if (!redis_has_arity(command)) {
        resp_error(&command->answer, "ERR Wrong number of args calling command from script");
    } else if (spec->action.change != CHANGE_NONE && run->step->action.change == CHANGE_NONE) {
        resp_error(&command->answer, "ERR Write commands are not allowed from read-only scripts.");
    } else {
        spec->begin(command);
        apply_steps(run, command);
    }
    buffer_clear(&run->reply);
    if (!run->refusal[0])
        redis_write_answer(command, &run->reply);
    if (redis_is_refusal(buffer_bytes(&run->reply))) {
        script_refuse(run, command->cause, "%.*s", (int)run->reply.size - 3,
                      (const char *)run->reply.data + 1);
    }
    redis_command_free(command);
}

/* --- the functions of the table --- */

static void push_error(lua_State *lua, const char *text)
{
    script_push_wrapped(lua, "err", bytes_of_string(text));
}

/* Runs the command whose arguments are on Lua's stack, and pushes its answer. Returns false if the
 * answer is an error. */
static bool push_answer(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    const int count = lua_gettop(lua);
    struct bytes *arguments = lua_newuserdata(lua, (size_t)count * sizeof(*arguments));
    char room[SCRIPT_NUMBER_SIZE];

    if (count == 0) {
        push_error(lua, "ERR Please specify at least one argument for this call");
        return false;
    }
    for (int i = 1; i <= count; i++) {
        if (lua_type(lua, i) == LUA_TNUMBER) {
            lua_pushstring(lua, script_number_text(lua_tonumber(lua, i), room));
            lua_replace(lua, i);
        } else if (lua_type(lua, i) != LUA_TSTRING) {
            push_error(lua, "ERR Command arguments must be strings or integers");
            return false;
        }
        arguments[i - 1] = script_bytes_at(lua, i);
    }
    script_shield(run, true);
    if (!run->refusal[0])
        call_command(run, arguments, (unsigned)count);
    script_shield(run, false);
    if (run->refusal[0])
        (void)script_raise(lua, run->refusal);
    script_push_reply(lua, &(struct reader){.rest = buffer_bytes(&run->reply)});
    return run->reply.data[0] != '-';
}

static int api_call(lua_State *lua)
{
    return push_answer(lua) ? 1 : lua_error(lua);
}

static int api_pcall(lua_State *lua)
{
    (void)push_answer(lua);
    return 1;
}

static bool has_one_string(lua_State *lua)
{
    if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING)
        return true;
    push_error(lua, "ERR wrong number or type of arguments");
    return false;
}

static int api_status_reply(lua_State *lua)
{
    if (has_one_string(lua))
        script_push_wrapped(lua, "ok", script_bytes_at(lua, 1));
    return 1;
}

/* The first word of an error is its code, so a text of one word gets ERR before it. */
static int api_error_reply(lua_State *lua)
{
    const char *text;

    if (!has_one_string(lua))
        return 1;
    text = lua_tostring(lua, 1);
    text += text[0] == '-';
    push_error(lua, strchr(text, ' ') ? text : lua_pushfstring(lua, "ERR %s", text));
    return 1;
}

static int api_sha1hex(lua_State *lua)
{
    const struct script_run *run = script_run_of(lua);
    char sha[SCRIPT_SHA_SIZE + 1];
    struct bytes text;

    if (lua_gettop(lua) != 1)
        return script_raise(lua, "ERR wrong number of arguments");
    text = script_bytes_at(lua, 1);
    script_shield(run, true);
    script_sha(text, sha);
    script_shield(run, false);
    lua_pushstring(lua, sha);
    return 1;
}

static int api_setresp(lua_State *lua)
{
    const double version = lua_tonumber(lua, 1);

    if (lua_gettop(lua) != 1 || (version != 2 && version != 3))
        return script_raise(lua, "ERR RESP version must be 2 or 3.");
    script_run_of(lua)->resp3 = version == 3;
    return 0;
}

/* redis.log does nothing, because a script may run several times, and clients must not be able to
 * fill the gateway's log. */
static int api_log(lua_State *)
{
    return 0;
}

/* This does nothing, but scripts for Redis 3 and 4 call it before they use TIME. */
static int api_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, true);
    return 1;
}

void script_open_api(lua_State *lua)
{
    static const char *const levels[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"};
    static const luaL_Reg functions[] = {{"call", api_call},
                                         {"pcall", api_pcall},
                                         {"status_reply", api_status_reply},
                                         {"error_reply", api_error_reply},
                                         {"sha1hex", api_sha1hex},
                                         {"setresp", api_setresp},
                                         {"log", api_log},
                                         {"replicate_commands", api_replicate_commands},
                                         {NULL, NULL}};

    luaL_register(lua, "redis", functions);
    for (unsigned i = 0; i < ARRAY_SIZE(levels); i++) {
        lua_pushinteger(lua, i);
        lua_setfield(lua, -2, levels[i]);
    }
    lua_pushstring(lua, REDIS_VERSION);
    lua_setfield(lua, -2, "REDIS_VERSION");
    lua_pushinteger(lua, REDIS_VERSION_NUMBER);
    lua_setfield(lua, -2, "REDIS_VERSION_NUM");
    lua_setglobal(lua, "server");
}
