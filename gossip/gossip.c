/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/machine.h"
#include "proto/base/memory.h"

enum { PAYLOAD_VERSION_SHIFT = 20 };

static void gossip_check(const struct gossip *gossip)
{
    const struct members *members = &gossip->members;
    unsigned sum = 0;

    for (unsigned state = 0; state <= GOSSIP_REMOVED; state++)
        sum += members->in_state[state];
    assert(sum == members->count);
    assert(gossip->self->is.state != GOSSIP_SUSPECT && gossip->self->is.state != GOSSIP_DEAD);
    assert(gossip->self->is.payload_version > 0);
    assert(gossip->broadcast.count <= members->count);
    assert(gossip->wanted_count < MAX(members->count, 1));
    assert(gossip->counters.health <= HEALTH_MAX);
}

/* Sending and notifying */

static void gossip_tell(struct gossip *gossip, const struct member *member)
{
    gossip->effects->member(gossip->effects->context, &member->is);
}

void gossip_begin(struct gossip *gossip, struct datagram *datagram)
{
    datagram->from = gossip->config.self_id;
    datagram_begin(&gossip->out, gossip->config.cluster, datagram);
}

void gossip_send(struct gossip *gossip, const struct address *to)
{
    assert(gossip->out.size <= GOSSIP_DATAGRAM_SIZE_MAX);

    if (to->port == 0)
        return;
    gossip->counters.sent++;
    gossip->effects->send(gossip->effects->context, to, buffer_bytes(&gossip->out));
}

bool gossip_add(struct gossip *gossip, const struct member *member, bool with_payload)
{
    struct record record;

    member_record(member, with_payload, &record);
    return datagram_add(&gossip->out, &record);
}

static bool add_rumour(void *gossip, struct broadcast_item *item)
{
    return gossip_add(gossip, CONTAINER_OF(item, struct member, rumour), false);
}

void gossip_send_with_rumours(struct gossip *gossip, struct datagram *datagram,
                              const struct member *first, const struct address *to)
{
    gossip_begin(gossip, datagram);
    if (first != NULL)
        (void)gossip_add(gossip, first, false);
    if (gossip->broadcast.count > 0)
        broadcast_fill(&gossip->broadcast, broadcast_limit(gossip->members.count), add_rumour,
                       gossip);
    gossip_send(gossip, to);
}

/* Sends queued rumours to a few random members, at most once per interval. Most targets are at this
 * site, so that news spreads here even while other sites are cut off. */
static void spread_run(struct gossip *gossip)
{
    struct members_choice choice = {.states = 1U << GOSSIP_ALIVE | 1U << GOSSIP_SUSPECT,
                                    .except = {gossip->self},
                                    .where = CHOOSE_NEAR};
    const bool has_far = gossip->members.far_count > 0;
    struct member *targets[GOSSIP_FANOUT];
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    unsigned count;

    if (gossip->broadcast.count == 0 || gossip->now_ms < gossip->gossip_ms)
        return;
    count =
        members_choose(&gossip->members, &choice, &gossip->prng, targets, GOSSIP_FANOUT - has_far);
    choice.where = CHOOSE_FAR;
    count += members_choose(&gossip->members, &choice, &gossip->prng, targets + count,
                            has_far ? GOSSIP_FANOUT - count : 0);
    for (unsigned i = 0; i < count && gossip->broadcast.count > 0; i++) {
        gossip_send_with_rumours(gossip, &datagram,
                                 targets[i]->is.state == GOSSIP_SUSPECT ? targets[i] : NULL,
                                 &targets[i]->is.address);
    }
    gossip->gossip_ms = gossip->now_ms + gossip->config.gossip_interval_ms;
}

/* Merging records */

/* Queues a rumour about a member that has changed. */
static void spread(struct gossip *gossip, struct member *member)
{
    gossip->members.digested = false;
    broadcast_put(&gossip->broadcast, &member->rumour);
}

void gossip_health(struct gossip *gossip, int change)
{
    int health = (int)gossip->counters.health + change;

    gossip->counters.health = (unsigned)MIN(MAX(health, 0), HEALTH_MAX);
}

/* Adopts a record's incarnation and address with this state, and spreads the change. */
static void adopt(struct gossip *gossip, struct member *member, const struct record *record,
                  enum gossip_state state)
{
    assert(member != gossip->self);

