/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/staleness.h"

static bool has_replied(const struct read_target *target)
{
    return target->state == READ_MERGED || target->state == READ_ABSENT;
}

void staleness_note_answer(struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;

    assert(read->options.sampled && read->outcome == READ_OK);
    request->reading.measured = true;
    request->reading.answer_replies = (uint8_t)read->reply_count;
    for (unsigned i = 0; i < read->owner_count; i++)
        request->reading.answer_owners |= (uint32_t)has_replied(&read->targets[i]) << i;
}

static void decode_reply(struct bytes reply, struct object *ret_object)
{
    const bool decoded = object_decode(ret_object, reply); /* It was decoded once already. */

    assert(decoded);
}

/* Rebuilds the answer from its replies, because `merged` includes the later replies too. */
static void join_answer(const struct request *request, struct object *answer)
{
    CLEANUP(object_fini) struct object reply = {0};

    for (unsigned i = 0; i < request->reading.answer_replies; i++) {
        decode_reply(request->read_quorum.replies[i], &reply);
        object_join(answer, &reply);
    }
}

/* Whether the owner has something that the answer lacks. If it has sent only a digest, that was
 * equal to the merge at the time. */
static bool has_more(const struct read_quorum *read, const struct read_target *owner,
                     const struct object *answer)
{
    CLEANUP(object_fini) struct object copy = {0};
    enum object_order order;

    if (owner->reply.data)
        decode_reply(owner->reply, &copy);
    order = object_compare(owner->reply.data ? &copy : &read->merged, answer);
    return order == OBJECT_NEWER || order == OBJECT_CONCURRENT;
}

/* Returns the owners that have something newer than the answer, by bit. */
static uint32_t find_newer_owners(const struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    CLEANUP(object_fini) struct object answer = {0};
    uint32_t newer = 0;

    if (read->reply_count == request->reading.answer_replies)
        return 0;
    join_answer(request, &answer);
    for (unsigned i = 0; i < read->owner_count; i++) {
        if (read->targets[i].state == READ_MERGED && !(request->reading.answer_owners >> i & 1))
            newer |= (uint32_t)has_more(read, &read->targets[i], &answer) << i;
    }
    return newer;
}

void staleness_count(struct requests *requests, const struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    const uint32_t newer = find_newer_owners(request);
    uint64_t *counts = level_counts_of(&requests->env->counters.levels,
                                       quorums_read_level(&request->options), request->r);
    unsigned may_have_it = 0;

    assert(request->reading.measured && read->finished);
    for (unsigned i = 0; i < read->owner_count; i++) {
        const struct read_target *owner = &read->targets[i];

        may_have_it += (newer >> i & 1) || !has_replied(owner) || !owner->caught_up;
    }
    counts[LEVEL_SAMPLED]++;
    counts[LEVEL_STALE_AFTER_ONE] += newer != 0;
    counts[LEVEL_STALE_AFTER_QUORUM] += newer != 0 && may_have_it > read->owner_count / 2;
}
