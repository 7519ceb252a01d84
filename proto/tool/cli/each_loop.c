/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends one request to every loop of every member. */
#include "proto/tool/cli/tool.h"

enum { ADDRESS_SIZE = 320 };

static void miss(struct loop_poll *poll, const char *node, const char *reason)
{
    (void)json_object_set_new(poll->missing, node, json_text(bytes_of_string(reason)));
    tool_complain("requests to %s are missing: %s", node, reason);
}

static void ask_loop(struct loop_poll *poll, const char *node, const char *address)
{
    const struct arguments *arguments = &poll->tool->arguments;
    const uint32_t given_ms = arguments->options.timeout_ms;
    const struct shoal_request request = {
        .method = poll->method,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS,
                    .timeout_ms = given_ms ? given_ms : poll->timeout_ms}};
    struct shoal *shoal = NULL;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    int r = tool_open_node(poll->tool, address, &shoal);

    if (r == 0 && arguments->node_count == 1 && strcmp(arguments->nodes[0], address) == 0)
        tool_outlast_stalls(poll->tool, shoal);
    if (r == 0)
        r = shoal_expect_cluster(shoal, shoal_cluster_id(poll->tool->shoal));
    if (r == 0)
        r = shoal_call(shoal, &request, &reply);
    if (r != 0)
        miss(poll, node, shoal_outcome_text(r));
    else if (!reply.failed)
        poll->take(poll->owner, node, reply.result);
    else
        miss(poll, node, reply.message);
    shoal_close(shoal);
}

static void ask_member(struct loop_poll *poll, const json_t *member)
{
    const char *name = json_get_string(member, "name"), *host = json_get_string(member, "address");
    const char *colon = strrchr(host, ':');
    const json_t *ports = json_object_get(member, "ports");

    if (json_get_bool(member, "removed"))
        return;
    if (!colon || json_has_string(member, "state", "dead")) {
        miss(poll, name, "it is down");
        return;
    }
    for (size_t i = 0; i < json_array_size(ports) && !json_object_get(poll->missing, name); i++) {
        char address[ADDRESS_SIZE];

        (void)snprintf(address, sizeof(address), "%.*s:%lld", (int)(colon - host), host,
                       json_integer_value(json_array_get(ports, i)));
        ask_loop(poll, name, address);
    }
}

/* Whether the layout has any addresses. A throwaway cluster in a container has none, and serves all
 * clients at one node. */
static bool names_addresses(const json_t *layout)
{
    JSON_EACH (member, json_object_get(layout, "members")) {
        if (*json_get_string(member, "address"))
            return true;
    }
    return false;
}

void tool_poll_loops(struct loop_poll *poll, const json_t *layout)
{
    const struct arguments *arguments = &poll->tool->arguments;

    if (!arguments->no_route && names_addresses(layout)) {
        const json_t *members = json_object_get(layout, "members");

        JSON_EACH (member, members)
            ask_member(poll, member);
        if (json_object_size(poll->missing) >= json_array_size(members)) {
            tool_complain(
                "no member answers at the address that it advertises. Through a forwarded "
                "port, --no-route asks only the node behind it");
        }
        return;
    }
    for (unsigned i = 0; i < arguments->node_count; i++)
        ask_loop(poll, arguments->nodes[i], arguments->nodes[i]);
}
