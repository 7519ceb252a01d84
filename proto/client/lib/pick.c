/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/pick.h"

#include "proto/client/lib/batches/gather.h"

/* Which nodes a request may go to; each level includes those before it. */
enum choice { CHOOSE_UNSHUNNED, CHOOSE_UNTRIED, CHOOSE_ANY };

/* A link with so much under way might delay the renewal of a lock. */
enum { BACKLOG_REQUESTS = 8, BACKLOG_BYTES = 64 << 10 };

static void dial_link(struct client_turn *turn, unsigned index, struct link *link)
{
    struct endpoints *endpoints = &turn->client->endpoints;

    link_dial(endpoints, index, link, turn->now_us);
    dispatch_emit(turn, CLIENT_DIAL, link->id, endpoints->at[index].dials);
    dispatch_wake(turn->client, turn->now_us + CLIENT_DIAL_US);
}

static bool dial(struct client_turn *turn, unsigned index)
{
    struct link *link = endpoint_spare(&turn->client->endpoints, index, turn->now_us);

    if (link)
        dial_link(turn, index, link);
    return link != NULL;
}

/* The link for locks is dialled as a backlog begins, so that a renewal need not wait for that. */
static void prepare_for_locks(struct client_turn *turn, const struct link *link, uint64_t size)
{
    const struct endpoints *endpoints = &turn->client->endpoints;
    unsigned index = 0;

    if ((link->under_way - link->waits < BACKLOG_REQUESTS &&
         link->under_way_bytes + size < BACKLOG_BYTES) ||
        !endpoints_link(endpoints, link->id, &index))
        return;
    if (endpoint_lock_link(endpoints, index)->state == LINK_NONE &&
        turn->now_us >= endpoints->at[index].retry_us)
        dial_link(turn, index, endpoint_lock_link(endpoints, index));
}

static struct link *ready_for(const struct client *client, const struct pending *pending,
                              unsigned index)
{
    return pending_is_urgent(pending) ? endpoint_urgent(&client->endpoints, index)
                                      : endpoint_ready(&client->endpoints, index);
}

void pick_dial(struct client_turn *turn, unsigned index)
{
    (void)dial(turn, index);
}

/* A link that is ready now. One that is busy makes a further one be dialled beside it. */
static struct link *use(struct client_turn *turn, const struct pending *pending, unsigned index)
{
    struct link *link = ready_for(turn->client, pending, index);

    if (!link || link->under_way > 0)
        (void)dial(turn, index);
    return link;
}

static bool eligible(const struct client_turn *turn, const struct pending *pending, int index,
                     enum choice choice)
{
    if (index < 0 || choice == CHOOSE_ANY)
        return index >= 0;
    for (unsigned i = 0; i < pending->refusal_count; i++) {
        if (pending->refused_by[i] == index)
            return false;
    }
    if (index == pending->avoid)
        return false;
    return choice == CHOOSE_UNTRIED ||
           turn->now_us >= turn->client->endpoints.at[index].shunned_us[pending_writes(pending)];
}

/* A write, or a get of a register, joins a batch that its first owner is about to be sent. Other
 * reads join that of any owner. */
static struct link *pick_open_batch(const struct client_turn *turn, const struct pending *pending,
                                    const uint16_t *owners, enum choice choice)
{
    const struct client *client = turn->client;
    const unsigned count =
        pending_writes(pending) || pending_on_register(pending) ? 1 : client->route.owner_count;

    for (unsigned i = 0; i < count; i++) {
        const int index = client->route.nodes[owners[i]].endpoint;
        struct link *link = eligible(turn, pending, index, choice)
                                ? gather_open_link(&client->endpoints, (unsigned)index)
                                : NULL;

        if (link)
            return link;
    }
    return NULL;
}

/* A request for a prefix within one group goes to the owners of that group. */
static struct bytes routing_key(const struct route *route, const struct rpc_request *request)
{
    if (request->key.size > 0)
        return request->key;
    return group_of(&route->groups, request->bucket, request->options.prefix);
}

