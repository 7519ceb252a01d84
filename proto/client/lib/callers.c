/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/callers.h"

#include "proto/base/memory.h"

enum { SERIAL_BITS = 16, AHEAD_MS_MAX = 1000 };

void callers_init(struct callers *callers, uint64_t entropy, uint64_t epoch_us)
{
    *callers = (struct callers){.next_name = entropy, .epoch_us = epoch_us};
}

void callers_fini(struct callers *callers)
{
    mem_free(callers->idle);
    *callers = (struct callers){0};
}

struct request_id callers_draw(struct callers *callers, struct caller *caller, uint64_t now_us)
{
    const uint64_t unix_ms =
        MAX(callers->epoch_us + now_us, callers->told_epoch_us + now_us) / 1000;
    struct request_id id;

    if (caller->last == 0 && callers->count > 0)
        *caller = callers->idle[--callers->count];
    /* After the clock was set back, an old caller's ids would stay ahead of it. */
    if (caller->last == 0 || caller->last >> SERIAL_BITS > unix_ms + AHEAD_MS_MAX)
        *caller = (struct caller){.name = callers->next_name++};
    caller->last = MAX(caller->last + 1, unix_ms << SERIAL_BITS);
    bytes_store_big64(id.bytes, caller->last);
    bytes_store_big64(id.bytes + 8, caller->name);
    return id;
}

void callers_return(struct callers *callers, struct caller *caller)
{
    if (caller->last == 0)
        return;
    if (callers->count == callers->capacity) {
        callers->capacity = MAX(callers->capacity * 2, 16U);
        callers->idle = mem_resize(callers->idle, callers->capacity, sizeof(*callers->idle));
    }
    callers->idle[callers->count++] = *caller;
    *caller = (struct caller){0};
}

/* The time moves only as far as the answer demands, so a slow answer changes nothing. */
void callers_follow_node(struct callers *callers, uint64_t unix_ms, uint64_t asked_us,
                         uint64_t now_us)
{
    const uint64_t unix_us = unix_ms * 1000;

    if (unix_us <= now_us) /* the node does not know the time yet */
        return;
    callers->epoch_us = MIN(MAX(callers->epoch_us, unix_us - now_us), unix_us + 1000 - asked_us);
    callers->from_node = true;
}

void callers_pass(struct callers *callers, uint64_t after_ms, uint64_t now_us)
{
    const uint64_t unix_us = (after_ms + 1) * 1000;

    callers->told_epoch_us = MAX(callers->told_epoch_us, unix_us - MIN(unix_us, now_us));
}

void callers_trust_clock(struct callers *callers)
{
    callers->told_epoch_us = 0;
}
