/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a write or a read to one owner of each other region, and counts the regions that answer. */
#include "node/cluster/region_sets.h"
#include "node/peers/rank.h"
#include "node/requests/reading.h"
#include "node/requests/regions/regions.h"
#include "node/requests/write_back.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"

#include <stdio.h>

enum {
    /* A region's next owner is asked too after this time plus two round trips without an answer. */
    SILENT_MS = 100,
    /* A relay's timeout is shorter by this plus a round trip, so that its own error arrives in
     * time. */
    MARGIN_MS = 100,
};

constexpr uint64_t WRITE_OPTIONS = RPC_OPTION_PW | RPC_OPTION_DW | RPC_OPTION_SLOPPY;
constexpr uint64_t READ_OPTIONS =
    RPC_OPTION_R | RPC_OPTION_PR | RPC_OPTION_SLOPPY | RPC_OPTION_NOTFOUND_OK | RPC_OPTION_LWW;

/* --- sets of regions --- */

static unsigned others_among(const struct request *request, unsigned regions)
{
    return regions & ~(1U << request->preflist.region);
}

static struct region_quorum quorum_of(const struct request *request, bool writes, int32_t word)
{
    const struct epoch *epoch = request->preflist.epoch;
    const unsigned counted = regions_counted(epoch, word);
    const unsigned read = regions_with_owners(epoch_read_layout(epoch));
    const unsigned from = writes ? regions_with_owners(epoch->from) : read;
    const unsigned to = writes ? regions_with_owners(epoch->to) : read;

    /* Once reads use the new layout, a region that is being removed never serves again. */
    return (struct region_quorum){
        .word = word,
        .voters = {(word == RPC_QUORUM_EACH ? read : from) & counted, to & counted},
        .others = others_among(request, from | to)};
}

/* Whether these regions make the quorum. The request's own region is always included, because its
 * local quorum is checked separately. */
static bool are_enough(const struct request *request, const struct region_quorum *quorum,
                       unsigned regions)
{
    regions |= 1U << request->preflist.region;
    for (unsigned i = 0; quorum->word != 0 && i < ARRAY_SIZE(quorum->voters); i++) {
        if (!regions_suffice(quorum->word, quorum->voters[i], regions))
            return false;
    }
    return true;
}

bool relays_agree(const struct request *request)
{
    const struct relays *relays = request->regions.relays;

    return are_enough(request, &relays->quorum, relays->met);
}

bool relays_may_agree(const struct request *request)
{
    const struct relays *relays = request->regions.relays;

    return are_enough(request, &relays->quorum, relays->met | relays->open);
}

/* --- admission --- */

/* The wide quorum that the request waits for, or 0 if it is local. A register needs most
 * regions. */
static int32_t wide_quorum_of(const struct request *request)
{
    const int32_t quorum = request->writes ? request->options.w : request->options.r;

    if (rpc_method_is(request->method, RPC_ON_REGISTER))
        return RPC_QUORUM_GLOBAL;
    return rpc_quorum_is_wide(quorum) && !request->relayed ? quorum : 0;
}

bool relays_refuse(struct requests *requests, struct request *request)
{
    const struct layout *layout = epoch_read_layout(request->preflist.epoch);
    const int32_t quorum = wide_quorum_of(request);
    struct rpc_details details = RPC_RETRY_AFTER(RETRY_LATER_MS, request->options.retry);
    unsigned voters, full = 0;

    if (quorum == 0)
        return false;
    voters = regions_with_owners(layout);
    BITS_FOR_EACH (region, others_among(request, voters)) {
        if (path_is_full(requests->peers, region, request->value.size,
                         !request->writes && !rpc_method_is(request->method, RPC_ON_REGISTER)))
            full |= 1U << region;
    }
    if (full == 0 || (quorum == RPC_QUORUM_GLOBAL && 2 * BITS_COUNT(full) < BITS_COUNT(voters)))
        return false;
    details.region = layout->regions[BITS_FIRST(full)].name;
    request_fail(requests, request, RPC_OVERLOADED, &details,
                 "the link to region %s is full of requests that wait for it; try again later",
                 details.region);
    return true;
}