    if (record->incarnation > member->is.incarnation) {
        member->is.incarnation = record->incarnation;
        if (record->address.port != 0)
            member->is.address = record->address;
    }
    members_set_state(&gossip->members, member, state, gossip->now_ms);
    if (state == GOSSIP_SUSPECT) {
        /* If the suspect is at this site, count only this site's members, so that they can confirm
         * its death without the other sites. */
        const unsigned judges =
            gossip->members.count - (member_is_far(member) ? 0 : gossip->members.far_count);

        suspicion_start(&member->suspicion, judges, probe_window_ms(gossip, member),
                        gossip->now_ms);
        for (unsigned i = 0; i < record->accusers_count; i++)
            (void)suspicion_accuse(&member->suspicion, record->accusers[i]);
    }
    spread(gossip, member);
    gossip_tell(gossip, member);
}

void gossip_suspect(struct gossip *gossip, struct member *member, uint32_t accuser)
{
    struct record record;

    if (member->is.state == GOSSIP_SUSPECT) {
        if (suspicion_accuse(&member->suspicion, accuser))
            spread(gossip, member);
        return;
    }
    if (member->is.state != GOSSIP_ALIVE)
        return;
    member_record(member, false, &record);
    record.accusers_count = 1;
    record.accusers[0] = accuser;
    adopt(gossip, member, &record, GOSSIP_SUSPECT);
}

static void merge_state(struct gossip *gossip, struct member *member, const struct record *record,
                        bool push_pull)
{
    bool newer = record->incarnation > member->is.incarnation;
    bool live = member->is.state <= GOSSIP_SUSPECT;

    if (record->state == GOSSIP_REMOVED) {
        adopt(gossip, member, record, GOSSIP_REMOVED);
        return;
    }
    if (record->incarnation < member->is.incarnation)
        return;
    if (!newer && member->is.state == GOSSIP_SUSPECT && record->state == GOSSIP_SUSPECT) {
        for (unsigned i = 0; i < record->accusers_count; i++)
            gossip_suspect(gossip, member, record->accusers[i]);
        return;
    }
    if (!newer && record->state <= member->is.state)
        return;
    if (push_pull && live && record->state == GOSSIP_DEAD) {
        /* A network partition has healed: members that the other side took for dead get a chance to
         * refute. */
        if (newer || member->is.state == GOSSIP_ALIVE)
            adopt(gossip, member, record, GOSSIP_SUSPECT);
        suspicion_hasten(&member->suspicion);
        return;
    }
    adopt(gossip, member, record, record->state);
}

static void merge_payload(struct gossip *gossip, struct member *member, const struct record *record,
                          const struct address *from)
{
    if (record->payload_version <= member->is.payload_version)
        return;
    if (!record->has_payload) {
        push_pull_want(gossip, member, record->payload_version, from);
        return;
    }
    member_set_payload(member, record->payload_version, record->payload);
    push_pull_got(gossip, member);
    spread(gossip, member);
    gossip_tell(gossip, member);
}

/* Merges a record about this node itself, and refutes it if it is wrong. */
static void merge_self(struct gossip *gossip, const struct record *record)
{
    struct member *self = gossip->self;
    bool current = record->incarnation >= self->is.incarnation;
    bool accused = current && record->state != GOSSIP_ALIVE;
    bool duplicate = current && !address_equal(&record->address, &self->is.address);

    if (gossip_is_silent(gossip))
        return;
    if (record->state == GOSSIP_REMOVED) {
        members_set_state(&gossip->members, self, GOSSIP_REMOVED, gossip->now_ms);
        gossip_tell(gossip, self);
        return;
    }
    /* Peers may remember a higher payload version from before this node's restart. Move past that
     * version, so that the current payload wins. */
    if (record->payload_version > self->is.payload_version &&
        record->payload_version < (UINT64_C(1) << 63) - 1) {
        self->is.payload_version = record->payload_version + 1;
        spread(gossip, self);
    }
    if (duplicate) {
        gossip->counters.duplicates++;
        gossip->counters.duplicate = record->address;
    }
    if (!accused && !duplicate && record->incarnation <= self->is.incarnation)
        return;
    if (record->incarnation >= GOSSIP_INCARNATION_MAX)
        return;
    self->is.incarnation = record->incarnation + 1;
    spread(gossip, self);
    if (accused) {
        gossip->counters.refutations++;
        gossip_health(gossip, 1);
    }
    gossip_tell(gossip, self);
}

