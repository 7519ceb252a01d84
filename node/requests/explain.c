/* SPDX-License-Identifier: Apache-2.0
 *
 * `explain`: each node that a request considered, its role, what became of it, and how long it
 * took. The words are those of PROTOCOL.md, "Answers". */
#include "node/requests/request.h"

#include <inttypes.h>
#include <stdio.h>

/* The peer's state tells a broken link from a refusal. */
static const char *failure(const struct requests *requests, const struct request *request,
                           unsigned target, bool no_answer)
{
    if (request_target_down(requests, request, target))
        return "down";
    return no_answer ? "no_answer" : "refused";
}

/* Whether what the target answered with is less than the answer; `merged` is that, encoded. */
static bool is_behind(const struct get_coordinator *get, const struct get_target *target,
                      struct bytes merged)
{
    assert(target->state == GET_MERGED);
    if (target->reply.data)
        return !bytes_equal(target->reply, merged);
    return target->digest.low != get->digest.low || target->digest.high != get->digest.high;
}

static const char *get_verdict(const struct requests *requests, const struct request *request,
                               unsigned i, struct bytes merged)
{
    const struct get_target *target = &request->get.targets[i];

    assert(i < request->get.count);
    switch ((enum get_state)target->state) {
    case GET_UNASKED:
        return target->down ? "down" : "not_asked";
    case GET_ASKED:
        return target->down ? "down" : "no_answer";
    case GET_DIGEST:
    case GET_FETCHING:
        return "behind";
    case GET_MERGED:
        if (target->owner && !target->caught_up)
            return "catching_up";
        return is_behind(&request->get, target, merged) ? "behind" : "answered";
    case GET_ABSENT:
        return target->owner && !target->caught_up ? "catching_up" : "absent";
    case GET_REFUSED:
        break;
    }
    return target->down ? "down" : failure(requests, request, i, target->outcome == MESSAGE_DONE);
}

static const char *put_verdict(const struct requests *requests, const struct request *request,
                               unsigned i)
{
    const struct put_target *target = &request->put.targets[i];

    assert(i < request->put.count);
    switch ((enum put_state)target->state) {
    case PUT_UNASKED:
        return target->down ? "down" : "not_asked";
    case PUT_ASKED:
        return target->down ? "down" : "no_answer";
    case PUT_ACKED:
        return target->durable ? "synced" : "written";
    case PUT_REFUSED:
        break;
    }
    return target->down ? "down" : failure(requests, request, i, target->outcome == MESSAGE_DONE);
}

static void pack_line(const struct request *request, unsigned target, const char *verdict,
                      struct buffer *buffer)
{
    pack_map(buffer, 4);
    pack_str(buffer, "node");
    pack_text(buffer, place_member(&request->place, target)->name);
    pack_str(buffer, "role");
    pack_str(buffer, target < request->place.writers ? "owner" : "fallback");
    pack_str(buffer, "verdict");
    pack_str(buffer, verdict);
    pack_str(buffer, "us");
}

static void pack_us(uint64_t asked_us, uint64_t answered_us, struct buffer *buffer)
{
    pack_uint(buffer, answered_us > asked_us ? answered_us - asked_us : 0);
}

void explain_get(const struct requests *requests, const struct request *request,
                 struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer merged = {0};

    assert(request->get_started);
    if (request->get.has_merged)
        object_encode(&request->get.merged, &merged);
    pack_str(buffer, "explain");
    pack_array(buffer, request->get.count);
    for (unsigned i = 0; i < request->get.count; i++) {
        const struct get_target *target = &request->get.targets[i];

        pack_line(request, i, get_verdict(requests, request, i, buffer_bytes(&merged)), buffer);
        pack_us(target->asked_us, target->answered_us, buffer);
    }
}

void explain_put(const struct requests *requests, const struct request *request,
                 struct buffer *buffer)
{
    assert(request->options.explain);
    pack_str(buffer, "explain");
    pack_array(buffer, request->put.count);
    for (unsigned i = 0; i < request->put.count; i++) {
        const struct put_target *target = &request->put.targets[i];

        pack_line(request, i, put_verdict(requests, request, i), buffer);
        pack_us(target->asked_us, target->answered_us, buffer);
    }
}

void explain_text(const struct requests *requests, const struct request *request,
                  struct buffer *text)
{
    CLEANUP(buffer_fini) struct buffer merged = {0};
    bool put = request->put_started;
    unsigned count = put ? request->put.count : request->get_started ? request->get.count : 0;
    char line[NODE_NAME_SIZE_MAX + 64];

    if (!put && request->get_started && request->get.has_merged)
        object_encode(&request->get.merged, &merged);
    for (unsigned i = 0; i < count; i++) {
        const char *verdict = put ? put_verdict(requests, request, i)
                                  : get_verdict(requests, request, i, buffer_bytes(&merged));
        uint64_t asked_us =
            put ? request->put.targets[i].asked_us : request->get.targets[i].asked_us;
        uint64_t answered_us =
            put ? request->put.targets[i].answered_us : request->get.targets[i].answered_us;
        uint64_t until_us = answered_us ? answered_us : requests->env->now_us;
        int size;

        if (strcmp(verdict, "not_asked") == 0)
            continue;
        size = snprintf(line, sizeof(line), "%s%s:%s:%s:%" PRIu64, text->size ? " " : "",
                        place_member(&request->place, i)->name,
                        i < request->place.writers ? "owner" : "fallback", verdict,
                        asked_us ? MAX(until_us, asked_us) - asked_us : 0);
        assert((size_t)size < sizeof(line));
        buffer_append(text, line, (size_t)size);
    }
}
