/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/write_back.h"

#include "node/requests/regions/regions.h"
#include "proto/base/bits.h"

/* --- counting --- */

static bool is_majority(uint32_t holders, uint32_t owners)
{
    return 2 * BITS_COUNT(holders & owners) > BITS_COUNT(owners);
}

static uint32_t read_owners(const struct request *request)
{
    return (UINT32_C(1) << request->preflist.list.owner_count) - 1;
}

/* While the partition moves, a later get may ask either set of owners. */
static bool are_enough(const struct request *request, uint32_t holders)
{
    const uint32_t others = request->preflist.other_owners;

    return is_majority(holders, read_owners(request)) && (!others || is_majority(holders, others));
}

static uint32_t holders_of(const struct request *request, struct bytes merged)
{
    return read_quorum_holders(&request->read_quorum, merged) & ~request->reading.unsynced;
}

bool write_back_is_settled(const struct request *request, struct bytes merged)
{
    return are_enough(request, holders_of(request, merged));
}

/* An object beyond the limits needs no write-back, because no owner could store it. */
bool write_back_is_needed(const struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct bytes merged;

    if (!write_back_applies(request) || read->outcome != READ_OK || !read->has_merged ||
        !object_fits(&read->merged))
        return false;
    merged = read_quorum_bytes(read, &encoded);
    return !write_back_is_settled(request, merged) || !regions_hold(request, merged);
}

/* --- asking --- */

static void take_refusal(struct request *request, unsigned target, uint32_t outcome)
{
    struct request_write_back *back = &request->write_back;

    back->awaited &= ~(UINT32_C(1) << target);
    if (outcome == MESSAGE_DISK_FULL || outcome == MESSAGE_MEMORY_FULL)
        back->roomless |= UINT32_C(1) << target;
    back->overloaded |= outcome == MESSAGE_OVERLOADED;
}

/* MESSAGE_REPAIR may replace a damaged record, so only the owners that the read found behind get
 * that flag. */
static uint32_t flags_for(const struct request *request, unsigned target)
{
    return (request->write_back.behind >> target & 1 ? MESSAGE_REPAIR : 0) |
           (write_back_syncs(request) ? MESSAGE_SYNC : 0);
}

/* Stores the get's result in this node's copy, even if the get was answered meanwhile. */
static void own_copy_run(void *owner, struct replica_op *op, int outcome,
                         const struct store_record *record)
{
    struct requests *requests = owner;
    struct request *request = CONTAINER_OF(op, struct request, writing.op);
    const unsigned self = (unsigned)request->preflist.self;
    const struct replica_copy copy = {.object = buffer_bytes(&request->object),
                                      .flags = flags_for(request, self)};
    const int r = replica_apply(requests->replica, op, &copy, outcome, record);

    assert(request->busy > 0);
    request->busy--;
    if (r == STORE_E_UNREADABLE)
        replica_report_damaged(requests->replica, &op->key, 0);
    if (request->done) {
        request_advance(requests, request, REQUEST_ENDS);
    } else if (r == 0) {
        request->writing.written = requests->replica->appended;
        request_wait_for_disk(requests, request,
                              write_back_syncs(request) &&
                                  store_unsynced_write(requests->replica->store, &op->key));
    } else {
        take_refusal(request, self, replica_outcome(requests->replica, r));
        request_advance(requests, request, write_back_go_on(requests, request));
    }
}

static void ask_here(struct requests *requests, struct request *request)
{
    request->writing.op.key = replica_key(&request->preflist, request->bucket, request->key);
    request->writing.op.exclusive = true;
    request->writing.op.run = own_copy_run;
    request->busy++;
    replica_begin(requests->replica, &request->writing.op);
}

static void ask_there(struct requests *requests, struct request *request, unsigned target)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .bucket = request->bucket,
                              .key = request->key,
                              .object = buffer_bytes(&request->object),
                              .flags = flags_for(request, target),
                              .timeout_ms = request_remaining_ms(requests, request)};

    if (request_target_down(requests, request, target)) {
        take_refusal(request, target, MESSAGE_NOT_READY);
        return;
    }
    cluster_stamp(request->preflist.epoch, &message);
    request->write_calls[target] =
        peers_call(requests->peers, request_peer(requests, request, target),
                   (struct call_for){CALL_PUT, request, target}, &message, (struct after){0});
    if (!request->write_calls[target])
        take_refusal(request, target, MESSAGE_OVERLOADED);
}

/* Sends the object to those of the targets that may lack it, and have not been sent it yet. */
static void ask(struct requests *requests, struct request *request, uint32_t targets)
{
    struct request_write_back *back = &request->write_back;

    BITS_FOR_EACH (target, targets & ~back->holders & ~back->asked) {
        back->asked |= UINT32_C(1) << target;
        back->awaited |= UINT32_C(1) << target;
        back->last = target;
        requests->env->counters.repairs += back->behind >> target & 1;
        if ((int)target == request->preflist.self)
            ask_here(requests, request);
        else
            ask_there(requests, request, target);
    }
}

