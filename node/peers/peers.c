/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/private.h"
#include "proto/base/memory.h"

void peers_init(struct peers *peers, struct env *env, const struct cluster *cluster)
{
    assert(cluster->env == env);
    *peers = (struct peers){.env = env, .cluster = cluster};
    local_loops_init(peers);
    paths_init(peers);
}

/* Tells a coordinator that its requests meet a queue here, so that it holds further ones back. */
static void encode_with_queue_flag(const struct message *message, bool only_syncs,
                                   struct buffer *buffer)
{
    const enum message_kind kind = message->kind;
    struct message flagged = *message;

    if (kind == MESSAGE_APPLIED || kind == MESSAGE_READ_REPLY || kind == MESSAGE_JOINED ||
        kind == MESSAGE_FORWARDED || kind == MESSAGE_SCANNED)
        flagged.flags |= MESSAGE_QUEUES | (only_syncs ? MESSAGE_ONLY_SYNCS : 0);
    message_encode(&flagged, buffer);
}

struct effect *peers_send(struct peers *peers, uint64_t link, const struct message *message,
                          struct after after)
{
    struct effect *effect = effects_begin(peers->env->effects, EFFECT_LINK_SEND, link, after);

    if (link & LOCAL_LINK) {
        const struct note note = {.kind = NOTE_FRAME};

        assert((link & ~LOCAL_LINK) < peers->env->config.loops);
        effect->kind = EFFECT_TELL;
        effect->to = MACHINE_LOOP + (link & ~LOCAL_LINK);
        buffer_append(&peers->env->effects->bytes, &note, sizeof(note));
    }
    if (peers->env->now_us < env_queued_until_us(peers->env))
        encode_with_queue_flag(message, false, &peers->env->effects->bytes);
    else if (peers->env->now_us < peers->env->sync_queues_until_us)
        encode_with_queue_flag(message, true, &peers->env->effects->bytes);
    else
        message_encode(message, &peers->env->effects->bytes);
    effects_end(peers->env->effects, effect);
    return effect;
}

void peers_queue(struct peers *peers, struct arrival arrival)
{
    if (peers->arrival_count == peers->arrival_capacity) {
        assert(peers->arrivals_taken <= peers->arrival_count);
        peers->arrival_capacity = MAX(64U, 2 * peers->arrival_capacity);
        peers->arrivals = mem_resize(peers->arrivals, peers->arrival_capacity, sizeof(arrival));
    }
    peers->arrivals[peers->arrival_count++] = arrival;
}

static_assert(MESSAGE_KIND_END <= UINT8_MAX, "an arrival keeps the kind in one byte");

/* Fills in the arrival from its call. False: the call has ended or was abandoned. */
static bool take_call(struct peers *peers, struct arrival *arrival)
{
    struct call *call = call_find(peers, arrival->call_id);

    if (!call)
        return false;
    arrival->call = (struct call_for){call->kind, call->owner, call->target};
    arrival->asked = (uint8_t)call->asked;
    arrival->peer = call->lane->peer;
    arrival->sent_us = call->sent_us;
    if (arrival->kind != ARRIVAL_DOWN)
        call_end(peers, call);
    return arrival->call.kind != CALL_ABANDONED;
}

bool peers_next(struct peers *peers, struct arrival *ret_arrival)
{
    while (peers->arrivals_taken < peers->arrival_count) {
        *ret_arrival = peers->arrivals[peers->arrivals_taken++];
        if (peers->arrivals_taken == peers->arrival_count)
            peers->arrivals_taken = peers->arrival_count = 0;
        if (ret_arrival->kind == ARRIVAL_FORGOTTEN)
            mem_free(ret_arrival->peer);
        else if (!ret_arrival->call_id || take_call(peers, ret_arrival))
            return true;
    }
    return false;
}

void peers_fini(struct peers *peers)
{
    assert(peers->arrival_count == 0);
    for (unsigned i = 0; i < peers->call_count; i++) {
        if (peers->calls[i]->passage)
            path_forget(peers, peers->calls[i]);
        mem_free(peers->calls[i]);
    }
    mem_free(peers->calls);
    mem_free(peers->arrivals);
    mem_free(peers->by_member);
    map_free_values(&peers->table);
    map_free_values(&peers->links);
    map_free_values(&peers->last_hellos);
    map_free_values(&peers->starts);
}
