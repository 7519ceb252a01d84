/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/regions/regions.h"

#include "proto/client/lib/health.h"
#include "proto/client/lib/pick.h"

#include <stdio.h>

enum {
    /* How often a region without usable nodes is checked while requests wait. */
    LOOK_US = 500 * 1000,
    UNREADY_ATTEMPTS_MAX = 3,
};

/* Returns false if the name is empty, too long, or has control characters, which must not be shown
 * to people. */
static bool copy_name(char ret_name[static SHOAL_REGION_SIZE], struct bytes name)
{
    if (name.size == 0 || name.size >= SHOAL_REGION_SIZE)
        return false;
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] < ' ' || name.data[i] == 0x7f)
            return false;
    }
    memcpy(ret_name, name.data, name.size);
    ret_name[name.size] = '\0';
    return true;
}

static bool unpack_name(const msgpack_object *object, char ret_name[static SHOAL_REGION_SIZE])
{
    struct bytes name;

    return unpack_bytes(object, &name) && copy_name(ret_name, name);
}

/* The text up to the next comma, without the blanks around it. Moves `*text` past the comma. */
static struct bytes next_word(const char **text)
{
    const char *from = *text + strspn(*text, " \t");
    size_t size = strcspn(from, ",");

    *text = from + size + (from[size] == ',');
    while (size > 0 && strchr(" \t\r\n", from[size - 1]))
        size--;
    return bytes_of(from, size);
}

int regions_set(struct client *client, const char *home, const char *failover)
{
    struct regions regions = {.count = 1, .probed = -1};
    const struct bytes own = next_word(&home);

    if (client->pending.serial > 0 || *home ||
        (own.size > 0 && !copy_name(regions.allowed[0].name, own)))
        return SHOAL_E_REGION;
    while (*failover) {
        const struct bytes name = next_word(&failover);

        if (name.size > 0 && (!client->routing || regions.count == ARRAY_SIZE(regions.allowed) ||
                              !copy_name(regions.allowed[regions.count++].name, name)))
            return SHOAL_E_REGION;
    }
    if (!client->routing && own.size == 0)
        regions.count = 0;
    client->regions = regions;
    return 0;
}

void regions_fini(struct regions *regions)
{
    for (unsigned i = 0; i < regions->count; i++)
        buffer_fini(&regions->allowed[i].addresses);
}

static const char *active_name(const struct regions *regions)
{
    return regions->allowed[regions->active].name;
}

static bool is_chosen(const struct regions *regions)
{
    return regions->allowed[0].name[0] != '\0';
}

static const char *address_at(const struct allowed_region *region, unsigned number)
{
    const char *address = (const char *)region->addresses.data;

    for (unsigned i = 0; i < number; i++)
        address += strlen(address) + 1;
    return address;
}

/* Adds the known addresses of the active region as members. They stay until the region's own layout
 * replaces them. */
static void add_active_addresses(struct client *client, bool afresh)
{
    const struct allowed_region *region = &client->regions.allowed[client->regions.active];

    for (unsigned i = region->address_count; i-- > 0;) {
        const int index = endpoints_add(&client->endpoints, address_at(region, i));

        if (index < 0)
            continue;
        client->endpoints.at[index].member = true;
        if (afresh) {
            endpoint_forgive(&client->endpoints.at[index]);
            client->turn = (unsigned)index; /* dialled first */
        }
    }
}

/* Makes another region the active one. Requests that are under way keep their links, because an
 * increment cannot be repeated. */
static void switch_region(struct client_turn *turn, unsigned active)
{
    struct client *client = turn->client;
    struct regions *regions = &client->regions;

    regions->active = active;
    regions->leave_us = regions->home_since_us = 0;
    regions->probe_us = turn->now_us + REGIONS_PROBE_US;
    regions->probed = -1;
    regions->draining = true;
    for (unsigned i = 0; i < client->endpoints.count; i++) {
        struct endpoint *endpoint = &client->endpoints.at[i];
        const bool belongs = strcmp(endpoint->region, active_name(regions)) == 0;

        endpoint->member = false;
        if (belongs)
            endpoint_forgive(endpoint);
        endpoint->shortest_us = endpoint->zone_shortest_us = UINT64_MAX;
        for (unsigned lane = 0; endpoint->links && lane < client->endpoints.lanes; lane++) {
            if (endpoint->links[lane].state == LINK_UP && endpoint->region[0])
                endpoint->links[lane].retired = !belongs;
        }
    }
    add_active_addresses(client, true);
    route_fini(&client->route); /* the new region's layout has the same digest, but other nodes */
    client->layout_wanted = client->routing;
    client->layout_us = 0;
    client->round_trip_us = HEALTH_ROUND_TRIP_US_MAX;
}

