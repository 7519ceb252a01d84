/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/announce.h"

enum { TIMEOUT_MS = 300, PATIENCE_US = 1000 * 1000 };

static void tell(const struct tool *tool, const char *node, uint32_t option)
{
    const struct shoal_request ping = {
        .method = SHOAL_PING,
        .options = {.set = option | SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = TIMEOUT_MS},
        .once = true};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal *shoal;

    if (tool_open_node(tool, node, &shoal) != 0)
        return;
    if (shoal_expect_cluster(shoal, shoal_cluster_id(tool->shoal)) == 0)
        (void)!shoal_call(shoal, &ping, &reply);
    shoal_close(shoal);
}

/* Returns the addresses of the members that are up, or with --no-route, those that the user has
 * named. */
static json_t *other_nodes(const struct tool *tool)
{
    const struct shoal_request request = {
        .method = SHOAL_LAYOUT,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = TIMEOUT_MS}};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *layout = NULL;
    json_t *nodes = json_array();

    for (unsigned i = 0; tool->arguments.no_route && i < tool->arguments.node_count; i++)
        (void)json_array_append_new(nodes, json_string(tool->arguments.nodes[i]));
    if (tool->arguments.no_route || shoal_call(tool->shoal, &request, &reply) != 0 || reply.failed)
        return nodes;
    layout = json_of_packed(reply.result);
    JSON_EACH (member, json_object_get(layout, "members")) {
        if (json_has_string(member, "state", "alive"))
            (void)json_array_append(nodes, json_object_get(member, "address"));
    }
    return nodes;
}

void backup_announce(struct tool *tool, bool succeeded)
{
    const uint32_t option = succeeded ? SHOAL_OPTION_BACKUP_DONE : SHOAL_OPTION_BACKUP_FAILED;
    struct shoal_request first = {.method = SHOAL_PING, .options = tool_ping_options(tool)};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *nodes = NULL;
    uint64_t end_us;

    first.options.set |= option;
    /* A failure of this call does no harm. */
    (void)!shoal_call(tool->shoal, &first, &reply);
    end_us = shoal_now_us() + PATIENCE_US;
    nodes = other_nodes(tool);
    JSON_EACH (node, nodes) {
        if (json_is_string(node) && shoal_now_us() < end_us)
            tell(tool, json_string_value(node), option);
    }
}
