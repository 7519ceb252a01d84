/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/timers.h"

#include "proto/base/memory.h"

enum { CHILDREN = 4 }; /* the children of each heap entry, which lie side by side */

static void set_entry(struct timers *timers, unsigned index, struct timers_entry entry)
{
    timers->at[index] = entry;
    entry.timer->position = index + 1;
}

static void rise(struct timers *timers, unsigned index)
{
    struct timers_entry entry = timers->at[index];

    while (index > 0 && timers->at[(index - 1) / CHILDREN].at_ms > entry.at_ms) {
        set_entry(timers, index, timers->at[(index - 1) / CHILDREN]);
        index = (index - 1) / CHILDREN;
    }
    set_entry(timers, index, entry);
}

/* Returns the child of `index` with the earliest deadline, or `index` if it has no children. */
static unsigned earliest_child(const struct timers *timers, unsigned index)
{
    unsigned first = index * CHILDREN + 1, end = MIN(first + CHILDREN, timers->count);
    unsigned best = first < end ? first : index;

    for (unsigned i = first + 1; i < end; i++)
        if (timers->at[i].at_ms < timers->at[best].at_ms)
            best = i;
    return best;
}

static void sink(struct timers *timers, unsigned index)
{
    struct timers_entry entry = timers->at[index];
    unsigned child = earliest_child(timers, index);

    while (child != index && timers->at[child].at_ms < entry.at_ms) {
        set_entry(timers, index, timers->at[child]);
        index = child;
        child = earliest_child(timers, index);
    }
    set_entry(timers, index, entry);
}

void timers_set(struct timers *timers, struct timer *timer, uint64_t at_ms)
{
    const bool is_new = timer->position == 0;

    if (is_new) {
        if (timers->count == timers->capacity) {
            timers->capacity = MAX(64U, timers->capacity * 2);
            timers->at = mem_resize(timers->at, timers->capacity, sizeof(*timers->at));
        }
        timer->position = ++timers->count;
    }
    timers->at[timer->position - 1] = (struct timers_entry){.at_ms = at_ms, .timer = timer};
    rise(timers, timer->position - 1);
    if (!is_new)
        sink(timers, timer->position - 1);
    assert(timers->at[timer->position - 1].timer == timer);
}

void timers_cancel(struct timers *timers, struct timer *timer)
{
    unsigned index = timer->position - 1;
    struct timer *moved;

    if (timer->position == 0)
        return;
    assert(timers->at[index].timer == timer);
    timer->position = 0;
    if (index == --timers->count)
        return;
    moved = timers->at[timers->count].timer;
    set_entry(timers, index, timers->at[timers->count]);
    rise(timers, index);
    sink(timers, moved->position - 1);
}

uint64_t timers_next_ms(const struct timers *timers)
{
    return timers->count ? timers->at[0].at_ms : UINT64_MAX;
}

struct timer *timers_pop(struct timers *timers, uint64_t now_ms)
{
    struct timer *timer;

    if (timers->count == 0 || timers->at[0].at_ms > now_ms)
        return NULL;
    timer = timers->at[0].timer;
    assert(timer->position == 1);
    timers_cancel(timers, timer);
    return timer;
}

void timers_fini(struct timers *timers)
{
    mem_free(timers->at);
    *timers = (struct timers){0};
}
