/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes through which the probes write and read. The client libraries send each request
 * straight to an owner of its key, so the probes do that too. Through any other node a read would
 * arrive one hop later, and would seem fresher than it is for a real program. */
#include "proto/tool/consistency/survey.h"
#include "proto/tool/io/wait.h"

enum { PING_TIMEOUT_MS = 2000 };

int survey_send(struct survey *survey, struct survey_node *node,
                const struct shoal_request *request)
{
    const int r = shoal_submit(node->shoal, request, NULL);

    survey->has_news = true;
    return r ? r : shoal_step(node->shoal, 0);
}

struct survey_node *survey_next(struct survey *survey, struct shoal_reply *ret_reply)
{
    for (unsigned i = 0; i < survey->node_count; i++) {
        if (survey->nodes[i].shoal && shoal_next(survey->nodes[i].shoal, ret_reply))
            return &survey->nodes[i];
    }
    survey->has_news = false;
    return NULL;
}

int survey_wait(struct survey *survey, uint64_t us)
{
    int fds[ARRAY_SIZE(survey->nodes)];
    bool readable[ARRAY_SIZE(survey->nodes)];
    int r = 0;

    for (unsigned i = 0; i < survey->node_count; i++) {
        const struct shoal *shoal = survey->nodes[i].shoal;
        const int wait_ms = shoal ? shoal_wait_ms(shoal) : -1;

        fds[i] = shoal_fd(shoal);
        if (wait_ms >= 0)
            us = MIN(us, (uint64_t)wait_ms * 1000);
    }
    wait_any_readable(fds, survey->node_count, survey->has_news ? 0 : us, readable);
    for (unsigned i = 0; i < survey->node_count && r == 0; i++) {
        struct shoal *shoal = survey->nodes[i].shoal;

        if (shoal && (readable[i] || shoal_wait_ms(shoal) == 0))
            r = shoal_step(shoal, 0);
    }
    return r;
}

static struct survey_node *add_node(struct survey *survey, const char *name, const char *address)
{
    struct survey_node *node = &survey->nodes[survey->node_count++];

    assert(survey->node_count <= ARRAY_SIZE(survey->nodes));
    (void)snprintf(node->name, sizeof(node->name), "%s", name);
    (void)snprintf(node->address, sizeof(node->address), "%s", address);
    return node;
}

/* Finds or adds the member's node. Returns NULL if the survey has no room for another node. */
static struct survey_node *node_of(struct survey *survey, const json_t *member)
{
    const char *name = json_get_string(member, "name");
    const char *address = json_get_string(member, "address");
    struct survey_node *node;

    for (node = survey->nodes; node < survey->nodes + survey->node_count; node++) {
        if (strcmp(node->name, name) == 0 && strcmp(node->address, address) == 0)
            return node;
    }
    if (survey->node_count == SURVEY_NODES_MAX)
        return NULL;
    node = add_node(survey, name, address);
    node->down = !*address || json_has_string(member, "state", "dead") ||
                 json_has_string(member, "state", "left");
    return node;
}

/* The order is the same for all keys, so that probes which take turns use all nodes equally. */
static void add_routes(struct survey *survey, const json_t *members, unsigned wanted,
                       struct survey_routes *routes)
{
    json_auto_t *sorted = json_sorted(members, "name");

    JSON_EACH (member, sorted) {
        struct survey_node *node = routes->count < wanted ? node_of(survey, member) : NULL;

        if (node && !node->down)
            routes->at[routes->count++] = node;
    }
}

static void add_region(struct survey *survey, const char *name, const json_t *owners)
{
    struct survey_region *region;

    if (survey->region_count == SHOAL_REGIONS_MAX)
        return;
    region = &survey->regions[survey->region_count++];
    (void)snprintf(region->name, sizeof(region->name), "%s", name);
    region->owners = (unsigned)json_array_size(owners);
}

