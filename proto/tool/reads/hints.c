/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/reads/hints.h"

#include "proto/tool/io/interrupt.h"

enum { TIMEOUT_MS = 1000 };

uint32_t hint_timeout_ms(const struct tool *tool)
{
    return tool->arguments.options.timeout_ms ? tool->arguments.options.timeout_ms : TIMEOUT_MS;
}

static void print_hint(const char *kind, struct shoal_bytes key, const char *remedy)
{
    tool_complain("there is a %s named '%.*s', which this command leaves alone; %s", kind,
                  (int)key.size, (const char *)key.data, remedy);
}

void hint_at_register(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                      const char *remedy)
{
    const struct shoal_register_request get = {.method = SHOAL_REGISTER_GET,
                                               .bucket = bucket,
                                               .key = key,
                                               .options.timeout_ms = hint_timeout_ms(tool),
                                               .once = true};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (!tool->arguments.json && shoal_register_call(tool->shoal, &get, &reply) == 0 &&
        shoal_register_of(&reply).exists)
        print_hint("register", key, remedy);
}

void hint_at_plain_key(const struct tool *tool, struct shoal_bytes bucket, struct shoal_bytes key,
                       const char *remedy)
{
    const struct shoal_request get = {
        .method = SHOAL_GET,
        .bucket = bucket,
        .key = key,
        .options = {.set = SHOAL_OPTION_HEAD | SHOAL_OPTION_TIMEOUT_MS,
                    .head = true,
                    .timeout_ms = hint_timeout_ms(tool)},
        .once = true};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (!tool->arguments.json && shoal_call(tool->shoal, &get, &reply) == 0 &&
        reply.value_count > 0)
        print_hint("plain key", key, remedy);
}

enum reach { FIRST_PAGE, ALL_PAGES };

/* `kind` is SHOAL_OPTION_REGISTERS, or 0 for plain keys. */
static enum keys_found find_keys(const struct tool *tool, const char *prefix, uint32_t kind,
                                 enum reach reach)
{
    const struct arguments *arguments = &tool->arguments;
    struct shoal_request list = {.method = SHOAL_LIST,
                                 .bucket = shoal_text(arguments->positional[0]),
                                 .key = shoal_text(prefix),
                                 .options = arguments->options,
                                 .once = true};
    struct shoal_page page = {0};

    list.options.set &= SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R | SHOAL_OPTION_TIMEOUT_MS;
    list.options.set |= kind;
    do {
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

        list.value = shoal_view(page.cursor, page.cursor_size);
        if (interrupted() || shoal_call(tool->shoal, &list, &reply) != 0 ||
            !shoal_page_open(&reply, &page))
            return KEYS_UNKNOWN;
    } while (page.count == 0 && page.cursor_size > 0 && reach == ALL_PAGES);
    if (page.count > 0)
        return KEYS_SOME;
    return page.cursor_size > 0 ? KEYS_UNKNOWN : KEYS_NONE;
}

enum keys_found find_registers(const struct tool *tool, const char *prefix)
{
    return find_keys(tool, prefix, SHOAL_OPTION_REGISTERS, ALL_PAGES);
}

static bool may_hint_at_registers(const struct tool *tool)
{
    return !tool->arguments.json && !(tool->arguments.options.set & SHOAL_OPTION_REGISTERS);
}

bool hint_sees_only_registers(const struct tool *tool, const char *prefix)
{
    return may_hint_at_registers(tool) &&
           find_keys(tool, prefix, SHOAL_OPTION_REGISTERS, FIRST_PAGE) == KEYS_SOME &&
           find_keys(tool, NULL, 0, FIRST_PAGE) == KEYS_NONE;
}

void hint_at_registers(const struct tool *tool, const char *prefix, const char *remedy)
{
    if (may_hint_at_registers(tool) && find_registers(tool, prefix) == KEYS_SOME)
        tool_complain("found no plain keys, but there are registers; %s", remedy);
}
