/* SPDX-License-Identifier: Apache-2.0
 *
 * `explain`: each node that a request considered, its role, what became of it, and how long it
 * took. proto/CLIENT_PROTOCOL.md defines the words. */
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
static bool is_behind(const struct read_quorum *read, const struct read_target *target,
                      struct bytes merged)
{
    assert(target->state == READ_MERGED);
    if (target->reply.data)
        return !bytes_equal(target->reply, merged);
    return target->digest.low != read->digest.low || target->digest.high != read->digest.high;
}

static const char *read_verdict(const struct requests *requests, const struct request *request,
                                unsigned i, struct bytes merged)
{
    const struct read_target *target = &request->read_quorum.targets[i];

    assert(i < request->read_quorum.count);
    switch ((enum read_state)target->state) {
    case READ_UNASKED:
        return target->down ? "down" : "not_asked";
    case READ_ASKED:
        return target->down ? "down" : "no_answer";
    case READ_DIGEST:
    case READ_FETCHING:
        return "behind";
    case READ_MERGED:
        if (target->owner && !target->caught_up)
            return "catching_up";
        return is_behind(&request->read_quorum, target, merged) ? "behind" : "answered";
    case READ_ABSENT:
        return target->owner && !target->caught_up ? "catching_up" : "absent";
    case READ_REFUSED:
        break;
    }
    return target->down ? "down" : failure(requests, request, i, target->outcome == MESSAGE_DONE);
}

static const char *write_verdict(const struct requests *requests, const struct request *request,
                                 unsigned i)
{
    const struct write_target *target = &request->write_quorum.targets[i];

    assert(i < request->write_quorum.count);
    switch ((enum write_state)target->state) {
    case WRITE_UNASKED:
        return target->down ? "down" : "not_asked";
    case WRITE_ASKED:
        return target->down ? "down" : "no_answer";
    case WRITE_ACKED:
        return target->durable ? "synced" : "written";
    case WRITE_REFUSED:
        break;
    }
    return target->down ? "down" : failure(requests, request, i, target->outcome == MESSAGE_DONE);
}

static void pack_line(const struct request *request, unsigned target, const char *verdict,
                      uint64_t asked_us, uint64_t answered_us, struct buffer *buffer)
{
    pack_map(buffer, 4);
    pack_entry_str(buffer, "node", place_member(&request->place, target)->name);
    pack_entry_str(buffer, "role", target < request->place.writers ? "owner" : "fallback");
    pack_entry_str(buffer, "verdict", verdict);
    pack_entry_uint(buffer, "us", answered_us > asked_us ? answered_us - asked_us : 0);
}

void explain_read(const struct requests *requests, const struct request *request,
                  struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer merged = {0};

    assert(request->reading.started);
    if (request->read_quorum.has_merged)
        object_encode(&request->read_quorum.merged, &merged);
    pack_entry_array(buffer, "explain", request->read_quorum.count);
    for (unsigned i = 0; i < request->read_quorum.count; i++) {
        const struct read_target *target = &request->read_quorum.targets[i];

        pack_line(request, i, read_verdict(requests, request, i, buffer_bytes(&merged)),
                  target->asked_us, target->answered_us, buffer);
    }
}

void explain_write(const struct requests *requests, const struct request *request,
                   struct buffer *buffer)
{
    assert(request->options.explain);
    pack_entry_array(buffer, "explain", request->write_quorum.count);
    for (unsigned i = 0; i < request->write_quorum.count; i++) {
        const struct write_target *target = &request->write_quorum.targets[i];

        pack_line(request, i, write_verdict(requests, request, i), target->asked_us,
                  target->answered_us, buffer);
    }
}

void explain_text(const struct requests *requests, const struct request *request,
                  struct buffer *text)
{
    CLEANUP(buffer_fini) struct buffer merged = {0};
    bool put = request->writing.started;
    unsigned count = put                        ? request->write_quorum.count
                     : request->reading.started ? request->read_quorum.count
                                                : 0;
    char line[NODE_NAME_SIZE_MAX + 64];

    if (!put && request->reading.started && request->read_quorum.has_merged)
        object_encode(&request->read_quorum.merged, &merged);
    for (unsigned i = 0; i < count; i++) {
        const char *verdict = put ? write_verdict(requests, request, i)
                                  : read_verdict(requests, request, i, buffer_bytes(&merged));
        uint64_t asked_us = put ? request->write_quorum.targets[i].asked_us
                                : request->read_quorum.targets[i].asked_us;
        uint64_t answered_us = put ? request->write_quorum.targets[i].answered_us
                                   : request->read_quorum.targets[i].answered_us;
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
