/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/gossip_world.h"

#include "proto/base/memory.h"

enum { KIND_TICK = HEAP_KIND_DRIVER };

enum { CLUSTER = 77, PORT = 7400, WORLD_IP = 0x0a000000 };

static unsigned world_find(const struct world *world, uint64_t id)
{
    for (unsigned i = 0; i < world->count; i++) {
        if (world->nodes[i].id == id)
            return i;
    }
    assert(false);
    return 0;
}

static struct address world_address(unsigned node)
{
    return address_ipv4(WORLD_IP + node, PORT);
}

static uint64_t now_ms(const struct world *world)
{
    return world->heap.now_us / 1000;
}

/* Re-encodes a datagram without refutations, or without removals. */
static struct bytes tamper(const struct world_node *node, struct bytes bytes, struct buffer *buffer)
{
    bool forgives = node->world->mutant == MUTANT_FORGIVES;
    struct datagram datagram;

    if (datagram_decode(bytes, CLUSTER, &datagram) != 0)
        return bytes;
    datagram_begin(buffer, CLUSTER, &datagram);
    for (unsigned i = 0; i < datagram.records_count; i++) {
        struct record *record = &datagram.records[i];

        if (forgives && record->state == GOSSIP_REMOVED)
            record->state = GOSSIP_DEAD;
        if (forgives || record->id != node->id || record->incarnation == node->first_incarnation)
            (void)datagram_add(buffer, record);
    }
    return buffer_bytes(buffer);
}

static void on_send(void *context, const struct address *to, struct bytes datagram)
{
    struct world_node *node = context;
    struct world *world = node->world;
    unsigned target = to->ip[15];
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    assert(target < world->count && to->port == PORT);

    if (world->mutant == MUTANT_NO_RECONNECT && datagram.data[1] == DATAGRAM_DIGEST &&
        world->wrong > 0)
        return;
    if (world->mutant == MUTANT_NO_REFUTE || world->mutant == MUTANT_FORGIVES)
        datagram = tamper(node, datagram, &buffer);
    network_send(&world->network, (unsigned)(node - world->nodes), target, datagram);
}

static void judge(struct world *world, unsigned subject, enum gossip_state state)
{
    if (world->expect_dead || world->nodes[subject].gossip == NULL)
        return;
    if (state == GOSSIP_SUSPECT)
        world->false_suspects++;
    if (state != GOSSIP_DEAD)
        return;
    world->false_deaths++;
    if (!world->ever_frozen[subject])
        world->false_deaths_awake++;
}

static void on_member(void *context, const struct gossip_member *member)
{
    struct world_node *node = context;
    struct world *world = node->world;
    unsigned subject = world_find(world, member->id);
    enum gossip_state before = node->sees[subject];

    heap_trace_number(&world->heap,
                      member->id ^ (uint64_t)member->state << 8 ^ member->incarnation);
    if (&world->nodes[subject] == node) {
        node->incarnation = member->incarnation;
        return;
    }
    if (world->nodes[subject].gossip != NULL) {
        world->wrong -= before != GOSSIP_ALIVE;
        world->wrong += member->state != GOSSIP_ALIVE;
    }
    node->sees[subject] = (uint8_t)member->state;
    node->payload_versions[subject] = member->payload_version;
    if (before != member->state)
        judge(world, subject, member->state);
}

static void schedule(struct world_node *node)
{
    uint64_t wake_ms = gossip_wake_ms(node->gossip);
    uint64_t wake_us = MAX(wake_ms * 1000, node->world->heap.now_us);

    if (wake_ms == UINT64_MAX || wake_us >= node->scheduled_us)
        return;
    node->scheduled_us = wake_us;
    heap_push_at(&node->world->heap, wake_us, KIND_TICK, (uint32_t)(node - node->world->nodes),
                 wake_us);
}

static void step(struct world_node *node, const struct gossip_event *event)
{
    const struct gossip_effects effects = {.context = node, .send = on_send, .member = on_member};

    gossip_step(node->gossip, event, &effects);
    schedule(node);
}

static void on_tick(struct world_node *node, const struct heap_event *event)
{
    const struct gossip_event tick = {.kind = GOSSIP_TICK, .now_ms = now_ms(node->world)};

    if (node->gossip == NULL || event->number != node->scheduled_us)
        return; /* an earlier one was scheduled since */
    node->scheduled_us = UINT64_MAX;
    if (gossip_wake_ms(node->gossip) <= tick.now_ms)
        step(node, &tick);
    else
        schedule(node);
}

