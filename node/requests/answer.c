/* SPDX-License-Identifier: Apache-2.0
 *
 * Packs and sends answers and errors. Every request is answered exactly once. */
#include "node/requests/lww.h"
#include "node/requests/request.h"
#include "proto/base/memory.h"
#include "proto/model/context_token.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    ANSWER_KEPT_MAX = 64 << 10,
    ANSWER_SIZE_MAX = FRAME_SIZE_MAX - 1024, /* so that any node may hand it on */
};

static void discharge(struct requests *requests, struct request *request, size_t answer_size,
                      bool done)
{
    struct client *client = map_get(&requests->clients->connections, request->client);
    uint64_t taken = request->held - request->charged + answer_size;

    assert(request->held >= request->charged);
    if (client) {
        if (request->begun) /* one that timed out in the queue says nothing about its size */
            client_measure(client, request->blind, taken, done);
        client_discharge(requests->clients, client, request->charged + request->expected);
    }
    overload_answered(&requests->overload, done, requests->env->now_us);
    assert(!request->begun || requests->expected_bytes >= request->expected);
    requests->expected_bytes -= request->begun ? request->expected : 0;
    request->charged = request->expected = 0;
}

void request_withdraw(struct requests *requests, struct request *request)
{
    request->answered = true;
    discharge(requests, request, 0, false);
}

struct buffer *answer_buffer(struct requests *requests)
{
    if (requests->answer.capacity > ANSWER_KEPT_MAX)
        buffer_fini(&requests->answer);
    buffer_clear(&requests->answer);
    return &requests->answer;
}

static struct buffer *request_answer_begin(struct requests *requests, const struct request *request)
{
    struct buffer *answer = answer_buffer(requests);

    rpc_answer_begin(answer, request->id);
    return answer;
}

static void send_answer(struct requests *requests, struct request *request,
                        const struct buffer *buffer, bool done, struct after after)
{
    struct message reply = {
        .kind = MESSAGE_FORWARDED, .id = request->link_call, .payload = buffer_bytes(buffer)};

    assert(!request->answered);
    request->answered = true;
    if (request->link)
        peers_send(requests->peers, request->link, &reply, after);
    else
        clients_send(requests->clients, request->client, buffer, after);
    discharge(requests, request, buffer->size, done);
}

/* The answer is too large. If the request is a write, it was applied. */
static void fail_oversized(struct requests *requests, struct request *request)
{
    const struct rpc_details details = RPC_MAY_APPLY(true);

    assert(!request->answered);
    request_fail(
        requests, request, RPC_TOO_LARGE, &details,
        "the values of this key are together larger than an answer may be (32 MiB); a get with "
        "`head` gives the context with which one value replaces them all");
}

/* Counts and logs an error that another node or loop has answered for a client of this loop. */
static enum rpc_error note_answer(struct requests *requests, const struct request *request,
                                  struct bytes answer)
{
    enum rpc_error error = rpc_answer_code(answer);
    char message[RPC_MESSAGE_SIZE_MAX];
    struct rpc_response response;

    assert(request->stage == REQUEST_FORWARDED);
    if (error != RPC_OK && rpc_response_decode(answer, &response) == 0) {
        (void)snprintf(message, sizeof(message), "%.*s", (int)response.message.size,
                       (const char *)response.message.data);
        client_note_error(requests->clients, error, message, request->client);
    }
    return error;
}

void request_answer(struct requests *requests, struct request *request, const struct buffer *buffer)
{
    enum rpc_error error = RPC_OK;

    if (buffer->size > ANSWER_SIZE_MAX) {
        fail_oversized(requests, request);
        return;
    }
    if (request->stage == REQUEST_FORWARDED)
        error = note_answer(requests, request, buffer_bytes(buffer));
    slow_log_request_end(requests, request, error);
    send_answer(requests, request, buffer, true, replica_after(requests->replica, false));
}

/* Sets `may_apply`: although this attempt fails, an earlier one may be applied. */
static struct rpc_details tell_of_attempts(const struct request *request,
                                           const struct rpc_details *details)
{
    struct rpc_details told = *details;

    if (request->method == RPC_GET)
        told.may_apply = -1;
    else if (request->forward_lost || request->options.retry)
        told.may_apply = 1;
    assert(request->method == RPC_GET || told.may_apply >= 0);
    return told;
}

