/* SPDX-License-Identifier: Apache-2.0
 *
 * Peers: the links to them, and the first of the three verdicts (DESIGN: data path, gossip,
 * operator): believed down, by this node alone, within a second (R-slow). */
#include "node/machine.h"
#include "node/peers/hello.h"
#include "proto/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    TICK_MS = 50,
    TICK_LATE_MS = 100, /* a tick that comes later was held up */
    SILENCE_MS = 1000,  /* no byte for so long while a request is outstanding: believed down */
    HELLO_MS = 1000,    /* from a connection to the first word on it */
    PING_MS = 300,      /* to a peer that is believed down and still has a link */
    DIAL_MS_MIN = 100,
    DIAL_MS_MAX = 2000,
    DIALS_SILENT = 5,        /* so many may fail before it is told: a second or two */
    LINK_SILENCE_MS = 10000, /* then it is dialled again: TCP may wait much longer to repeat */
    CALL_AGE_MS = 70000,     /* longer than any request lives */
};

static bool is_bulk(const struct lane *lane)
{
    return lane == &lane->peer->bulk;
}

/* The driver hands this number back with the outcome of a dial. */
static unsigned lane_number(const struct lane *lane)
{
    return 2 * lane->peer->loop + is_bulk(lane);
}

static const char *lane_name(const struct lane *lane)
{
    return is_bulk(lane) ? "bulk" : "interactive";
}

static struct lane *find_dialled(const struct node *node, const struct event *event)
{
    struct peer *peer = event->peer ? peer_find(node, event->peer, event->lane / 2) : NULL;

    if (!peer)
        return NULL;
    return event->lane % 2 ? &peer->bulk : &peer->interactive;
}

bool peer_usable(const struct peer *peer)
{
    return peer && peer->interactive.greeted && !peer->interactive.down;
}

struct effect *link_send(struct node *node, uint64_t link, const struct message *message,
                         struct after after)
{
    size_t at = node->effects->bytes.size;
    struct effect effect = {.kind = EFFECT_LINK_SEND, .to = link, .after = after};
    unsigned loop;

    if (sibling_link(link, &loop)) {
        const struct note note = {.kind = NOTE_FRAME};

        effect.kind = EFFECT_TELL;
        effect.to = MACHINE_LOOP + loop;
        buffer_append(&node->effects->bytes, &note, sizeof(note));
    }
    message_encode(message, &node->effects->bytes);
    return effects_add_appended(node->effects, &effect, at);
}

/* For the log: as the layout has it. */
static const char *name_of(const struct node *node, const struct peer *peer)
{
    int at = node->layout ? layout_find(node->layout, peer->id) : -1;

    return at >= 0 ? node->layout->members[at].name : "?";
}

static void lose_link(struct node *node, struct lane *lane)
{
    if (lane->link)
        replica_link_free(node, map_remove(&node->links, lane->link));
    if (lane->greeted)
        effects_log(node->effects, LOG_INFO, "link-lost peer=%016" PRIx64 " name=%s lane=%s",
                    lane->peer->id, name_of(node, lane->peer), lane_name(lane));
    lane->link = 0;
    lane->dialling = false;
    lane->greeted = false;
    while (lane->first_call) {
        struct call *call = lane->first_call;

        call_fail(node, call, MESSAGE_NOT_READY);
        assert(lane->first_call != call);
    }
}

void lane_close(struct node *node, struct lane *lane)
{
    if (lane->link)
        effects_add(node->effects, &(struct effect){.kind = EFFECT_LINK_CLOSE, .to = lane->link},
                    bytes_of(NULL, 0));
    lose_link(node, lane);
}

static void dial(struct node *node, struct lane *lane)
{
    uint64_t wait = (uint64_t)DIAL_MS_MIN << MIN(lane->dial_failures, 5U);

    wait = MIN(wait, (uint64_t)DIAL_MS_MAX);
    lane->dialling = true;
    lane->dial_ms = node->now_ms + wait / 2 + prng_below(&node->prng, wait);
    effects_add(node->effects,
                &(struct effect){.kind = EFFECT_LINK_OPEN,
                                 .to = lane->peer->id,
                                 .lane = lane_number(lane),
                                 .address = lane->peer->address},
                bytes_of(NULL, 0));
}

void peers_link_up(struct node *node, const struct event *event)
{
    struct lane *lane = find_dialled(node, event);
    struct link *link;

    /* Before the incarnation is known there is nothing to say hello with: it would be a former one,
     * and the peer would take this process for its twin. */
    if (!node->store || (event->peer && (!lane || !lane->dialling || lane->link))) {
        effects_add(node->effects, &(struct effect){.kind = EFFECT_LINK_CLOSE, .to = event->from},
                    bytes_of(NULL, 0));
        return;
    }
    link = mem_alloc(sizeof(*link));
    *link = (struct link){.id = event->from,
                          .lane = lane,
                          .proven = event->proven,
                          .opened_ms = node->now_ms,
                          .address = event->address};
    map_set(&node->links, link->id, link);
    if (!lane)
        return;
    lane->link = link->id;
    lane->dialling = false;
    link_hello(node, link, NULL);
}