void gossip_merge(struct gossip *gossip, const struct record *record, const struct address *from,
                  bool push_pull)
{
    struct member *member = members_find(&gossip->members, record->id);

    if (member == gossip->self) {
        merge_self(gossip, record);
        return;
    }
    if (member == NULL) {
        if (forget_is_stray(gossip, record->id, record->state))
            return;
        member = members_add(&gossip->members, record, &gossip->prng, gossip->now_ms);
        if (member == NULL)
            return; /* the table is full */
        adopt(gossip, member, record, record->state);
    } else if (member->is.state == GOSSIP_REMOVED) {
        return;
    } else {
        bool newer = record->incarnation > member->is.incarnation ||
                     (record->incarnation == member->is.incarnation &&
                      record->payload_version > member->is.payload_version);

        if (newer || member->tail_size == 0)
            member_set_tail(member, record->tail);
        merge_state(gossip, member, record, push_pull);
    }
    if (member->is.state != GOSSIP_REMOVED)
        merge_payload(gossip, member, record, from);
}

/* The step */

/* Sends a node our record of it, so that it can refute a suspicion or learn of its removal. */
static void tell_sender(struct gossip *gossip, struct member *sender, const struct address *to)
{
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};

    if (sender->told_ms != 0 && gossip->now_ms - sender->told_ms < TELL_INTERVAL_MS)
        return;
    sender->told_ms = MAX(gossip->now_ms, 1);
    gossip_begin(gossip, &datagram);
    (void)gossip_add(gossip, sender, false);
    gossip_send(gossip, to);
}

static void ask_sender(struct gossip *gossip, uint64_t id, const struct address *to)
{
    struct datagram datagram = {.kind = DATAGRAM_ASK, .asked_count = 1, .asked = {id}};

    if (gossip->members.count == GOSSIP_MEMBERS_MAX)
        return;
    gossip_begin(gossip, &datagram);
    gossip_send(gossip, to);
}

static void dispatch(struct gossip *gossip, const struct datagram *datagram,
                     const struct address *from)
{
    switch (datagram->kind) {
    case DATAGRAM_PING:
        probe_on_ping(gossip, datagram, from);
        return;
    case DATAGRAM_ACK:
        probe_on_ack(gossip, datagram, from);
        return;
    case DATAGRAM_PING_REQ:
        probe_on_request(gossip, datagram, from);
        return;
    case DATAGRAM_NACK:
        probe_on_nack(gossip, datagram);
        return;
    case DATAGRAM_DIGEST:
        push_pull_on_digest(gossip, datagram, from);
        return;
    case DATAGRAM_ASK:
        push_pull_on_ask(gossip, datagram, from);
        return;
    case DATAGRAM_MESSAGE:
        if (datagram->target == gossip->config.self_id && gossip->effects->message != NULL)
            gossip->effects->message(gossip->effects->context, datagram->from, datagram->message);
        return;
    case DATAGRAM_GOSSIP:
    case DATAGRAM_SUMMARY:
        return; /* their records were merged already */
    }
}

static bool receive(struct gossip *gossip, const struct gossip_event *event,
                    struct datagram *datagram)
{
    struct gossip_counters *counters = &gossip->counters;
    int r = datagram_decode(event->bytes, gossip->config.cluster, datagram);

    counters->received++;
    if (r == DATAGRAM_E_VERSION)
        counters->wrong_version++;
    else if (r == DATAGRAM_E_CLUSTER)
        counters->wrong_cluster++;
    else if (r != 0 || datagram->from == gossip->config.self_id)
        counters->malformed++;
    else
        return true;
    return false;
}

static void on_datagram(struct gossip *gossip, const struct gossip_event *event)
{
    struct datagram datagram;
    struct member *sender;

    if (!receive(gossip, event, &datagram))
        return;
    sender = members_find(&gossip->members, datagram.from);
    if (sender != NULL && sender->is.state == GOSSIP_REMOVED) {
        tell_sender(gossip, sender, &event->from);
        return;
    }
    if (datagram.kind == DATAGRAM_SUMMARY)
        push_pull_before_summary(gossip, &datagram, &event->from);
    for (unsigned i = 0; i < datagram.records_count; i++)
        gossip_merge(gossip, &datagram.records[i], &event->from, datagram.push_pull);
    if (gossip_is_silent(gossip))
        return;

    sender = members_find(&gossip->members, datagram.from);
    if (sender == NULL && datagram.kind != DATAGRAM_ASK)
        ask_sender(gossip, datagram.from, &event->from);
    if (sender != NULL && sender->is.state != GOSSIP_ALIVE)
        tell_sender(gossip, sender, &event->from);
    dispatch(gossip, &datagram, &event->from);
}

