/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/events.h"

#include "proto/msgpack/write.h"

#include <string.h>

static void add(struct events *events, const char *kind, const char *name, uint64_t now_ms)
{
    struct seen_event *event = &events->ring[events->count++ % EVENTS_MAX];

    *event = (struct seen_event){.at_ms = now_ms, .kind = kind};
    memcpy(event->name, name, MIN(strlen(name), sizeof(event->name) - 1));
}

static const struct metrics_peer *find(const struct metrics_peer *peers, unsigned count,
                                       uint64_t id)
{
    for (unsigned i = 0; i < count; i++)
        if (peers[i].id == id)
            return &peers[i];
    return NULL;
}

static void follow_refill(struct events *events, bool before, bool now, const char *name,
                          uint64_t now_ms)
{
    if (now != before)
        add(events, now ? "refill_began" : "refill_ended", name, now_ms);
}

static void follow_peer(struct events *events, const struct metrics_peer *peer, uint64_t now_ms)
{
    const struct metrics_peer *before = find(events->peers, events->peer_count, peer->id);

    if (!before) {
        add(events, "joined", peer->name, now_ms);
        return;
    }
    if (peer->routed_around && !before->routed_around)
        add(events, peer->stopped ? "stopped" : "down", peer->name, now_ms);
    else if (!peer->routed_around && before->routed_around)
        add(events, "back", peer->name, now_ms);
    else if (!peer->routed_around && before->starts && peer->starts > before->starts)
        add(events, "restarted", peer->name, now_ms);
    follow_refill(events, before->catching_up, peer->catching_up, peer->name, now_ms);
}

static void follow_cluster(struct events *events, const struct metrics *metrics, uint64_t now_ms)
{
    /* A change with little data can begin and end between two snapshots. */
    const bool changed = metrics->epoch.changing || metrics->epoch.changed != events->changed;

    if (changed && !events->changing)
        add(events, "change_began", "", now_ms);
    for (unsigned i = 0; i < events->peer_count; i++)
        if (!find(metrics->peers, metrics->peer_count, events->peers[i].id))
            add(events, "left", events->peers[i].name, now_ms);
    for (unsigned i = 0; i < metrics->peer_count; i++)
        follow_peer(events, &metrics->peers[i], now_ms);
    if ((changed || events->changing) && !metrics->epoch.changing)
        add(events, "change_ended", "", now_ms);
}

void events_record_changes(struct events *events, const struct metrics *metrics, uint64_t now_ms)
{
    const bool catching_up = metrics->load.catching_up[0] != '\0';

    if (events->count == 0)
        add(events, "started", "", now_ms);
    if (metrics->epoch.number == 0 || metrics->epoch.changed == 0)
        return;
    if (events->changed)
        follow_cluster(events, metrics, now_ms);
    follow_refill(events, events->catching_up, catching_up, "", now_ms);
    events->changed = metrics->epoch.changed;
    events->changing = metrics->epoch.changing;
    events->catching_up = catching_up;
    events->peer_count = metrics->peer_count;
    memcpy(events->peers, metrics->peers, metrics->peer_count * sizeof(*metrics->peers));
}

void events_pack(const struct events *events, uint64_t now_ms, struct buffer *packed)
{
    const uint32_t count = (uint32_t)MIN(events->count, EVENTS_MAX);

    pack_array(packed, count);
    for (uint32_t back = 1; back <= count; back++) {
        const struct seen_event *event = &events->ring[(events->count - back) % EVENTS_MAX];

        pack_map(packed, 3);
        pack_entry_uint(packed, "age_ms", now_ms - event->at_ms);
        pack_entry_str(packed, "kind", event->kind);
        pack_entry_str(packed, "name", event->name);
    }
}
