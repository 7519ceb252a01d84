/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts the answers of commands to Lua's values, and a script's result to RESP, by the rules of
 * Redis. */
#include "proto/gateway/redis/script/private.h"

#include <stdio.h>
#include <stdlib.h>

enum { DEPTH_MAX = 64, SLOTS_PER_LEVEL = 6 };

void script_push_bytes(lua_State *lua, struct bytes bytes)
{
    lua_pushlstring(lua, bytes.size ? (const char *)bytes.data : "", bytes.size);
}

struct bytes script_bytes_at(lua_State *lua, int index)
{
    size_t size = 0;
    const char *data = lua_tolstring(lua, index, &size);

    return bytes_of(data, size);
}

/* Formats a number. Whole numbers get no exponent, so that commands accept them. Other numbers get
 * enough digits to be read back exactly. */
const char *script_number_text(double number, char room[static SCRIPT_NUMBER_SIZE])
{
    if (number >= -0x1p62 && number <= 0x1p62 && number == (double)(int64_t)number) {
        (void)snprintf(room, SCRIPT_NUMBER_SIZE, "%lld", (long long)number);
        return room;
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(room, SCRIPT_NUMBER_SIZE, "%.*g", digits, number);
        if (strtod(room, NULL) == number)
            break;
    }
    return room;
}

/* --- from a command to the script --- */

void script_push_wrapped(lua_State *lua, const char *field, struct bytes text)
{
    lua_createtable(lua, 0, 1);
    script_push_bytes(lua, text);
    lua_setfield(lua, -2, field);
}

/* The gateway has written the reply itself, in RESP2, and its arrays do not nest. */
void script_push_reply(lua_State *lua, struct reader *reply) /* NOLINT(misc-no-recursion) */
{
    const uint8_t type = reader_u8(reply);
    const uint8_t *end = memchr(reply->rest.data, '\r', reply->rest.size);
    const struct bytes line = reader_bytes(reply, (size_t)(end - reply->rest.data));
    int64_t number;

    (void)reader_bytes(reply, 2);
    if (type == '+' || type == '-' || !text_to_integer(line, &number)) {
        script_push_wrapped(lua, type == '+' ? "ok" : "err", line);
    } else if (type == ':') {
        lua_pushnumber(lua, (double)number);
    } else if (number < 0 && script_run_of(lua)->resp3) {
        lua_pushnil(lua);
    } else if (number < 0) {
        lua_pushboolean(lua, false);
    } else if (type == '$') {
        script_push_bytes(lua, reader_bytes(reply, (size_t)number));
        (void)reader_bytes(reply, 2);
    } else {
        lua_createtable(lua, (int)number, 0);
        for (int i = 1; i <= number; i++) {
            script_push_reply(lua, reply);
            lua_rawseti(lua, -2, i);
        }
    }
}

/* --- from the script to its client --- */

/* Appends bytes to the run's answer, and returns their copy. The answer lies outside of Lua's
 * memory, so the watchdog is held off while it grows. */
static uint8_t *emit(lua_State *lua, struct bytes bytes)
{
    struct script_run *run = script_run_of(lua);

    if (run->answer.size + bytes.size > SCRIPT_VALUE_SIZE_MAX) {
        script_refuse(run, CAUSE_SCRIPT_LIMIT,
                      "LIMIT the answer of a script may have at most %d MiB",
                      SCRIPT_VALUE_SIZE_MAX >> 20);
        (void)script_raise(lua, run->refusal);
    }
    script_shield(run, true);
    buffer_append(&run->answer, bytes.data, bytes.size);
    script_shield(run, false);
    return run->answer.data + run->answer.size - bytes.size;
}

/* Line breaks in the text become spaces, or the text could pass for a second answer. */
static void emit_line(lua_State *lua, uint8_t type, struct bytes text)
{
    uint8_t *copy;

    (void)emit(lua, bytes_of(&type, 1));
    copy = emit(lua, text);
    for (size_t i = 0; i < text.size; i++)
        copy[i] = copy[i] == '\r' || copy[i] == '\n' ? ' ' : copy[i];
    (void)emit(lua, bytes_of("\r\n", 2));
}

static void emit_head(lua_State *lua, uint8_t type, int64_t number)
{
    uint8_t room[TEXT_DIGITS_SIZE];

    emit_line(lua, type, text_digits(number, room));
}

static void emit_string(lua_State *lua, uint8_t type, struct bytes text)
{
    emit_head(lua, type, (int64_t)text.size);
    (void)emit(lua, text);
    (void)emit(lua, bytes_of("\r\n", 2));
}

static bool client_has_resp3(lua_State *lua)
{
    return script_run_of(lua)->session->resp3;
}

/* Writes a line of this RESP3 type. A RESP2 client gets the text as a bulk string instead. */
static void emit_typed_text(lua_State *lua, uint8_t type, struct bytes text)
{
    if (client_has_resp3(lua))
        emit_line(lua, type, text);
    else
        emit_string(lua, '$', text);
}