enum request_next request_fail(struct requests *requests, struct request *request,
                               enum rpc_error error, const struct rpc_details *details,
                               const char *format, ...)
{
    struct rpc_details told = tell_of_attempts(request, details);
    CLEANUP(buffer_fini) struct buffer answer = {0};
    char message[RPC_MESSAGE_SIZE_MAX];
    va_list arguments;

    assert(error != RPC_OK);
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (error == RPC_UNAVAILABLE && requests->peers->alone) {
        (void)snprintf(message + strlen(message), sizeof(message) - strlen(message),
                       "; this node is probably cut off from all others: use another");
    }
    if (error == RPC_TIMEOUT) {
        (void)snprintf(message + strlen(message), sizeof(message) - strlen(message),
                       " (timeout_ms was %u)", (unsigned)request->options.timeout_ms);
    }
    rpc_error_encode(&answer, request->id, error, message, &told);
    client_note_error(requests->clients, error, message, request->client);
    slow_log_request_end(requests, request, error);
    /* An error shows no data, so it does not wait for the disk. */
    send_answer(requests, request, &answer, false, (struct after){0});
    return REQUEST_ENDS;
}

enum request_next request_refuse(struct requests *requests, struct request *request,
                                 enum message_outcome outcome)
{
    struct message reply = {
        .kind = MESSAGE_FORWARDED, .id = request->link_call, .outcome = outcome};

    assert(outcome != MESSAGE_DONE);
    assert(request->forwarded_here && !request->answered);
    request->answered = true;
    requests->env->counters.operations[METRICS_FORWARD][outcome]++;
    peers_send(requests->peers, request->link, &reply, (struct after){0});
    discharge(requests, request, 0, false);
    return REQUEST_ENDS;
}

/* --- gets --- */

static void request_pack_values(struct requests *requests, const struct request *request,
                                const struct object *object, struct buffer *buffer)
{
    const struct version *few[REQUEST_FEW_VERSIONS], **shown = few;
    CLEANUP(mem_freep) const struct version **more = NULL;
    bool head = request->options.head;
    unsigned count;

    if (object->version_count > ARRAY_SIZE(few)) {
        more = mem_alloc(object->version_count * sizeof(struct version *));
        shown = more;
    }
    count = object_shown(object, requests->env->wall_ms, request->options.lww, shown);
    if (head) {
        pack_str(buffer, "siblings");
        pack_uint(buffer, count);
    }
    pack_str(buffer, head ? "sizes" : "values");
    pack_array(buffer, count);
    for (unsigned i = 0; i < count; i++) {
        if (head)
            pack_uint(buffer, shown[i]->value.size);
        else
            pack_bin(buffer, shown[i]->value);
    }
}

/* An empty object gets a context, too: a delete would take nil for "remove what is there". */
static void request_pack_context(struct requests *requests, const struct request *request,
                                 const struct object *object, struct buffer *buffer)
{
    struct context *context = &requests->shown;

    if (!object_within_limits(object)) {
        pack_nil(buffer);
        return;
    }
    context_of(context, object);
    if (request->method == RPC_GET && request->read_quorum.outcome == READ_E_DAMAGED)
        version_vector_add(&context->clock, DAMAGE_DOT);
    context->epoch = replica_date(requests->replica, NULL);
    if (request->method == RPC_GET)
        context->epoch = MIN(context->epoch, request->read_quorum.date);
    pack_bin_head(buffer, context_token_size(context));
    context_token_encode(&requests->env->keys, request->bucket, request->key, context, buffer);
    context_clear(context);
}

/* The key must not look absent. */
static void pack_damaged_head(struct buffer *buffer)
{
    pack_entry_uint(buffer, "siblings", 1);
    pack_str(buffer, "sizes");
    pack_array(buffer, 1);
    pack_uint(buffer, 0);
}