static void tell_refused(struct node *node, const struct address *address, struct bytes why)
{
    note_tell(node->effects, MACHINE_CONTROL,
              &(struct note){.kind = NOTE_REFUSED, .address = *address}, why, (struct after){0});
}

/* Once, until it is greeted or comes back from the dead. Its second link depends on the first. */
static void tell_unreachable(struct node *node, struct lane *lane, int error)
{
    const struct known *known = membership_find(node, lane->peer->id);
    char address[ADDRESS_TEXT_SIZE];

    if (is_bulk(lane) || lane->dial_failures < DIALS_SILENT || lane->refusal[0])
        return;
    address_text(&lane->peer->address, address);
    (void)snprintf(lane->refusal, sizeof(lane->refusal), "no connection to %s: %s", address,
                   error ? strerror(error) : "it was closed");
    effects_log(node->effects, LOG_WARNING,
                "peer-unreachable peer=%016" PRIx64
                " name=%s reason=\"%s\" hint=\"does it run, and "
                "does TCP reach its node port?\"",
                lane->peer->id, known ? known->meta.name : "", lane->refusal);
}

void peers_link_down(struct node *node, const struct event *event)
{
    struct link *link = event->from ? map_get(&node->links, event->from) : NULL;
    struct lane *lane = find_dialled(node, event);

    node->others_refuse |= event->error == ECONNREFUSED;
    if (link && link->lane) {
        link->lane->dial_failures++;
        lose_link(node, link->lane);
    } else if (link) {
        replica_link_free(node, map_remove(&node->links, link->id));
    } else if (!event->from && lane && lane->dialling) {
        lane->dialling = false;
        lane->dial_failures++;
        if (event->bytes.size == 0) {
            tell_unreachable(node, lane, event->error);
            return;
        }
        /* The driver has logged it. */
        (void)snprintf(lane->refusal, sizeof(lane->refusal), "%.*s", (int)event->bytes.size,
                       (const char *)event->bytes.data);
        tell_refused(node, &event->address, event->bytes);
    }
}

static void refuse_link(struct node *node, struct link *link, const char *why)
{
    uint64_t id = link->lane ? link->lane->peer->id : link->proven;
    const struct known *known = membership_find(node, id);
    const char *name = known ? known->meta.name : "";
    char address[ADDRESS_TEXT_SIZE];

    tell_refused(node, &link->address, bytes_of_string(why));
    if (link->lane && strcmp(link->lane->refusal, why) != 0) {
        effects_log(node->effects, LOG_ERROR,
                    "peer-refused peer=%016" PRIx64 " name=%s reason=\"%s\"", id, name,
                    effects_quote(why).text);
        (void)snprintf(link->lane->refusal, sizeof(link->lane->refusal), "%s", why);
    } else if (!link->lane && node->now_ms >= node->link_refused_log_ms) {
        address_text(&link->address, address);
        effects_log(node->effects, LOG_ERROR,
                    "link-refused peer=%016" PRIx64 " name=%s address=%s reason=\"%s\"", id, name,
                    address, effects_quote(why).text);
        node->link_refused_log_ms = node->now_ms + 10000;
    }
    effects_add(node->effects, &(struct effect){.kind = EFFECT_LINK_CLOSE, .to = link->id},
                bytes_of(NULL, 0));
    if (link->lane) {
        link->lane->dial_failures += 4;
        lose_link(node, link->lane);
    } else {
        replica_link_free(node, map_remove(&node->links, link->id));
    }
}

static void ping(struct node *node, struct lane *lane)
{
    struct message message = {.kind = MESSAGE_PING};

    if (!lane->greeted || lane->pinging || node->now_ms < lane->ping_ms)
        return;
    lane->ping_ms = node->now_ms + PING_MS;
    if (!is_bulk(lane))
        survey_ping(node, lane->peer, &message);
    lane->pinging = lane_call(node, lane, (struct call_for){.kind = CALL_PING}, &message,
                              (struct after){0}) != NULL;
}

