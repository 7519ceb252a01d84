/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/members/erasure.h"

enum { POLL_MS = 100, PATIENCE_US = 60 * 1000000 };

/* Returns the node's status, or NULL if the request has failed or another node has answered. */
static json_t *ask_status(struct shoal *shoal, const char *name)
{
    const struct shoal_request request = {.method = SHOAL_STATUS};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *status = NULL;

    if (shoal_call(shoal, &request, &reply) != 0 || reply.failed)
        return NULL;
    status = json_of_packed(reply.result);
    return json_has_string(status, "node", name) ? json_incref(status) : NULL;
}

/* Returns a handle for the node `name`, or NULL if it does not answer at this address. */
static struct shoal *reach_at(const struct tool *tool, const char *address, const char *name)
{
    json_auto_t *status = NULL;
    struct shoal *shoal;

    if (tool_open_node(tool, address, &shoal) != 0)
        return NULL;
    status = ask_status(shoal, name);
    if (status)
        return shoal;
    shoal_close(shoal);
    return NULL;
}

/* The user may have named an address that works where the node's own does not. */
static struct shoal *reach(const struct tool *tool, const json_t *members, const char *name)
{
    struct shoal *shoal = NULL;

    JSON_EACH (member, members) {
        if (!shoal && json_has_string(member, "name", name))
            shoal = reach_at(tool, json_get_string(member, "address"), name);
    }
    for (unsigned i = 0; !shoal && i < tool->arguments.node_count; i++)
        shoal = reach_at(tool, tool->arguments.nodes[i], name);
    return shoal;
}

/* Polls until the node has erased its files, has given up, or the time is over. Returns its last
 * status, or NULL if it has stopped answering. The node may learn of its removal later than the
 * members do, and its `erasure` is nil until then. */
static json_t *watch(struct shoal *shoal, const char *name, uint64_t until_us)
{
    uint64_t progress_us = shoal_now_us();
    json_int_t left_before = 0;

    for (;;) {
        json_auto_t *status = ask_status(shoal, name);
        const json_t *erasure = json_object_get(status, "erasure");
        const json_int_t left = json_get_number(erasure, "left_bytes");

        if (left != left_before)
            progress_us = shoal_now_us();
        left_before = left;
        if (!erasure || (json_is_object(erasure) && left == 0) || json_get_bool(erasure, "final") ||
            shoal_now_us() >= MIN(until_us, progress_us + PATIENCE_US) ||
            shoal_step(shoal, POLL_MS)) /* with no request under way, this only sleeps */
            return json_incref(status);
    }
}

static void note(json_t *not_erased, const char *name, const char *reason)
{
    tool_complain("values may be left on the disk of %s, which %s", name, reason);
    (void)json_object_set_new(not_erased, name, json_text(bytes_of_string(reason)));
}

bool erasure_wait(const struct tool *tool, const json_t *members, const char *name,
                  uint64_t until_us, json_t *not_erased)
{
    struct shoal *shoal = reach(tool, members, name);
    json_auto_t *status = NULL;
    const json_t *erasure;

    if (!shoal) {
        note(not_erased, name,
             "cannot be reached from here; its log says files-erased when they are gone");
        return tool->arguments.command != COMMAND_REMOVE &&
               tool->arguments.command != COMMAND_REGION;
    }
    status = watch(shoal, name, until_us);
    shoal_close(shoal);
    erasure = json_object_get(status, "erasure");
    if (json_is_object(erasure) && json_get_number(erasure, "left_bytes") == 0)
        return true;
    if (!status)
        note(not_erased, name, "has stopped answering before its files were erased");
    else if (json_get_string(erasure, "obstacle")[0])
        note(not_erased, name, json_get_string(erasure, "obstacle"));
    else
        note(not_erased, name, "has not finished; its log will say files-erased");
    return false;
}
