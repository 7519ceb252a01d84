/* SPDX-License-Identifier: Apache-2.0
 *
 * The life of a link: it is dialled or accepted, greeted, used and closed. */
#include "node/machine.h"
#include "node/peers/hello.h"
#include "proto/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    HELLO_MS = 1000, /* from a connection to the first word on it */
    PING_MS = 300,   /* to a peer that is believed down and still has a link */
    DIAL_MS_MIN = 100,
    DIAL_MS_MAX = 2000,
    DIALS_SILENT = 5, /* so many may fail before it is told: a second or two */
};

bool lane_is_bulk(const struct lane *lane)
{
    return lane == &lane->peer->bulk;
}

static const char *lane_name(const struct lane *lane)
{
    return lane_is_bulk(lane) ? "bulk" : "interactive";
}

static unsigned lane_number(const struct lane *lane)
{
    return 2 * lane->peer->loop + lane_is_bulk(lane);
}

static struct lane *find_dialled(const struct node *node, const struct event *event)
{
    struct peer *peer = event->peer ? peer_find(node, event->peer, event->lane / 2) : NULL;

    if (!peer)
        return NULL;
    return event->lane % 2 ? &peer->bulk : &peer->interactive;
}

/* For the log: as the layout has it. */
const char *peer_name(const struct node *node, const struct peer *peer)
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
                    lane->peer->id, peer_name(node, lane->peer), lane_name(lane));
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

void lane_dial(struct node *node, struct lane *lane)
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

    if (lane_is_bulk(lane) || lane->dial_failures < DIALS_SILENT || lane->refusal[0])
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

void link_refuse(struct node *node, struct link *link, const char *why)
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

void lane_ping(struct node *node, struct lane *lane)
{
    struct message message = {.kind = MESSAGE_PING};

    if (!lane->greeted || lane->pinging || node->now_ms < lane->ping_ms)
        return;
    lane->ping_ms = node->now_ms + PING_MS;
    if (!lane_is_bulk(lane))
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
            lane_ping(node, &peer_of(node, message->node_id)->interactive);
        refused.text = bytes_of_string(why);
        link_send(node, link->id, &refused, (struct after){0});
        link_refuse(node, link, why);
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
    if (!lane_is_bulk(link->lane)) {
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
        link_refuse(node, link, "it sent bytes that are no message of this protocol");
        return;
    }
    if (link->greeted) {
        peers_message(node, link, &message);
    } else if (message.kind == MESSAGE_HELLO) {
        on_hello(node, link, &message);
    } else if (message.kind == MESSAGE_REFUSED) {
        (void)snprintf(why, sizeof(why), "the peer says: %.*s", (int)MIN(message.text.size, 120U),
                       (const char *)message.text.data);
        link_refuse(node, link, why);
    } else {
        link_refuse(node, link, "it spoke before saying hello");
    }
}

/* Whoever does not say hello is shown out, and dialled again if it was dialled. */
void links_check_hellos(struct node *node)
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
            link_refuse(node, link, "it did not say hello within 1 s");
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
