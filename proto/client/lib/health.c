/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/health.h"

#include "proto/client/lib/pick.h"
#include "proto/msgpack/read.h"

enum {
    LATE_LOOKS = 2,  /* a node is slow if a ping is unanswered for this many runs of health_look */
    ROUND_TRIPS = 3, /* each time limit grows by this multiple of the zone's shortest round trip */
    PING_US = 250 * 1000, /* the interval between pings to a node that is or may be slow */
    UNFIT_PING_US = 1000 * 1000,
    QUICK_PINGS = 5,        /* a slow node is used again after this many quick pings in a row */
    PAUSE_US = 1000 * 1000, /* the pause before the first recovery ping */
    PAUSE_US_MAX = 32 * 1000 * 1000,
    /* If a node is unfit or slow again this soon after its recovery, its pause doubles. */
    RELAPSE_US = 30 * 1000 * 1000,
    BULK_BYTES_PER_US = 10,
    BULK_US_MAX = 1000 * 1000,
};

struct bytes health_unfit_reason(struct bytes map)
{
    struct reader reader = {.rest = map};
    struct packed head;
    struct bytes name, value;

    if (!packed_next(&reader, &head) || head.type != PACKED_MAP)
        return bytes_of(NULL, 0);
    for (uint64_t i = 0; i < head.number && packed_bytes(&reader, &name); i++) {
        if (bytes_equal(name, bytes_of_string("unfit")) && packed_bytes(&reader, &value))
            return value;
        if (i + 1 == head.number || !packed_take(&reader, &scan_answer, &value))
            break;
    }
    return bytes_of(NULL, 0);
}

struct shoal_bytes shoal_unfit_of(const struct shoal_reply *reply)
{
    const struct shoal_bytes result = reply ? reply->result : shoal_view(NULL, 0);
    const struct bytes word = health_unfit_reason(bytes_of(result.data, result.size));

    return shoal_view(word.data, word.size);
}

static void begin_avoiding(struct client_turn *turn, struct node_health *health)
{
    const bool relapse = health->recovered_us && turn->now_us < health->recovered_us + RELAPSE_US;

    if (health_is_unfit_or_slow(health))
        return;
    health->pause_us = relapse ? MIN(2 * health->pause_us, PAUSE_US_MAX) : PAUSE_US;
    health->ping_us = turn->now_us + health->pause_us;
    turn->client->ping_us = MIN(turn->client->ping_us, health->ping_us);
}

static void set_unfit_reason(struct node_health *health, struct bytes word)
{
    health->unfit = word.size > 0;
    health->cut_off = bytes_equal(word, bytes_of_string("cut_off"));
}

void health_note_unfit(struct client_turn *turn, unsigned index, struct bytes word)
{
    struct node_health *health = &turn->client->endpoints.at[index].health;

    if (!turn->client->routing)
        return;
    begin_avoiding(turn, health);
    set_unfit_reason(health, word);
    health_limit_avoiding(turn->client);
}

/* Counts the layout's addresses, except those that have failed or are cut off. */
struct census {
    unsigned all, unfit;
    unsigned ailing; /* slow, or avoided for being unfit */
};

static struct census take_census(const struct client *client)
{
    struct census census = {0};
    unsigned slow = 0;

    for (unsigned i = 0; i < client->endpoints.count; i++) {
        const struct endpoint *endpoint = &client->endpoints.at[i];

        if (!endpoint->member || endpoint->failures > 0 || endpoint->health.cut_off)
            continue;
        census.all++;
        census.unfit += endpoint->health.unfit;
        census.ailing += health_is_unfit_or_slow(&endpoint->health);
        slow += endpoint->health.slow;
    }
    if (2 * census.unfit > census.all)
        census.ailing = slow;
    return census;
}

void health_limit_avoiding(struct client *client)
{
    const struct census census = take_census(client);

    client->ignores_unfit = 2 * census.unfit > census.all;
    client->ignores_slow = 2 * census.ailing > census.all;
}

static void share_with_zone(const struct endpoints *endpoints, const struct endpoint *endpoint)
{
    for (struct endpoint *at = endpoints->at; at < endpoints->at + endpoints->count; at++) {
        if (at->zone == endpoint->zone)
            at->zone_shortest_us = MIN(at->zone_shortest_us, endpoint->shortest_us);
    }
}

void health_note_round_trip(struct client *client, struct endpoint *endpoint, uint64_t took_us)
{
    client->round_trip_us = MIN(client->round_trip_us, took_us);
    endpoint->shortest_us = MIN(endpoint->shortest_us, took_us);
    if (took_us < endpoint->zone_shortest_us)
        share_with_zone(&client->endpoints, endpoint);
}

void health_measure_zones(struct client *client)
{
    const struct endpoints *endpoints = &client->endpoints;

    for (unsigned i = 0; i < endpoints->count; i++)
        endpoints->at[i].zone_shortest_us = UINT64_MAX;
    for (unsigned i = 0; i < endpoints->count; i++) {
        if (endpoints->at[i].member &&
            endpoints->at[i].shortest_us < endpoints->at[i].zone_shortest_us)
            share_with_zone(endpoints, &endpoints->at[i]);
    }
}

