/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that transactions and single requests are strictly serializable together.
 *
 * A *moment* is what must happen at once: a single request, a commit or a snapshot. A conflict has
 * two: its item fails, and then or later the items before it hold. Each moment has a span on
 * several *axes*, which are the order of each register's states, and real time. If one span ends
 * before another begins, its moment comes first. The check takes away moments that no other must
 * precede. If some are left, they contradict each other. */
#include "proto/base/memory.h"
#include "tests/sim/world/cluster.h"

#include <stdlib.h>

enum { TIME = REGISTER_KEYS, AXES };

struct moment {
    uint64_t first[AXES], last[AXES];
    uint64_t gaps[REGISTER_KEYS]; /* as in struct history_span */
    const struct moment *follows; /* the failure of a conflict's item; NULL: there is none */
    unsigned transaction;         /* 0: it is a single request */
    bool exists, taken;
};

struct entry_by {
    uint64_t value;
    struct moment *moment;
};

/* The moments, sorted by one end of their spans on one axis. */
struct queue {
    struct entry_by *entries;
    unsigned count, next;
};

struct order {
    struct moment *moments; /* two for each transaction, and then those of single requests */
    unsigned count;
    struct queue by_begin, by_last[AXES];
};

static struct moment *moment_of(struct order *order, const struct history_op *op)
{
    struct moment *pair;

    if (op->transaction == 0)
        return &order->moments[order->count++];
    pair = &order->moments[2 * (size_t)(op->transaction - 1)];
    if (op->outcome != HISTORY_CONFLICT && op->outcome != HISTORY_NO_SUM)
        return pair;
    pair->follows = pair + 1;
    return pair + 1;
}

static void add_register(struct sim_cluster *cluster, struct order *order, unsigned key)
{
    const struct history *history = &cluster->register_checker.keys[key].history;
    const struct history_limits limits = register_checker_limits(cluster, key);
    CLEANUP(mem_freep) struct history_span *spans = history_spans(history, &limits);

    for (unsigned i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        struct moment *moment = spans[i].known ? moment_of(order, op) : NULL;

        if (!moment)
            continue;
        if (!moment->exists)
            memset(moment->last, 0xff, sizeof(moment->last));
        moment->exists = true;
        moment->transaction = op->transaction;
        moment->first[key] = spans[i].first;
        moment->last[key] = spans[i].last;
        moment->gaps[key] = spans[i].gaps;
        moment->first[TIME] = op->begin_us;
        moment->last[TIME] = op->end_us;
    }
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry_by *x = a, *y = b;

    if (x->value != y->value)
        return x->value > y->value ? 1 : -1;
    return (x->moment > y->moment) - (x->moment < y->moment);
}

static struct queue queue_of(const struct order *order, unsigned axis, bool by_last)
{
    struct queue queue = {.entries = mem_alloc((order->count + 1) * sizeof(*queue.entries))};

    for (struct moment *at = order->moments; at < order->moments + order->count; at++) {
        if (at->exists)
            queue.entries[queue.count++] =
                (struct entry_by){by_last ? at->last[axis] : at->first[axis], at};
    }
    qsort(queue.entries, queue.count, sizeof(*queue.entries), compare_entries);
    return queue;
}

/* Lets the span begin at the first place from `least` on that fits. Returns whether it has moved.
 */
static bool raise_first(struct moment *moment, unsigned key, uint64_t least)
{
    const uint64_t before = moment->first[key];

    while (moment->gaps[key] != 0 && (moment->first[key] < least || moment->gaps[key] & 1)) {
        moment->first[key]++;
        moment->gaps[key] >>= 1;
    }
    return moment->first[key] != before;
}

/* A register can be absent at several places. Of those, this rules out the ones that lie before a
 * moment which comes first on this axis. Returns whether it has ruled out any. */
static bool narrow_spans(struct order *order, unsigned axis)
{
    const struct queue by_first = queue_of(order, axis, false), *by_last = &order->by_last[axis];
    uint64_t reached[REGISTER_KEYS] = {0};
    unsigned ended = 0;
    bool narrowed = false;

    for (const struct entry_by *at = by_first.entries; at < by_first.entries + by_first.count;
         at++) {
        for (; ended < by_last->count && by_last->entries[ended].value < at->value; ended++)
            for (unsigned key = 0; key < REGISTER_KEYS; key++)
                reached[key] = MAX(reached[key], by_last->entries[ended].moment->first[key]);
        for (unsigned key = 0; key < REGISTER_KEYS; key++)
            narrowed |= raise_first(at->moment, key, reached[key]);
    }
    mem_free(by_first.entries);
    return narrowed;
}

/* The least value of the moments that are left. */
static uint64_t front_of(struct queue *queue)
{
    while (queue->next < queue->count && queue->entries[queue->next].moment->taken)
        queue->next++;
    return queue->next < queue->count ? queue->entries[queue->next].value : UINT64_MAX;
}

static bool may_be_next(struct order *order, const struct moment *moment)
{
    for (unsigned axis = 0; axis < AXES; axis++)
        if (moment->first[axis] > front_of(&order->by_last[axis]))
            return false;
    return !moment->follows || moment->follows->taken;
}

/* Returns whether it has taken any. Otherwise `ret_stuck` is a transaction that had to wait. */
static bool take_moments(struct order *order, unsigned *ret_stuck)
{
    struct queue *queue = &order->by_begin;
    bool took = false;

    (void)front_of(queue);
    *ret_stuck = 0;
    for (unsigned i = queue->next;
         i < queue->count && queue->entries[i].value <= front_of(&order->by_last[TIME]); i++) {
        struct moment *moment = queue->entries[i].moment;

        if (moment->taken)
            continue;
        moment->taken = may_be_next(order, moment);
        took |= moment->taken;
        if (!moment->taken && *ret_stuck == 0)
            *ret_stuck = moment->transaction;
    }
    return took;
}

void transactions_check_order(struct sim_cluster *cluster)
{
    struct order order = {
        .count = 2 * (unsigned)(cluster->transactions.all.size / sizeof(struct sim_transaction))};
    size_t room = order.count + 1;
    unsigned stuck;

    for (unsigned key = 0; key < REGISTER_KEYS; key++)
        room += cluster->register_checker.keys[key].history.count;
    order.moments = mem_alloc(room * sizeof(*order.moments));
    for (unsigned key = 0; key < REGISTER_KEYS; key++)
        add_register(cluster, &order, key);
    order.by_begin = queue_of(&order, TIME, false);
    for (unsigned axis = 0; axis < AXES; axis++)
        order.by_last[axis] = queue_of(&order, axis, true);
    for (unsigned axis = 0, calm = 0; calm < AXES; axis = (axis + 1) % AXES)
        calm = narrow_spans(&order, axis) ? 0 : calm + 1;
    while (take_moments(&order, &stuck))
        continue;
    if (stuck != 0)
        transaction_broken(cluster, stuck, "fits into no order of all requests");
    else if (order.by_begin.next < order.by_begin.count)
        checker_broken(&cluster->checker, REGISTERS_PROMISE, -1, "the requests have no order");
    for (unsigned axis = 0; axis < AXES; axis++)
        mem_free(order.by_last[axis].entries);
    mem_free(order.by_begin.entries);
    mem_free(order.moments);
}