static void take_location(struct survey *survey, const struct shoal_reply *reply)
{
    json_auto_t *located = json_of_packed(reply->result);
    json_t *others = json_object_get(located, "regions"), *owners;
    struct survey_routes *routes = survey->keys[reply->tag].routes;
    const char *name;

    if (survey->region_count == 0) {
        add_region(survey, json_get_string(located, "region"), json_object_get(located, "owners"));
        json_object_foreach(others, name, owners) add_region(survey, name, owners);
    }
    if (survey->tool->arguments.no_route)
        return;
    add_routes(survey, json_object_get(located, "owners"), SURVEY_ROUTES_MAX, &routes[0]);
    /* A probe needs two nodes, also for a key that has only one running owner. */
    add_routes(survey, json_object_get(located, "fallbacks"), 2, &routes[0]);
    for (unsigned i = 1; i < survey->region_count; i++) {
        add_routes(survey, json_object_get(others, survey->regions[i].name), SURVEY_ROUTES_MAX,
                   &routes[i]);
    }
}

static enum exit_code locate_keys(struct survey *survey)
{
    struct shoal *shoal = survey->tool->shoal;
    const struct shoal_options *given = &survey->tool->arguments.options;

    for (unsigned i = 0; i < SURVEY_KEYS; i++) {
        const struct shoal_request request = {.method = SHOAL_LOCATE,
                                              .bucket = survey->bucket,
                                              .key = shoal_text(survey->keys[i].name),
                                              .options = *given,
                                              .tag = i};
        const int r = shoal_submit(shoal, &request, NULL);

        if (r)
            return tool_refused(r);
    }
    for (unsigned i = 0; i < SURVEY_KEYS; i++) {
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

        if (!survey_await(shoal, &reply))
            return TOOL_ERROR;
        if (reply.failed)
            return survey_failed(survey, &reply);
        take_location(survey, &reply);
    }
    return TOOL_OK;
}

/* Pings each new node, so that no probe has to wait for a connection. Returns an outcome of
 * libshoal. */
static int connect_nodes(struct survey *survey)
{
    const uint32_t given_ms = survey->tool->arguments.options.timeout_ms;
    const struct shoal_request ping = {
        .method = SHOAL_PING,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS,
                    .timeout_ms = given_ms ? given_ms : PING_TIMEOUT_MS}};
    struct survey_node *node;
    struct shoal_reply reply;
    unsigned waiting = 0;
    int r = 0;

    for (node = survey->nodes; node < survey->nodes + survey->node_count && r == 0; node++) {
        if (node->down || node->shoal)
            continue;
        r = tool_open_node(survey->tool, node->address, &node->shoal);
        if (r == 0)
            r = shoal_expect_cluster(node->shoal, shoal_cluster_id(survey->tool->shoal));
        if (r == 0)
            r = survey_send(survey, node, &ping);
        waiting++;
    }
    while (r == 0 && waiting > 0) {
        r = survey_wait(survey, 1000000);
        for (; (node = survey_next(survey, &reply)); waiting--) {
            node->down = reply.failed;
            shoal_reply_fini(&reply);
        }
    }
    return r;
}

static bool has_routes(const struct survey *survey)
{
    for (const struct survey_key *key = survey->keys; key < survey->keys + SURVEY_KEYS; key++) {
        for (unsigned i = 0; i < key->routes[0].count; i++)
            if (!key->routes[0].at[i]->down)
                return true;
    }
    return false;
}

/* Sends all probes through the nodes on the command line. This is for --no-route, and for nodes
 * whose own addresses cannot be reached, as in a container. */
static void use_named_nodes(struct survey *survey)
{
    const struct arguments *arguments = &survey->tool->arguments;
    struct survey_routes routes = {0};

    survey->named_nodes = true;
    for (unsigned i = 0; i < MIN(arguments->node_count, SURVEY_ROUTES_MAX); i++)
        routes.at[routes.count++] = add_node(survey, arguments->nodes[i], arguments->nodes[i]);
    for (unsigned i = 0; i < SURVEY_KEYS; i++)
        survey->keys[i].routes[0] = routes;
}

enum exit_code survey_find_routes(struct survey *survey)
{
    int r;

    if (locate_keys(survey) != TOOL_OK)
        return TOOL_ERROR;
    r = connect_nodes(survey);
    if (r == 0 && !has_routes(survey)) {
        use_named_nodes(survey);
        r = connect_nodes(survey);
    }
    return r ? tool_refused(r) : TOOL_OK;
}
