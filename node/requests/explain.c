/* SPDX-License-Identifier: Apache-2.0
 *
 * The option `explain`, which lists each node that a request considered, its role, what became of
 * it, and how long it took. deploy/manual/reference/client-protocol.md defines the words. */
#include "node/requests/private.h"
#include "proto/base/text.h"

#include <inttypes.h>
#include <stdio.h>

static const char *failure(const struct requests *requests, const struct request *request,
                           unsigned target, bool no_answer)
{
    if (request_target_down(requests, request, target))
        return "down";
    return no_answer ? "no_answer" : "refused";
}

/* Whether the target's reply was older than the client's answer, which `merged` has in encoded
 * form. */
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

/* One line of the explanation, which says how one node has answered. */
struct line {
    const char *node, *role, *verdict;
    uint64_t asked_us, answered_us;
};

/* Fills a line for each target of the write or read quorum, and returns their number. */
static unsigned find_lines(const struct requests *requests, const struct request *request,
                           bool write, struct line lines[static PREFLIST_MAX])
{
    const struct read_quorum *read = &request->read_quorum;
    const struct write_target *written = request->write_quorum.targets;
    const unsigned count = write                      ? request->write_quorum.count
                           : request->reading.started ? read->count
                                                      : 0;
    CLEANUP(buffer_fini) struct buffer merged = {0};

    if (!write && count > 0 && read->has_merged)
        object_encode(&read->merged, &merged);
    for (unsigned i = 0; i < count; i++) {
        lines[i] = (struct line){preflist_member(&request->preflist, i)->name,
                                 i < request->preflist.writers ? "owner" : "fallback",
                                 write ? write_verdict(requests, request, i)
                                       : read_verdict(requests, request, i, buffer_bytes(&merged)),
                                 write ? written[i].asked_us : read->targets[i].asked_us,
                                 write ? written[i].answered_us : read->targets[i].answered_us};
    }
    return count;
}

void explain_pack(const struct requests *requests, const struct request *request,
                  struct map_writer *map)
{
    struct line lines[PREFLIST_MAX];
    const unsigned count = find_lines(requests, request, request->writes, lines);
    struct buffer *buffer = pack_key(map, "explain");

    pack_array(buffer, count);
    for (const struct line *line = lines; line < lines + count; line++) {
        pack_map(buffer, 4);
        pack_entry_str(buffer, "node", line->node);
        pack_entry_str(buffer, "role", line->role);
        pack_entry_str(buffer, "verdict", line->verdict);
        pack_entry_uint(buffer, "us", MAX(line->answered_us, line->asked_us) - line->asked_us);
    }
}

void explain_text(const struct requests *requests, const struct request *request,
                  struct buffer *text)
{
    struct line lines[PREFLIST_MAX];
    const unsigned count = find_lines(requests, request, request->writing.started, lines);
    char words[NODE_NAME_SIZE_MAX + 64];

    for (const struct line *line = lines; line < lines + count; line++) {
        const uint64_t until_us = line->answered_us ? line->answered_us : requests->env->now_us;

        if (strcmp(line->verdict, "not_asked") == 0)
            continue;
        (void)snprintf(words, sizeof(words), "%s%s:%s:%s:%" PRIu64, text->size ? " " : "",
                       line->node, line->role, line->verdict,
                       line->asked_us ? MAX(until_us, line->asked_us) - line->asked_us : 0);
        text_append(text, words);
    }
}
