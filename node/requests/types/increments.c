/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins increments of one counter into one write. The first is the *leader*, and the others are its
 * *riders*. This adds no delay: riders join only while the leader waits for the key's lock, which
 * it does at least until the event loop's turn ends. */
#include "node/requests/types/types.h"
#include "node/requests/writing.h"
#include "proto/model/typed_edit.h"
#include "proto/wire/rpc_options.h"

#include <stdckdint.h>

enum {
    JOINED_MAX = 1024,
    DEADLINE_SLACK_MS = 50, /* a rider's deadline may be this much later than its leader's */
};

static bool is_simple(const struct request *request)
{
    return !request->options.explain && !request->options.context.data && !request->options.force;
}

static bool same_expiry(const struct rpc_options *a, const struct rpc_options *b)
{
    return a->ttl_ms == b->ttl_ms && a->expires_ms == b->expires_ms &&
           a->key_ttl_ms == b->key_ttl_ms &&
           !((a->set ^ b->set) & (RPC_OPTION_EXPIRES_MS | RPC_OPTION_KEY_TTL_MS));
}

static bool same_quorums(const struct rpc_options *a, const struct rpc_options *b)
{
    return a->n == b->n && a->w == b->w && a->pw == b->pw && a->dw == b->dw &&
           a->sloppy == b->sloppy && a->consistency == b->consistency;
}

static bool may_ride(const struct requests *requests, const struct request *request,
                     const struct request *leader)
{
    const unsigned knob = requests->env->config.counter_joined_max;

    return leader->stage == REQUEST_WRITING && !leader->done &&
           leader->change.type == DATA_COUNTER &&
           leader->writing.riders + 1U < (knob ? knob : JOINED_MAX) &&
           leader->preflist.epoch == request->preflist.epoch && is_simple(leader) &&
           is_simple(request) && leader->deadline_ms + DEADLINE_SLACK_MS >= request->deadline_ms &&
           same_expiry(&leader->options, &request->options) &&
           same_quorums(&leader->options, &request->options) &&
           bytes_equal(leader->key, request->key) && bytes_equal(leader->bucket, request->bucket);
}

bool increments_ride(struct requests *requests, struct request *request)
{
    const struct store_key key = replica_key(&request->preflist, request->bucket, request->key);
    struct replica_op *last = replica_last_in_line(requests->replica, &key);
    struct request *leader;

    /* An increment can join only another client's write. Give up if nothing waits for the key's
     * lock, or if the last operation in its queue is of another kind. */
    if (!last || last->run != request->writing.op.run)
        return false;
    leader = CONTAINER_OF(last, struct request, writing.op);
    if (!may_ride(requests, request, leader))
        return false;
    assert(!leader->writing.started);
    if (leader->writing.riders++ == 0)
        TAILQ_INIT(&leader->increments.riders);
    TAILQ_INSERT_TAIL(&leader->increments.riders, request, writing.in_queue);
    request->increments.leader = leader;
    request->stage = REQUEST_RIDING;
    return true;
}

void increments_leave(struct requests *, struct request *rider)
{
    struct request *leader = TAKE(rider->increments.leader);

    assert(rider->stage == REQUEST_RIDING);
    if (!leader)
        return;
    TAILQ_REMOVE(&leader->increments.riders, rider, writing.in_queue);
    leader->writing.riders--;
}

enum request_next increments_fail_late(struct requests *requests, struct request *rider)
{
    const bool applied = rider->increments.leader->writing.started;

    return request_fail(requests, rider, RPC_TIMEOUT, &RPC_MAY_APPLY(applied), "%s",
                        applied ? "the write quorum was not met in time"
                                : "the timeout passed before this node could write");
}

enum request_next increments_fail_overflow(struct requests *requests, struct request *request,
                                           struct bytes field)
{
    static const char range[] = "it must be from -2^63 to 2^63 - 1";

