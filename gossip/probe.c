/* SPDX-License-Identifier: Apache-2.0
 *
 * Failure detection by SWIM's probes. A probe sends several pings, so that one lost packet does not
 * start a rumour. Lifeguard's local health gives probes more time when this node itself seems slow.
 * Only failed probes within this site worsen that health, because a broken link to another site is
 * not this node's fault. */
#include "gossip/machine.h"

static void send_ping(struct gossip *gossip, const struct member *target, uint32_t sequence)
{
    struct datagram datagram = {
        .kind = DATAGRAM_PING, .sequence = sequence, .target = target->is.id};

    /* A ping tells a suspect of the suspicion, so that it can refute at once. */
    gossip_send_with_rumours(gossip, &datagram, target->is.state == GOSSIP_SUSPECT ? target : NULL,
                             &target->is.address);
}

uint32_t probe_window_ms(const struct gossip *gossip, const struct member *member)
{
    return MAX(gossip->config.probe_timeout_ms,
               PROBE_ROUND_TRIPS * round_trip_far_ms(&member->round_trip));
}

static bool is_near(const struct gossip *gossip, const struct probe *probe)
{
    return probe == &gossip->probes[PROBE_NEAR];
}

static void probe_start(struct gossip *gossip, struct probe *probe)
{
    uint32_t slowness = 1 + gossip->counters.health;

    *probe = (struct probe){
        .target = is_near(gossip, probe)
                      ? members_next_probe(&gossip->members, gossip->self, &gossip->prng)
                      : members_next_far_probe(&gossip->members, gossip->self),
        .next_ms = gossip->now_ms + gossip->config.probe_interval_ms * (uint64_t)slowness,
        .started_ms = gossip->now_ms,
    };
    if (probe->target == NULL)
        return;
    probe->sequence = gossip->sequence + 1;
    gossip->sequence += ARRAY_SIZE(probe->pinged_ms);
    probe->window_ms = probe_window_ms(gossip, probe->target) * slowness;
    gossip->counters.probes++;
}

/* Asks other members to ping the target. If the target is at another site, they may be at any site,
 * because a third site may still reach it. */
static void ask_helpers(struct gossip *gossip, struct probe *probe)
{
    struct members_choice choice = {.states = 1U << GOSSIP_ALIVE,
                                    .except = {gossip->self, probe->target},
                                    .where =
                                        is_near(gossip, probe) ? CHOOSE_NEAR : CHOOSE_ANYWHERE};
    struct datagram datagram = {.kind = DATAGRAM_PING_REQ,
                                .sequence = probe->sequence,
                                .target = probe->target->is.id,
                                .window_ms = (uint16_t)MIN(probe->window_ms / 2, UINT16_MAX)};

    if (probe->helpers_count == 0)
        probe->helpers_count =
            members_choose(&gossip->members, &choice, &gossip->prng, probe->helpers, PROBE_HELPERS);
    for (unsigned i = 0; i < probe->helpers_count; i++)
        gossip_send_with_rumours(gossip, &datagram, NULL, &probe->helpers[i]->is.address);
}

static void probe_fail(struct gossip *gossip, struct probe *probe)
{
    struct member *target = probe->target;

    probe->target = NULL;
    gossip->counters.probes_failed++;
    /* A nack from a helper shows that our own network works. Unless most helpers sent one, the
     * fault may be ours. */
    if (is_near(gossip, probe) && 2 * probe->nacks <= probe->helpers_count)
        gossip_health(gossip, 1);
    gossip_suspect(gossip, target, suspicion_accuser(gossip->config.self_id));
}

/* When the next stage of the probe under way is due. */
static uint64_t stage_ms(const struct probe *probe)
{
    static const uint8_t fifths[PROBE_STAGES] = {0, 1, 2, 3, 5};

    assert(probe->stage < PROBE_STAGES);

    return probe->started_ms + (uint64_t)probe->window_ms * fifths[probe->stage] / 5;
}

