/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a key's writes in their order of arrival while a change whose items expire reads the other
 * owners. The key's lock cannot do that, because the copies that peers send need it too, so two
 * coordinators would wait for each other's reads.
 *
 * Such a change therefore *keeps a place* in the key's *line* until it has changed this node's
 * copy. It reads at once, wherever it stands, and only then waits for its turn. Any other write
 * waits for its turn before it begins, so that a read of its own finds the earlier changes. */
#include "node/requests/types/types.h"
#include "node/requests/writing.h"
#include "proto/base/memory.h"

struct write_line {
    uint64_t key;                /* in requests->lines */
    struct request_queue writes; /* oldest first */
    unsigned removals;           /* how many of them may remove a counter */
    bool is_moving;              /* write_lines_leave is resuming its writes */
};

static bool may_remove(const struct request *request)
{
    return request->change.type == DATA_NONE || request->change.removes;
}

/* A remove without a context takes what its read finds, so it cannot read ahead of its turn. Like
 * any write that reads for such a reason, it then lets later ones pass. */
static bool keeps_place(const struct request *request)
{
    return typed_adds_expiring(request) &&
           (!request->change.removes || request->options.context.data);
}

/* Whether the request only increments, and no write in the line can affect its result. */
static bool may_pass(const struct request *request, const struct write_line *line)
{
    return line->removals == 0 && !may_remove(request) && !request->change.adds &&
           request->options.key_ttl_ms == 0 && !(request->options.set & RPC_OPTION_KEY_TTL_MS);
}

static void take_out(struct write_line *line, struct request *request)
{
    TAILQ_REMOVE(&line->writes, request, order.in_line);
    line->removals -= may_remove(request);
    request->order.line = NULL;
}

bool write_lines_enter(struct requests *requests, struct request *request)
{
    const uint64_t key = map_key(request->preflist.position);
    struct write_line *line = requests->lines.count > 0 ? map_get(&requests->lines, key) : NULL;

    if (request->order.has_entered || (!keeps_place(request) && (!line || may_pass(request, line))))
        return true;
    if (!line) {
        line = mem_alloc(sizeof(*line));
        line->key = key;
        TAILQ_INIT(&line->writes);
        map_set(&requests->lines, key, line);
    }
    TAILQ_INSERT_TAIL(&line->writes, request, order.in_line);
    line->removals += may_remove(request);
    request->order.line = line;
    request->order.has_entered = true;
    if (keeps_place(request))
        return true;
    request->stage = REQUEST_IN_LINE;
    return false;
}

enum request_next write_lines_lock(struct requests *requests, struct request *request)
{
    if (!request->order.line || TAILQ_FIRST(&request->order.line->writes) == request)
        return writing_lock(requests, request);
    request->stage = REQUEST_IN_LINE;
    return REQUEST_WAITS;
}

enum request_next write_lines_fail_late(struct requests *requests, struct request *request)
{
    return request_fail(requests, request, RPC_TIMEOUT, &RPC_NOT_APPLIED,
                        "the timeout passed while an earlier change of this key, whose items "
                        "expire, was reading its owners");
}

static enum request_next resume(struct requests *requests, struct request *request)
{
    if (requests->env->now_ms >= request->deadline_ms) /* its timer may not have fired yet */
        return write_lines_fail_late(requests, request);
    if (keeps_place(request))
        return writing_lock(requests, request);
    take_out(request->order.line, request);
    writing_renew_half(requests, request);
    return REQUEST_WRITES;
}

void write_lines_leave(struct requests *requests, struct request *request)
{
    struct write_line *line = request->order.line;
    struct request *first;

    if (!line)
        return;
    take_out(line, request);
    if (line->is_moving) /* Writes that end at once must not recurse through a long line. */
        return;
    line->is_moving = true;
    while ((first = TAILQ_FIRST(&line->writes)) && first->stage == REQUEST_IN_LINE)
        request_advance(requests, first, resume(requests, first));
    line->is_moving = false;
    if (!first)
        mem_free(map_remove(&requests->lines, line->key));
}

void write_lines_fini(struct requests *requests)
{
    MAP_FOR_EACH (struct write_line, line, &requests->lines) {
        while (!TAILQ_EMPTY(&line->writes))
            take_out(line, TAILQ_FIRST(&line->writes));
    }
    map_free_values(&requests->lines);
}
