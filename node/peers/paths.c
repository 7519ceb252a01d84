/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues the calls to each other region by class, and sends them as the windows allow. */
#include "node/peers/private.h"
#include "proto/base/memory.h"

enum {
    AWAITED_FIRST = 128 << 10, /* the initial windows, of all loops together */
    ALONE_FIRST = 48 << 10,
    REPAIR_FIRST = 32 << 10,
    FIRST_MIN = 16 << 10,
    LONG_WAIT_MS = 200, /* after a wait of this plus two round trips, the path counts as full ... */
    FULL_MS = 2000,     /* ... for this long, ... */
    SHORT_WAIT_MS = 250,       /* ... and refuses requests that would wait longer than this */
    PATIENCE_MS = 1000,        /* a call is overdue this long after flow_horizon_ms */
    LATE_BYTES_MAX = 64 << 10, /* a link with more overdue bytes gets no further calls */
    REPEAT_PART = 10,          /* one in this many sent bytes may be a repeat */
    REPEAT_BYTES = 64 << 10,   /* the budget for repeats holds this, plus 250 ms of traffic */
    REPEAT_BYTES_PER_MS = 4,   /* that budget's growth without traffic */
    UNPACED_QUESTIONS = 32,    /* concurrent requests of a repair partner without flow control */
    /* The longest pause asked of a repair partner. A longer one would leave the link idle. */
    QUEUED_PAUSE_MS = 300,
};

/* A call to another region. It is queued, in flight, or overdue. */
struct passage {
    struct call *call;
    struct path *path;
    struct passages *in; /* its list; NULL: it is overdue, or was dropped */
    struct flow *flow;   /* NULL: it was not sent */
    uint64_t bytes;      /* the size of the request and its expected reply */
    uint64_t since_ms;   /* when it entered its list */
    uint64_t patience_ms;
    struct buffer frame; /* the encoded message, while it waits */
    struct after after;
    TAILQ_ENTRY(passage) in_list;
};

void paths_init(struct peers *peers)
{
    const uint64_t loops = MAX(peers->env->config.loops, 1U);

    for (struct path *path = peers->paths; path < peers->paths + REGIONS_MAX; path++) {
        path->awaited = flow_new(MAX(AWAITED_FIRST / loops, FIRST_MIN));
        path->alone = flow_new(MAX(ALONE_FIRST / loops, FIRST_MIN));
        path->repair = flow_new(MAX(REPAIR_FIRST / loops, FIRST_MIN));
        path->served = path->repair;
        path->awaited.least = path->awaited.first / 4; /* a busy machine also delays probes */
        path->repeat_bytes = REPEAT_BYTES;
        for (unsigned i = 0; i < PATH_CLASSES; i++)
            TAILQ_INIT(&path->waiting[i].list);
        TAILQ_INIT(&path->awaited_sent.list);
        TAILQ_INIT(&path->alone_sent.list);
    }
}

/* --- lists --- */

/* Moves the passage to the end of `to`, or out of all lists if that is NULL. */
static void move(const struct peers *peers, struct passage *passage, struct passages *to)
{
    if (passage->in) {
        assert(passage->in->bytes >= passage->bytes);
        TAILQ_REMOVE(&passage->in->list, passage, in_list);
        passage->in->bytes -= passage->bytes;
    }
    passage->in = to;
    passage->since_ms = peers->awake_ms;
    if (to) {
        TAILQ_INSERT_TAIL(&to->list, passage, in_list);
        to->bytes += passage->bytes;
    }
}

static uint64_t oldest_age_ms(const struct peers *peers, const struct passages *passages)
{
    const struct passage *oldest = TAILQ_FIRST(&passages->list);

    return oldest ? peers->awake_ms - oldest->since_ms : 0;
}

/* The bytes that wait in this class and in those that go before it. */
static uint64_t bytes_ahead(const struct path *path, enum path_class class)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i <= class; i++)
        bytes += path->waiting[i].bytes;
    return bytes;
}

static uint64_t longest_wait_ms(const struct peers *peers, const struct path *path,
                                enum path_class last)
{
    uint64_t wait_ms = 0;

