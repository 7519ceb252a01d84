/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/callers.h"

#include "proto/base/memory.h"

enum { SERIAL_BITS = 16, AHEAD_MS_MAX = 1000, GROUP_BITS = 12 };

struct idle_caller {
    struct idle_caller *next;
    struct caller caller;
};

static uint32_t group_of(struct bytes key)
{
    uint64_t hash = 0;

    for (size_t i = 0; i < key.size; i++)
        hash = (hash + key.data[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint32_t)(hash >> (64 - GROUP_BITS));
}

static struct caller take_idle(struct callers *callers, uint32_t group)
{
    CLEANUP(mem_freep) struct idle_caller *idle = callers->idle ? callers->idle[group] : NULL;

    if (!idle)
        return (struct caller){.group = group};
    callers->idle[group] = idle->next;
    return idle->caller;
}

void callers_init(struct callers *callers, uint64_t entropy, uint64_t epoch_us)
{
    *callers = (struct callers){.next_name = entropy, .epoch_us = epoch_us};
}

void callers_fini(struct callers *callers)
{
    for (uint32_t group = 0; callers->idle && group < 1U << GROUP_BITS; group++) {
        while (callers->idle[group])
            (void)take_idle(callers, group);
    }
    mem_free(callers->idle);
    *callers = (struct callers){0};
}

struct request_id callers_draw(struct callers *callers, struct caller *caller, struct bytes key,
                               uint64_t now_us)
{
    const uint64_t unix_ms =
        MAX(callers->epoch_us + now_us, callers->told_epoch_us + now_us) / 1000;
    struct request_id id;

    if (caller->last == 0)
        *caller = take_idle(callers, group_of(key));
    /* After the clock was set back, an old caller's ids would stay ahead of the clock, so a new
     * caller replaces it. */
    if (caller->last == 0 || caller->last >> SERIAL_BITS > unix_ms + AHEAD_MS_MAX)
        *caller = (struct caller){.name = callers->next_name++, .group = caller->group};
    caller->last = MAX(caller->last + 1, unix_ms << SERIAL_BITS);
    bytes_store_big64(id.bytes, caller->last);
    bytes_store_big64(id.bytes + 8, caller->name);
    return id;
}

void callers_return(struct callers *callers, struct caller *caller)
{
    struct idle_caller idle = {.caller = *caller};

    if (caller->last == 0)
        return;
    if (!callers->idle)
        callers->idle = mem_alloc(sizeof(struct idle_caller *) << GROUP_BITS);
    idle.next = callers->idle[caller->group];
    callers->idle[caller->group] = mem_copy(&idle, sizeof(idle));
    *caller = (struct caller){0};
}

/* The estimate moves only if it lies outside the interval that the answer allows. So a slow answer,
 * whose interval is wide, does not disturb it. */
void callers_follow_node(struct callers *callers, uint64_t unix_ms, uint64_t asked_us,
                         uint64_t now_us)
{
    const uint64_t unix_us = unix_ms * 1000;

    if (unix_us <= now_us) /* the node does not know the time yet */
        return;
    callers->epoch_us = MIN(MAX(callers->epoch_us, unix_us - now_us), unix_us + 1000 - asked_us);
    callers->from_node = true;
}

void callers_advance_clock(struct callers *callers, uint64_t after_ms, uint64_t now_us)
{
    const uint64_t unix_us = (after_ms + 1) * 1000;

    callers->told_epoch_us = MAX(callers->told_epoch_us, unix_us - MIN(unix_us, now_us));
}

void callers_trust_clock(struct callers *callers)
{
    callers->told_epoch_us = 0;
}
