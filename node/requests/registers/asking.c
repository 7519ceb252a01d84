/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a round's `join` to the other owners, and counts their replies and this node's own. */
#include "node/requests/registers/private.h"

static void ask(struct requests *requests, struct proposer *proposer, uint32_t owners,
                struct bytes record)
{
    struct message join = {.kind = MESSAGE_JOIN,
                           .key = proposer->op.key.key,
                           .object = record,
                           .predecessor = proposer->predecessor};

    cluster_stamp(proposer->place.epoch, &join);
    proposer->unasked &= ~owners;
    for (; owners; owners &= owners - 1) {
        const unsigned owner = (unsigned)__builtin_ctz(owners);
        struct peer *peer = requests_peer(requests, &proposer->place, owner);

        if (peer_usable(peer)) {
            proposer->calls[owner] =
                peers_call(requests->peers, peer, (struct call_for){CALL_JOIN, proposer, owner},
                           &join, (struct after){0});
        }
        if (!proposer->calls[owner])
            round_refusal(&proposer->round, owner,
                          peer_usable(peer) ? MESSAGE_OVERLOADED : MESSAGE_DONE);
    }
}

static uint32_t reachable_owners(const struct requests *requests, const struct place *place)
{
    uint32_t owners = UINT32_C(1) << place->self;

    for (unsigned i = 0; i < place->writers; i++)
        owners |= (uint32_t)peer_usable(requests_peer(requests, place, i)) << i;
    return owners;
}

bool asking_reaches_quorum(const struct requests *requests, const struct place *place)
{
    struct round round;

    round_init(&round, ROUND_READ, place);
    return round_is_quorum(&round, reachable_owners(requests, place));
}

/* Takes and returns owners by bit. */
static uint32_t cheapest_owner(const struct requests *requests, const struct place *place,
                               uint32_t owners)
{
    uint64_t least = UINT64_MAX;
    uint32_t best = owners & -owners;

    for (; owners; owners &= owners - 1) {
        const struct peer *peer = requests_peer(requests, place, (unsigned)__builtin_ctz(owners));
        const uint64_t cost = peer->behind ? UINT64_MAX : peer_cost(requests->peers, peer);

        if (cost < least) {
            least = cost;
            best = owners & -owners;
        }
    }
    return best;
}

/* The cheapest other owners that make a quorum with this node. */
static uint32_t enough_owners(const struct requests *requests, const struct proposer *proposer)
{
    const uint32_t self = UINT32_C(1) << proposer->place.self;
    const uint32_t others = reachable_owners(requests, &proposer->place) & ~self;
    uint32_t chosen = 0;

    while (chosen != others && !round_is_quorum(&proposer->round, chosen | self))
        chosen |= cheapest_owner(requests, &proposer->place, others & ~chosen);
    return chosen;
}

static void count_own_reply(struct proposer *proposer)
{
    round_reply(&proposer->round, (unsigned)proposer->place.self, true, true);
}

void asking_begin(struct requests *requests, struct proposer *proposer, enum round_kind kind,
                  struct bytes record)
{
    const struct after own = replica_after_register(requests->replica, &proposer->op.key);

    proposer->phase = PROPOSER_ASKS;
    proposer->round_us = requests->env->now_us;
    requests->env->counters.register_rounds[kind]++;
    round_init(&proposer->round, kind, &proposer->place);
    proposer->unasked = proposer->round.open & ~(UINT32_C(1) << proposer->place.self);
    ask(requests, proposer,
        kind == ROUND_READ ? enough_owners(requests, proposer) : proposer->unasked, record);
    proposer->own_write = own.write;
    if (own.write == 0) {
        count_own_reply(proposer);
        return;
    }
    effects_add(requests->env->effects, &(struct effect){.kind = EFFECT_DISK_SYNC, .after = own},
                bytes_of(NULL, 0));
    TAILQ_INSERT_TAIL(&requests->proposers.unsynced, proposer, in_unsynced);
}

void asking_widen(struct requests *requests, struct proposer *proposer)
{
    assert(proposer->round.kind == ROUND_READ);
    ask(requests, proposer, proposer->unasked, bytes_of(NULL, 0));
}

static void stop_waiting_for_sync(struct requests *requests, struct proposer *proposer)
{
    if (proposer->own_write != 0)
        TAILQ_REMOVE(&requests->proposers.unsynced, proposer, in_unsynced);
    proposer->own_write = 0;
}

void asking_end(struct requests *requests, struct proposer *proposer)
{
    stop_waiting_for_sync(requests, proposer);
    timers_cancel(&requests->proposers.timers, &proposer->timer);
    for (unsigned i = 0; i < proposer->place.writers; i++) {
        if (proposer->calls[i])
            call_abandon(TAKE(proposer->calls[i]));
    }
}

/* `next` stays valid: proposer_step frees no other proposer, and adds none to this list. */
void proposers_durable(struct requests *requests)
{
    const struct replica *replica = requests->replica;
    struct proposer *next = TAILQ_FIRST(&requests->proposers.unsynced), *proposer;

    while ((proposer = next)) {
        next = TAILQ_NEXT(proposer, in_unsynced);
        if (!replica->disk_failed && proposer->own_write > replica->synced)
            continue;
        stop_waiting_for_sync(requests, proposer);
        if (replica->disk_failed)
            round_refusal(&proposer->round, (unsigned)proposer->place.self, MESSAGE_DISK_FAILED);
        else
            count_own_reply(proposer);
        proposer_step(requests, proposer);
    }
}

/* Keeps the reply's state if it is the newest so far, and notes a higher promise. */
static bool learn(struct requests *requests, struct proposer *proposer, struct bytes encoded)
{
    struct register_record record, newest;

    if (!register_decode(encoded, &record))
        return false;
    requests->proposers.last_round = MAX(requests->proposers.last_round, record.promised.round);
    proposer->outbid |= ballot_compare(record.promised, proposer->ballot) > 0;
    if (!register_decode(buffer_bytes(&proposer->promised), &newest) ||
        register_compare_stamps(&record, &newest) > 0) {
        buffer_clear(&proposer->promised);
        buffer_append(&proposer->promised, encoded.data, encoded.size);
    }
    return true;
}

void requests_joined(struct requests *requests, const struct call_for *call,
                     const struct message *reply)
{
    struct proposer *proposer = call->owner;
    struct round *round = &proposer->round;

    assert(proposer->phase == PROPOSER_ASKS);
    proposer->calls[call->target] = NULL;
    if (!reply || reply->outcome != MESSAGE_DONE) {
        round_refusal(round, call->target, reply ? reply->outcome : MESSAGE_DONE);
    } else if ((reply->object.size > 0 || round->kind == ROUND_PREPARE) &&
               !learn(requests, proposer, reply->object)) {
        round_refusal(round, call->target, MESSAGE_UNREADABLE);
    } else {
        round_reply(round, call->target, reply->flags & MESSAGE_AGREED,
                    reply->flags & MESSAGE_CAUGHT_UP);
    }
    proposer_step(requests, proposer);
}

void requests_join_down(struct requests *requests, const struct call_for *call)
{
    struct proposer *proposer = call->owner;

    call_abandon(proposer->calls[call->target]);
    requests_joined(requests, call, NULL);
}
