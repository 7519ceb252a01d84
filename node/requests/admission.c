/* SPDX-License-Identifier: Apache-2.0
 *
 * How requests come in: what is answered at once, what is refused, and what becomes a struct
 * request. */
#include "node/requests/request.h"
#include "proto/memory.h"

#include <inttypes.h>

enum {
    REQUEST_OVERHEAD_BYTES = sizeof(struct request),
    SELF_REPAIR_MS = 10,     /* at most so often */
    FORWARDED_TIMES = 2,     /* another node has begun it, so it has more room here */
    MODEST_BYTES = 64 << 10, /* what is expected to take no more need not wait for room */
    MODEST_TIMES = 2,        /* as has a client with so few under way: it is not to blame */
    MODEST = 64,
};

static unsigned client_times(const struct client *client)
{
    return client->requests < MODEST ? MODEST_TIMES : 1;
}

/* Alone a request may take more: later there would not be more room. */
static bool is_full(const struct node *node, uint64_t charge)
{
    return node->inflight_bytes > 0 &&
           node->inflight_bytes + charge > node->config.inflight_bytes_max;
}

/* What forbids a data request before it is looked at any closer; RPC_OK: nothing. */
static enum rpc_error admission(const struct node *node, const struct rpc_request *request,
                                uint64_t charge, unsigned times, const char **ret_why)
{
    if (node->phase == NODE_STOPPING || node->phase == NODE_STOPPED) {
        *ret_why = "this node is stopping; use another";
        return RPC_NOT_READY;
    }
    if (node->has_twin) {
        *ret_why = node->forming;
        return RPC_REFUSED;
    }
    if (!node->layout || node->phase != NODE_SERVING) {
        *ret_why = node->phase == NODE_OPENING ? "this node is still reading its store"
                                               : "the cluster is not formed yet";
        return RPC_NOT_READY;
    }
    if (overload_refuses(&node->overload, node->busy_us, times)) {
        *ret_why = "this node has more requests than it can answer soon; try again later or use "
                   "another";
        return RPC_OVERLOADED;
    }
    if (is_full(node, charge)) {
        *ret_why = "this node has too much under way; try again later or use another";
        return RPC_OVERLOADED;
    }
    if (request->method == RPC_PUT && request->value.size > node->config.value_bytes_max) {
        *ret_why = "the value is larger than value_bytes_max";
        return RPC_TOO_LARGE;
    }
    return RPC_OK;
}

static int64_t retry_after_ms(enum rpc_error error)
{
    if (error == RPC_OVERLOADED)
        return RETRY_SOON_MS;
    return error == RPC_NOT_READY ? RETRY_LATER_MS : -1;
}

/* Copies the message, and lets the request look into the copy. */
/* What forbids handing the request to the sibling that has its key. */
static enum rpc_error hop_admission(const struct node *node, uint64_t charge, const char **ret_why)
{
    if (!is_full(node, charge))
        return RPC_OK;
    *ret_why = "this node has too much under way; try again later or use another";
    return RPC_OVERLOADED;
}

/* The sibling that a client's request is for; NULL: this loop, or nobody yet. */
static struct peer *hop_target(struct node *node, const struct rpc_request *request)
{
    uint64_t position;

    if (node->config.loops == 1 || !node->layout)
        return NULL;
    position = ring_position(node->layout->parameters.ring_seed, request->bucket, request->key);
    return sibling_for(node, layout_partition(node->layout, position));
}

static bool has_room(const struct node *node)
{
    return node->expected_bytes == 0 ||
           node->inflight_bytes + node->expected_bytes < node->config.inflight_bytes_max;
}

void requests_begin_queued(struct node *node)
{
    while (node->first_queued && has_room(node)) {
        struct request *request = node->first_queued;
        struct rpc_details details = {-1, -1, request->options.retry, -1};

        request_unqueue(node, request);
        if (map_get(&node->clients, request->client)) {
            request_begin(node, request);
            continue;
        }
        request_fail(node, request, RPC_TIMEOUT, &details, "its client is gone");
        request_release(node, request);
    }
}

/* The sender of `deadline_ms` may have misjudged this node's clock, and still wait: `not_ready`
 * makes it try again. */
static void refuse_late(struct node *node, struct request *request)
{
    const struct rpc_details details = {-1, -1, 0, -1};

    if (request->forwarded_here) {
        request_refuse(node, request, MESSAGE_NOT_READY);
    } else {
        request_fail(node, request, request->options.deadline_ms ? RPC_NOT_READY : RPC_TIMEOUT,
                     &details,
                     "the timeout of this write had passed when the node read it; send it again if "
                     "it is still wanted");
    }
    request_release(node, request);
}