static void on_network(struct world *world, const struct heap_event *event)
{
    struct network_event happened;
    struct gossip_event datagram = {.kind = GOSSIP_DATAGRAM, .now_ms = now_ms(world)};

    network_deliver(&world->network, event, &happened);
    if (happened.kind != NETWORK_DATAGRAM)
        return;
    assert(world->nodes[happened.at].gossip != NULL);
    datagram.from = world_address(happened.from);
    datagram.bytes = happened.bytes;
    step(&world->nodes[happened.at], &datagram);
}

bool world_run(struct world *world, uint64_t limit_us, bool (*done)(struct world *, unsigned node),
               unsigned node)
{
    uint64_t end_us = world->heap.now_us + limit_us;
    struct heap_event event;

    for (;;) {
        if (done != NULL && done(world, node))
            return true;
        if (heap_next_us(&world->heap) > end_us)
            break;
        (void)heap_pop(&world->heap, &event);
        if (world->nodes[event.node].frozen_until_us > event.at_us) {
            event.at_us = world->nodes[event.node].frozen_until_us;
            heap_push(&world->heap, event);
        } else if (network_owns(&event)) {
            on_network(world, &event);
        } else {
            on_tick(&world->nodes[event.node], &event);
        }
    }
    world->heap.now_us = end_us;
    return done == NULL;
}

void world_init(struct world *world, unsigned count, uint64_t seed, enum world_mutant mutant)
{
    assert(count <= WORLD_NODES_MAX);

    *world = (struct world){.prng = {.state = seed}, .mutant = mutant, .count = count};
    network_init(&world->network, &world->heap, count, prng_next(&world->prng));
    world->nodes = mem_alloc(count * sizeof(*world->nodes));
    world->ever_frozen = mem_alloc(count * sizeof(bool));
    for (unsigned i = 0; i < count; i++) {
        world->nodes[i].world = world;
        world->nodes[i].id = prng_next(&world->prng);
        world->nodes[i].incarnation = 0;
        network_take_down(&world->network, i, NETWORK_KILLED);
    }
}

void world_fini(struct world *world)
{
    for (unsigned i = 0; i < world->count; i++)
        gossip_free(world->nodes[i].gossip);
    mem_free(world->nodes);
    mem_free(world->ever_frozen);
    network_fini(&world->network);
    heap_fini(&world->heap);
}

void world_set_loss(struct world *world, uint32_t loss_per_million)
{
    struct network_conditions conditions = network_lan;

    conditions.loss_per_million = loss_per_million;
    conditions.repeat_per_million = loss_per_million / 10;
    network_set_all(&world->network, &conditions);
}

static unsigned world_up(const struct world *world)
{
    unsigned up = 0;

    for (unsigned i = 0; i < world->count; i++)
        up += world->nodes[i].gossip != NULL;
    return up;
}

/* Which of the pairs that include `node` are wrong, as counted in `wrong`. */
static unsigned wrong_pairs(const struct world *world, unsigned node)
{
    unsigned wrong = 0;

    for (unsigned i = 0; i < world->count; i++) {
        if (i == node || world->nodes[i].gossip == NULL)
            continue;
        wrong += world->nodes[i].sees[node] != GOSSIP_ALIVE;
        wrong += world->nodes[node].sees[i] != GOSSIP_ALIVE;
    }
    return wrong;
}

static void configure(const struct world *world, unsigned node, struct gossip_config *config)
{
    static int outside; /* lives on from one run to the next */

    switch (world->mutant) {
    case MUTANT_NO_PROBE:
        config->probe_interval_ms = 50000000;
        break;
    case MUTANT_SLOW_GOSSIP:
        config->gossip_interval_ms = 2000;
        break;
    case MUTANT_NO_REFUTE:
        config->probe_timeout_ms = 1;
        break;
    case MUTANT_CHATTY:
        config->probe_interval_ms = 100;
        break;
    case MUTANT_UNSEEDED:
        if (node == 0)
            config->seed ^= (uint64_t)outside++ + 1;
        break;
    case MUTANT_FORGIVES:
    case MUTANT_NO_RECONNECT:
    case MUTANT_NONE:
    case MUTANT_COUNT:
        break;
    }
}

