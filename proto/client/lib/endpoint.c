/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/endpoint.h"

#include "proto/base/memory.h"
#include "proto/base/words.h"

#include <stdio.h>
#include <stdlib.h>

static_assert((ENDPOINTS_MAX * (SHOAL_CONNECTIONS_MAX + 1)) < (1 << LINK_SLOT_BITS),
              "every link has a slot");

void endpoints_init(struct endpoints *endpoints, unsigned lanes)
{
    assert(lanes >= 1);
    assert(lanes <= SHOAL_CONNECTIONS_MAX);
    *endpoints = (struct endpoints){.lanes = lanes + 1};
}

static void links_free(struct endpoint *endpoint, unsigned lanes)
{
    for (unsigned lane = 0; endpoint->links && lane < lanes; lane++)
        link_reset(&endpoint->links[lane]);
    mem_free(endpoint->links);
    endpoint->links = NULL;
}

void endpoints_fini(struct endpoints *endpoints)
{
    for (unsigned i = 0; i < endpoints->count; i++)
        links_free(&endpoints->at[i], endpoints->lanes);
    mem_free(endpoints->at);
    *endpoints = (struct endpoints){0};
}

bool endpoint_address_valid(const char *address)
{
    const char *colon = strrchr(address, ':');
    char *end;
    unsigned long port;

    /* Only printable characters are allowed, because an address is shown to people and may come
     * from the network. */
    for (const char *at = address; *at; at++) {
        if (*at <= ' ' || *at > '~')
            return false;
    }
    /* An address may contain a token by mistake. Refuse it, so that the token reaches neither a
     * name server nor an error message. */
    if (strchr(address, '@') || words_hold_secret(address))
        return false;
    if (!colon || colon == address || strlen(address) >= SHOAL_NODE_SIZE)
        return false;
    if (colon[1] < '0' || colon[1] > '9')
        return false;
    port = strtoul(colon + 1, &end, 10);
    if (*end || port == 0 || port > UINT16_MAX)
        return false;
    /* An IPv6 address must be in brackets, or its port could not be told apart. */
    if (address[0] == '[' || memchr(address, ':', (size_t)(colon - address)))
        return address[0] == '[' && colon[-1] == ']' && colon - address > 2;
    return true;
}

const char *endpoint_without_scheme(const char *node, bool *ret_tls)
{
    static const char secure[] = "shoals://", plain[] = "shoal://";

    if (strncasecmp(node, plain, strlen(plain)) == 0)
        return node + strlen(plain);
    if (strncasecmp(node, secure, strlen(secure)) != 0)
        return node;
    *ret_tls = true;
    return node + strlen(secure);
}

int endpoints_add(struct endpoints *endpoints, const char *address)
{
    unsigned slot = endpoints->count;

    assert(endpoint_address_valid(address));
    for (unsigned i = 0; i < endpoints->count; i++) {
        if (strcmp(endpoints->at[i].address, address) == 0)
            return (int)i;
        if (endpoints->at[i].address[0] == '\0')
            slot = i;
    }
    if (slot == ENDPOINTS_MAX)
        return -1;
    if (slot == endpoints->count) {
        endpoints->at = mem_resize(endpoints->at, endpoints->count + 1, sizeof(*endpoints->at));
        endpoints->count++;
    }
    endpoints->at[slot] =
        (struct endpoint){.shortest_us = UINT64_MAX, .zone_shortest_us = UINT64_MAX};
    memcpy(endpoints->at[slot].address, address, strlen(address) + 1);
    endpoints->at[slot].links = mem_alloc(endpoints->lanes * sizeof(struct link));
    return (int)slot;
}

void endpoint_forget(struct endpoints *endpoints, unsigned index)
{
    struct endpoint *endpoint = &endpoints->at[index];

    for (unsigned lane = 0; lane < endpoints->lanes; lane++)
        assert(endpoint->links[lane].state == LINK_NONE);
    links_free(endpoint, endpoints->lanes);
    *endpoint = (struct endpoint){0};
}