static uint64_t far_us(const struct endpoint *endpoint)
{
    return ROUND_TRIPS * MIN(endpoint->zone_shortest_us, HEALTH_ROUND_TRIP_US_MAX);
}

void health_note_answer(struct client_turn *turn, unsigned index, struct link *link,
                        uint64_t asked_us)
{
    struct endpoint *endpoint = &turn->client->endpoints.at[index];
    const uint64_t took_us = turn->now_us - asked_us;

    if (took_us < endpoint->shortest_us) {
        health_note_round_trip(turn->client, endpoint, took_us);
    } else if (took_us > (uint64_t)LATE_LOOKS * HEALTH_LOOK_US + far_us(endpoint)) {
        link->late = true;
        health_look_soon(turn);
    }
}

void health_note_bulk(struct link *link, size_t size, uint64_t now_us)
{
    link->busy_us =
        MIN(MAX(link->busy_us, now_us) + size / BULK_BYTES_PER_US, now_us + BULK_US_MAX);
}

static void ping(struct client_turn *turn, struct link *link, enum link_ping purpose)
{
    const struct rpc_request request = {.id = HEALTH_MSGID, .method = RPC_PING};

    assert(link->ping == LINK_PING_NONE);
    link->ping = purpose;
    link->ping_us = turn->now_us;
    link->looks = 0;
    dispatch_write(turn, link, &request);
    dispatch_wake(turn->client, turn->now_us + CLIENT_SILENCE_US);
}

/* Whether one more node may be marked as slow, without more than half of the nodes being avoided.
 * If most nodes are late, the cluster is busy, and avoiding them would only overload the rest. */
static bool may_mark_slow(const struct client *client, const struct node_health *health)
{
    const struct census census = take_census(client);

    return 2 * (census.ailing + !health_avoids_unfit(client, health)) <= census.all;
}

/* Checks one link for lateness, and returns whether it must be checked again. The age of a ping is
 * counted in runs of health_look, so that a pause of this process is not blamed on the node. */
static bool look_at(struct client_turn *turn, struct endpoint *endpoint, struct link *link)
{
    struct node_health *health = &endpoint->health;
    const bool owes = link->under_way > link->waits;
    const bool silent = owes && turn->now_us >= link->heard_us + HEALTH_LOOK_US + far_us(endpoint);

    if (turn->now_us < link->busy_us) {
        link->late = false;
    } else if (link->ping == LINK_PING_CHECK) {
        if (++link->looks >= LATE_LOOKS + far_us(endpoint) / HEALTH_LOOK_US &&
            may_mark_slow(turn->client, health)) {
            begin_avoiding(turn, health);
            health->slow = true;
            health->quick_pings = 0;
        }
    } else if ((silent || link->late) && link->ping == LINK_PING_NONE &&
               turn->now_us >= link->ping_us + PING_US) {
        link->late = false;
        ping(turn, link, LINK_PING_CHECK);
    }
    return owes || link->late || link->ping == LINK_PING_CHECK;
}

void health_look(struct client_turn *turn)
{
    const struct endpoints *endpoints = &turn->client->endpoints;

    turn->client->look_us = UINT64_MAX;
    for (unsigned i = 0; i < endpoints->count; i++) {
        struct endpoint *endpoint = &endpoints->at[i];

        for (unsigned lane = 0; endpoint->links && lane < endpoints->lanes; lane++) {
            struct link *link = &endpoint->links[lane];

            if (link->state != LINK_UP || link->retired || endpoint->health.slow)
                link->late = false;
            else if (look_at(turn, endpoint, link))
                health_look_soon(turn);
        }
    }
}

void health_ping_avoided(struct client_turn *turn)
{
    const struct endpoints *endpoints = &turn->client->endpoints;

    turn->client->ping_us = UINT64_MAX;
    for (unsigned i = 0; i < endpoints->count; i++) {
        struct node_health *health = &endpoints->at[i].health;

        if (!health_is_unfit_or_slow(health))
            continue;
        if (turn->now_us >= health->ping_us) {
            struct link *link = endpoint_ready_link(endpoints, i);

            health->ping_us = turn->now_us + (health->unfit ? UNFIT_PING_US : PING_US);
            if (!link && endpoints->at[i].cause != REASON_REGION)
                pick_dial(turn, i);
            else if (link && link->ping == LINK_PING_NONE)
                ping(turn, link, LINK_PING_RECOVERY);
        }
        turn->client->ping_us = MIN(turn->client->ping_us, health->ping_us);
    }
}

void health_take_ping(struct client_turn *turn, unsigned index, struct link *link,
                      const struct rpc_response *response)
{
    struct endpoint *endpoint = &turn->client->endpoints.at[index];
    struct node_health *health = &endpoint->health;
    const bool asked = link->ping == LINK_PING_RECOVERY;
    const bool quick = turn->now_us <= link->ping_us + HEALTH_LOOK_US + far_us(endpoint);

    link->ping = LINK_PING_NONE;
    if (!asked || response->failed || !health_is_unfit_or_slow(health))
        return;
    set_unfit_reason(health, health_unfit_reason(response->result));
    health->quick_pings = quick ? health->quick_pings + 1 : 0;
    health->slow &= health->quick_pings < QUICK_PINGS;
    if (!health_is_unfit_or_slow(health))
        health->recovered_us = turn->now_us;
}
