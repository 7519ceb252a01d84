/* SPDX-License-Identifier: Apache-2.0
 *
 * A push-pull compares two nodes' member tables, to catch news that rumours missed. It has three
 * steps: a node sends a digest for each bucket of ids, the peer returns a summary of the buckets
 * that differ, and the node answers with its newer records. This file also fetches payloads, and
 * contacts seeds and dead members. */
#include "gossip/machine.h"

static void send_digest(struct gossip *gossip, const struct address *to, const struct member *about)
{
    struct datagram datagram = {
        .kind = DATAGRAM_DIGEST, .push_pull = true, .sequence = ++gossip->sequence};

    memcpy(datagram.buckets, members_buckets(&gossip->members), sizeof(datagram.buckets));
    gossip_begin(gossip, &datagram);
    (void)gossip_add(gossip, gossip->self, false);
    if (about != NULL)
        (void)gossip_add(gossip, about, false);
    gossip_send(gossip, to);
}

void push_pull_open(struct gossip *gossip, const struct address *to)
{
    send_digest(gossip, to, NULL);
}

static bool is_members_address(const struct gossip *gossip, const struct address *address)
{
    for (unsigned i = 0; i < gossip->members.count; i++) {
        const struct gossip_member *member = &gossip->members.by_id[i]->is;

        if (member->state < GOSSIP_LEFT && address_equal(&member->address, address))
            return true;
    }
    return false;
}

static void seeds_run(struct gossip *gossip)
{
    bool alone = gossip_is_alone(gossip);
    unsigned start, sent = 0;

    if (gossip->seeds_count == 0 || gossip->seed_ms > gossip->now_ms)
        return;
    gossip->seed_ms = gossip->now_ms + (alone ? SEED_ALONE_INTERVAL_MS : SEED_INTERVAL_MS);
    start = (unsigned)prng_below(&gossip->prng, gossip->seeds_count);
    for (unsigned i = 0; i < gossip->seeds_count && sent < (alone ? SEEDS_AT_ONCE : 1); i++) {
        const struct address *seed = &gossip->seeds[(start + i) % gossip->seeds_count];

        if (address_equal(seed, &gossip->config.address))
            continue;
        if (!alone && is_members_address(gossip, seed))
            continue;
        if (gossip->gate != NULL)
            gate_request_seed_table(gossip->gate, seed);
        else
            send_digest(gossip, seed, NULL);
        sent++;
    }
}

static void reconnect_run(struct gossip *gossip)
{
    struct members_choice choice = {.states = 1U << GOSSIP_DEAD};
    struct member *dead;

    if (gossip->reconnect_ms > gossip->now_ms)
        return;
    gossip->reconnect_ms = gossip->now_ms + RECONNECT_INTERVAL_MS / 2 +
                           prng_below(&gossip->prng, RECONNECT_INTERVAL_MS);
    if (gossip->members.in_state[GOSSIP_DEAD] == 0)
        return;
    if (members_choose(&gossip->members, &choice, &gossip->prng, &dead, 1) == 1)
        send_digest(gossip, &dead->is.address, dead);
}

static void open_run(struct gossip *gossip)
{
    struct members_choice choice = {.states = 1U << GOSSIP_ALIVE, .except = {gossip->self}};
    struct member *peer;

    if (gossip->push_pull_ms > gossip->now_ms)
        return;
    gossip->push_pull_ms = gossip->now_ms + PUSH_PULL_INTERVAL_MS / 2 +
                           prng_below(&gossip->prng, PUSH_PULL_INTERVAL_MS);
    if (members_choose(&gossip->members, &choice, &gossip->prng, &peer, 1) == 1)
        send_digest(gossip, &peer->is.address, NULL);
}

/* Schedules the next push-pull early, because tables that differed once probably have more
 * differences. */
static void push_pull_soon(struct gossip *gossip)
{
    uint64_t soon_ms =
        gossip->now_ms + PUSH_PULL_AGAIN_MS + prng_below(&gossip->prng, PUSH_PULL_AGAIN_MS);

    gossip->push_pull_ms = MIN(gossip->push_pull_ms, soon_ms);
}

void push_pull_compare(struct gossip *gossip, uint32_t digest, const struct address *from)
{
    if (digest == members_digest(&gossip->members) || gossip->compare_ms > gossip->now_ms)
        return;
    if (gossip->broadcast.count > 0 || gossip->wanted_count > 0)
        return; /* rumours under way probably explain the difference */
    gossip->compare_ms = gossip->now_ms + COMPARE_INTERVAL_MS;
    send_digest(gossip, from, NULL);
}

/* Answering a digest */

static uint64_t bucket_low(unsigned bucket)
{
    return (uint64_t)bucket << 59;
}

