/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/expired.h"

enum {
    GATHER_US = 500 * 1000,
    /* A handle that nobody drives cannot report in time. An old report would mislead. */
    LATE_US = 5 * 1000 * 1000,
};

void expired_note(struct client *client, uint64_t timeout_ms, uint64_t now_us)
{
    if (timeout_ms < RPC_FAIR_TIMEOUT_MS || client->expired.calls++ > 0)
        return;
    client->expired.report_us = now_us + GATHER_US;
    dispatch_wake(client, client->expired.report_us);
}

/* Returns a link to the next node that takes reports, or NULL. The nodes take turns, so that each
 * one's status shows the trouble soon. */
static struct link *next_listener(struct client *client)
{
    const struct endpoints *endpoints = &client->endpoints;

    for (unsigned tried = 0; tried < endpoints->count; tried++) {
        struct link *links;

        client->expired.told = (client->expired.told + 1) % endpoints->count;
        links = endpoints->at[client->expired.told].links;
        for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
            if (links[lane].state == LINK_UP)
                return &links[lane];
        }
    }
    return NULL;
}

void expired_report(struct client_turn *turn)
{
    struct client *client = turn->client;
    const struct rpc_request ping = {
        .id = EXPIRED_MSGID,
        .method = RPC_PING,
        .options = {.set = RPC_OPTION_EXPIRED_CALLS, .expired_calls = client->expired.calls}};
    struct link *link;

    if (client->expired.calls == 0)
        return;
    if (turn->now_us < client->expired.report_us) {
        dispatch_wake(client, client->expired.report_us);
        return;
    }
    client->expired.calls = 0;
    link = next_listener(client);
    if (link && turn->now_us < client->expired.report_us + LATE_US)
        dispatch_write(turn, link, &ping);
}