/* The home region is that of the first listed node that answers. */
static void choose_home(struct client_turn *turn)
{
    struct regions *regions = &turn->client->regions;
    const struct endpoints *endpoints = &turn->client->endpoints;

    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct endpoint *endpoint = &endpoints->at[i];

        if (endpoint->region[0]) {
            memcpy(regions->allowed[0].name, endpoint->region, SHOAL_REGION_SIZE);
            switch_region(turn, 0);
            return;
        }
        if (endpoint->seed && endpoint->failures == 0 && turn->now_us < regions->choose_us)
            break;
    }
    dispatch_wake(turn->client, regions->choose_us);
}

/* The regions that serve, as a node names them in its hello. */
struct serving {
    unsigned count;
    char names[SHOAL_REGIONS_MAX][SHOAL_REGION_SIZE];
};

static struct serving find_serving(const msgpack_object *hello, const char *own)
{
    const msgpack_object *told = unpack_find(hello, "regions");
    const unsigned size = told && told->type == MSGPACK_OBJECT_ARRAY ? told->via.array.size : 0;
    struct serving serving = {0};

    for (unsigned i = 0; i < size && serving.count < SHOAL_REGIONS_MAX; i++)
        serving.count += unpack_name(&told->via.array.ptr[i], serving.names[serving.count]);
    if (serving.count == 0)
        memcpy(serving.names[serving.count++], own, SHOAL_REGION_SIZE);
    return serving;
}

static bool serves(const struct serving *serving, const char *name)
{
    for (unsigned i = 0; i < serving->count; i++) {
        if (strcmp(serving->names[i], name) == 0)
            return true;
    }
    return false;
}

static void note_problem(struct regions *regions, const struct serving *serving)
{
    char *text = regions->problem;
    unsigned at = !is_chosen(regions);

    while (at < regions->count && serves(serving, regions->allowed[at].name))
        at++;
    text[0] = '\0';
    if (at == regions->count)
        return;
    (void)snprintf(text, REGIONS_PROBLEM_SIZE,
                   "region '%s' is unknown or does not serve; known:", regions->allowed[at].name);
    for (unsigned i = 0; i < serving->count; i++) {
        const size_t size = strlen(text);

        (void)snprintf(text + size, REGIONS_PROBLEM_SIZE - size, "%s %s", i ? "," : "",
                       serving->names[i]);
    }
}

static void note_home_answer(struct client_turn *turn)
{
    struct regions *regions = &turn->client->regions;

    regions->home_answered = true;
    if (!regions->home_since_us)
        regions->home_since_us = turn->now_us;
    if (turn->now_us >= regions->home_since_us + REGIONS_RETURN_US)
        switch_region(turn, 0);
}

static struct endpoint *endpoint_of(const struct client *client, const struct link *link)
{
    return &client->endpoints.at[link_slot(link->id) / client->endpoints.lanes];
}

void regions_note_hello(struct client_turn *turn, struct link *link, const msgpack_object *hello)
{
    struct regions *regions = &turn->client->regions;
    struct endpoint *endpoint = endpoint_of(turn->client, link);
    struct serving serving;
    bool alone;

    (void)unpack_name(unpack_find(hello, "region"), endpoint->region);
    serving = find_serving(hello, endpoint->region);
    link->region_serves = serves(&serving, endpoint->region);
    alone = serving.count == 1 && link->region_serves;
    if (!alone) /* in a single region, a slow answer is a sign of load, not of distance */
        round_trip_add(&endpoint->round_trip, (turn->now_us - link->since_us) / 1000);
    if (regions->count == 0)
        return;
    if (!is_chosen(regions) && (alone || !regions->choose_us))
        regions->choose_us = turn->now_us + (alone ? 0 : REGIONS_CHOOSE_US);
    if (!is_chosen(regions))
        choose_home(turn);
    note_problem(regions, &serving);
    if (regions->active != 0 && link->region_serves &&
        strcmp(endpoint->region, regions->allowed[0].name) == 0)
        note_home_answer(turn);
    if (regions_admit(turn->client, link))
        regions->leave_us = 0;
}