static uint64_t bucket_high(unsigned bucket)
{
    return bucket_low(bucket) | (UINT64_MAX >> 5);
}

static void begin_summary(struct gossip *gossip, uint32_t sequence, uint64_t low, uint64_t high)
{
    struct datagram datagram = {.kind = DATAGRAM_SUMMARY,
                                .push_pull = true,
                                .sequence = sequence,
                                .low = low,
                                .high = high};

    gossip_begin(gossip, &datagram);
}

/* Appends members from index `at` up to the id `high`, while they fit. Returns the next index. */
static unsigned fill_summary(struct gossip *gossip, unsigned at, uint64_t high)
{
    const struct members *members = &gossip->members;

    while (at < members->count && members->by_id[at]->is.id <= high &&
           gossip_add(gossip, members->by_id[at], false))
        at++;
    return at;
}

/* Sends all members in [low, high], in as many datagrams as they take. */
static void send_summary(struct gossip *gossip, const struct datagram *digest, uint64_t low,
                         uint64_t high, const struct address *to)
{
    const struct members *members = &gossip->members;
    unsigned at = members_lower_bound(members, low);

    for (;;) {
        unsigned end;

        begin_summary(gossip, digest->sequence, low, high);
        end = fill_summary(gossip, at, high);
        if (end == members->count || members->by_id[end]->is.id > high)
            break;
        /* The datagram is full. Build it again, with the last id that fits as its `high`. */
        assert(end > at);
        begin_summary(gossip, digest->sequence, low, members->by_id[end]->is.id - 1);
        at = fill_summary(gossip, at, members->by_id[end]->is.id - 1);
        assert(at == end);
        gossip_send(gossip, to);
        low = members->by_id[at]->is.id;
    }
    gossip_send(gossip, to);
}

void push_pull_send_table(struct gossip *gossip, const struct datagram *digest,
                          const struct address *to)
{
    send_summary(gossip, digest, 0, UINT64_MAX, to);
}

void push_pull_on_digest(struct gossip *gossip, const struct datagram *datagram,
                         const struct address *from)
{
    const uint32_t *buckets = members_buckets(&gossip->members);

    for (unsigned i = 0; i < DATAGRAM_BUCKETS; i++) {
        unsigned first = i;

        if (buckets[i] == datagram->buckets[i])
            continue;
        while (i + 1 < DATAGRAM_BUCKETS && buckets[i + 1] != datagram->buckets[i + 1])
            i++;
        send_summary(gossip, datagram, bucket_low(first), bucket_high(i), from);
        push_pull_soon(gossip);
    }
}

/* Answering a summary */

struct reply {
    struct gossip *gossip;
    const struct address *to;
    bool begun;
};

static void reply_begin(struct reply *reply)
{
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP, .push_pull = true};

    gossip_begin(reply->gossip, &datagram);
    reply->begun = true;
}

static void reply_add(struct reply *reply, const struct member *member, bool with_payload)
{
    if (!reply->begun)
        reply_begin(reply);
    if (gossip_add(reply->gossip, member, with_payload))
        return;
    gossip_send(reply->gossip, reply->to);
    reply_begin(reply);
    (void)gossip_add(reply->gossip, member, with_payload);
}

static void reply_end(struct reply *reply)
{
    if (reply->begun)
        gossip_send(reply->gossip, reply->to);
}

static const struct record *record_of(const struct datagram *datagram, uint64_t id)
{
    for (unsigned i = 0; i < datagram->records_count; i++) {
        if (datagram->records[i].id == id)
            return &datagram->records[i];
    }
    return NULL;
}

void push_pull_before_summary(struct gossip *gossip, const struct datagram *datagram,
                              const struct address *from)
{
    const struct members *members = &gossip->members;
    struct reply reply = {.gossip = gossip, .to = from};
    unsigned at = members_lower_bound(members, datagram->low);

    for (; at < members->count && members->by_id[at]->is.id <= datagram->high; at++) {
        const struct record *theirs = record_of(datagram, members->by_id[at]->is.id);
        struct record ours;

        member_record(members->by_id[at], false, &ours);
        if (theirs == NULL || record_is_newer(&ours, theirs))
            reply_add(&reply, members->by_id[at], false);
    }
    reply_end(&reply);
    push_pull_soon(gossip);
}

/* Payloads */

void push_pull_on_ask(struct gossip *gossip, const struct datagram *datagram,
                      const struct address *from)
{
    struct reply reply = {.gossip = gossip, .to = from};

    for (unsigned i = 0; i < datagram->asked_count; i++) {
        const struct member *member = members_find(&gossip->members, datagram->asked[i]);

        if (member != NULL)
            reply_add(&reply, member, true);
    }
    reply_end(&reply);
}