/* R-deadline: the time that a write has `waited_ms` unread counts toward its timeout. A late get
 * does no harm. */
static void start_request(struct node *node, struct request *request, uint32_t timeout_ms,
                          uint64_t waited_ms)
{
    const struct rpc_options *options = &request->options;

    request->sent_ms = options->sent_ms ? MIN(options->sent_ms, node->now_ms) : node->now_ms;
    request->deadline_ms = node->now_ms + timeout_ms;
    if (options->deadline_ms)
        request->deadline_ms = MIN(request->deadline_ms, options->deadline_ms);
    else if (request->method != RPC_GET)
        request->deadline_ms -= MIN(waited_ms, (uint64_t)timeout_ms);
    if (request->deadline_ms <= node->now_ms) {
        refuse_late(node, request);
        return;
    }
    request->half_ms = node->now_ms + MAX(1U, request_remaining_ms(node, request) / 2);
    if (request->expected <= MODEST_BYTES || request->first ||
        (!node->first_queued && has_room(node))) {
        request_begin(node, request);
        return;
    }
    request->queued = true;
    node->queued_count++;
    request->queue_previous = node->last_queued;
    if (node->last_queued)
        node->last_queued->queue_next = request;
    else
        node->first_queued = request;
    node->last_queued = request;
    request_arm(node, request);
}

static bool is_blind(const struct rpc_request *request)
{
    const struct rpc_options *options = &request->options;

    if (request->method == RPC_GET || options->return_body || options->retry || options->overwrite)
        return false;
    return request->method == RPC_PUT || options->lww || options->context.data;
}

/* Tells the client why its request is not even begun. */
static void refuse(struct node *node, uint64_t client, const struct rpc_request *request,
                   enum rpc_error error, const char *why)
{
    struct rpc_details details = {-1, -1, request->options.retry, retry_after_ms(error)};
    struct buffer *answer = answer_buffer(node);

    rpc_error_encode(answer, request->id, error, why, &details);
    client_note_error(node, error, why, client);
    node->counters.requests[request->method][error]++;
    client_send(node, client, answer, (struct after){0});
}

void requests_client_bytes(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients, event->from);
    struct buffer *answer = answer_buffer(node);
    uint64_t charge = event->bytes.size + REQUEST_OVERHEAD_BYTES;
    char address[ADDRESS_TEXT_SIZE];
    struct rpc_request decoded;
    struct rpc_refusal refusal;
    const char *why = NULL;
    enum rpc_error error;
    struct request *request;
    struct peer *hop;
    int r = rpc_request_decode(event->bytes, &decoded, &refusal);

    if (!client || (r == 0 && decoded.notification))
        return;
    if (r == RPC_E_GARBAGE) {
        node->counters.garbage++;
        address_text(&client->address, address);
        effects_log(node->effects, LOG_INFO,
                    "client-refused client=%s reason=\"not a MessagePack-RPC message\"", address);
        effects_add(node->effects, &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = event->from},
                    bytes_of(NULL, 0));
        return;
    }
    if (decoded.options.set & RPC_OPTION_STRING_ERRORS)
        client->string_errors = decoded.options.string_errors;
    if (!authorize_request(node, client, &decoded, answer)) {
        if (answer->size > 0)
            client_send(node, event->from, answer, (struct after){0});
        return;
    }
    if (r == RPC_E_REFUSED) {
        refuse(node, event->from, &decoded, refusal.error, refusal.message);
        return;
    }
    if (decoded.method == RPC_RELOAD) {
        reload_request(node, client, &decoded);
        return;
    }
    if (answer_local(node, client, &decoded, answer)) {
        node->counters.requests[decoded.method][rpc_answer_code(buffer_bytes(answer))]++;
        client_send(node, event->from, answer, (struct after){0});
        return;
    }
    hop = hop_target(node, &decoded);
    error = hop ? hop_admission(node, charge, &why)
                : admission(node, &decoded, charge, client_times(client), &why);
    if (error != RPC_OK) {
        refuse(node, event->from, &decoded, error, why);
        return;
    }
    request = request_new(node, &decoded, event->bytes, charge);
    request->client = client->id;
    request->hop = hop;
    request->first = !client->known && client->requests == 0;
    request->blind = is_blind(&decoded);
    request->expected = MAX(client->expected[request->blind], event->bytes.size);
    client->requests++;
    client->bytes += charge + request->expected;
    client_check_limits(node, client);
    start_request(node, request, request->options.timeout_ms, event->waited_ms);
}