static void on_hello(struct node *node, struct link *link, const struct message *message)
{
    struct message refused = {.kind = MESSAGE_REFUSED};
    char why[LINK_REFUSAL_SIZE];

    if (!link_check_hello(node, link, message, why)) {
        /* If what stands against it is a process that only seems to live, the ping finds it out. */
        if (!link->lane && peer_of(node, message->node_id))
            ping(node, &peer_of(node, message->node_id)->interactive);
        refused.text = bytes_of_string(why);
        link_send(node, link->id, &refused, (struct after){0});
        refuse_link(node, link, why);
        return;
    }
    link->greeted = true;
    membership_met(node, message);
    if (!link->lane) {
        link_hello(node, link, membership_find(node, message->node_id));
        return;
    }
    node->reached = true;
    link->lane->greeted = true;
    link->lane->down = false;
    link->lane->heard_awake_ms = node->awake_ms;
    link->lane->dial_failures = 0;
    if (!is_bulk(link->lane)) {
        link->lane->peer->features = message->features;
        link->lane->peer->clock = (struct remote_clock){0};
        peer_clock_sample(node, link->lane->peer, message, link->opened_ms);
    }
    link->lane->incarnation = message->incarnation;
    link->lane->refusal[0] = '\0';
    effects_log(node->effects, LOG_INFO, "link-up peer=%016" PRIx64 " name=%.*s lane=%s",
                link->lane->peer->id, (int)message->name.size, (const char *)message->name.data,
                lane_name(link->lane));
    membership_tick(node);
}

void peers_message(struct node *node, struct link *link, const struct message *message)
{
    struct message reply = {.id = message->id};

    switch (message->kind) {
    case MESSAGE_PING:
        reply.kind = MESSAGE_PONG;
        reply.clock_ms = node->now_ms;
        reply.wall_ms = node->wall_ms;
        reply.payload = survey_answer(node, message);
        link_send(node, link->id, &reply, (struct after){0});
        break;
    case MESSAGE_APPLY:
    case MESSAGE_READ:
        replica_on_message(node, link, message);
        break;
    case MESSAGE_FORWARD:
        requests_forward(node, link, message);
        break;
    case MESSAGE_EXCHANGE:
        repair_driver_question(node, link, message);
        break;
    case MESSAGE_LAYOUT_GET:
        reply.kind = MESSAGE_LAYOUT;
        buffer_clear(&node->scratch);
        if (node->layout)
            layout_encode(node->layout, &node->scratch);
        reply.payload = buffer_bytes(&node->scratch);
        link_send(node, link->id, &reply, (struct after){0});
        break;
    case MESSAGE_PONG:
    case MESSAGE_APPLIED:
    case MESSAGE_READ_REPLY:
    case MESSAGE_FORWARDED:
    case MESSAGE_LAYOUT:
    case MESSAGE_EXCHANGED:
        if (link->lane && !call_answered(node, link->lane, message))
            refuse_link(node, link, "it answered with a message of another kind");
        break;
    case MESSAGE_HELLO:
    case MESSAGE_REFUSED:
    case MESSAGE_KIND_END:
        break; /* a second one says nothing new */
    }
}

void peers_link_bytes(struct node *node, const struct event *event)
{
    struct link *link = map_get(&node->links, event->from);
    struct message message;
    char why[LINK_REFUSAL_SIZE];

    if (!link)
        return;
    if (link->lane) {
        link->lane->heard_awake_ms = node->awake_ms;
        link->lane->down = false;
    }
    if (event->bytes.size == 0)
        return;
    if (!message_decode(event->bytes, &message)) {
        refuse_link(node, link, "it sent bytes that are no message of this protocol");
        return;
    }
    if (link->greeted) {
        peers_message(node, link, &message);
    } else if (message.kind == MESSAGE_HELLO) {
        on_hello(node, link, &message);
    } else if (message.kind == MESSAGE_REFUSED) {
        (void)snprintf(why, sizeof(why), "the peer says: %.*s", (int)MIN(message.text.size, 120U),
                       (const char *)message.text.data);
        refuse_link(node, link, why);
    } else {
        refuse_link(node, link, "it spoke before saying hello");
    }
}

static void check_silence(struct node *node, struct peer *peer)
{
    const struct call *oldest = peer->interactive.first_call;
    uint64_t since_ms =
        oldest ? MAX(oldest->sent_awake_ms, peer->interactive.heard_awake_ms) : node->awake_ms;
    bool silent = since_ms + SILENCE_MS <= node->awake_ms;
    /* It may only wait for somebody else, who is silent: then it answers a ping. */
    bool quiet = since_ms + SILENCE_MS / 2 <= node->awake_ms;

    if (silent && !peer->interactive.down) {
        peer->interactive.down = true;
        effects_log(node->effects, LOG_WARNING,
                    "peer-silent peer=%016" PRIx64
                    " name=%s hint=\"no byte for 1 s: routed around\"",
                    peer->id, name_of(node, peer));
        calls_tell_down(node, peer);
    }
    if (quiet || peer->interactive.down || remote_clock_due(&peer->clock, node->now_ms) ||
        survey_ping_due(node, peer))
        ping(node, &peer->interactive);
    if (peer->interactive.down && peer->interactive.greeted &&
        peer->interactive.heard_awake_ms + LINK_SILENCE_MS <= node->awake_ms)
        lane_close(node, &peer->interactive);
}