/* If the table on top of the stack has such a field, this pushes it. */
static bool push_field(lua_State *lua, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type)
        return true;
    lua_pop(lua, 1);
    return false;
}

static void write_verbatim(lua_State *lua)
{
    const int table = lua_gettop(lua);
    char format[8] = "txt:";
    struct bytes text = bytes_of_string("");

    if (push_field(lua, "format", LUA_TSTRING))
        (void)snprintf(format, sizeof(format), "%-3.3s:", lua_tostring(lua, -1));
    lua_settop(lua, table);
    if (push_field(lua, "string", LUA_TSTRING))
        text = script_bytes_at(lua, -1);
    if (client_has_resp3(lua)) {
        lua_pushstring(lua, format);
        script_push_bytes(lua, text);
        lua_concat(lua, 2);
        text = script_bytes_at(lua, -1);
    }
    emit_string(lua, client_has_resp3(lua) ? '=' : '$', text);
}

/* NOLINTBEGIN(misc-no-recursion): DEPTH_MAX bounds it. */
static void write_value(lua_State *lua, unsigned depth);

static void write_entries(lua_State *lua, bool is_map, unsigned depth)
{
    int64_t count = 0;

    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1))
        count++;
    if (client_has_resp3(lua))
        emit_head(lua, is_map ? '%' : '~', count);
    else
        emit_head(lua, '*', is_map ? 2 * count : count);
    for (lua_pushnil(lua); lua_next(lua, -2);) {
        lua_pushvalue(lua, -2);
        write_value(lua, depth);
        if (is_map)
            write_value(lua, depth);
        else
            lua_pop(lua, 1);
    }
}

/* An array ends before its first nil. */
static void write_array(lua_State *lua, unsigned depth)
{
    int count = 0;

    for (lua_rawgeti(lua, -1, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, -1, ++count + 1))
        lua_pop(lua, 1);
    lua_pop(lua, 1);
    emit_head(lua, '*', count);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, -1, i);
        write_value(lua, depth);
    }
}

static void write_table(lua_State *lua, unsigned depth)
{
    struct script_run *run = script_run_of(lua);
    char room[SCRIPT_NUMBER_SIZE];

    /* Lua does not grow its stack for C code, so deep tables would be pushed beyond its end. */
    if (depth > DEPTH_MAX || !lua_checkstack(lua, SLOTS_PER_LEVEL)) {
        script_refuse(run, CAUSE_SCRIPT_LIMIT,
                      "LIMIT the answer of a script may nest at most %d tables", DEPTH_MAX);
        (void)script_raise(lua, run->refusal);
    } else if (push_field(lua, "err", LUA_TSTRING)) {
        emit_line(lua, '-', bytes_of_string(lua_tostring(lua, -1)));
    } else if (push_field(lua, "ok", LUA_TSTRING)) {
        emit_line(lua, '+', bytes_of_string(lua_tostring(lua, -1)));
    } else if (push_field(lua, "double", LUA_TNUMBER)) {
        emit_typed_text(lua, ',', bytes_of_string(script_number_text(lua_tonumber(lua, -1), room)));
    } else if (push_field(lua, "big_number", LUA_TSTRING)) {
        emit_typed_text(lua, '(', script_bytes_at(lua, -1));
    } else if (push_field(lua, "verbatim_string", LUA_TTABLE)) {
        write_verbatim(lua);
    } else if (push_field(lua, "map", LUA_TTABLE)) {
        write_entries(lua, true, depth);
    } else if (push_field(lua, "set", LUA_TTABLE)) {
        write_entries(lua, false, depth);
    } else {
        write_array(lua, depth);
    }
}

/* Writes the top of the stack, and pops it. */
static void write_value(lua_State *lua, unsigned depth)
{
    const int top = lua_gettop(lua), type = lua_type(lua, top);
    const bool is_true = lua_toboolean(lua, top), has_booleans = script_run_of(lua)->resp3;

    if (type == LUA_TSTRING) {
        emit_string(lua, '$', script_bytes_at(lua, top));
    } else if (type == LUA_TNUMBER) {
        const double number = lua_tonumber(lua, top);

        emit_head(lua, ':', number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN);
    } else if (type == LUA_TTABLE) {
        write_table(lua, depth + 1);
    } else if (type == LUA_TBOOLEAN && has_booleans && client_has_resp3(lua)) {
        emit_line(lua, '#', bytes_of_string(is_true ? "t" : "f"));
    } else if (type == LUA_TBOOLEAN && (has_booleans || is_true)) {
        emit_head(lua, ':', is_true);
    } else {
        (void)emit(lua, bytes_of_string(client_has_resp3(lua) ? "_\r\n" : "$-1\r\n"));
    }
    lua_settop(lua, top - 1);
}
/* NOLINTEND(misc-no-recursion) */

void script_write_result(lua_State *lua)
{
    write_value(lua, 0);
}