struct link *endpoints_link(const struct endpoints *endpoints, uint64_t id, unsigned *ret_index)
{
    const unsigned slot = link_slot(id);
    const unsigned index = slot / endpoints->lanes;
    struct link *link;

    if (id == 0 || index >= endpoints->count || !endpoints->at[index].links)
        return NULL;
    link = &endpoints->at[index].links[slot % endpoints->lanes];
    if (link->id != id)
        return NULL;
    *ret_index = index;
    return link;
}

static unsigned lock_lane(const struct endpoints *endpoints)
{
    return endpoints->lanes - 1;
}

struct link *endpoint_lock_link(const struct endpoints *endpoints, unsigned index)
{
    return &endpoints->at[index].links[lock_lane(endpoints)];
}

/* A link with an unanswered probe may be dead, so it gets no more requests, unless the probe is
 * routine. */
static bool link_is_responsive(const struct link *link)
{
    return link->state == LINK_UP && (!link->probe_us || link->routine_probe);
}

struct link *endpoint_urgent_link(const struct endpoints *endpoints, unsigned index)
{
    const struct endpoint *endpoint = &endpoints->at[index];
    struct link *best = NULL;

    for (unsigned lane = 0; endpoint->links && lane < endpoints->lanes; lane++) {
        struct link *link = &endpoint->links[lane];
        const unsigned load = link->under_way - link->waits;

        if (!link_is_responsive(link) || link->retired || load >= ENDPOINT_URGENT_MAX)
            continue;
        if (load == 0)
            return link;
        if (!best || lane == lock_lane(endpoints) || link->under_way < best->under_way)
            best = link;
    }
    return best;
}

bool link_has_space(const struct link *link)
{
    return link_is_responsive(link) && link->under_way - link->waits < link->under_way_max &&
           link->under_way_bytes < ENDPOINT_PIPELINE_BYTES_MAX;
}

bool link_is_ready(const struct link *link)
{
    return link_has_space(link) && link->under_way - link->waits < link->window.size;
}

struct link *endpoint_ready_link(const struct endpoints *endpoints, unsigned index)
{
    const struct endpoint *endpoint = &endpoints->at[index];
    struct link *best = NULL;

    for (unsigned lane = 0; endpoint->links && lane < lock_lane(endpoints); lane++) {
        struct link *link = &endpoint->links[lane];

        if (!link_is_ready(link) || link_is_full(link))
            continue;
        if (link->retired)
            continue;
        if (!best || link->under_way < best->under_way)
            best = link;
    }
    return best;
}

static bool endpoint_dialling(const struct endpoints *endpoints, unsigned index)
{
    const struct endpoint *endpoint = &endpoints->at[index];

    for (unsigned lane = 0; endpoint->links && lane < lock_lane(endpoints); lane++) {
        const enum link_state state = endpoint->links[lane].state;

        if (state == LINK_DIALLING || state == LINK_GREETING)
            return true;
    }
    return false;
}

bool endpoint_has_link(const struct endpoints *endpoints, unsigned index)
{
    const struct endpoint *endpoint = &endpoints->at[index];

    for (unsigned lane = 0; endpoint->links && lane < lock_lane(endpoints); lane++) {
        if (endpoint->links[lane].state != LINK_NONE)
            return true;
    }
    return false;
}

bool endpoint_hopeless(const struct endpoints *endpoints, unsigned index)
{
    const struct endpoint *endpoint = &endpoints->at[index];

    return endpoint->failures >= ENDPOINT_ROUNDS * MAX(endpoint->addresses, 1U) &&
           !endpoint_has_link(endpoints, index);
}

static bool explains_failure_better(const struct endpoint *a, const struct endpoint *b)
{
    return a->unauthorized != b->unauthorized ? a->unauthorized : a->failed_us > b->failed_us;
}