void world_start(struct world *world, unsigned node)
{
    struct world_node *self = &world->nodes[node];
    struct gossip_config config = {.self_id = self->id,
                                   .incarnation = ++self->incarnation,
                                   .address = world_address(node),
                                   .cluster = CLUSTER,
                                   .seed = prng_next(&world->prng)};
    struct address seeds[3] = {world_address(0), world_address(1 % world->count),
                               world_address(2 % world->count)};
    uint8_t payload[WORLD_PAYLOAD_SIZE] = {0};

    assert(self->gossip == NULL);

    self->first_incarnation = self->incarnation;
    configure(world, node, &config);
    network_bring_up(&world->network, node);
    self->gossip = gossip_new(&config, bytes_of(payload, sizeof(payload)), now_ms(world));
    gossip_set_seeds(self->gossip, seeds, ARRAY_SIZE(seeds));
    memset(self->sees, GOSSIP_DEAD, sizeof(self->sees));
    memset(self->payload_versions, 0, sizeof(self->payload_versions));
    self->scheduled_us = UINT64_MAX;
    self->frozen_until_us = 0;
    world->wrong += wrong_pairs(world, node);
    schedule(self);
}

void world_kill(struct world *world, unsigned node)
{
    struct world_node *self = &world->nodes[node];

    assert(self->gossip != NULL);

    world->wrong -= wrong_pairs(world, node);
    gossip_free(TAKE(self->gossip));
    network_take_down(&world->network, node, NETWORK_KILLED);
}

void world_leave(struct world *world, unsigned node)
{
    struct world_node *self = &world->nodes[node];
    const struct gossip_effects effects = {.context = self, .send = on_send, .member = on_member};

    gossip_leave(self->gossip, &effects);
    world_kill(world, node);
}

void world_remove(struct world *world, unsigned by, unsigned node)
{
    const unsigned sender = (by + 1) % world->count;
    const struct datagram datagram = {.kind = DATAGRAM_GOSSIP, .from = world->nodes[sender].id};
    const struct record record = {
        .id = world->nodes[node].id, .incarnation = 1, .state = GOSSIP_REMOVED};
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    datagram_begin(&buffer, CLUSTER, &datagram);
    (void)datagram_add(&buffer, &record);
    step(&world->nodes[by], &(struct gossip_event){GOSSIP_DATAGRAM, now_ms(world),
                                                   world_address(sender), buffer_bytes(&buffer)});
}

void world_freeze(struct world *world, unsigned node, uint64_t duration_us)
{
    world->nodes[node].frozen_until_us = world->heap.now_us + duration_us;
    world->ever_frozen[node] = true;
}

void world_change(struct world *world, unsigned node)
{
    uint8_t payload[WORLD_PAYLOAD_SIZE];

    for (unsigned i = 0; i < sizeof(payload); i++)
        payload[i] = (uint8_t)prng_next(&world->prng);
    gossip_set_payload(world->nodes[node].gossip, bytes_of(payload, sizeof(payload)));
    schedule(&world->nodes[node]);
}

static bool all_see(const struct world *world, unsigned node, enum gossip_state state)
{
    for (unsigned i = 0; i < world->count; i++) {
        if (i != node && world->nodes[i].gossip != NULL && world->nodes[i].sees[node] != state)
            return false;
    }
    return true;
}

bool world_knows_dead(struct world *world, unsigned node)
{
    return all_see(world, node, GOSSIP_DEAD);
}

bool world_knows_left(struct world *world, unsigned node)
{
    return all_see(world, node, GOSSIP_LEFT);
}

bool world_knows_removed(struct world *world, unsigned node)
{
    return all_see(world, node, GOSSIP_REMOVED);
}

bool world_knows_payload(struct world *world, unsigned node)
{
    struct gossip_member self;

    (void)gossip_find(world->nodes[node].gossip, world->nodes[node].id, &self);
    for (unsigned i = 0; i < world->count; i++) {
        if (i != node && world->nodes[i].gossip != NULL &&
            world->nodes[i].payload_versions[node] != self.payload_version)
            return false;
    }
    return true;
}

bool world_is_whole(struct world *world, unsigned)
{
    if (world->wrong > 0)
        return false;
    for (unsigned i = 0; i < world->count; i++) {
        if (world->nodes[i].gossip != NULL && !world_knows_payload(world, i))
            return false;
    }
    assert(world_up(world) > 0);
    return true;
}

uint64_t world_sent_size(const struct world *world)
{
    uint64_t size = 0;

    for (unsigned i = 0; i < world->count; i++)
        size += world->network.sent_bytes[i] + WORLD_OVERHEAD * world->network.sent_datagrams[i];
    return size;
}
