/* SPDX-License-Identifier: Apache-2.0
 *
 * watch. */
#include "proto/client/tool/cli/tool.h"

static void print_values(const struct shoal_bytes *values, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (i > 0)
            (void)fputc(' ', stdout);
        tool_print_quoted(values[i]);
    }
    (void)fputs(count > 0 ? "\n" : "not found\n", stdout);
}

static void print_state(const struct tool *tool, const struct shoal_reply *reply)
{
    struct shoal_typed typed;

    if (tool->arguments.json) {
        json_t *json = json_of_reply(reply);

        (void)json_object_del(json, "changed");
        json_print(json);
    } else if (tool->arguments.registers) {
        const struct shoal_register found = shoal_register_of(reply);

        print_values(&found.value, found.exists);
    } else if (shoal_typed_open(reply, &typed) && typed.type != SHOAL_TYPE_NONE &&
               typed.type != SHOAL_TYPE_PLAIN) {
        tool_print_typed(reply, &typed);
    } else {
        print_values(reply->values, reply->value_count);
    }
}

/* `*ret_too_old`: a node does not know data types, and nothing was printed about that. */
static enum exit_code print_changes(struct tool *tool, struct shoal_watch *watch, bool *ret_too_old)
{
    const struct integer_flag *wait_ms = &tool->arguments.wait_ms;

    for (;;) {
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
        bool changed = false;
        const int r =
            shoal_watch_next(watch, wait_ms->given ? wait_ms->value : -1, &reply, &changed);

        if (r)
            return tool_refused(r);
        *ret_too_old = tool_lacks_types(&reply);
        if (reply.failed)
            return *ret_too_old ? TOOL_ERROR : tool_failed(tool, &reply);
        if (!changed)
            return TOOL_OK;
        print_state(tool, &reply);
        if (fflush(stdout) != 0 || ferror(stdout))
            return TOOL_ERROR;
    }
}

static enum exit_code follow(struct tool *tool, uint32_t options, bool *ret_too_old)
{
    struct shoal_watch_request request = {.bucket = shoal_text(tool->arguments.positional[0]),
                                          .key = shoal_text(tool->arguments.positional[1]),
                                          .options = tool->arguments.options};
    struct shoal_watch *watch = NULL;
    enum exit_code code;
    int r;

    request.options.set |= options;
    r = shoal_watch_open(tool->shoal, &request, &watch);
    code = r ? tool_refused(r) : print_changes(tool, watch, ret_too_old);
    shoal_watch_close(watch);
    return code;
}

enum exit_code tool_watch(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    bool too_old = false;
    enum exit_code code;

    if (arguments->registers && arguments->options.set & (SHOAL_OPTION_R | SHOAL_OPTION_LWW))
        return tool_complain("--r and --lww have no meaning for a register");
    code = follow(tool, arguments->registers ? 0 : SHOAL_OPTION_TYPED, &too_old);
    return too_old ? follow(tool, 0, &too_old) : code;
}