uint64_t endpoints_hopeless_since(const struct endpoints *endpoints, int *ret_index)
{
    uint64_t since_us = UINT64_MAX;

    *ret_index = -1;
    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct endpoint *endpoint = &endpoints->at[i];

        if (endpoint->address[0] == '\0')
            continue;
        if (!endpoint_hopeless(endpoints, i))
            return 0;
        since_us = MIN(since_us, endpoint->failed_us);
        if (*ret_index < 0 || explains_failure_better(endpoint, &endpoints->at[*ret_index]))
            *ret_index = (int)i;
    }
    return *ret_index < 0 ? 0 : since_us;
}

/* It takes a majority, because a few nodes of another cluster may merely have taken over the
 * addresses of stopped members. */
const struct endpoint *endpoints_find_other_cluster(const struct endpoints *endpoints)
{
    const struct endpoint *found = NULL;
    unsigned known = 0, strangers = 0;

    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct endpoint *endpoint = &endpoints->at[i];

        known += endpoint->address[0] != '\0';
        if (endpoint->failures == 0 || endpoint->cause != REASON_OTHER_CLUSTER)
            continue;
        strangers++;
        found = endpoint;
    }
    return 2 * strangers > known ? found : NULL;
}

struct link *endpoint_link_to_dial(const struct endpoints *endpoints, unsigned index,
                                   uint64_t now_us)
{
    const struct endpoint *endpoint = &endpoints->at[index];
    struct link *spare = NULL;

    if (now_us < endpoint->retry_us || endpoint_dialling(endpoints, index))
        return NULL;
    for (unsigned lane = 0; endpoint->links && lane < lock_lane(endpoints); lane++) {
        struct link *link = &endpoint->links[lane];

        if (link->state == LINK_UP && link->under_way == 0)
            return NULL;
        if (link->state == LINK_NONE && !spare)
            spare = link;
    }
    return spare;
}

void link_dial(struct endpoints *endpoints, unsigned index, struct link *link, uint64_t now_us)
{
    struct endpoint *endpoint = &endpoints->at[index];
    const uint64_t lane = (uint64_t)(link - endpoint->links);

    assert(link->state == LINK_NONE);
    endpoint->dials++;
    *link = (struct link){.id = ++endpoints->serial << LINK_SLOT_BITS |
                                (index * (uint64_t)endpoints->lanes + lane),
                          .state = LINK_DIALLING,
                          .since_us = now_us,
                          .under_way_max = ENDPOINT_PIPELINE_MAX,
                          .window.size = PACING_CALLS_MAX,
                          .out_size_max = ENDPOINT_OUTPUT_SIZE};
}

void link_uncount_request(struct link *link, uint64_t size, bool waits)
{
    assert(link->under_way > 0);
    link->under_way--;
    link->waits -= waits;
    link->under_way_bytes -= waits ? 0 : size;
}

void link_reset(struct link *link)
{
    buffer_fini(&link->lww_buckets);
    buffer_fini(&link->batched);
    buffer_fini(&link->in);
    buffer_fini(&link->out);
    *link = (struct link){0};
}

void endpoint_failed(struct endpoint *endpoint, const char *reason, uint64_t now_us)
{
    const unsigned rounds = endpoint->failures++ / MAX(endpoint->addresses, 1U);
    uint64_t pause_us = ENDPOINT_BACKOFF_US_MIN;

    for (unsigned i = 0; i < rounds && pause_us < ENDPOINT_BACKOFF_US_MAX; i++)
        pause_us *= 2;
    /* The next of several addresses is tried at once. */
    if (endpoint->failures % MAX(endpoint->addresses, 1U))
        pause_us = 0;
    if (endpoint->stalled_for > 0)
        endpoint->stalled_for--;
    endpoint->unauthorized = false;
    endpoint->failed_us = now_us;
    endpoint->retry_us = now_us + MIN(pause_us, ENDPOINT_BACKOFF_US_MAX);
    (void)snprintf(endpoint->reason, sizeof(endpoint->reason), "%s", reason);
}