static uint32_t far_ms_at(const struct gossip *gossip, const struct address *address)
{
    for (unsigned i = 0; i < gossip->members.count; i++) {
        const struct member *member = gossip->members.by_id[i];

        if (member_is_far(member) && address_equal(&member->is.address, address))
            return member->round_trip.ms;
    }
    return 0;
}

void push_pull_want(struct gossip *gossip, struct member *member, uint64_t version,
                    const struct address *from)
{
    assert(member != gossip->self);
    assert(version > member->is.payload_version);

    if (member->wanted_version == 0) {
        gossip->wanted_count++;
        member->asked_count = 0;
        gossip->ask_ms = gossip->now_ms;
    }
    if (version >= member->wanted_version) {
        member->wanted_version = version;
        member->wanted_from = *from;
        member->wanted_far_ms = far_ms_at(gossip, from);
    }
}

void push_pull_got(struct gossip *gossip, struct member *member)
{
    if (member->wanted_version == 0)
        return;
    assert(gossip->wanted_count > 0);
    if (member->is.payload_version >= member->wanted_version) {
        member->wanted_version = 0;
        gossip->wanted_count--;
    }
    gossip->ask_ms = gossip->now_ms; /* the next request may go out */
}

static uint64_t ask_patience_ms(const struct gossip *gossip)
{
    return ASK_RETRY_MS + 2 * (uint64_t)gossip->round_trip_ms;
}

/* Whether a request for the payload is under way, and has not timed out. */
static bool is_asked(const struct gossip *gossip, const struct member *member)
{
    uint64_t patience_ms = ask_patience_ms(gossip) + member->wanted_far_ms;

    if (member->asked_count > ASK_RETRIES_FAST)
        patience_ms <<= member->asked_count - ASK_RETRIES_FAST;
    return member->asked_count > 0 && gossip->now_ms - member->asked_ms < patience_ms;
}

/* Whether to request a member's payload now. After ASK_TRIES_MAX tries the requests stop, until a
 * peer mentions the payload again. */
static bool wants_now(struct gossip *gossip, struct member *member)
{
    if (member->wanted_version == 0 || is_asked(gossip, member))
        return false;
    if (member->asked_count < ASK_TRIES_MAX && member->is.state != GOSSIP_REMOVED)
        return true;
    member->wanted_version = 0;
    gossip->wanted_count--;
    return false;
}

/* Requests up to `room` payloads from one peer, and returns how many. */
static unsigned ask_one(struct gossip *gossip, unsigned first, unsigned room)
{
    struct datagram datagram = {.kind = DATAGRAM_ASK};
    const struct address *to = &gossip->members.by_id[first]->wanted_from;
    unsigned tries = gossip->members.by_id[first]->asked_count;

    for (unsigned i = first; i < gossip->members.count; i++) {
        struct member *member = gossip->members.by_id[i];

        if (datagram.asked_count == MIN(room, DATAGRAM_ASKED_MAX))
            break;
        if (!wants_now(gossip, member) || !address_equal(&member->wanted_from, to))
            continue;
        datagram.asked[datagram.asked_count++] = member->is.id;
        member->asked_ms = gossip->now_ms;
        member->asked_count++;
    }
    for (unsigned i = 0; i <= tries && i < ASK_COPIES_MAX; i++) {
        gossip_begin(gossip, &datagram);
        gossip_send(gossip, to);
    }
    return datagram.asked_count;
}

static void asks_run(struct gossip *gossip)
{
    unsigned under_way = 0;

    if (gossip->wanted_count == 0 || gossip->ask_ms > gossip->now_ms)
        return;
    for (unsigned i = 0; i < gossip->members.count; i++) {
        const struct member *member = gossip->members.by_id[i];

        under_way += member->wanted_version != 0 && is_asked(gossip, member);
    }
    for (unsigned i = 0; i < gossip->members.count && under_way < DATAGRAM_ASKED_MAX; i++) {
        if (wants_now(gossip, gossip->members.by_id[i]))
            under_way += ask_one(gossip, i, DATAGRAM_ASKED_MAX - under_way);
    }
    gossip->ask_ms = gossip->now_ms + ask_patience_ms(gossip);
}

void push_pull_run(struct gossip *gossip)
{
    seeds_run(gossip);
    reconnect_run(gossip);
    open_run(gossip);
    asks_run(gossip);
}

uint64_t push_pull_wake_ms(const struct gossip *gossip)
{
    uint64_t wake_ms = MIN(gossip->push_pull_ms, gossip->reconnect_ms);

    if (gossip->seeds_count > 0)
        wake_ms = MIN(wake_ms, gossip->seed_ms);
    if (gossip->wanted_count > 0)
        wake_ms = MIN(wake_ms, gossip->ask_ms);
    return wake_ms;
}