    for (unsigned i = 0; i <= last; i++)
        wait_ms = MAX(wait_ms, oldest_age_ms(peers, &path->waiting[i]));
    return wait_ms;
}

static uint64_t patience_ms(const struct path *path)
{
    return flow_horizon_ms(path->round_trip_ms) + PATIENCE_MS;
}

/* --- sending --- */

static enum path_class awaited_class(uint64_t bytes)
{
    return bytes <= PATH_SMALL_BYTES ? PATH_SMALL : PATH_LARGE;
}

/* A call may be sent if half of it fits into the window, or if nothing is in flight. */
static bool has_room(const struct peers *peers, const struct path *path, enum path_class class,
                     uint64_t bytes)
{
    const bool alone = class == PATH_ALONE;
    const uint64_t sent = alone ? path->alone_sent.bytes : path->awaited_sent.bytes;

    return (!alone || peers->env->now_ms >= path->alone_ms) &&
           (sent == 0 ||
            sent + bytes / 2 <= path_window(peers, path, alone ? &path->alone : &path->awaited));
}

static void note_sent(struct peers *peers, struct passage *passage, enum path_class class)
{
    struct path *path = passage->path;
    const bool alone = class == PATH_ALONE;
    const uint64_t pause_ms = flow_pause_ms(&path->alone, passage->bytes, path->round_trip_ms);

    passage->flow = alone ? &path->alone : &path->awaited;
    move(peers, passage, alone ? &path->alone_sent : &path->awaited_sent);
    passage->call->late_awake_ms =
        peers->awake_ms + CALL_TIMEOUT_MS + passage->in->bytes / SLOWEST_BYTES_PER_MS;
    path->unprobed_bytes += passage->bytes;
    if (!alone)
        path->repeat_bytes += (int64_t)(passage->bytes / REPEAT_PART);
    else if (pause_ms > 0)
        path->alone_ms = peers->env->now_ms + path->round_trip_ms + pause_ms;
}

static void give_up(struct peers *peers, struct passage *passage)
{
    assert(!passage->flow);
    move(peers, passage, NULL);
    peers_queue(peers, (struct arrival){.kind = ARRIVAL_LOST,
                                        .call_id = passage->call->id,
                                        .outcome = MESSAGE_OVERLOADED});
}

bool lane_is_late(const struct lane *lane)
{
    return lane->late_bytes > LATE_BYTES_MAX;
}

/* Sends, requeues or gives up the first call of the class. False: there is none, or it must
 * wait. */
static bool move_first(struct peers *peers, struct path *path, enum path_class class)
{
    struct passage *first = TAILQ_FIRST(&path->waiting[class].list);
    const struct call *call = first ? first->call : NULL;

    if (!first)
        return false;
    if (call->kind == CALL_ABANDONED || !call->lane->greeted || lane_is_late(call->lane) ||
        peers->awake_ms - first->since_ms > first->patience_ms) {
        give_up(peers, first);
    } else if (call->kind == CALL_RELAY_ALONE && class != PATH_ALONE) {
        first->patience_ms = patience_ms(path);
        move(peers, first, &path->waiting[PATH_ALONE]);
    } else if (has_room(peers, path, class, first->bytes) &&
               bytes_ahead(path, class) == path->waiting[class].bytes) {
        effects_add(peers->env->effects,
                    &(struct effect){
                        .kind = EFFECT_LINK_SEND, .to = call->lane->link, .after = first->after},
                    buffer_bytes(&first->frame));
        buffer_fini(&first->frame);
        note_sent(peers, first, class);
    } else {
        return false;
    }
    return true;
}

static void send_waiting(struct peers *peers, struct path *path)
{
    for (enum path_class class = 0; class < PATH_CLASSES;)
        class += !move_first(peers, path, class);
}

/* Sends the call, or queues it. A queued request is dropped after half of its timeout, because its
 * answer might come too late. A register's call has no timeout, and waits until its sender abandons
 * it. A partition's handover waits indefinitely, because no repair would send its records later. */
