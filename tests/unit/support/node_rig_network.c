/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/node_rig_network.h"

#include "proto/base/memory.h"

#include <errno.h>

enum { PORT = 7000, DIAL_MS = 1000 };

struct address rig_address_of(unsigned machine)
{
    return address_ipv4(0x0a000001U + machine, PORT);
}

static unsigned machine_at(const struct address *address)
{
    struct address own = *address;
    unsigned machine = 0;

    own.port = PORT;
    for (struct address at = rig_address_of(0); !address_equal(&own, &at);
         at = rig_address_of(machine))
        machine++;
    assert(machine < NODE_RIG_NODES);
    return machine;
}

static bool is_open(const struct node_rig *rig, const struct address *address)
{
    return address->port == PORT || address->port == rig->forwarded_port;
}

/* --- queues ---------------------------------------------------------------------------------- */

struct node_rig_item *rig_enqueue(struct node_rig_queue *queue, struct event event)
{
    struct node_rig_item *item = mem_alloc(sizeof(*item));

    item->event = event;
    item->event.bytes.data = mem_copy(event.bytes.data, event.bytes.size);
    TAILQ_INSERT_TAIL(queue, item, next);
    return item;
}

struct node_rig_item *rig_dequeue(struct node_rig_queue *queue)
{
    struct node_rig_item *item = TAILQ_FIRST(queue);

    TAILQ_REMOVE(queue, item, next);
    return item;
}

void rig_item_free(struct node_rig_item *item)
{
    mem_free((void *)item->event.bytes.data);
    mem_free(item);
}

void rig_queue_clear(struct node_rig_queue *queue)
{
    while (!TAILQ_EMPTY(queue))
        rig_item_free(rig_dequeue(queue));
}

void node_rig_deliver(struct node_rig *rig, unsigned machine, const struct event *event)
{
    if (rig->machines[machine].node)
        rig_enqueue(&rig->machines[machine].inbox, *event);
}

/* --- links ----------------------------------------------------------------------------------- */

static void arrive(struct node_rig *rig, const struct node_rig_link *link, unsigned end,
                   const struct event *event)
{
    struct event sent = {.kind = EVENT_LINK_SENT, .from = event->from, .write = event->write};

    node_rig_deliver(rig, link->ends[end], event);
    if (sent.write > 0)
        node_rig_deliver(rig, link->ends[!end], &sent);
}

/* Towards one end of a link: waits while that direction is cut, or has not carried it yet. */
static void deliver_on(struct node_rig *rig, struct node_rig_link *link, unsigned end,
                       const struct event *event)
{
    bool cut = rig->cut[link->ends[!end]][link->ends[end]];
    uint64_t due_ms = MAX(rig->now_ms, link->busy_until_ms[end]);

    if (rig->bytes_per_ms && !(rig->fast >> link->ends[0] & rig->fast >> link->ends[1] & 1))
        due_ms += event->bytes.size / rig->bytes_per_ms;
    link->busy_until_ms[end] = due_ms;
    if (rig->delay_ms && link->ends[0] / rig->group_size != link->ends[1] / rig->group_size)
        due_ms += rig->delay_ms;
    if (!cut && TAILQ_EMPTY(&link->waiting[end]) && due_ms <= rig->now_ms)
        arrive(rig, link, end, event);
    else
        rig_enqueue(&link->waiting[end], *event)->at_ms = due_ms;
}

static void link_release(struct node_rig *rig, struct node_rig_link *link, unsigned end)
{
    struct node_rig_item *item;

    if (rig->cut[link->ends[!end]][link->ends[end]])
        return;
    while ((item = TAILQ_FIRST(&link->waiting[end])) && item->at_ms <= rig->now_ms) {
        arrive(rig, link, end, &item->event);
        rig_item_free(rig_dequeue(&link->waiting[end]));
    }
}

