/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/refresh.h"

#include "proto/client/lib/greeting.h"
#include "proto/client/lib/health.h"
#include "proto/client/lib/regions/regions.h"

/* Requests the layout. A handle with failover also asks for the addresses of the other regions. */
static void ask(struct client_turn *turn, struct link *link)
{
    const bool others = turn->client->regions.count > 1;
    const struct rpc_request request = {
        .id = DISPATCH_OWN_MSGID | RPC_LAYOUT,
        .method = RPC_LAYOUT,
        .options = {.set = others ? RPC_OPTION_REGIONS : 0, .regions = others}};

    dispatch_write(turn, link, &request);
}

static bool has_fit_link(const struct endpoints *endpoints)
{
    for (unsigned i = 0; i < endpoints->count; i++) {
        if (!endpoints->at[i].health.unfit && endpoint_ready_link(endpoints, i))
            return true;
    }
    return false;
}

void refresh_ask(struct client_turn *turn)
{
    struct client *client = turn->client;

    if (!client->routing || !client->layout_wanted)
        return;
    /* Nodes take turns: one that is silent or cut off must not be the only source. */
    for (unsigned i = 0; i < client->endpoints.count && turn->now_us >= client->layout_us; i++) {
        const unsigned index = client->layout_turn++ % client->endpoints.count;
        struct link *link = endpoint_ready_link(&client->endpoints, index);

        if (!link || link->layout_asked ||
            (client->endpoints.at[index].health.unfit && has_fit_link(&client->endpoints)))
            continue;
        link->layout_asked = true;
        client->layout_us = turn->now_us + CLIENT_LAYOUT_US;
        ask(turn, link);
    }
    if (turn->now_us < client->layout_us)
        dispatch_wake(client, client->layout_us);
}

static bool has_all_addresses(const struct route *route)
{
    for (unsigned i = 0; i < route->node_count; i++) {
        if (!endpoint_address_valid(route->nodes[i].address))
            return false;
    }
    return true;
}

static void adopt(struct client_turn *turn, struct route *route, bool from_unfit)
{
    struct client *client = turn->client;
    const bool complete = has_all_addresses(route);

    /* A node that has just started or is cut off knows few addresses. After its layout, the other
     * endpoints therefore stay members until they fail. */
    for (unsigned i = 0; i < client->endpoints.count; i++) {
        client->endpoints.at[i].near = false;
        if ((complete && !from_unfit) || client->endpoints.at[i].failures > 0)
            client->endpoints.at[i].member = false;
    }
    for (unsigned i = 0; i < route->node_count; i++) {
        struct route_node *node = &route->nodes[i];

        node->endpoint = endpoint_address_valid(node->address)
                             ? endpoints_add(&client->endpoints, node->address)
                             : -1;
        if (node->endpoint < 0)
            continue;
        client->endpoints.at[node->endpoint].member = true;
        client->endpoints.at[node->endpoint].near = node->near;
        client->endpoints.at[node->endpoint].zone = node->zone;
    }
    health_measure_zones(client);
    client->refresh_us = turn->now_us + (complete ? CLIENT_REFRESH_US : CLIENT_REFRESH_SOON_US);
    client->layout_is_from_unfit = from_unfit;
    route_fini(&client->route);
    client->route = *route;
    *route = (struct route){0};
}

void refresh_answer(struct client_turn *turn, struct link *link,
                    const struct rpc_response *response)
{
    CLEANUP(route_fini) struct route route = {0};
    struct client *client = turn->client;
    const bool asked = link->layout_asked;
    const bool from_unfit = health_unfit_reason(response->result).size > 0;

    link->layout_asked = false;
    if (!asked || response->failed || route_decode_for(&route, response->result, client->zone))
        return;
    greeting_saw_layout(turn, link);
    if (!link->verified || !regions_note_layout(client, link, response->result))
        return;
    if (from_unfit && has_fit_link(&client->endpoints)) {
        client->layout_us = turn->now_us; /* ask the fit node at once */
        return;
    }
    client->layout_wanted = false;
    /* A node that lags behind sends an older layout, which is ignored. */
    if (route.version >= client->route.version)
        adopt(turn, &route, from_unfit);
}