void path_send(struct peers *peers, struct call *call, const struct message *message,
               struct after after)
{
    struct passage *passage = mem_alloc(sizeof(*passage));
    struct path *path = call->lane->peer->path;
    const uint64_t bytes = call->bytes + (call->kind == CALL_RELAY_READ ? path->reply_bytes : 0);
    const bool hands_over = call->kind == CALL_HANDOVER || call->kind == CALL_OFFER;
    const enum path_class class =
        call->kind == CALL_RELAY_ALONE || hands_over ? PATH_ALONE : awaited_class(bytes);

    *passage = (struct passage){.call = call, .path = path, .bytes = bytes, .after = after};
    call->passage = passage;
    if (bytes_ahead(path, class) == 0 && has_room(peers, path, class, bytes)) {
        peers_send(peers, call->lane->link, message, after);
        note_sent(peers, passage, class);
        return;
    }
    if (hands_over)
        passage->patience_ms = UINT64_MAX;
    else if (class == PATH_ALONE)
        passage->patience_ms = patience_ms(path);
    else
        passage->patience_ms = message->timeout_ms ? message->timeout_ms / 2 : UINT64_MAX;
    message_encode(message, &passage->frame);
    move(peers, passage, &path->waiting[class]);
}

void path_forget(const struct peers *peers, struct call *call)
{
    struct passage *passage = TAKE(call->passage);

    if (passage->flow && !passage->in) {
        assert(call->lane->late_bytes >= passage->bytes);
        call->lane->late_bytes -= passage->bytes;
    }
    move(peers, passage, NULL);
    buffer_fini(&passage->frame);
    mem_free(passage);
}

void path_answered(struct peers *peers, struct call *call, const struct message *reply)
{
    const uint64_t reply_bytes = reply->payload.size + reply->object.size;
    struct path *path = call->passage->path;
    struct flow *flow = call->passage->flow;

    if (flow)
        flow->delivered += call->bytes + reply_bytes;
    if (flow == &path->awaited)
        path->delivered_ms = peers->awake_ms;
    if (call->kind == CALL_RELAY_READ)
        path->reply_bytes = (3 * path->reply_bytes + reply_bytes) / 4;
    path_forget(peers, call);
    send_waiting(peers, path);
}

/* --- time --- */

/* Takes overdue calls out of the window, so that one stuck peer cannot block its whole region. */
static void find_late(const struct peers *peers, const struct path *path, struct passages *sent)
{
    while (oldest_age_ms(peers, sent) > patience_ms(path)) {
        struct passage *oldest = TAILQ_FIRST(&sent->list);

        oldest->call->lane->late_bytes += oldest->bytes;
        move(peers, oldest, NULL);
    }
}

/* Whether calls wait so long that the path counts as full. Waits are ignored while the window grows
 * fast. A full path refuses requests, which shortens the waits, so a lower threshold then
 * applies. */
static bool shows_full(const struct peers *peers, const struct path *path)
{
    const uint64_t wait_ms = longest_wait_ms(peers, path, PATH_LARGE);

    if (flow_has_kept_up(&path->awaited, path->round_trip_ms) &&
        flow_is_calm(&path->awaited, peers->env->now_ms, path->round_trip_ms))
        return false;
    return peers->awake_ms < path->full_until_ms ? wait_ms > SHORT_WAIT_MS / 2
                                                 : wait_ms > LONG_WAIT_MS + 2 * path->round_trip_ms;
}

static void path_tick(struct peers *peers, struct path *path, uint64_t passed_ms)
{
    flow_tick(&path->awaited, passed_ms, path->round_trip_ms);
    flow_tick(&path->alone, passed_ms, path->round_trip_ms);
    flow_tick(&path->repair, passed_ms, path->round_trip_ms);
    flow_tick(&path->served, passed_ms, path->round_trip_ms);
    path->repeat_bytes = MIN(path->repeat_bytes + (int64_t)(passed_ms * REPEAT_BYTES_PER_MS),
                             (int64_t)(REPEAT_BYTES + path->awaited.peak_per_s / 4));
    find_late(peers, path, &path->awaited_sent);
    find_late(peers, path, &path->alone_sent);
    send_waiting(peers, path);
    if (shows_full(peers, path))
        path->full_until_ms = peers->awake_ms + FULL_MS;
}