void rig_link_close(struct node_rig *rig, struct node_rig_link *link, unsigned end)
{
    struct event down = {.kind = EVENT_LINK_DOWN, .from = (uint64_t)(link - rig->links) + 1};

    if (!link->up[end])
        return;
    link->up[end] = false;
    down.address = rig_address_of(link->ends[end]);
    down.peer = end ? link->peer : 0; /* for the other one */
    down.lane = end ? link->lane : 0;
    if (link->up[!end])
        deliver_on(rig, link, !end, &down);
    link->up[!end] = false;
}

static void dialled(struct node_rig *rig, struct node_rig_link *link)
{
    struct event up = {.kind = EVENT_LINK_UP, .from = (uint64_t)(link - rig->links) + 1};

    link->dial_ms = 0;
    link->up[0] = link->up[1] = true;
    up.address = rig_address_of(link->ends[0]);
    node_rig_deliver(rig, link->ends[1], &up);
    up.peer = link->peer;
    up.lane = link->lane;
    up.address = rig_address_of(link->ends[1]);
    node_rig_deliver(rig, link->ends[0], &up);
}

void rig_dial(struct node_rig *rig, unsigned machine, const struct effect *effect)
{
    struct node_rig_link *link = &rig->links[rig->link_count++];

    assert(rig->link_count < NODE_RIG_LINKS);
    *link = (struct node_rig_link){.ends = {machine, machine_at(&effect->address)},
                                   .peer = effect->to,
                                   .lane = effect->lane,
                                   .dial_ms = rig->now_ms};
    TAILQ_INIT(&link->waiting[0]);
    TAILQ_INIT(&link->waiting[1]);
    if (!rig->cut[link->ends[0]][link->ends[1]] && !rig->cut[link->ends[1]][link->ends[0]] &&
        rig->machines[link->ends[1]].node && is_open(rig, &effect->address))
        dialled(rig, link);
}

static void fail_dial(struct node_rig *rig, struct node_rig_link *link)
{
    struct event down = {.kind = EVENT_LINK_DOWN, .peer = link->peer, .lane = link->lane};

    link->dial_ms = 0;
    down.address = rig_address_of(link->ends[1]);
    down.error = rig->machines[link->ends[1]].refuses ? ECONNREFUSED : 0;
    node_rig_deliver(rig, link->ends[0], &down);
}

void rig_check_dials(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->link_count; i++) {
        struct node_rig_link *link = &rig->links[i];

        if (link->dial_ms != 0 && rig->now_ms >= link->dial_ms + DIAL_MS)
            fail_dial(rig, link);
    }
}

void rig_send_frame(struct node_rig *rig, unsigned machine, const struct effect *effect,
                    struct bytes content)
{
    struct node_rig_link *link = &rig->links[effect->to - 1];
    struct event event = {
        .kind = EVENT_LINK_BYTES, .from = effect->to, .write = effect->size, .bytes = content};
    unsigned to = link->ends[0] == machine ? 1 : 0;
    struct message message;

    assert(effect->to >= 1 && effect->to <= rig->link_count);
    assert(message_decode(content, &message));
    rig->frames[message.kind]++;
    rig->last[message.kind] = message;
    if (rig->filter && !rig->filter(rig->filter_context, machine, link->ends[to], &message))
        return;
    link->blocked[to] |=
        content.size > 1450 && rig->small_mtu & (1U << link->ends[0] | 1U << link->ends[1]);
    if (link->up[to] && !link->blocked[to] &&
        !(rig->no_exchange && message.kind == MESSAGE_EXCHANGE))
        deliver_on(rig, link, to, &event);
}

void rig_send_datagram(struct node_rig *rig, unsigned from, const struct effect *effect,
                       struct bytes bytes)
{
    const unsigned to = machine_at(&effect->address);
    struct event datagram = {
        .kind = EVENT_DATAGRAM, .address = rig_address_of(from), .bytes = bytes};

    if (!rig->cut[from][to] && !(rig->gets_no_udp >> to & 1) && to != from &&
        is_open(rig, &effect->address))
        node_rig_deliver(rig, to, &datagram);
}

void rig_links_release(struct node_rig *rig)
{
    for (unsigned i = 0; i < rig->link_count; i++) {
        link_release(rig, &rig->links[i], 0);
        link_release(rig, &rig->links[i], 1);
    }
}