/* What a peer that answers others has forgotten. */
static void check_age(struct node *node, struct lane *lane)
{
    while (lane->first_call && lane->first_call->sent_awake_ms + CALL_AGE_MS <= node->awake_ms)
        call_fail(node, lane->first_call, MESSAGE_OVERLOADED);
}

/* Whoever does not say hello is shown out, and dialled again if it was dialled. */
static void check_hellos(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    /* A removal may hide another link from this loop: until the next tick. */
    while (map_next(&node->links, &cursor, &entry)) {
        struct link *link = entry.value;

        if (link->greeted || node->now_ms < link->opened_ms + HELLO_MS)
            continue;
        if (link->lane) {
            link->lane->dial_failures++;
            lane_close(node, link->lane);
        } else {
            refuse_link(node, link, "it did not say hello within 1 s");
        }
    }
}

void peers_close(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        lane_close(node, &peer->bulk);
        lane_close(node, &peer->interactive);
    }
}

void peers_close_all(struct node *node)
{
    CLEANUP(mem_freep) uint64_t *ids = mem_alloc(node->links.count * sizeof(*ids));
    struct map_entry entry;
    unsigned count = 0, cursor = 0;

    while (map_next(&node->links, &cursor, &entry))
        ids[count++] = entry.key;
    for (unsigned i = 0; i < count; i++) {
        struct link *link = map_get(&node->links, ids[i]);

        if (link && link->lane && !link->lane->peer->sibling) {
            lane_close(node, link->lane);
        } else if (link && !link->lane) {
            effects_add(node->effects, &(struct effect){.kind = EFFECT_LINK_CLOSE, .to = link->id},
                        bytes_of(NULL, 0));
            replica_link_free(node, map_remove(&node->links, ids[i]));
        }
    }
}

static void keep_dialled(struct node *node, struct lane *lane)
{
    if (!lane->link && !lane->dialling && !lane->peer->gone && node->now_ms >= lane->dial_ms &&
        node->phase < NODE_STOPPING && !node->has_twin)
        dial(node, lane);
}

/* A peer that receives a large copy says nothing until it has all of it, so only the interactive
 * link shows whether it lives. If that link ended because the peer was silent, the peer may only be
 * paused: the bulk link and the copies on it wait. When the peer is back, the bulk link must answer
 * soon. After a network split TCP could wait for a minute before it sends again. */
static bool bulk_may_stay(struct node *node, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;
    const struct call *oldest = bulk->first_call;

    if (oldest && oldest->late_awake_ms + CALL_AGE_MS <= node->awake_ms)
        return false;
    if (!peer->interactive.greeted) {
        bulk->down = true; /* until its next byte */
        peer->orphaned_awake_ms = node->awake_ms;
        return peer->interactive.down && bulk->greeted &&
               node->awake_ms < peer->interactive.heard_awake_ms + CALL_AGE_MS;
    }
    if (!bulk->greeted)
        return true;
    if (bulk->incarnation != peer->interactive.incarnation)
        return false;
    if (bulk->down)
        ping(node, bulk);
    return !bulk->down || node->awake_ms < peer->orphaned_awake_ms + SILENCE_MS;
}

static void check_bulk(struct node *node, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;

    if (!bulk_may_stay(node, peer))
        lane_close(node, bulk);
    if (peer->interactive.greeted)
        keep_dialled(node, bulk);
}

void peers_tick(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;
    bool heard = false;

    /* While this node itself is held up, answers wait unread: nobody is silent for that. */
    node->awake_ms += MIN(node->now_ms - node->ticked_ms, (uint64_t)TICK_LATE_MS);
    node->ticked_ms = node->now_ms;
    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        keep_dialled(node, &peer->interactive);
        check_silence(node, peer);
        check_age(node, &peer->interactive);
        check_bulk(node, peer);
        heard |= peer_usable(peer);
    }
    membership_check_alone(node, heard);
    check_hellos(node);
}

uint64_t peers_wake_ms(const struct node *node)
{
    return node->ticked_ms + TICK_MS;
}

void peers_fini(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->peers, &cursor, &entry))
        peer_free(entry.value);
    cursor = 0;
    while (map_next(&node->links, &cursor, &entry))
        mem_free(entry.value);
    for (unsigned i = 0; i < node->call_count; i++)
        mem_free(node->calls[i]);
    mem_free(node->calls);
    map_fini(&node->peers);
    map_fini(&node->links);
}
