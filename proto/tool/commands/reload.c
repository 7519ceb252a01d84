/* SPDX-License-Identifier: Apache-2.0
 *
 * reload: makes nodes read their settings, keys, tokens and certificates again. */
#include "proto/tool/cli/tool.h"

enum { STEP_MS = 200, TIMEOUT_MS = 3000, OVERLOADED_TRIES = 10 };

void tool_wait_a_moment(struct tool *tool)
{
    const uint64_t end_us = shoal_now_us() + UINT64_C(1000) * STEP_MS;

    while (shoal_now_us() < end_us) {
        if (shoal_step(tool->shoal, STEP_MS))
            return;
    }
}

static json_t *failure(const char *code, const char *message)
{
    return json_pack("{s{ss so}}", "error", "code", code, "message",
                     json_text(bytes_of_string(message)));
}

static json_t *call_reload(struct tool *tool, struct shoal *shoal, unsigned refused_tries)
{
    const struct shoal_request request = {
        .method = SHOAL_RELOAD,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = TIMEOUT_MS}};

    for (unsigned tries = 1;; tries++) {
        struct shoal_reply reply;
        const int r = shoal_call(shoal, &request, &reply);
        json_t *result = NULL;

        if (r != 0)
            return failure("client", shoal_outcome_text(r));
        if (!reply.failed)
            result = json_of_reply(&reply);
        else if (!(strcmp(reply.code, "refused") == 0 && tries < refused_tries) &&
                 !(strcmp(reply.code, "overloaded") == 0 && tries < OVERLOADED_TRIES))
            result = failure(reply.code, reply.message);
        shoal_reply_fini(&reply);
        if (result)
            return result;
        tool_wait_a_moment(tool);
    }
}

int tool_open_member(const struct tool *tool, const char *address, struct shoal **ret_shoal)
{
    const int r = tool_open_node(tool, address, ret_shoal);

    /* A member's address may lead to another cluster, which must not see the token. */
    if (r == 0 && shoal_cluster_id(tool->shoal)[0])
        return shoal_expect_cluster(*ret_shoal, shoal_cluster_id(tool->shoal));
    return r;
}

/* Returns the node's answer, or a map with `error`. In both cases, `node` holds the node's name. */
static json_t *reload_node(struct tool *tool, const char *address, const char *name,
                           unsigned refused_tries)
{
    struct shoal *shoal = NULL;
    const json_t *error;
    json_t *result;
    const int r = *address ? tool_open_member(tool, address, &shoal) : 0;

    if (!*address)
        result = failure("unseen", "has not been heard of: give it the new file before it starts");
    else if (r != 0)
        result = failure("client", shoal_outcome_text(r));
    else
        result = call_reload(tool, shoal, refused_tries);
    shoal_close(shoal);
    error = json_object_get(result, "error");
    if (!*address) {
        tool_complain("%s %s", name, json_get_string(error, "message"));
    } else if (error) {
        const bool is_lost = json_has_string(error, "code", "unreachable") ||
                             json_has_string(error, "code", "timeout");

        tool_complain("%s at %s did not take it: %s: %s%s", name, address,
                      json_get_string(error, "code"), json_get_string(error, "message"),
                      is_lost ? "; run the command again when it answers" : "");
    }
    (void)json_object_set_new(result, "node", json_text(bytes_of_string(name)));
    return result;
}

/* Returns the address from the command line at which the member `name` answers, or NULL. */
static const char *named_address(const struct tool *tool, char names[][NODE_NAME_SIZE],
                                 const char *name)
{
    for (unsigned i = 0; i < tool->arguments.node_count; i++) {
        if (strcmp(names[i], name) == 0)
            return tool->arguments.nodes[i];
    }
    return NULL;
}

static void ask_name(const struct tool *tool, const char *node,
                     char ret_name[static NODE_NAME_SIZE])
{
    bool serving;
    json_auto_t *health = tool_ask_health(tool, node, &serving);

    (void)snprintf(ret_name, NODE_NAME_SIZE, "%s", json_get_string(health, "name"));
}

json_t *tool_ask_members(struct tool *tool, member_question *ask, void *context)
{
    char names[SHOAL_NODES_MAX][NODE_NAME_SIZE];
    json_auto_t *status = tool_ask(tool, SHOAL_STATUS), *members = NULL;
    json_t *results;

    if (!status)
        return NULL;
    members = json_sorted(json_object_get(status, "members"), "name");
    results = json_array();
    for (unsigned n = 0; n < tool->arguments.node_count; n++)
        ask_name(tool, tool->arguments.nodes[n], names[n]);
    JSON_EACH (member, members) {
        const char *named = named_address(tool, names, json_get_string(member, "name"));
        const char *address = named ? named : json_get_string(member, "address");

        /* A stray is not asked: that would show it the admin token. */
        if (tool_owns_data(member))
            (void)json_array_append_new(results, ask(tool, member, address, named, context));
    }
    return results;
}