static struct key_preflist preflist_in(const struct requests *requests,
                                       const struct request *request, unsigned region)
{
    struct key_preflist preflist = request->preflist;

    cluster_preflist_in(requests->cluster, &preflist, region);
    return preflist;
}

/* Why a relay could not reach its quorum in that region, or NULL if it might. A node that is
 * unreachable from here may still answer the relay, so it counts until gossip finds it dead. */
static const char *why_out_of_reach(const struct requests *requests, const struct request *request,
                                    unsigned region)
{
    const struct rpc_options *options = &request->options;
    const struct key_preflist preflist = preflist_in(requests, request, region);
    int32_t n = (int32_t)preflist.list.owner_count, owners = 0, nodes = 0;
    bool has_relay = false;

    for (unsigned i = 0; i < preflist.list.count; i++) {
        const struct peer *peer = requests_peer(requests, &preflist, i);
        const bool is_owner = i < preflist.list.owner_count, lives = !peer || !peer->gone;

        has_relay |= is_owner && peer_usable(peer);
        owners += lives && is_owner;
        nodes += lives && (is_owner || options->sloppy);
    }
    if (!has_relay)
        return "cannot be reached";
    if (options->n != 0)
        n = MIN(rpc_quorum_of(options->n, (unsigned)n), n);
    if (owners < MIN(rpc_quorum_of(options->pw, (unsigned)n), n) ||
        nodes < MAX(n / 2 + 1, MIN(rpc_quorum_of(options->dw, (unsigned)n), n)))
        return "has too few nodes that are up";
    return NULL;
}

/* Begins the error for a wide quorum that was missed, and returns the words that end it. */
static const char *name_missed(const struct quorum_origin *origin, int32_t word,
                               char ret_what[static RPC_MESSAGE_SIZE_MAX])
{
    (void)snprintf(ret_what, RPC_MESSAGE_SIZE_MAX, "%s%s cannot be met", origin->label,
                   origin->subject[0] ? origin->subject : rpc_quorum_word(word));
    return origin->subject[0] ? "" : origin->text;
}

bool relays_refuse_write(struct requests *requests, struct request *request)
{
    const struct region_quorum quorum = quorum_of(request, true, request->options.w);
    struct rpc_details details = RPC_RETRY_AFTER(RETRY_LATER_MS, request->writing.was_applied);
    struct quorum_origin origin;
    char what[RPC_MESSAGE_SIZE_MAX];
    const char *ending;
    unsigned lost = 0, first;

    BITS_FOR_EACH (region, others_among(request, quorum.voters[0] | quorum.voters[1])) {
        if (why_out_of_reach(requests, request, region))
            lost |= 1U << region;
    }
    if (are_enough(request, &quorum, ~lost))
        return false;
    first = BITS_FIRST(lost);
    details.region = request->preflist.epoch->from->regions[first].name;
    origin = options_origin(request, RPC_OPTION_W);
    ending = name_missed(&origin, quorum.word, what);
    request_fail(requests, request, RPC_UNAVAILABLE, &details, "%s: region %s %s%s", what,
                 details.region, why_out_of_reach(requests, request, first), ending);
    return true;
}

/* --- asking --- */

/* Builds the RELAY message. A write that the client does not wait for is sent with default options,
 * and so needs a majority in the other region. */
static struct message message_for(struct requests *requests, const struct request *request)
{
    const struct relays *relays = request->regions.relays;
    const bool writes = !relays || relays->writes;
    struct rpc_request onward = {.method = relayed_method(writes),
                                 .bucket = request->bucket,
                                 .key = request->key,
                                 .options = request->options};
    struct message message = {.kind = MESSAGE_RELAY, .timeout_ms = TIMEOUT_MS_DEFAULT};
    struct buffer *payload = &requests->relay_payload;