bool regions_admit(const struct client *client, const struct link *link)
{
    return client->regions.count == 0 ||
           (link->region_serves &&
            strcmp(endpoint_of(client, link)->region, active_name(&client->regions)) == 0);
}

void regions_refuse(const struct client *client, struct link *link)
{
    const char *why = "but this client uses region ", *active = active_name(&client->regions);

    link->foreign = true;
    link->cause = REASON_REGION;
    if (!link->region_serves) {
        why = "which takes no requests now";
        active = "";
    } else if (!active[0]) {
        why = "and the first listed node has not told its own";
    }
    (void)snprintf(link->refusal, sizeof(link->refusal), "is in region %s, %s%s",
                   endpoint_of(client, link)->region, why, active);
}

const char *regions_unreachable_name(const struct client *client)
{
    const char *active = active_name(&client->regions);
    bool others = false;

    for (unsigned i = 0; active[0] && i < client->endpoints.count; i++) {
        const struct endpoint *endpoint = &client->endpoints.at[i];

        if (strcmp(endpoint->region, active) != 0)
            others |= endpoint->region[0] != '\0';
        else if (endpoint->failures == 0)
            return NULL;
    }
    return others ? active : NULL;
}

bool regions_want_addresses(const struct client *client, const struct link *link)
{
    return client->routing && is_chosen(&client->regions) &&
           endpoint_of(client, link) - client->endpoints.at != client->regions.probed;
}

/* Stores a region's addresses from a list of addresses or of members. If the list is empty, the
 * former addresses stay in use. */
static void take_addresses(struct allowed_region *region, const msgpack_object *list)
{
    const unsigned size = list->type == MSGPACK_OBJECT_ARRAY ? list->via.array.size : 0;
    struct buffer addresses = {0};
    unsigned count = 0;

    for (unsigned i = 0; i < size && count < REGIONS_ADDRESSES_MAX; i++) {
        const msgpack_object *each = &list->via.array.ptr[i];
        char address[SHOAL_NODE_SIZE] = "";
        struct bytes text;

        if (unpack_bytes(each->type == MSGPACK_OBJECT_MAP ? unpack_find(each, "address") : each,
                         &text) &&
            text.size > 0 && text.size < sizeof(address))
            memcpy(address, text.data, text.size);
        if (!endpoint_address_valid(address))
            continue;
        buffer_append(&addresses, address, strlen(address) + 1);
        count++;
    }
    if (count == 0)
        return;
    buffer_fini(&region->addresses);
    region->addresses = addresses;
    region->address_count = count;
}

bool regions_note_layout(struct client *client, const struct link *link, struct bytes layout)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct regions *regions = &client->regions;
    const msgpack_object *others;
    char own[SHOAL_REGION_SIZE];

    if (!unpack(&unpacked, layout, &scan_answer) ||
        !unpack_name(unpack_find(&unpacked.root, "region"), own))
        return !link->retired;
    others = unpack_find(&unpacked.root, "regions");
    for (unsigned i = 0; others && i < regions->count; i++) {
        struct allowed_region *region = &regions->allowed[i];
        const msgpack_object *list = strcmp(region->name, own) == 0
                                         ? unpack_find(&unpacked.root, "members")
                                         : unpack_find(others, region->name);

        if (list)
            take_addresses(region, list);
        else
            region->address_count = 0;
    }
    if (strcmp(own, active_name(regions)) == 0)
        return true;
    add_active_addresses(client, false);
    return false;
}

/* The region to fail over to; the active one if there is none. */
static unsigned next_region(const struct regions *regions)
{
    for (unsigned step = 1; step < regions->count; step++) {
        const unsigned at = (regions->active + step) % regions->count;
        const struct allowed_region *region = &regions->allowed[at];

        if (region->address_count > 0 &&
            (at == 0 || strcmp(region->name, regions->allowed[0].name) != 0))
            return at;
    }
    return regions->active;
}