static json_t *reload_member(struct tool *tool, const json_t *member, const char *address, bool,
                             void *refused_tries)
{
    return reload_node(tool, address, json_get_string(member, "name"), *(unsigned *)refused_tries);
}

json_t *tool_reload_members(struct tool *tool, unsigned refused_tries)
{
    return tool_ask_members(tool, reload_member, &refused_tries);
}

static json_t *reload_named(struct tool *tool)
{
    json_t *results = json_array();

    /* The time for reading the files must not begin while the only node stalls. */
    if (tool->arguments.node_count == 1 && tool->arguments.options.timeout_ms) {
        const struct shoal_request ping = {.method = SHOAL_PING,
                                           .options = tool->arguments.options};
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

        (void)!shoal_call(tool->shoal, &ping, &reply);
    }
    for (unsigned i = 0; i < tool->arguments.node_count; i++) {
        const char *address = tool->arguments.nodes[i];

        (void)json_array_append_new(results, reload_node(tool, address, address, 1));
    }
    return results;
}

/* A reload may be meant to revoke a token, which stays valid at every member that was not asked. */
static void warn_of_others(struct tool *tool)
{
    char names[SHOAL_NODES_MAX][NODE_NAME_SIZE];
    json_auto_t *status = tool_ask(tool, SHOAL_STATUS);
    json_auto_t *members = json_sorted(json_object_get(status, "members"), "name");
    unsigned others = 0;

    for (unsigned n = 0; n < tool->arguments.node_count; n++)
        ask_name(tool, tool->arguments.nodes[n], names[n]);
    JSON_EACH (member, members) {
        const char *name = json_get_string(member, "name");

        if (tool_owns_data(member) && !named_address(tool, names, name))
            (void)fprintf(stderr, "%s%s", others++ ? ", " : "shoal: not reloaded: ", name);
    }
    if (others > 0) {
        (void)fputs(
            "; with --no-route, only the nodes that you name read their files, so a revoked "
            "token stays valid at the others\n",
            stderr);
    }
}

void tool_print_settings(const char *before, const json_t *names, const char *after)
{
    JSON_EACH (name, names)
        printf("%s%s", name_at ? ", " : before, json_string_value(name));
    if (json_array_size(names) > 0)
        printf("%s", after);
}

/* For older tools, a node lists these settings under `needs_restart` too. */
static void drop_needless_restarts(const json_t *result)
{
    json_t *names = json_object_get(result, "needs_restart");

    JSON_EACH (each, json_object_get(result, "needs_command")) {
        for (size_t i = json_array_size(names); i-- > 0;) {
            if (json_equal(json_array_get(names, i), json_object_get(each, "setting")))
                (void)json_array_remove(names, i);
        }
    }
}

static void print_result(const struct tool *tool, const json_t *result, bool waits)
{
    const json_t *applied = json_object_get(result, "applied");

    printf("%s: ", json_get_string(result, "node"));
    if (json_get_bool(result, "tokens_changed"))
        printf("took the changed token file; ");
    if (!applied)
        printf("has read its keys and tokens, but its version takes settings only at a start");
    else if (json_array_size(applied) == 0 && waits)
        printf("has applied nothing yet");
    else if (json_array_size(applied) == 0)
        printf("no setting has changed");
    tool_print_settings("applied ", applied, "");
    tool_print_settings("; needs a restart for ", json_object_get(result, "needs_restart"), "");
    tool_print_settings("; a variable or flag overrides the file's ",
                        json_object_get(result, "overridden"), "");
    puts("");
    JSON_EACH (each, json_object_get(result, "needs_command")) {
        const char *command = json_get_string(each, "command");

        printf("  %s", json_get_string(each, "text"));
        if (command[0]) {
            printf(": ");
            tool_print_command(&tool->arguments, command);
        }
        puts("");
    }
}

enum exit_code tool_reload(struct tool *tool)
{
    json_auto_t *results =
        tool->arguments.no_route ? reload_named(tool) : tool_reload_members(tool, 1);
    bool failed = false, incomplete = false;

    if (!results)
        return TOOL_ERROR;
    if (json_array_size(results) == 0)
        return tool_complain("no member is known: use --no-route for the nodes that you name");
    JSON_EACH (result, results) {
        const json_t *waiting = json_object_get(result, "needs_restart");
        const bool waits = !waiting || json_array_size(waiting) > 0;

        drop_needless_restarts(result);
        if (json_object_get(result, "error"))
            failed = true;
        else if (!tool->arguments.json)
            print_result(tool, result, waits);
        incomplete |= waits;
    }
    if (tool->arguments.json)
        json_print(json_pack("{sO}", "nodes", results));
    if (failed)
        return TOOL_ERROR;
    if (tool->arguments.no_route)
        warn_of_others(tool);
    return incomplete ? TOOL_INCOMPLETE : TOOL_OK;
}