    onward.options.set = !relays ? 0 : writes ? WRITE_OPTIONS : READ_OPTIONS;
    if (relays && request->options.n != 0) {
        /* A default may exceed the request's `n`, and the relay would refuse that. */
        onward.options.set |= RPC_OPTION_N;
        onward.options.pr = MIN(onward.options.pr, onward.options.n);
        onward.options.pw = MIN(onward.options.pw, onward.options.n);
        onward.options.dw = MIN(onward.options.dw, onward.options.n);
    }
    /* A write-back, which needs a majority of the owners there. */
    if (relays && relays->of_read) {
        onward.options.set = RPC_OPTION_PW;
        onward.options.pw = RPC_QUORUM_MAJORITY;
        message.flags = MESSAGE_REPAIR;
    }
    if (writes) {
        message.object = buffer_bytes(&request->object);
        message.predecessor = request->writing.predecessor;
    } else {
        onward.options.notfound_ok = request->read_quorum.options.notfound_ok;
        onward.options.set |= request->read_quorum.options.context ? RPC_OPTION_CONTEXT : 0;
        message.flags = request->read_quorum.damaged ? MESSAGE_DAMAGED : 0;
    }
    if (write_back_syncs(request))
        message.flags |= MESSAGE_SYNC;
    buffer_clear(payload);
    rpc_request_encode(&onward, payload);
    message.payload = buffer_bytes(payload);
    cluster_stamp(request->preflist.epoch, &message);
    return message;
}

/* A relay turns from a silent owner to the next at half of its timeout. For the read before a
 * write, its answer must then still arrive by the write's half-time. Without a level, such haste
 * would let a fallback count earlier, and a delete could miss a value. */
static uint32_t relay_timeout_ms(const struct requests *requests, const struct request *request,
                                 const struct peer *peer)
{
    const uint64_t margin_ms = MARGIN_MS + peer_round_trip_ms(peer);
    const uint64_t left_ms = request_remaining_ms(requests, request);

    if (request->writes && request->stage == REQUEST_READING &&
        requests->env->now_ms < request->half_ms &&
        quorums_read_level(&request->options) != CONSISTENCY_NONE) {
        const uint64_t read_ms = request->half_ms - requests->env->now_ms;

        return (uint32_t)(2 * (read_ms - MIN(read_ms / 2, margin_ms)));
    }
    return (uint32_t)(left_ms - MIN(left_ms / 4, margin_ms));
}

static struct call *call_relay(struct requests *requests, struct request *request,
                               struct peer *peer, struct call_for what, struct message *message)
{
    const uint64_t written = what.kind == CALL_RELAY_READ ? 0 : request->writing.written;
    struct call *call;

    if (!peer_usable(peer))
        return NULL;
    if (what.owner)
        message->timeout_ms = relay_timeout_ms(requests, request, peer);
    call = peers_call(requests->peers, peer, what, message,
                      (struct after){.write = written > requests->replica->written ? written : 0});
    requests->env->counters.relays += call != NULL;
    requests->env->counters.relay_bytes += call ? message->object.size : 0;
    return call;
}

/* Returns the best owner that is not in `asked` and adds it there, or returns -1. The length of an
 * owner's queue is ignored, so that a key's writes normally take one path, and arrive in their
 * order. */
static int take_next_owner(const struct requests *requests, const struct key_preflist *preflist,
                           unsigned *asked)
{
    uint32_t least = UINT32_MAX;
    int best = -1;

    for (unsigned i = 0; i < preflist->list.owner_count && least > 0; i++) {
        const struct peer *peer = requests_peer(requests, preflist, i);
        const uint32_t rank = peer ? peer_shared_rank(requests->peers, peer) : 0;

        if (!(*asked >> i & 1) && rank < least) {
            least = rank;
            best = (int)i;
        }
    }
    *asked |= best >= 0 ? 1U << best : 0;
    return best;
}

static void relay_unawaited_to(struct requests *requests, struct request *request, unsigned region,
                               struct message *message)
{
    const struct key_preflist preflist = preflist_in(requests, request, region);
    unsigned asked = 0;
    int owner;

    while ((owner = take_next_owner(requests, &preflist, &asked)) >= 0) {
        if (call_relay(requests, request, requests_peer(requests, &preflist, (unsigned)owner),
                       (struct call_for){.kind = CALL_RELAY_ALONE}, message))
            return;
    }
    lag_drop(requests->replica, preflist_member(&preflist, 0)->id, requests->env->now_ms);
}

static bool has_calls(const struct relay *relay)
{
    for (unsigned i = 0; i < LAYOUT_OWNERS_MAX; i++) {
        if (relay->calls[i])
            return true;
    }
    return false;
}

