/* SPDX-License-Identifier: Apache-2.0
 *
 * lock: holds a lock while a command runs. */
#include "proto/client/lib/lock/locks.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/guard.h"

#include <inttypes.h>

struct holding {
    struct tool *tool;
    const char *bucket, *key;
    struct shoal_lock *lock;
    struct signals signals;
    uint64_t grace_us; /* the time between SIGTERM and SIGKILL */
};

/* Lets the lock do its work, after waiting for something to happen. */
static void step(const struct holding *holding, int guard_fd)
{
    struct shoal *shoal = holding->tool->shoal;
    int r;

    signals_wait(&holding->signals, shoal_fd(shoal), guard_fd, shoal_wait_ms(shoal));
    r = shoal_step(shoal, 0);
    if (r)
        (void)tool_refused(r);
}

static void print_cause(const struct holding *holding)
{
    const struct shoal_reply *failure = shoal_lock_failure(holding->lock);

    if (failure && strcmp(failure->code, "conflict") != 0)
        tool_print_failure(failure);
}

static enum shoal_lock_state release(const struct holding *holding)
{
    int r;

    shoal_lock_release(holding->lock);
    r = shoal_lock_wait(holding->lock);
    if (r)
        (void)tool_refused(r);
    return shoal_lock_state(holding->lock);
}

static enum exit_code acquire(const struct holding *holding)
{
    struct caught_signal caught;

    while (shoal_lock_state(holding->lock) == SHOAL_LOCK_WAITING) {
        step(holding, -1);
        if (!signals_next(&holding->signals, &caught))
            continue;
        (void)release(holding);
        signals_end_with(caught.number);
    }
    if (shoal_lock_state(holding->lock) == SHOAL_LOCK_HELD)
        return TOOL_OK;
    print_cause(holding);
    if (shoal_lock_state(holding->lock) != SHOAL_LOCK_BUSY)
        return tool_complain("the lock %s %s was not acquired", holding->bucket, holding->key);
    tool_complain("the lock %s %s has another holder; shoal register get shows its name",
                  holding->bucket, holding->key);
    return TOOL_LOCK_BUSY;
}

static struct guard_report supervise(const struct holding *holding, const struct guard *guard,
                                     struct guard_order order)
{
    struct guard_report report;

    while (!guard_ended(guard, &report)) {
        const uint64_t told_us = order.deadline_us;

        step(holding, guard->fd);
        order.deadline_us = shoal_lock_until_us(holding->lock);
        while (signals_next(&holding->signals, &order.caught))
            guard_tell(guard, &order);
        order.caught = (struct caught_signal){0};
        if (order.deadline_us != told_us)
            guard_tell(guard, &order);
    }
    return report;
}

static enum exit_code conclude(const struct holding *holding, const struct guard_report *report)
{
    const bool lost = report->cut_short || shoal_lock_state(holding->lock) == SHOAL_LOCK_LOST;
    enum shoal_lock_state state = SHOAL_LOCK_FAILED;

    if (lost)
        print_cause(holding);
    if (report->survivors)
        tool_complain("some of the command's processes may still run; the lock is left to expire");
    else
        state = release(holding);
    if (lost || state == SHOAL_LOCK_LOST) {
        tool_complain("the lock %s %s was lost or not renewed in time%s", holding->bucket,
                      holding->key, report->cut_short ? ", so the command was ended" : "");
        return TOOL_LOCK_LOST;
    }
    if (report->survivors)
        return TOOL_ERROR;
    if (state != SHOAL_LOCK_RELEASED) {
        print_cause(holding);
        tool_complain("the lock could not be released, and is left to expire");
    }
    /* End by the same signal as the command did, so that a shell ends its loop or script. */
    if (report->signal)
        signals_end_with(report->signal);
    holding->tool->program_code = report->code;
    return TOOL_OK;
}

static enum exit_code run(const struct holding *holding)
{
    const struct arguments *arguments = &holding->tool->arguments;
    const uint64_t token = shoal_lock_token(holding->lock);
    const struct guard_order order = {.deadline_us = shoal_lock_until_us(holding->lock),
                                      .grace_us = holding->grace_us};
    struct guard_report report;
    struct guard guard;
    int r;

    r = guard_start(&guard, arguments->program, token, &order);
    if (r) {
        (void)release(holding);
        return tool_complain("cannot start %s: %s", arguments->program[0], shoal_outcome_text(r));
    }
    if (arguments->verbose)
        tool_complain("the lock is acquired; its fencing token is %" PRIu64, token);
    report = supervise(holding, &guard, order);
    return conclude(holding, &report);
}

enum exit_code tool_lock(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    const bool has_ttl = arguments->options.set & SHOAL_OPTION_TTL_MS;
    const struct shoal_lock_options options = {.ttl_ms = has_ttl ? arguments->options.ttl_ms
                                                                 : SHOAL_LOCK_TTL_MS_DEFAULT,
                                               .timeout_ms = arguments->options.timeout_ms,
                                               .holder = shoal_text(arguments->holder)};
    struct holding holding = {.tool = tool,
                              .bucket = arguments->positional[0],
                              .key = arguments->positional[1],
                              .grace_us = options.ttl_ms * 1000 / 5};
    enum exit_code code;
    int r;

    if (options.ttl_ms < SHOAL_LOCK_TTL_MS_MIN || options.ttl_ms > LOCK_TTL_MS_MAX)
        return tool_complain("a lock's --ttl-ms is %d to %d", SHOAL_LOCK_TTL_MS_MIN,
                             LOCK_TTL_MS_MAX);
    if (options.holder.size > LOCK_HOLDER_SIZE_MAX)
        return tool_complain("--holder has at most %d bytes", LOCK_HOLDER_SIZE_MAX);
    if (arguments->json)
        return tool_complain("--json has no meaning for lock, whose output is its command's");
    r = signals_begin(&holding.signals);
    if (r == 0) {
        r = shoal_lock_open(tool->shoal, shoal_text(holding.bucket), shoal_text(holding.key),
                            &options, arguments->wait_ms.given ? arguments->wait_ms.value : -1,
                            &holding.lock);
    }
    if (r)
        return tool_refused(r);
    code = acquire(&holding);
    return code == TOOL_OK ? run(&holding) : code;
}
