/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/retry.h"

#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/io/wait.h"

enum { TELL_US = 10 * 1000 * 1000, INCOMPLETE_SECONDS = 3 };

/* A full disk is worth waiting for too. A long job can write faster than the nodes compress or
 * compact, and then they make room by themselves. */
bool retry_is_worth_waiting(const struct shoal_reply *reply)
{
    return reply_may_pass(reply) || strcmp(reply->code, "disk_full") == 0;
}

/* Owners that have just started need a moment to compare their data, so a page that may lack
 * registers is worth a short wait. A drop does not wait, because its page has deleted keys that
 * must be counted. */
static bool repeats_page(struct patience *patience, const struct tool *tool,
                         const struct shoal_reply *reply)
{
    const uint64_t seconds = MIN(tool->arguments.retry_seconds, INCOMPLETE_SECONDS);
    const bool reads = reply->method == SHOAL_LIST || reply->method == SHOAL_CHANGES;
    const struct shoal_bytes why =
        reads || reply->method == SHOAL_DROP ? shoal_page_incomplete(reply) : shoal_view(NULL, 0);

    if (patience->incomplete || why.size == 0)
        return false;
    if (patience->incomplete_us == 0)
        patience->incomplete_us = shoal_now_us();
    if (reads && !interrupted() && shoal_now_us() < patience->incomplete_us + seconds * 1000000)
        return true;
    patience->incomplete = true;
    if (terminal_is(stderr))
        terminal_erase_line();
    tool_complain("warning: registers may be missed, because %.*s", (int)why.size,
                  (const char *)why.data);
    return false;
}

bool retry_repeats(struct patience *patience, const struct tool *tool,
                   const struct shoal_reply *reply, uint64_t *failing_us)
{
    uint64_t now_us;

    /* Until a node has been reached, nothing is repeated, so that a wrong address fails at once. */
    patience->reached |= reply->attempts > 0;
    if (!reply->failed) {
        *failing_us = 0;
        return repeats_page(patience, tool, reply);
    }
    now_us = shoal_now_us();
    if (*failing_us == 0)
        *failing_us = now_us;
    if (!patience->reached || !retry_is_worth_waiting(reply) || interrupted() ||
        now_us >= *failing_us + tool->arguments.retry_seconds * 1000000)
        return false;
    if (patience->told_us == 0 || now_us >= patience->told_us + TELL_US) {
        patience->told_us = now_us;
        if (terminal_is(stderr))
            terminal_erase_line();
        tool_complain("%s: %s; trying again", reply->code, reply->message);
    }
    return true;
}

int retry_call(struct patience *patience, const struct tool *tool,
               const struct shoal_request *request, struct shoal_reply *ret_reply)
{
    for (uint64_t failing_us = 0;; wait_readable(-1, RETRY_PAUSE_US)) {
        const int r = shoal_call(tool->shoal, request, ret_reply);

        if (r)
            return r;
        patience->may_have_applied |= ret_reply->may_apply == 1;
        if (!retry_repeats(patience, tool, ret_reply, &failing_us))
            return 0;
        shoal_reply_fini(ret_reply);
    }
}

static bool ask(struct patience *patience, const struct tool *tool, enum shoal_method method,
                struct shoal_reply *ret_reply)
{
    const struct shoal_options *given = &tool->arguments.options;
    const struct shoal_request request = {
        .method = method,
        .options = {.set = given->set & SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = given->timeout_ms}};
    const int r = retry_call(patience, tool, &request, ret_reply);

    if (r)
        (void)tool_refused(r);
    else if (ret_reply->failed)
        tool_print_failure(ret_reply);
    return !r && !ret_reply->failed;
}

json_t *retry_ask_hello(struct patience *patience, const struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_t *hello;

    if (!ask(patience, tool, SHOAL_HELLO, &reply))
        return NULL;
    hello = json_of_packed(reply.result);
    return hello ? hello : json_object();
}

bool retry_ask_limits(struct patience *patience, const struct tool *tool,
                      struct key_limits *ret_limits)
{
    json_auto_t *hello = retry_ask_hello(patience, tool);

    if (!hello)
        return false;
    *ret_limits = key_limits_of_json(json_object_get(hello, "limits"));
    return true;
}

bool retry_ask_layout(struct patience *patience, const struct tool *tool, struct route *ret_route)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (!ask(patience, tool, SHOAL_LAYOUT, &reply))
        return false;
    if (route_decode(ret_route, bytes_of(reply.result.data, reply.result.size)) == 0)
        return true;
    tool_complain("%s sent a malformed layout", reply.node);
    return false;
}