static void note_full_link(struct relay *relay)
{
    (void)snprintf(relay->refusal, sizeof(relay->refusal), "the link to it is full");
}

/* Asks the region's next owner. The region has failed when none is left to ask, and none can still
 * answer. */
static void ask_next_owner(struct requests *requests, struct request *request, unsigned region)
{
    struct relays *relays = request->regions.relays;
    struct relay *relay = &relays->at[region];
    const struct key_preflist preflist = preflist_in(requests, request, region);
    struct message message = message_for(requests, request);
    const bool repeats = relay->asked != 0;
    int next;

    relay->silent_ms = 0;
    while ((next = take_next_owner(requests, &preflist, &relay->asked)) >= 0) {
        const unsigned owner = (unsigned)next;
        struct peer *peer = requests_peer(requests, &preflist, owner);
        const struct call_for what = {relays->writes ? CALL_RELAY : CALL_RELAY_READ, request,
                                      region * LAYOUT_OWNERS_MAX + owner};

        relay->calls[owner] = call_relay(requests, request, peer, what, &message);
        if (relay->calls[owner]) {
            relay->silent_ms = requests->env->now_ms + SILENT_MS + 2 * peer_round_trip_ms(peer);
            if (repeats)
                path_note_repeat(requests->peers, region, relay->calls[owner]->bytes);
            return;
        }
        if (peer_usable(peer) && !relay->refusal[0])
            note_full_link(relay);
    }
    if (has_calls(relay))
        return;
    relays->open &= ~(1U << region);
    if (relays->writes)
        lag_drop(requests->replica, preflist_member(&preflist, 0)->id, requests->env->now_ms);
}

static void begin_asking(struct requests *requests, struct request *request, struct relays *relays)
{
    relays->open = relays->quorum.others & ~relays->met;
    request->regions.relays = relays;
    request_charge(requests, request, sizeof(*relays));
    BITS_FOR_EACH (region, relays->open)
        ask_next_owner(requests, request, region);
    request_arm(requests, request);
}

void relays_ask(struct requests *requests, struct request *request, bool writes, int32_t quorum)
{
    struct relays *relays = mem_alloc(sizeof(*relays));

    assert(!request->regions.relays);
    relays->writes = writes;
    relays->quorum = quorum_of(request, writes, quorum);
    begin_asking(requests, request, relays);
}

/* The regions whose relays have found `merged` on a majority of the owners. */
static unsigned holders_of(const struct relays *read, struct bytes merged)
{
    unsigned holders = 0;

    BITS_FOR_EACH (region, read->met) {
        const struct relay_result *result = &read->at[region].result;

        if (!(result->flags & RELAY_UNSETTLED) && bytes_equal(result->object, merged))
            holders |= 1U << region;
    }
    return holders;
}

bool relays_hold(const struct request *request, struct bytes merged)
{
    const struct relays *read = request->regions.relays;
    const struct region_quorum quorum = quorum_of(request, true, read->quorum.word);

    return are_enough(request, &quorum, holders_of(read, merged));
}

void relays_write_back(struct requests *requests, struct request *request, struct bytes merged)
{
    struct relays *read = request->regions.relays, *relays;

    relays_expire(request);
    if (relays_hold(request, merged))
        return;
    relays = mem_alloc(sizeof(*relays));
    relays->writes = true;
    relays->quorum = quorum_of(request, true, read->quorum.word);
    relays->met = holders_of(read, merged);
    relays->of_read = read;
    begin_asking(requests, request, relays);
}

static void relay_unawaited(struct requests *requests, struct request *request)
{
    const struct epoch *epoch = request->preflist.epoch;
    struct message message = message_for(requests, request);

    BITS_FOR_EACH (region, others_among(request, regions_with_owners(epoch->from) |
                                                     regions_with_owners(epoch->to)))
        relay_unawaited_to(requests, request, region, &message);
}

enum request_next relays_spread(struct requests *requests, struct request *request,
                                struct write_event *start)
{
    enum request_next next;

    if (!preflist_is_own(&request->preflist))
        lag_note_unrelayed_hint(requests->replica);
    if (rpc_quorum_is_wide(request->options.w)) {
        relays_ask(requests, request, true, request->options.w);
        return writing_step(requests, request, start);
    }
    /* The copies that the client waits for leave first. */
    next = writing_step(requests, request, start);
    relay_unawaited(requests, request);
    return next;
}