/* Declares suspects dead when their time is up. Returns the next deadline. */
static uint64_t suspicion_run(struct gossip *gossip)
{
    uint64_t next_ms = UINT64_MAX;

    if (gossip->members.in_state[GOSSIP_SUSPECT] == 0)
        return next_ms;
    for (unsigned i = 0; i < gossip->members.count; i++) {
        struct member *member = gossip->members.by_id[i];
        uint64_t deadline_ms;

        if (member->is.state != GOSSIP_SUSPECT)
            continue;
        deadline_ms = suspicion_deadline_ms(&member->suspicion);
        if (deadline_ms <= gossip->now_ms) {
            struct record record;

            member_record(member, false, &record);
            adopt(gossip, member, &record, GOSSIP_DEAD);
        } else {
            next_ms = MIN(next_ms, deadline_ms);
        }
    }
    return next_ms;
}

/* Extends all timeouts after this process was paused or the clock jumped, because the answers may
 * already be waiting in the socket. */
static void grant(struct gossip *gossip, uint64_t late_ms)
{
    probe_shift(gossip, late_ms);
    for (unsigned i = 0; i < gossip->members.count; i++)
        gossip->members.by_id[i]->suspicion.started_ms += late_ms;
}

void gossip_step(struct gossip *gossip, const struct gossip_event *event,
                 const struct gossip_effects *effects)
{
    uint64_t wake_ms;

    gossip_check(gossip);

    gossip->effects = effects;
    gossip->now_ms = MAX(gossip->now_ms, event->now_ms);
    if (gossip->expected_ms != UINT64_MAX && gossip->now_ms > gossip->expected_ms + LATE_MS)
        grant(gossip, gossip->now_ms - gossip->expected_ms);
    if (event->kind == GOSSIP_DATAGRAM && !gossip_is_silent(gossip))
        on_datagram(gossip, event);

    wake_ms = UINT64_MAX;
    if (!gossip_is_silent(gossip)) {
        if (event->kind == GOSSIP_TICK)
            forget_run(gossip);
        probe_run(gossip);
        wake_ms = suspicion_run(gossip);
        push_pull_run(gossip);
        spread_run(gossip);
        wake_ms = MIN(wake_ms, MIN(probe_wake_ms(gossip), push_pull_wake_ms(gossip)));
        if (gossip->broadcast.count > 0 && !gossip_is_alone(gossip))
            wake_ms = MIN(wake_ms, gossip->gossip_ms);
        wake_ms = MAX(wake_ms, gossip->now_ms);
    }
    gossip->wake_ms = wake_ms;
    gossip->expected_ms = wake_ms;
    gossip->effects = NULL;

    gossip_check(gossip);
}

uint64_t gossip_wake_ms(const struct gossip *gossip)
{
    return gossip->wake_ms;
}

/* The other calls */

static void start_timers(struct gossip *gossip, uint64_t now_ms)
{
    gossip->now_ms = now_ms;
    gossip->wake_ms = now_ms;
    gossip->expected_ms = UINT64_MAX;
    gossip->seed_ms = now_ms;
    gossip->probes[PROBE_NEAR].next_ms =
        now_ms + prng_below(&gossip->prng, gossip->config.probe_interval_ms);
    gossip->push_pull_ms = now_ms + prng_below(&gossip->prng, PUSH_PULL_INTERVAL_MS);
    gossip->reconnect_ms = now_ms + prng_below(&gossip->prng, RECONNECT_INTERVAL_MS);
}

struct gossip *gossip_new(const struct gossip_config *config, struct bytes payload, uint64_t now_ms)
{
    struct gossip *gossip = mem_alloc(sizeof(*gossip));
    struct record record = {
        .id = config->self_id, .incarnation = config->incarnation, .address = config->address};

    assert(config->incarnation > 0 && config->incarnation < GOSSIP_INCARNATION_MAX);
    assert(config->address.port != 0);

    gossip->config = *config;
    if (gossip->config.probe_interval_ms == 0)
        gossip->config.probe_interval_ms = PROBE_INTERVAL_MS;
    if (gossip->config.probe_timeout_ms == 0)
        gossip->config.probe_timeout_ms = MIN(gossip->config.probe_interval_ms, PROBE_TIMEOUT_MS);
    if (gossip->config.gossip_interval_ms == 0)
        gossip->config.gossip_interval_ms = GOSSIP_INTERVAL_MS;
    assert(gossip->config.probe_timeout_ms <= gossip->config.probe_interval_ms);