static void probe_advance(struct gossip *gossip, struct probe *probe)
{
    while (probe->target != NULL && stage_ms(probe) <= gossip->now_ms) {
        unsigned stage = probe->stage++;

        if (probe->target->is.state > GOSSIP_SUSPECT) {
            probe->target = NULL; /* dead or gone in the meantime */
        } else if (stage == PROBE_STAGES - 1) {
            probe_fail(gossip, probe);
        } else {
            probe->pinged_ms[stage] = gossip->now_ms;
            send_ping(gossip, probe->target, probe->sequence + stage);
            if (stage >= 2)
                ask_helpers(gossip, probe);
        }
    }
}

static void send_nack(struct gossip *gossip, const struct relay *relay)
{
    struct datagram nack = {
        .kind = DATAGRAM_NACK, .sequence = relay->their_sequence, .target = relay->target->is.id};

    gossip_send_with_rumours(gossip, &nack, NULL, &relay->requester);
}

static void relays_run(struct gossip *gossip)
{
    if (gossip->relays_count == 0)
        return;
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];

        if (relay->nack_ms == 0)
            continue;
        if (!relay->repeated && relay->repeat_ms <= gossip->now_ms) {
            relay->repeated = true;
            send_ping(gossip, relay->target, relay->sequence);
        }
        if (relay->nack_ms <= gossip->now_ms) {
            send_nack(gossip, relay);
            relay->nack_ms = 0;
            gossip->relays_count--;
        }
    }
}

void probe_run(struct gossip *gossip)
{
    for (struct probe *probe = gossip->probes; probe < gossip->probes + PROBES; probe++) {
        probe_advance(gossip, probe);
        if (probe->target == NULL && probe->next_ms <= gossip->now_ms) {
            probe_start(gossip, probe);
            probe_advance(gossip, probe);
        }
    }
    relays_run(gossip);
}

uint64_t probe_wake_ms(const struct gossip *gossip)
{
    uint64_t wake_ms = UINT64_MAX;

    for (const struct probe *probe = gossip->probes; probe < gossip->probes + PROBES; probe++) {
        if (probe->target != NULL)
            wake_ms = MIN(wake_ms, stage_ms(probe));
        else if (is_near(gossip, probe) || gossip->members.far_count > 0)
            wake_ms = MIN(wake_ms, probe->next_ms);
    }
    for (unsigned i = 0; gossip->relays_count > 0 && i < RELAYS_MAX; i++) {
        const struct relay *relay = &gossip->relays[i];

        if (relay->nack_ms != 0)
            wake_ms = MIN(wake_ms, relay->repeated ? relay->nack_ms : relay->repeat_ms);
    }
    return wake_ms;
}

static bool points_to(const struct probe *probe, const struct member *member)
{
    for (unsigned i = 0; probe->target != NULL && i < probe->helpers_count; i++)
        if (probe->helpers[i] == member)
            return true;
    return probe->target == member;
}

bool probe_involves(const struct gossip *gossip, const struct member *member)
{
    for (unsigned i = 0; i < RELAYS_MAX; i++)
        if (gossip->relays[i].nack_ms != 0 && gossip->relays[i].target == member)
            return true;
    return points_to(&gossip->probes[PROBE_NEAR], member) ||
           points_to(&gossip->probes[PROBE_FAR], member);
}

void probe_shift(struct gossip *gossip, uint64_t late_ms)
{
    for (struct probe *probe = gossip->probes; probe < gossip->probes + PROBES; probe++) {
        probe->started_ms += late_ms;
        for (unsigned i = 0; i < ARRAY_SIZE(probe->pinged_ms); i++)
            probe->pinged_ms[i] += late_ms;
    }
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        if (gossip->relays[i].nack_ms == 0)
            continue;
        gossip->relays[i].nack_ms += late_ms;
        gossip->relays[i].repeat_ms += late_ms;
    }
}

void probe_on_ping(struct gossip *gossip, const struct datagram *datagram,
                   const struct address *from)
{
    struct datagram ack = {.kind = DATAGRAM_ACK,
                           .sequence = datagram->sequence,
                           .target = gossip->config.self_id,
                           .digest = members_digest(&gossip->members)};

    /* Answer only a ping for this node's id. Any other was meant for an earlier node at this
     * address. */
    if (datagram->target == gossip->config.self_id)
        gossip_send_with_rumours(gossip, &ack, NULL, from);
}