void answer_get(struct requests *requests, struct request *request)
{
    struct buffer *answer = request_answer_begin(requests, request);
    const struct read_quorum *read = &request->read_quorum;
    bool head = request->options.head;

    assert(read->outcome == READ_OK || (head && read->outcome == READ_E_DAMAGED));
    pack_map(answer, 4U + head + request->options.explain);
    if (read->outcome == READ_OK)
        request_pack_values(requests, request, &read->merged, answer);
    else
        pack_damaged_head(answer);
    pack_str(answer, "context");
    request_pack_context(requests, request, &read->merged, answer);
    pack_str(answer, "answers");
    pack_map(answer, 3);
    pack_str(answer, "owners");
    pack_uint(answer, read->answers.owners);
    pack_str(answer, "fallbacks");
    pack_uint(answer, read->answers.fallbacks);
    pack_str(answer, "unknown");
    pack_uint(answer, read->answers.unknown);
    pack_str(answer, "layout");
    pack_uint(answer, requests->cluster->layout->digest);
    if (request->options.explain)
        explain_read(requests, request, answer);
    histogram_add(&requests->env->counters.siblings[0], &histogram_count,
                  read->merged.version_count);
    histogram_add(&requests->env->counters.get_bytes, &histogram_bytes, answer->size);
    request_answer(requests, request, answer);
}

/* Names what failed: r, else pr, else the fetch of the values behind a digest. */
static void fail_quorum(struct requests *requests, struct request *request,
                        struct rpc_details *details, const char *lacking)
{
    const bool late = request->read_quorum.outcome == READ_E_TIMEOUT;
    const bool owners = details->got >= details->needed;

    assert(late || request->read_quorum.outcome == READ_E_UNAVAILABLE);
    if (owners) {
        details->needed = (int)request->pr;
        details->got = (int)read_quorum_owners(&request->read_quorum);
    }
    if (details->got >= details->needed) {
        request_fail(requests, request, RPC_TIMEOUT, details, "the values did not arrive in time%s",
                     lacking);
        return;
    }
    request_fail(requests, request, late ? RPC_TIMEOUT : RPC_UNAVAILABLE, details,
                 "%s=%d %s; %s that answered: %d%s", owners ? "pr" : "r", details->needed,
                 late ? "was not met in time" : "cannot be met", owners ? "owners" : "nodes",
                 details->got, lacking);
}

/* An operator should not have to guess why nodes that answer are not enough (R-vote). */
static void name_catching_up(const struct request *request, struct buffer *ret_words)
{
    const char *before = "; catching up, so that they do not count as owners: ";

    assert(request->read_quorum.count == request->place.list.count);
    for (unsigned i = 0; i < request->read_quorum.count; i++) {
        const struct read_target *target = &request->read_quorum.targets[i];
        const char *name = place_member(&request->place, i)->name;

        if (!target->owner || target->caught_up || target->state <= READ_ASKED ||
            target->state == READ_REFUSED)
            continue;
        buffer_append(ret_words, before, strlen(before));
        buffer_append(ret_words, name, strlen(name));
        before = ", ";
    }
    buffer_append_u8(ret_words, 0);
}

void answer_get_failed(struct requests *requests, struct request *request)
{
    CLEANUP(buffer_fini) struct buffer words = {0};
    struct rpc_details details = {.needed = (int)request->r,
                                  .got = (int)read_quorum_counted(&request->read_quorum),
                                  .may_apply = RPC_UNSAID,
                                  .retry_after_ms = RETRY_LATER_MS};
    const struct rpc_details nothing_done = RPC_NOT_APPLIED;
    const char *lacking;

    assert(request->read_quorum.answered);
    name_catching_up(request, &words);
    lacking = (const char *)words.data;
    switch (request->read_quorum.outcome) {
    case READ_OK:
        assert(false);
        break;
    case READ_E_UNAVAILABLE:
    case READ_E_TIMEOUT:
        fail_quorum(requests, request, &details, lacking);
        break;
    case READ_E_INCOMPLETE:
        details.got = (int)read_quorum_owners(&request->read_quorum);
        request_fail(requests, request, RPC_INCOMPLETE, &details,
                     "nothing was found, but fewer than r=%u owners could say so%s", request->r,
                     lacking);
        break;
    case READ_E_DAMAGED:
        details.got = 0;
        request_fail(
            requests, request, RPC_INCOMPLETE, &details, "%s",
            read_quorum_lost(&request->read_quorum)
                ? "a damaged record may be the last copy of this key; put the key again, or delete "
                  "it"
                : "a damaged record may be of this key, and no owner that answered has a copy");
        break;
    case READ_E_STALE:
        request_fail(requests, request, RPC_STALE, &details,
                     "no owner that can be reached has what the given context covers");
        break;
    case READ_E_TOO_LARGE:
        request_fail(requests, request, RPC_TOO_LARGE, &nothing_done,
                     "the replicas together have more of this key than an object may hold (4,096 "
                     "siblings or actors); resolve "
                     "its siblings: get with r=1, put one value with the context, and again until "
                     "all can be read");
        break;
    }
}