/* A get on nobody's behalf, for the repair that follows it. */
void requests_repair(struct node *node, const struct store_key *key, uint64_t kept_for)
{
    struct rpc_request get = {.method = RPC_GET, .bucket = key->bucket, .key = key->key};
    CLEANUP(buffer_fini) struct buffer raw = {0};
    struct request *request;

    if (node->now_ms < node->self_repair_ms || node->phase != NODE_SERVING ||
        node->inflight_bytes > node->config.inflight_bytes_max / 2)
        return;
    node->self_repair_ms = node->now_ms + SELF_REPAIR_MS;
    buffer_append(&raw, key->bucket.data, key->bucket.size);
    buffer_append(&raw, key->key.data, key->key.size);
    get.bucket.data = raw.data;
    get.key.data = raw.data + key->bucket.size;
    rpc_options_default(&get.options);
    request = request_new(node, &get, buffer_bytes(&raw), REQUEST_OVERHEAD_BYTES + raw.size);
    request->kept_for = kept_for;
    start_request(node, request, TIMEOUT_MS_DEFAULT, 0);
}

/* A sibling's client has sent it there: it is answered as if the client were here. */
static void take_hop(struct node *node, struct link *link, const struct message *message)
{
    CLEANUP(buffer_fini) struct buffer answer = {0};
    struct message reply = {.kind = MESSAGE_FORWARDED, .id = message->id};
    uint64_t charge = message->payload.size + REQUEST_OVERHEAD_BYTES;
    struct rpc_request decoded;
    struct rpc_refusal refusal;
    struct request *request;
    const char *why = NULL;
    enum rpc_error error;
    int r = rpc_request_decode(message->payload, &decoded, &refusal);

    if (r != 0) {
        assert(false); /* the sibling has decoded the same bytes */
        return;
    }
    error = admission(node, &decoded, charge, FORWARDED_TIMES, &why);
    if (error != RPC_OK) {
        struct rpc_details details = {-1, -1, decoded.options.retry, retry_after_ms(error)};

        rpc_error_encode(&answer, decoded.id, error, why, &details);
        reply.payload = buffer_bytes(&answer);
        link_send(node, link->id, &reply, (struct after){0});
        return;
    }
    request = request_new(node, &decoded, message->payload, charge);
    request->link = link->id;
    request->link_call = message->id;
    start_request(node, request, message->timeout_ms,
                  node->now_ms - MIN(node->now_ms, message->clock_ms));
}

/* The size of a value is the business of the node that the client is connected to. */
static enum message_outcome outcome_of(enum rpc_error error)
{
    if (error == RPC_OK || error == RPC_TOO_LARGE)
        return MESSAGE_DONE;
    return error == RPC_OVERLOADED ? MESSAGE_OVERLOADED : MESSAGE_NOT_READY;
}

/* A request that a peer hands on because this node is an owner, or the first fallback. */
void requests_forward(struct node *node, struct link *link, const struct message *message)
{
    struct message reply = {
        .kind = MESSAGE_FORWARDED, .id = message->id, .outcome = MESSAGE_NOT_READY};
    uint64_t charge = message->payload.size + REQUEST_OVERHEAD_BYTES;
    struct rpc_request decoded;
    struct rpc_refusal refusal;
    struct request *request;
    const char *why;
    enum rpc_error error = RPC_NOT_READY;
    int r = rpc_request_decode(message->payload, &decoded, &refusal);
    bool fits = r == 0 && !decoded.notification &&
                (decoded.method == RPC_PUT || decoded.method == RPC_DELETE);

    if (message->flags & MESSAGE_HOP && link->lane && link->lane->peer->sibling) {
        take_hop(node, link, message);
        return;
    }
    fits = fits && !hop_target(node, &decoded); /* else it is for another loop */
    if (fits && node->layout && message->layout != node->layout->digest)
        reply.outcome = MESSAGE_STALE;
    else if (fits)
        error = admission(node, &decoded, charge, FORWARDED_TIMES, &why);
    if (error != RPC_NOT_READY)
        reply.outcome = outcome_of(error);
    if (reply.outcome != MESSAGE_DONE) {
        node->counters.operations[METRICS_FORWARD][reply.outcome]++;
        link_send(node, link->id, &reply, (struct after){0});
        return;
    }
    request = request_new(node, &decoded, message->payload, charge);
    request->link = link->id;
    request->link_call = message->id;
    request->forwarded_here = true;
    start_request(node, request, MAX(1U, MIN(message->timeout_ms, (uint32_t)TIMEOUT_MS_MAX)), 0);
}