/* --- answers of relays --- */

/* Ends the calls to one region. Unfinished writes go on in the background, so that the region's
 * replication lag still counts them. */
static void stop_waiting_for(struct relays *relays, unsigned region)
{
    struct relay *relay = &relays->at[region];

    for (unsigned i = 0; i < LAYOUT_OWNERS_MAX; i++) {
        if (relay->calls[i] && relays->writes && !(relays->met >> region & 1))
            call_leave_alone(TAKE(relay->calls[i]));
        else if (relay->calls[i])
            call_abandon(TAKE(relay->calls[i]));
    }
    relay->silent_ms = 0;
    relays->open &= ~(1U << region);
}

static void note_refusal(struct relay *relay, const struct message *reply)
{
    struct rpc_response response;

    if (rpc_response_decode(reply->payload, &response) == 0 && response.failed) {
        (void)snprintf(relay->refusal, sizeof(relay->refusal), "%.*s", (int)response.message.size,
                       (const char *)response.message.data);
    } else {
        (void)snprintf(relay->refusal, sizeof(relay->refusal), "its owner %s",
                       message_outcome_text(reply->outcome));
    }
}

static bool result_of(const struct message *reply, struct relay_result *ret_result)
{
    struct rpc_response response;

    return reply && rpc_response_decode(reply->payload, &response) == 0 && !response.failed &&
           relay_result_decode(response.result, ret_result);
}

static enum request_next go_on(struct requests *requests, struct request *request)
{
    request_arm(requests, request);
    if (request->stage == REQUEST_WRITING_BACK)
        return write_back_go_on(requests, request);
    return request->regions.relays->writes ? writing_go_on(requests, request)
                                           : reading_go_on(requests, request, false);
}

/* Whether to try the region's next owner after a failure. After an overload, the link to that
 * region must have room for a repeat. */
static bool may_ask_next(const struct requests *requests, const struct arrival *end,
                         unsigned region)
{
    return (end->message ? end->message->outcome : end->outcome) != MESSAGE_OVERLOADED ||
           path_may_repeat(requests->peers, region);
}

/* Handles one relay's answer. `result` is NULL if it has failed. */
static void take_answer(struct requests *requests, struct request *request,
                        const struct arrival *end, struct relay_result *result)
{
    const unsigned region = end->call.target / LAYOUT_OWNERS_MAX;
    struct relays *relays = request->regions.relays;
    struct relay *relay = &relays->at[region];

    relay->calls[end->call.target % LAYOUT_OWNERS_MAX] = NULL;
    if (!result || (!relays->writes && !wide_read_take(requests, request, region, result))) {
        if (end->message)
            note_refusal(relay, end->message);
        else if (end->outcome == MESSAGE_OVERLOADED)
            note_full_link(relay);
        if (!may_ask_next(requests, end, region))
            relay->asked = ~0U;
        ask_next_owner(requests, request, region);
        return;
    }
    relay->result = *result;
    if (relays->writes)
        relay->result.object = bytes_of(NULL, 0);
    if (result->flags & RELAY_MET)
        relays->met |= 1U << region;
    else
        note_refusal(relay, &(struct message){.outcome = MESSAGE_UNREADABLE});
    stop_waiting_for(relays, region);
}

void requests_relayed(struct requests *requests, const struct arrival *end)
{
    struct request *request = end->call.owner;
    struct relay_result result;
    const bool answered = result_of(end->message, &result);

    if (end->kind == ARRIVAL_DOWN)
        peers_abandon(requests->peers, end->call_id);
    if (!answered && end->call.kind != CALL_RELAY_READ)
        lag_drop(requests->replica, end->peer->id, end->sent_us / 1000);
    if (!request)
        return;
    take_answer(requests, request, end, answered ? &result : NULL);
    request_advance(requests, request, go_on(requests, request));
}

/* --- time --- */

uint64_t relays_wake_ms(const struct request *request)
{
    uint64_t wake_ms = UINT64_MAX;

    for (unsigned i = 0; request->regions.relays && i < REGIONS_MAX; i++) {
        if (request->regions.relays->at[i].silent_ms != 0)
            wake_ms = MIN(wake_ms, request->regions.relays->at[i].silent_ms);
    }
    return wake_ms;
}