/* Ticks the paths of removed regions too, because calls may still wait in them. */
void paths_tick(struct peers *peers, uint64_t passed_ms)
{
    const struct layout *layout = peers->cluster->layout;

    for (unsigned region = 0; layout && region < REGIONS_MAX; region++) {
        path_tick(peers, &peers->paths[region], passed_ms);
        if (region < layout->region_count && region != peers->cluster->region)
            probes_tick(peers, region);
    }
}

/* --- requests --- */

/* A path that delivers nothing counts as broken, not as full, so it does not refuse requests. */
bool path_is_full(const struct peers *peers, unsigned region, uint64_t bytes, bool reads)
{
    const struct path *path = &peers->paths[region];
    const enum path_class class = awaited_class(bytes + (reads ? path->reply_bytes : 0));

    return peers->awake_ms < path->full_until_ms &&
           peers->awake_ms < path->delivered_ms + patience_ms(path) &&
           bytes_ahead(path, class) * 1000 > path->awaited.bytes_per_s * SHORT_WAIT_MS;
}

/* A congested network makes all owners seem silent, and repeated requests would keep it
 * congested. */
bool path_may_repeat(const struct peers *peers, unsigned region)
{
    const struct path *path = &peers->paths[region];

    return path->repeat_bytes > 0 && bytes_ahead(path, PATH_LARGE) == 0 &&
           path_queue_ms(path, PATH_BOTH) < path_target_ms(path, &path->awaited);
}

void path_note_repeat(struct peers *peers, unsigned region, uint64_t bytes)
{
    struct path *path = &peers->paths[region];

    path->repeat_bytes = MAX(path->repeat_bytes, INT64_C(0)) - (int64_t)bytes;
}

/* --- repair --- */

uint64_t path_repair_window(const struct peers *peers, const struct peer *partner)
{
    return partner->path ? path_window(peers, partner->path, &partner->path->repair) : 0;
}

unsigned path_note_fetched(const struct peer *partner, uint64_t bytes)
{
    struct path *path = partner->path;

    if (!path)
        return 0;
    path->repair.delivered += bytes;
    path->unprobed_bytes += bytes;
    return (unsigned)flow_pause_ms(&path->repair, bytes, path->round_trip_ms);
}

uint32_t path_unpaced_bytes(const struct peer *partner)
{
    if (!partner || !partner->path)
        return 0;
    return (uint32_t)MIN(partner->path->served.window / UNPACED_QUESTIONS, UINT32_MAX);
}

/* Asks the repair partner to pause while writes for its region are queued here, because it would
 * otherwise fetch the same writes again. */
unsigned path_note_served(const struct peers *peers, const struct peer *partner, uint64_t bytes,
                          bool paced)
{
    struct path *path = partner ? partner->path : NULL;
    uint64_t pause_ms;

    if (!path)
        return 0;
    pause_ms = MIN(longest_wait_ms(peers, path, PATH_ALONE), QUEUED_PAUSE_MS);
    if (!paced) {
        path->unprobed_bytes += bytes;
        path->served.delivered += bytes;
        pause_ms += flow_pause_ms(&path->served, bytes * UNPACED_QUESTIONS, path->round_trip_ms);
    }
    return (unsigned)pause_ms;
}

/* --- status --- */

static bool answers(const struct peers *peers, const struct path *path)
{
    MAP_FOR_EACH (const struct peer, peer, &peers->table) {
        if (peer->path == path && peer_usable(peer))
            return true;
    }
    return false;
}

struct path_figures path_figures(const struct peers *peers, unsigned region)
{
    const struct path *path = &peers->paths[region];

    if (!answers(peers, path))
        return (struct path_figures){0};
    return (struct path_figures){
        .round_trip_ms = path->round_trip_ms,
        .sent_bytes_per_s = path->awaited.bytes_per_s + path->alone.bytes_per_s,
        .fetched_bytes_per_s = path->repair.bytes_per_s,
        .queue_ms = longest_wait_ms(peers, path, PATH_ALONE) + path_queue_ms(path, PATH_OUT),
        .queued_bytes = bytes_ahead(path, PATH_ALONE)};
}