/* --- puts and deletes --- */

void answer_put(struct requests *requests, struct request *request)
{
    struct buffer *answer = request_answer_begin(requests, request);

    assert(request->write_quorum.outcome == WRITE_OK);
    pack_map(answer,
             4U + request->options.return_body + request->options.lww + request->options.explain);
    pack_str(answer, "layout");
    pack_uint(answer, requests->cluster->layout->digest);
    pack_str(answer, "siblings");
    pack_uint(answer, request->siblings);
    pack_str(answer, "acks");
    pack_map(answer, 3);
    pack_str(answer, "owners");
    pack_uint(answer, request->write_quorum.acks.owners);
    pack_str(answer, "fallbacks");
    pack_uint(answer, request->write_quorum.acks.fallbacks);
    pack_str(answer, "durable");
    pack_uint(answer, request->write_quorum.acks.durable);
    pack_raw(answer, buffer_bytes(&request->body));
    if (request->options.explain)
        explain_write(requests, request, answer);
    request_answer(requests, request, answer);
}

void answer_put_failed(struct requests *requests, struct request *request)
{
    static const struct {
        const char *option, *who;
    } lacks[] = {[WRITE_LACKS_W] = {"w", "nodes"},
                 [WRITE_LACKS_PW] = {"pw", "owners"},
                 [WRITE_LACKS_DW] = {"dw", "disks"}};
    const struct write_quorum *write = &request->write_quorum;
    struct rpc_details details = {.needed = (int)write->needed,
                                  .got = (int)write->got,
                                  .may_apply = true,
                                  .retry_after_ms = RETRY_LATER_MS};
    const bool late = write->outcome == WRITE_E_TIMEOUT;

    assert(write->outcome != WRITE_OK);
    assert(write->got < write->needed);
    request_fail(requests, request, late ? RPC_TIMEOUT : RPC_UNAVAILABLE, &details,
                 "%s=%u %s; %s that %s it: %u", lacks[write->lacks].option, write->needed,
                 late ? "was not met in time" : "cannot be met", lacks[write->lacks].who,
                 late ? "took" : "can take", write->got);
}

/* The number of values that a get would show: without expired and deleted versions. */
static uint32_t count_siblings(const struct requests *requests, const struct object *object)
{
    const struct version *few[REQUEST_FEW_VERSIONS], **shown = few;
    CLEANUP(mem_freep) const struct version **more = NULL;

    if (object->version_count > ARRAY_SIZE(few)) {
        more = mem_alloc(object->version_count * sizeof(struct version *));
        shown = more;
    }
    return object_shown(object, requests->env->wall_ms, false, shown);
}

/* Packs what the answer says about the object while it is at hand. R-context: a context only when
 * the client knows everything that it covers; a retry may find its version replaced by others. */
void answer_describe_put(struct requests *requests, struct request *request,
                         const struct object *object)
{
    bool alone = object->version_count == 1 &&
                 request_id_same_name(&object->versions[0].request_id, &request->name);
    bool knows = alone || request->options.return_body;

    request->siblings = count_siblings(requests, object);
    buffer_clear(&request->body);
    pack_str(&request->body, "context");
    if (request->method == RPC_DELETE && request->options.context.data)
        pack_bin(&request->body, request->options.context);
    else if (request->method == RPC_DELETE && !request->was_applied && !request->options.lww)
        request_pack_context(requests, request, &request->read_quorum.merged, &request->body);
    else if (request->method == RPC_PUT && knows)
        request_pack_context(requests, request, object, &request->body);
    else
        pack_nil(&request->body);
    if (request->options.return_body)
        request_pack_values(requests, request, object, &request->body);
    if (request->options.lww) {
        pack_str(&request->body, "timestamp_us");
        pack_uint(&request->body, lww_us_of_stamp(object_stamp(object)));
    }
}