enum request_next relays_wake(struct requests *requests, struct request *request)
{
    for (unsigned i = 0; i < REGIONS_MAX; i++) {
        const uint64_t silent_ms = request->regions.relays->at[i].silent_ms;

        if (silent_ms == 0 || silent_ms > requests->env->now_ms)
            continue;
        if (path_may_repeat(requests->peers, i))
            ask_next_owner(requests, request, i);
        else
            request->regions.relays->at[i].silent_ms = requests->env->now_ms + SILENT_MS;
    }
    return go_on(requests, request);
}

void relays_expire(struct request *request)
{
    struct relays *relays = request->regions.relays;

    if (!relays)
        return;
    relays->late |= relays->open;
    while (relays->open)
        stop_waiting_for(relays, BITS_FIRST(relays->open));
}

void relays_end(struct request *request)
{
    relays_expire(request);
    mem_free(request->regions.relays->of_read);
    mem_free(TAKE(request->regions.relays));
}

/* --- answers for the client --- */

int relays_failed(const struct request *request, unsigned regions)
{
    const struct relays *relays = request->regions.relays;
    const unsigned failed = regions & relays->quorum.others & ~relays->met & ~relays->open;

    return failed ? (int)BITS_FIRST(failed) : -1;
}

struct relay_failure {
    enum rpc_error error;
    const char *before, *after; /* the text around the reason why the region has failed */
};

static void fail_for_region(struct requests *requests, struct request *request,
                            const struct request *asker, unsigned region,
                            struct relay_failure failure)
{
    const struct relay *relay = &asker->regions.relays->at[region];
    struct rpc_details details = RPC_RETRY_AFTER(RETRY_LATER_MS, asker->regions.relays->writes);
    const char *why = relay->refusal[0] ? "has failed: " : "cannot be reached";
    const bool late = asker->regions.relays->late >> region & 1;

    details.region = asker->preflist.epoch->from->regions[region].name;
    request_fail(requests, request,
                 late && failure.error == RPC_UNAVAILABLE ? RPC_TIMEOUT : failure.error, &details,
                 "%s: region %s %s%s%s", failure.before, details.region,
                 late ? "did not answer in time" : why, late ? "" : relay->refusal, failure.after);
}

void relays_fail_stale(struct requests *requests, struct request *request, const char *what,
                       unsigned region)
{
    fail_for_region(requests, request, request, region,
                    (struct relay_failure){RPC_STALE, what, ""});
}

void relays_fail_quorum(struct requests *requests, struct request *request,
                        const struct request *leader)
{
    const struct relays *relays = leader->regions.relays;
    const int region = relays_failed(leader, relays->quorum.voters[0] | relays->quorum.voters[1]);
    const enum rpc_option option = relays->writes && !relays->of_read ? RPC_OPTION_W : RPC_OPTION_R;
    const struct quorum_origin origin = options_origin(request, option);
    char what[RPC_MESSAGE_SIZE_MAX];
    const char *ending = name_missed(&origin, relays->quorum.word, what);

    assert(region >= 0);
    fail_for_region(requests, request, leader, (unsigned)region,
                    (struct relay_failure){RPC_UNAVAILABLE, what, ending});
}

void relays_pack(const struct request *request, struct map_writer *map)
{
    const struct relays *last = request->regions.relays;
    const struct relays *relays = last && last->of_read ? last->of_read : last;
    const unsigned met = relays ? relays->met : 0; /* a write that stores nothing has no relays */
    struct buffer *answer = pack_key(map, "regions");

    pack_map(answer, BITS_COUNT(met));
    BITS_FOR_EACH (region, met) {
        const struct relay_result *result = &relays->at[region].result;
        struct map_writer acks;

        pack_text(answer, request->preflist.epoch->from->regions[region].name);
        acks = pack_map_open(answer);
        pack_uint(pack_key(&acks, "owners"), result->owners);
        pack_uint(pack_key(&acks, "fallbacks"), result->fallbacks);
        if (relays->writes)
            pack_uint(pack_key(&acks, "durable"), result->durable);
        pack_map_close(&acks);
    }
}