static void take_read(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    const struct bytes merged = read_quorum_bytes(read, &request->object);
    unsigned behind[PREFLIST_MAX];

    if (merged.data != request->object.data)
        buffer_append(&request->object, merged.data, merged.size);
    request_charge(requests, request, merged.size);
    request->write_back.holders = holders_of(request, merged);
    for (unsigned i = read_quorum_behind(read, merged, behind); i > 0; i--)
        request->write_back.behind |= UINT32_C(1) << behind[i - 1];
    if (request->regions.relays)
        relays_write_back(requests, request, merged);
}

enum request_next write_back_start(struct requests *requests, struct request *request)
{
    request->stage = REQUEST_WRITING_BACK; /* From now on, late replies do not change the result. */
    request->write_back =
        (struct request_write_back){.last = PREFLIST_MAX, .begun_us = requests->env->now_us};
    if (!request->relayed)
        take_read(requests, request);
    ask(requests, request, request->write_back.behind);
    request_arm(requests, request);
    return write_back_go_on(requests, request);
}

/* --- deciding --- */

static enum request_next fail(struct requests *requests, struct request *request, bool late)
{
    const uint32_t possible = request->write_back.holders | request->write_back.awaited;
    const uint32_t owners = is_majority(possible, read_owners(request))
                                ? request->preflist.other_owners
                                : read_owners(request);
    const bool syncs = late && write_back_syncs(request);
    const struct rpc_details details = {.needed = BITS_COUNT(owners) / 2 + 1,
                                        .got = BITS_COUNT(possible & owners),
                                        /* only a relayed write-back reports this detail */
                                        .may_apply = true,
                                        .retry_after_ms = RETRY_LATER_MS,
                                        .reason =
                                            syncs ? request_syncs_reason(requests) : REASON_NONE};
    const enum rpc_error error = request->write_back.overloaded ? RPC_OVERLOADED : RPC_UNAVAILABLE;
    const char *took = syncs ? "synced" : "took";

    return request_fail(
        requests, request, late ? RPC_TIMEOUT : error, &details,
        "a later get could miss this result unless %d owners have it%s; those "
        "that %s it: %d%s",
        details.needed, request->preflist.other_owners ? " before and after the key's move" : "",
        late ? took : "can take", details.got, options_origin(request, RPC_OPTION_PR).text);
}

/* Whether to ask all owners. This node's copy is tried first, because it needs no round trip,
 * unless it must be synced, which another owner may have done long before. If another owner is
 * needed, the quickest one will do. */
static bool needs_all_asked(const struct request *request)
{
    const struct request_write_back *back = &request->write_back;
    const uint32_t self = request->preflist.self < 0 ? 0 : UINT32_C(1) << request->preflist.self;
    const bool awaits_self = !request->half_told && !write_back_syncs(request);

    return !are_enough(request, back->holders | (awaits_self ? back->awaited & self : 0));
}

/* Whether to count owners with a full disk or memory as having the result. An owner with room is
 * awaited first, for up to half of the timeout. */
static bool is_excused(const struct request *request)
{
    const struct request_write_back *back = &request->write_back;

    return are_enough(request, back->holders | back->roomless) &&
           (request->half_told || !are_enough(request, back->holders | back->awaited));
}

enum request_next write_back_go_on(struct requests *requests, struct request *request)
{
    struct request_write_back *back = &request->write_back;
    const bool late = requests->env->now_ms >= request->deadline_ms;

    assert(request->stage == REQUEST_WRITING_BACK && !request->answered);
    if (needs_all_asked(request))
        ask(requests, request, (UINT32_C(1) << request->preflist.writers) - 1);
    if (late) {
        back->awaited = 0;
        relays_expire(request);
    }
    if (!are_enough(request, back->holders) && !is_excused(request)) {
        return are_enough(request, back->holders | back->roomless | back->awaited)
                   ? REQUEST_WAITS
                   : fail(requests, request, late);
    }
    if (regions_agree(request))
        request->operation->answer_read(requests, request);
    else if (!relays_may_agree(request))
        relays_fail_quorum(requests, request, request);
    return request->answered ? REQUEST_ENDS : REQUEST_WAITS;
}

enum request_next write_back_step(struct requests *requests, struct request *request,
                                  const struct write_event *event)
{
    request->write_back.last = event->target;
    if (event->kind == WRITE_ACK) {
        request->write_back.holders |= UINT32_C(1) << event->target;
        request->write_back.awaited &= ~(UINT32_C(1) << event->target);
    } else {
        take_refusal(request, event->target, event->outcome);
    }
    return write_back_go_on(requests, request);
}

enum request_next write_back_wake(struct requests *requests, struct request *request, bool, bool)
{
    request_arm(requests, request);
    return write_back_go_on(requests, request);
}