    if (request->change.type == DATA_COUNTER) {
        return request_fail(requests, request, RPC_BAD_REQUEST, &RPC_NOT_APPLIED,
                            "the sum would overflow: %s", range);
    }
    return request_fail(requests, request, RPC_BAD_REQUEST, &RPC_NOT_APPLIED,
                        "the sum would overflow in the field '%s': %s", rpc_quote(field).text,
                        range);
}

static int64_t counter_in(const struct object *object, uint64_t wall_ms)
{
    CLEANUP(items_fini) struct items items = {0};

    items_of(&items, object, wall_ms);
    items_sum_windows(&items);
    return items.count > 0 && items.at[0].kind == ITEM_COUNTER ? items.at[0].count : 0;
}

/* Adds the amount to the value, unless the sum would overflow. */
static bool add_if_it_fits(int64_t *value, int64_t amount)
{
    int64_t sum;

    if (ckd_add(&sum, *value, amount))
        return false;
    *value = sum;
    return true;
}

bool increments_sum(struct requests *requests, struct request *leader, const struct object *object,
                    int64_t *ret_sum)
{
    struct request *next = leader->writing.riders ? TAILQ_FIRST(&leader->increments.riders) : NULL;
    int64_t value = next ? counter_in(object, requests->env->wall_ms) : 0;
    uint64_t sum = (uint64_t)leader->amount;

    if (!add_if_it_fits(&value, leader->amount)) {
        increments_fail_overflow(requests, leader, bytes_of(NULL, 0));
        return false;
    }
    for (struct request *rider; (rider = next);) {
        next = TAILQ_NEXT(rider, writing.in_queue);
        if (requests->env->now_ms >= rider->deadline_ms) { /* its timer may not have fired yet */
            request_advance(requests, rider, increments_fail_late(requests, rider));
        } else if (!add_if_it_fits(&value, rider->amount)) {
            request_advance(requests, rider,
                            increments_fail_overflow(requests, rider, bytes_of(NULL, 0)));
        } else {
            sum += (uint64_t)rider->amount;
        }
    }
    leader->increments.value = (int64_t)(sum - (uint64_t)leader->amount);
    *ret_sum = (int64_t)sum;
    return true;
}

static void pack_value(int64_t value, uint64_t expires_ms, struct map_writer *map)
{
    pack_int(pack_key(map, "value"), value);
    if (expires_ms > 0)
        pack_uint(pack_key(map, "expires_ms"), expires_ms);
}

/* Each increment is told the value that it would have seen on its own. */
void increments_describe(struct request *leader, int64_t value, struct map_writer *map)
{
    struct request *rider;
    uint64_t running = (uint64_t)value - (uint64_t)leader->increments.value;

    pack_value((int64_t)running, leader->increments.expires_ms, map);
    if (leader->writing.riders == 0)
        return;
    TAILQ_FOREACH(rider, &leader->increments.riders, writing.in_queue)
    {
        running += (uint64_t)rider->amount;
        rider->increments.value = (int64_t)running;
    }
}

void increments_answer(struct requests *requests, struct request *leader)
{
    writing_answer(requests, leader, leader);
    requests->env->counters.increments_joined += leader->writing.riders;
    while (leader->writing.riders > 0) {
        struct request *rider = TAILQ_FIRST(&leader->increments.riders);
        struct map_writer body = pack_map_open(&rider->body);

        rider->writing.siblings = leader->writing.siblings;
        pack_value(rider->increments.value, leader->increments.expires_ms, &body);
        pack_map_close(&body);
        writing_answer(requests, rider, leader);
        request_release(requests, rider);
    }
}

void increments_disband(struct requests *requests, struct request *leader)
{
    while (leader->writing.riders > 0) {
        struct request *rider = TAILQ_FIRST(&leader->increments.riders);

        assert(!leader->writing.started);
        increments_leave(requests, rider);
        request_advance(requests, rider, REQUEST_WRITES);
    }
}
