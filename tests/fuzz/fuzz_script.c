/* SPDX-License-Identifier: Apache-2.0
 *
 * The input is the source of a Lua script for the gateway. Whatever it does, its answer is exactly
 * one value of RESP, a refused or read-only script leaves its key as it was, and the next script
 * finds a fresh sandbox. The same bytes then drive Lua's allocator, whose blocks must not overlap.
 */
#include "proto/base/memory.h"
#include "proto/gateway/io/watchdog.h"
#include "proto/gateway/redis/script/private.h"

#include <stdlib.h>

enum { HEAP_SIZE = 1 << 20, BLOCKS = 32 };

/* NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void check_one_value(struct bytes answer)
{
    struct reader reader = {.rest = answer};

    for (int64_t left = 1; left > 0; left--) {
        const uint8_t type = reader_u8(&reader);
        const uint8_t *end = memchr(reader.rest.data, '\r', reader.rest.size);
        struct bytes line;
        int64_t number = 0;

        must(end && type && strchr("+-:$*_#,(=%~", type));
        line = reader_bytes(&reader, (size_t)(end - reader.rest.data));
        must(reader_u16(&reader) == ('\n' << 8 | '\r') && !memchr(line.data, '\n', line.size));
        must(!strchr(":$*=%~", type) || text_to_integer(line, &number));
        if (strchr("$=", type) && number >= 0)
            (void)reader_bytes(&reader, (size_t)number + 2);
        else if (strchr("*%~", type))
            left += type == '%' ? 2 * number : number;
    }
    must(!reader.failed && reader.rest.size == 0);
}

static void eval(struct redis_session *session, const char *name, struct bytes source,
                 struct buffer *answer)
{
    const struct bytes old = bytes_of_string("41");
    const struct bytes arguments[] = {bytes_of_string(name), source, bytes_of_string("1"),
                                      bytes_of_string("k"),  old,    source};
    struct redis_command *command = redis_command_new(session, arguments, ARRAY_SIZE(arguments));
    struct redis_state state = {.exists = true, .value = old, .now_ms = 1000, .expires_ms = 9000};
    uint64_t spent_us = 0;

    command->spec->begin(command);
    if (command->step_count > 0) {
        command->steps->root = command;
        must(script_apply(command->steps, &state, &spent_us) == state.changed);
    }
    buffer_clear(answer);
    redis_write_answer(command, answer);
    check_one_value(buffer_bytes(answer));
    if (strcmp(name, "eval_ro") == 0 || spent_us >= SCRIPT_TIME_US)
        must(!state.changed);
    if (state.changed) /* it points neither into Lua's memory nor into a freed draft */
        must(state.value.data == state.room.data && state.value.size == state.room.size);
    else
        must(state.exists && state.value.data == old.data && state.expires_ms == 9000);
    buffer_fini(&state.room);
    redis_command_free(command);
}

static void ignore_line(const char *)
{
}

static void run_scripts(struct bytes source)
{
    static const struct gateway_driver driver = {
        .run_limited = watchdog_run, .shield = watchdog_shield, .log = ignore_line};
    static const char probe[] = "local n = 0 for _ in pairs(_G) do n = n + 1 end "
                                "return ('%d %d'):format(n, redis.call('incr', KEYS[1]))";
    static const struct gateway_settings settings;
    static struct gateway gateway = {.settings = &settings, .driver = &driver};
    struct gateway_tenant tenant = {0};
    struct gateway_connection connection = {.gateway = &gateway, .tenant = &tenant};
    struct redis_session session = {.connection = &connection, .resp3 = source.size % 2};
    CLEANUP(buffer_fini) struct buffer answer = {0};

    eval(&session, "eval", source, &answer);
    eval(&session, "eval_ro", source, &answer);
    eval(&session, "eval", bytes_of_string(probe), &answer);
    must(bytes_equal(buffer_bytes(&answer), bytes_of_string("$5\r\n28 42\r\n")));
    must(connection.held == 0);
}

static void resize_blocks(struct reader input)
{
    CLEANUP(mem_freep) struct script_heap *heap = script_heap_new(HEAP_SIZE);
    uint8_t *blocks[BLOCKS] = {NULL};
    size_t sizes[BLOCKS] = {0};

    while (input.rest.size >= 3) {
        const unsigned choice = reader_u8(&input), i = choice % BLOCKS;
        const size_t size = reader_u16(&input) >> (2 * (choice / BLOCKS) + 1)
                                                      << (choice < 4 ? 4 : 0);
        uint8_t *block = script_heap_resize(heap, blocks[i], sizes[i], size);

        must(block || size == 0 || size > sizes[i]);
        if (!block && size > 0)
            continue;
        if (block && sizes[i] > 0)
            must(block[0] == i && memcmp(block, block + 1, MIN(size, sizes[i]) - 1) == 0);
        if (block)
            memset(block, (int)i, size);
        blocks[i] = block;
        sizes[i] = size;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool has_watchdog;

    must(has_watchdog || watchdog_open() == 0);
    has_watchdog = true;
    run_scripts(size > 0 ? bytes_of(data, size) : bytes_of_string(""));
    resize_blocks((struct reader){.rest = bytes_of(data, size)});
    return 0;
}