static struct link *pick_owner(struct client_turn *turn, const struct pending *pending,
                               enum choice choice)
{
    struct client *client = turn->client;
    const struct rpc_request *request = &pending->request;
    const uint16_t *owners;
    unsigned first;

    if (!client->routing || client->route.partitions == 0 || request->bucket.size == 0)
        return NULL;
    owners =
        pending_on_register(pending)
            ? route_register_owners(&client->route, request->bucket, request->key)
            : route_owners(&client->route, request->bucket, routing_key(&client->route, request));
    if (pending->batched) {
        struct link *link = pick_open_batch(turn, pending, owners, choice);

        if (link)
            return link;
    }
    first = pending_writes(pending) || pending_on_register(pending) ? 0 : client->turn++;
    for (unsigned i = 0; i < client->route.owner_count; i++) {
        const uint16_t owner = owners[(first + i) % client->route.owner_count];
        const int index = client->route.nodes[owner].endpoint;
        struct link *link =
            eligible(turn, pending, index, choice) ? use(turn, pending, (unsigned)index) : NULL;

        if (link)
            return link;
    }
    return NULL;
}

static struct link *pick_any(struct client_turn *turn, const struct pending *pending,
                             enum choice choice)
{
    struct client *client = turn->client;
    const unsigned count = client->endpoints.count;
    const unsigned first = client->turn++;

    for (unsigned i = 0; i < count; i++) {
        const unsigned index = (first + i) % count;
        struct link *link;

        if (!eligible(turn, pending, (int)index, choice))
            continue;
        /* Without routing the named nodes take turns, so all of them are wanted. */
        link = client->routing ? ready_for(client, pending, index) : use(turn, pending, index);
        if (link)
            return link;
    }
    return NULL;
}

struct link *pick_link(struct client_turn *turn, const struct pending *pending)
{
    struct link *link = pick_owner(turn, pending, CHOOSE_UNSHUNNED);

    if (!link)
        link = pick_owner(turn, pending, CHOOSE_UNTRIED);
    if (!link)
        link = pick_any(turn, pending, CHOOSE_UNSHUNNED);
    if (!link)
        link = pick_any(turn, pending, CHOOSE_UNTRIED);
    if (!link && !pending_holds_refusal(pending))
        link = pick_any(turn, pending, CHOOSE_ANY);
    if (link && turn->client->pending.locks > 0)
        prepare_for_locks(turn, link, pending->size);
    return link;
}

bool pick_expects_another(struct client_turn *turn, const struct pending *pending)
{
    const struct endpoints *endpoints = &turn->client->endpoints;

    for (unsigned i = 0; i < endpoints->count; i++) {
        if (endpoints->at[i].failures == 0 && eligible(turn, pending, (int)i, CHOOSE_UNTRIED) &&
            (endpoint_open(endpoints, i) || dial(turn, i)))
            return true;
    }
    return false;
}

/* Whether the node was dialled just now. An older dial may be to a silent address, and must not
 * keep the other nodes from being tried. */
static bool just_dialled(const struct client_turn *turn, unsigned index)
{
    const struct endpoints *endpoints = &turn->client->endpoints;
    const struct link *links = endpoints->at[index].links;

    for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
        if ((links[lane].state == LINK_DIALLING || links[lane].state == LINK_GREETING) &&
            turn->now_us < links[lane].since_us + CLIENT_SILENCE_US)
            return true;
    }
    return false;
}

void pick_dial_some(struct client_turn *turn)
{
    struct endpoints *endpoints = &turn->client->endpoints;
    unsigned dialling = 0;

    for (unsigned i = 0; i < endpoints->count; i++)
        dialling += just_dialled(turn, i);
    for (unsigned i = 0; i < endpoints->count && dialling < CLIENT_DIALS_MAX; i++)
        dialling += dial(turn, (turn->client->turn + i) % endpoints->count);
    if (dialling >= CLIENT_DIALS_MAX)
        dispatch_wake(turn->client, turn->now_us + CLIENT_SILENCE_US);
    turn->client->turn++;
    for (unsigned i = 0; i < endpoints->count; i++) {
        if (endpoints->at[i].retry_us > turn->now_us)
            dispatch_wake(turn->client, endpoints->at[i].retry_us);
    }
}