static void relay_ack(struct gossip *gossip, struct relay *relay)
{
    struct datagram ack = {.kind = DATAGRAM_ACK,
                           .sequence = relay->their_sequence,
                           .target = relay->target->is.id,
                           .digest = members_digest(&gossip->members)};

    relay->nack_ms = 0;
    gossip->relays_count--;
    gossip_send_with_rumours(gossip, &ack, NULL, &relay->requester);
}

/* Returns the running probe that this ack or nack answers, or NULL. */
static struct probe *probe_answered(struct gossip *gossip, const struct datagram *datagram)
{
    for (struct probe *probe = gossip->probes; probe < gossip->probes + PROBES; probe++) {
        if (probe->target != NULL && probe->target->is.id == datagram->target &&
            datagram->sequence - probe->sequence < probe->stage)
            return probe;
    }
    return NULL;
}

static void note_round_trip(struct gossip *gossip, const struct probe *probe, uint32_t sequence)
{
    const uint64_t took_ms = gossip->now_ms - probe->pinged_ms[sequence - probe->sequence];

    members_add_round_trip(&gossip->members, probe->target, took_ms);
    if (is_near(gossip, probe) && probe->stage == 1)
        gossip->round_trip_ms = (7 * gossip->round_trip_ms + (uint32_t)took_ms + 7) / 8;
}

void probe_on_ack(struct gossip *gossip, const struct datagram *datagram,
                  const struct address *from)
{
    struct probe *probe = probe_answered(gossip, datagram);

    if (probe != NULL) {
        if (datagram->from == datagram->target)
            note_round_trip(gossip, probe, datagram->sequence);
        probe->target = NULL;
        gossip_health(gossip, -1);
        push_pull_compare(gossip, datagram->digest, from);
        return;
    }
    if (datagram->from != datagram->target)
        return; /* a relay accepts only the target's own ack */
    for (unsigned i = 0; gossip->relays_count > 0 && i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];

        if (relay->nack_ms == 0 || relay->sequence != datagram->sequence ||
            relay->target->is.id != datagram->target)
            continue;
        relay_ack(gossip, relay);
        return;
    }
}

/* Returns the slot that already relays this request, or else a free slot, or NULL. */
static struct relay *relay_find(struct gossip *gossip, const struct datagram *datagram,
                                const struct address *from)
{
    struct relay *free_relay = NULL;

    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];

        if (relay->nack_ms == 0)
            free_relay = relay;
        else if (relay->their_sequence == datagram->sequence &&
                 address_equal(&relay->requester, from))
            return relay;
    }
    return free_relay;
}

void probe_on_request(struct gossip *gossip, const struct datagram *datagram,
                      const struct address *from)
{
    struct member *target = members_find(&gossip->members, datagram->target);
    struct relay *relay = relay_find(gossip, datagram, from);
    bool renewed;

    /* Ping only known members at their known address, so that a request cannot direct traffic
     * elsewhere. */
    if (target == NULL || target == gossip->self || target->is.state > GOSSIP_DEAD)
        return;
    if (relay == NULL)
        return;
    renewed = relay->nack_ms != 0 && relay->target == target;
    if (relay->nack_ms == 0)
        gossip->relays_count++;
    *relay = (struct relay){
        .repeat_ms = gossip->now_ms + datagram->window_ms / 3,
        .nack_ms = MAX(gossip->now_ms + (uint64_t)datagram->window_ms * 2 / 3, 1),
        /* A repeated request keeps its sequence number, because the ack for the first ping may
         * still be on its way. */
        .sequence = renewed ? relay->sequence : ++gossip->sequence,
        .their_sequence = datagram->sequence,
        .requester = *from,
        .target = target,
    };
    send_ping(gossip, target, relay->sequence);
}

void probe_on_nack(struct gossip *gossip, const struct datagram *datagram)
{
    struct probe *probe = probe_answered(gossip, datagram);

    if (probe == NULL)
        return;
    for (unsigned i = 0; i < probe->helpers_count; i++) {
        if (probe->helpers[i]->is.id != datagram->from || probe->nacked[i])
            continue;
        probe->nacked[i] = true;
        probe->nacks++;
    }
}
