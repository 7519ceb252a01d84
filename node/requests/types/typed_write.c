/* SPDX-License-Identifier: Apache-2.0
 *
 * A write to items never joins its context's clock, which also covers items that the write leaves
 * alone. So the coordinator must have all that the context saw, and reads until it does. */
#include "node/requests/lww.h"
#include "node/requests/request.h"

/* A node that was restored may write so many epochs before a horizon, and one more. */
enum { FOLD_LAG = 3 };

void typed_plan_read(struct requests *requests, struct request *request,
                     struct read_options *options)
{
    writing_plan_read(requests, request, options);
    if (!request->has_context || !request->context.typed)
        return;
    request->writing.list_count = (uint8_t)request->place.list.count;
    place_add_former_owners(requests->cluster, &request->place);
    options->context = &request->context;
    options->notfound_ok = true;
}

/* The former owners that the read has asked take no writes. */
void typed_after_read(struct request *request)
{
    struct preflist *list = &request->place.list;

    while (request->writing.list_count > 0 && list->count > request->writing.list_count) {
        if (request->read_calls[--list->count])
            call_abandon(TAKE(request->read_calls[list->count]));
    }
}

enum request_next typed_cover(struct requests *requests, struct request *request,
                              struct object_change *change)
{
    const struct read_quorum *read = &request->read_quorum;

    assert(request->has_context);
    if (!request->context.typed || context_covered(&request->context, change->object))
        return REQUEST_WRITES;
    if (!request->reading.started)
        return REQUEST_READS;
    replica_find_news(requests->replica, &request->writing.op.key, change->object, &read->merged);
    object_join(change->object, &read->merged);
    /* After a read that succeeded, the rest was purged. */
    if (read->outcome == READ_OK || context_covered(&request->context, change->object))
        return REQUEST_WRITES;
    return request_fail(requests, request, RPC_STALE, &RPC_RETRY_AFTER(RETRY_LATER_MS, false),
                        "no node that can be reached has all that the given context saw; try again "
                        "later, or read the key again");
}

/* The last epoch of which the coordinator's copy has every write. */
static uint64_t complete_epoch(const struct requests *requests, const struct request *request)
{
    const struct replica *replica = requests->replica;
    const struct epoch *epoch = request->place.epoch;
    const uint64_t horizon = replica->horizon.epoch;

    if (horizon <= FOLD_LAG || request->writing.op.key.space != STORE_OWN ||
        request->writing.found_damage || epoch != requests->cluster->epoch ||
        epoch->stage != EPOCH_STABLE || !replica_votes(replica, &request->writing.op.key))
        return 0;
    return horizon - FOLD_LAG;
}

void typed_begin(struct requests *requests, const struct request *request,
                 const struct object_change *change, struct edit_rules *ret_rules)
{
    /* Before the edit, so that typed_end sees the twins that this makes idle. */
    writing_drop_expired(requests, change->object);
    *ret_rules = (struct edit_rules){.seen = request->has_context ? &request->context : NULL,
                                     .actor = replica_actor_for(requests->replica, change->record),
                                     .id = request->writing.name,
                                     .increments = 1,
                                     .wall_ms = requests->env->wall_ms,
                                     .epoch = requests->cluster->epoch->number,
                                     .complete = complete_epoch(requests, request)};
    if (!request->change.adds)
        return;
    ret_rules->stamp = lww_stamp_of_us(requests->env->wall_us);
    if (!change_is_named(request))
        return;
    ret_rules->flags = VERSION_NAMED;
    /* Once a hint is delivered, only its object still shows that the request was applied. */
    if (request->options.retry || request->writing.op.key.space == STORE_HINT)
        ret_rules->flags |= VERSION_RETRY;
}

void typed_end(struct requests *requests, struct object_change *change,
               const struct edit_rules *rules)
{
    const struct editor *editor = &requests->editor;
    const unsigned knob = requests->env->config.counter_shares_max;

    if (editor->minted)
        change->minted = rules->actor;
    if (editor->named && rules->flags)
        replica_add_news(requests->replica, editor->named);
    if (!editor->minted_counter)
        return;
    /* This node's twin has a version now, so it stays in the clock. */
    (void)typed_trim(change->object, replica_idle_max(requests->replica));
    requests->env->counters.counter_folds += editor->folds;
    if (editor->unfolded > (knob ? knob : COUNTER_SHARES_MAX))
        requests->replica->unfolded_in = rules->epoch;
}
