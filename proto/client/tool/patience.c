/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/tool/patience.h"

#include "proto/client/tool/terminal.h"

enum { TELL_US = 10 * 1000 * 1000 };

static bool may_pass(const char *code)
{
    static const char *const codes[] = {"unreachable", "unavailable", "incomplete", "timeout",
                                        "unknown",     "overloaded",  "not_ready"};

    for (unsigned i = 0; i < ARRAY_SIZE(codes); i++)
        if (strcmp(code, codes[i]) == 0)
            return true;
    return false;
}

bool patience_repeats(struct patience *patience, const struct tool *tool,
                      const struct shoal_reply *reply, uint64_t *failing_us)
{
    uint64_t now_us;

    patience->reached |= reply->attempts > 0; /* a wrong address fails at once */
    if (!reply->failed) {
        *failing_us = 0;
        return false;
    }
    now_us = shoal_now_us();
    if (*failing_us == 0)
        *failing_us = now_us;
    if (!patience->reached || !may_pass(reply->code) ||
        now_us >= *failing_us + tool->arguments.retry_seconds * 1000000)
        return false;
    if (patience->told_us == 0 || now_us >= patience->told_us + TELL_US) {
        patience->told_us = now_us;
        if (terminal_is(stderr))
            terminal_erase_line();
        (void)fprintf(stderr, "shoal: %s: %s; trying again\n", reply->code, reply->message);
    }
    return true;
}