    gossip->prng.state = config->seed;
    gossip->sequence = (uint32_t)prng_next(&gossip->prng);
    gossip->self = members_add(&gossip->members, &record, &gossip->prng, now_ms);
    /* Start above the payload versions of earlier runs. Each incarnation has its own range of about
     * a million versions. */
    member_set_payload(gossip->self, (config->incarnation << PAYLOAD_VERSION_SHIFT) + 1, payload);
    gossip->broadcast.urgent = &gossip->self->rumour;
    spread(gossip, gossip->self);
    start_timers(gossip, now_ms);

    gossip_check(gossip);
    return gossip;
}

void gossip_free(struct gossip *gossip)
{
    if (gossip == NULL)
        return;
    members_fini(&gossip->members);
    buffer_fini(&gossip->out);
    mem_free(gossip);
}

void gossip_set_seeds(struct gossip *gossip, const struct address *seeds, unsigned count)
{
    assert(count <= GOSSIP_SEEDS_MAX);

    memcpy(gossip->seeds, seeds, count * sizeof(*seeds));
    gossip->seeds_count = count;
    gossip->seed_ms = gossip->now_ms;
    gossip->wake_ms = MIN(gossip->wake_ms, gossip->now_ms);
}

void gossip_set_payload(struct gossip *gossip, struct bytes payload)
{
    if (bytes_equal(payload, gossip->self->is.payload))
        return;
    member_set_payload(gossip->self, gossip->self->is.payload_version + 1, payload);
    if (gossip_is_silent(gossip))
        return;
    spread(gossip, gossip->self);
    gossip->wake_ms = MIN(gossip->wake_ms, gossip->now_ms);
}

void gossip_send_message(struct gossip *gossip, uint64_t to, struct bytes message,
                         const struct gossip_effects *effects)
{
    const struct member *member = members_find(&gossip->members, to);
    struct datagram datagram = {.kind = DATAGRAM_MESSAGE, .target = to, .message = message};

    assert(message.size <= GOSSIP_MESSAGE_SIZE_MAX);
    if (member == NULL || gossip_is_silent(gossip))
        return;
    gossip_begin(gossip, &datagram);
    gossip->counters.sent++;
    effects->send(effects->context, &member->is.address, buffer_bytes(&gossip->out));
}

void gossip_leave(struct gossip *gossip, const struct gossip_effects *effects)
{
    struct members_choice choice = {.states = 1U << GOSSIP_ALIVE | 1U << GOSSIP_SUSPECT,
                                    .except = {gossip->self}};
    struct member *targets[LEAVE_TOLD_MAX];
    struct datagram datagram = {.kind = DATAGRAM_GOSSIP};
    unsigned count;

    if (gossip_is_silent(gossip))
        return;
    members_set_state(&gossip->members, gossip->self, GOSSIP_LEFT, gossip->now_ms);
    gossip->members.digested = false;
    gossip->effects = effects;
    count = members_choose(&gossip->members, &choice, &gossip->prng, targets, LEAVE_TOLD_MAX);
    for (unsigned i = 0; i < count; i++)
        gossip_send_with_rumours(gossip, &datagram, gossip->self, &targets[i]->is.address);
    gossip->effects = NULL;
    gossip->wake_ms = UINT64_MAX;
    gossip->expected_ms = UINT64_MAX;
}

unsigned gossip_count(const struct gossip *gossip)
{
    return gossip->members.count;
}

void gossip_at(const struct gossip *gossip, unsigned index, struct gossip_member *ret_member)
{
    assert(index < gossip->members.count);

    *ret_member = gossip->members.by_id[index]->is;
}

bool gossip_find(const struct gossip *gossip, uint64_t id, struct gossip_member *ret_member)
{
    const struct member *member = members_find(&gossip->members, id);

    if (member == NULL)
        return false;
    *ret_member = member->is;
    return true;
}

uint32_t gossip_far_ms(const struct gossip *gossip, uint64_t id)
{
    const struct member *member = members_find(&gossip->members, id);

    return member != NULL ? round_trip_far_ms(&member->round_trip) : 0;
}

struct gossip_counters gossip_counters(const struct gossip *gossip)
{
    return gossip->counters;
}
