/* SPDX-License-Identifier: Apache-2.0
 *
 * watch. */
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/reads/hints.h"

#include <errno.h>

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

static void hint_at_other_kind(const struct tool *tool, const struct shoal_reply *reply)
{
    const struct shoal_bytes bucket = shoal_text(tool->arguments.positional[0]);
    const struct shoal_bytes key = shoal_text(tool->arguments.positional[1]);
    struct shoal_typed typed;

    if (tool->arguments.registers && !shoal_register_of(reply).exists)
        hint_at_plain_key(tool, bucket, key, "leave out --registers to watch it");
    else if (!tool->arguments.registers && shoal_typed_open(reply, &typed) &&
             typed.type == SHOAL_TYPE_NONE)
        hint_at_register(tool, bucket, key, "--registers watches it");
}

static void print_cut_off(void *, const struct shoal_reply *failure)
{
    if (failure) {
        tool_complain("the watch is cut off, and keeps trying: %s: %s", failure->code,
                      failure->message);
    } else {
        tool_complain("the watch is connected again");
    }
}

static enum exit_code print_changes(struct tool *tool, struct shoal_watch *watch)
{
    const struct integer_flag *wait_ms = &tool->arguments.wait_ms;

    for (bool first = true;; first = false) {
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
        bool changed = false;
        const int r =
            shoal_watch_next(watch, wait_ms->given ? wait_ms->value : -1, &reply, &changed);

        if (r == -ECANCELED) {
            terminal_lose_reader();
            return TOOL_ERROR;
        }
        if (r)
            return tool_refused(r);
        if (reply.failed)
            return tool_failed(tool, &reply);
        if (!changed)
            return TOOL_OK;
        print_state(tool, &reply);
        if (fflush(stdout) != 0 || ferror(stdout))
            return TOOL_ERROR;
        if (first)
            hint_at_other_kind(tool, &reply);
    }
}

static enum exit_code follow(struct tool *tool, uint32_t options)
{
    struct shoal_watch_request request = {.bucket = shoal_text(tool->arguments.positional[0]),
                                          .key = shoal_text(tool->arguments.positional[1]),
                                          .options = tool->arguments.options};
    struct shoal_watch *watch = NULL;
    enum exit_code code;
    int r;

    request.options.set |= options;
    r = shoal_watch_open(tool->shoal, &request, &watch);
    shoal_watch_on_cut_off(watch, print_cut_off, NULL);
    shoal_watch_cancel_on(watch, terminal_output_fd(), 0);
    code = r ? tool_refused(r) : print_changes(tool, watch);
    shoal_watch_close(watch);
    return code;
}

enum exit_code tool_watch(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;

    if (arguments->registers &&
        arguments->options.set & (SHOAL_OPTION_CONSISTENCY | SHOAL_OPTION_R | SHOAL_OPTION_LWW))
        return tool_complain("--consistency, --r and --lww have no meaning for a register");
    return follow(tool, arguments->registers ? 0 : SHOAL_OPTION_TYPED);
}
