/* SPDX-License-Identifier: Apache-2.0
 *
 * Commits and snapshots of several registers. items.c reads their JSON. */
#include "proto/client/lib/transactions/requests.h"
#include "proto/client/lib/ttl.h"
#include "proto/gateway/http/http.h"

static bool read_items(struct http_request *request, enum rpc_method method)
{
    const bool is_valid = json_items_read(&request->items, request->json, method);
    json_t *error;

    http_free_json(request);
    if (is_valid)
        return true;
    error = http_json_error("bad_request", request->items.why.message);
    if (request->items.faulty >= 0)
        http_set_number(error, "index", (uint64_t)request->items.faulty);
    http_answer_json(request, 400, error);
    return false;
}

/* The other cause of a conflict is a sum that would pass a bound. */
static bool condition_has_failed(const struct http_request *request,
                                 const struct shoal_reply *reply)
{
    const struct shoal_commit_request commit = json_items_commit(&request->items);
    const uint64_t version = shoal_register_of(reply).version;
    const int index = shoal_failed_index(reply);
    const struct shoal_op *op;

    if (strcmp(reply->code, "conflict") != 0 || index < 0 || (size_t)index >= commit.op_count)
        return false;
    op = &commit.ops[index];
    return op->action != SHOAL_OP_ADD || (op->condition == SHOAL_IF_EXISTS && version == 0) ||
           (op->condition == SHOAL_IF_MATCH && version != op->version);
}

static void on_commit(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);

    http_toggle_id(request->id_mask, reply->request_id);
    if (!reply->failed)
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
    else if (condition_has_failed(request, reply))
        http_answer_json(request, 412, http_json_failure(request, reply));
    else
        http_fail(request, reply);
}

static bool has_add(const struct shoal_commit_request *commit)
{
    for (size_t i = 0; i < commit->op_count; i++) {
        if (commit->ops[i].action == SHOAL_OP_ADD)
            return true;
    }
    return false;
}

void http_commit(struct http_request *request)
{
    struct shoal_commit_request commit;

    if (!read_items(request, RPC_REGISTER_COMMIT))
        return;
    commit = json_items_commit(&request->items);
    if (commit.op_count == 0) {
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
        return;
    }
    if (transactions_have_unix_time(&commit, shoal_unix_ms(NULL))) {
        HTTP_BAD(request, "ttl_ms " TTL_UNIX_TIME_TEXT);
        return;
    }
    if (has_add(&commit) && !http_allow_add(request))
        return;
    commit.timeout_ms = request->options.plain.timeout_ms;
    request->id_mask = http_commit_mask(&commit);
    memcpy(commit.retry_of, request->options.plain.request_id, SHOAL_REQUEST_ID_SIZE);
    http_toggle_id(request->id_mask, commit.retry_of);
    request->call.done = on_commit;
    GATEWAY_SUBMIT(&request->call, shoal_commit_submit, &commit);
}

static void answer_snapshot(struct http_request *request, struct shoal_snapshot snapshot)
{
    json_t *results = json_array();

    for (struct shoal_register found; shoal_snapshot_next(&snapshot, &found);)
        json_array_append_new(results, http_json_register(&found));
    http_answer_json(request, 200, json_pack("{s:o}", "results", results));
}

static void on_snapshot(struct gateway_call *call, struct shoal_reply *reply)
{
    struct shoal_snapshot snapshot;

    if (shoal_snapshot_open(reply, &snapshot))
        answer_snapshot(http_request_of(call), snapshot);
    else
        http_fail(http_request_of(call), reply);
}

static void submit_snapshot(struct http_request *request)
{
    struct shoal_snapshot_request snapshot = json_items_snapshot(&request->items);

    snapshot.timeout_ms = request->options.plain.timeout_ms;
    request->call.done = on_snapshot;
    request->reread = submit_snapshot;
    GATEWAY_SUBMIT(&request->call, shoal_snapshot_submit, &snapshot);
}

void http_snapshot(struct http_request *request)
{
    if (!read_items(request, RPC_REGISTER_SNAPSHOT))
        return;
    if (request->items.count == 0)
        answer_snapshot(request, (struct shoal_snapshot){0});
    else
        submit_snapshot(request);
}