bool regions_may_find_node(const struct regions *regions)
{
    return is_chosen(regions) ? next_region(regions) != regions->active : regions->choose_us != 0;
}

void regions_note_loss(struct client_turn *turn)
{
    struct regions *regions = &turn->client->regions;

    if (regions->leave_us)
        return;
    regions->leave_us = turn->now_us + REGIONS_LEAVE_US;
    regions->missed_us = turn->now_us;
}

/* Records that no node of the active region could take a request, and fails over if that has lasted
 * long enough. */
static void note_no_usable_node(struct client_turn *turn)
{
    struct regions *regions = &turn->client->regions;

    regions_note_loss(turn);
    /* After a long gap without requests, the region may be back, so it gets a little more time. */
    if (turn->now_us > regions->missed_us + 2 * (uint64_t)LOOK_US)
        regions->leave_us = MAX(regions->leave_us, turn->now_us + CLIENT_SILENCE_US);
    regions->missed_us = turn->now_us;
    if (turn->now_us < regions->leave_us)
        dispatch_wake(turn->client, MIN(regions->leave_us, turn->now_us + LOOK_US));
    else if (next_region(regions) != regions->active)
        switch_region(turn, next_region(regions));
}

static bool any_link_up(const struct endpoints *endpoints)
{
    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct link *links = endpoints->at[i].links;

        for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
            if (links[lane].state == LINK_UP && !links[lane].retired)
                return true;
        }
    }
    return false;
}

void regions_note_no_link(struct client_turn *turn)
{
    const struct regions *regions = &turn->client->regions;

    if (!is_chosen(regions) && regions->choose_us)
        choose_home(turn);
    if (regions->count > 1 && !any_link_up(&turn->client->endpoints))
        note_no_usable_node(turn);
}

void regions_note_answer(struct client_turn *turn, struct pending *pending, const struct link *link,
                         const struct rpc_response *response)
{
    struct regions *regions = &turn->client->regions;

    if (!response->failed || rpc_error_of(response->code) != RPC_NOT_READY) {
        /* A region that is being removed still answers `ping` and `status`. */
        if (!link->retired && (pending->request.bucket.size > 0 || pending_is_page(pending)))
            regions->leave_us = 0;
        return;
    }
    /* This attempt is not counted, so that the request survives until the failover. */
    if (regions_may_find_node(regions) && pending->attempts > UNREADY_ATTEMPTS_MAX) {
        pending->attempts--;
        pending->read_repeats++;
    }
    if (!link->retired)
        note_no_usable_node(turn);
}

void regions_probe(struct client_turn *turn)
{
    struct regions *regions = &turn->client->regions;
    const struct allowed_region *home = &regions->allowed[0];

    if (turn->now_us < regions->probe_us)
        return;
    if (!regions->home_answered) {
        regions->home_since_us = 0;
        regions->probe_turn++;
    }
    regions->home_answered = false;
    regions->probe_us = turn->now_us + REGIONS_PROBE_US;
    if (home->address_count == 0)
        return;
    regions->probed = endpoints_add(&turn->client->endpoints,
                                    address_at(home, regions->probe_turn % home->address_count));
    if (regions->probed < 0)
        return;
    turn->client->endpoints.at[regions->probed].retry_us = 0;
    pick_dial(turn, (unsigned)regions->probed);
}

static void drain_link(struct client_turn *turn, struct link *link)
{
    if (link->retired && link->under_way == 0) {
        dispatch_emit(turn, CLIENT_HANG_UP, link->id, 0);
        link_reset(link);
    }
    turn->client->regions.draining |= link->retired;
}

void regions_drain(struct client_turn *turn)
{
    const struct endpoints *endpoints = &turn->client->endpoints;

    turn->client->regions.draining = false;
    for (unsigned i = 0; i < endpoints->count; i++) {
        for (unsigned lane = 0; endpoints->at[i].links && lane < endpoints->lanes; lane++)
            drain_link(turn, &endpoints->at[i].links[lane]);
    }
}
