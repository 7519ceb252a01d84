/* SPDX-License-Identifier: Apache-2.0
 *
 * The dashboard's list of recent events, such as a member that has joined or gone down. Events are
 * found by comparing each snapshot of the metrics with the previous one. They are kept only in
 * memory. */
#pragma once

#include "node/metrics/metrics.h"

enum { EVENTS_MAX = 50 };

/* A zeroed struct is an empty list. */
struct events {
    uint64_t count;
    struct seen_event {
        uint64_t at_ms;
        const char *kind; /* a constant string from the list in dashboard/movement.js */
        /* The name of the member concerned, or "" for this node or the whole cluster. */
        char name[NODE_NAME_SIZE_MAX + 1];
    } ring[EVENTS_MAX];
    /* The remaining fields are from the last snapshot in which this node was a member. */
    uint64_t changed; /* the epoch of the last change of members; 0 before the first snapshot */
    bool changing, catching_up;
    unsigned peer_count;
    struct metrics_peer peers[LAYOUT_MEMBERS_MAX];
};

/* Compares the metrics with those of the previous call, and records the differences as events. */
void events_record_changes(struct events *events, const struct metrics *metrics, uint64_t now_ms);

/* Packs the events as an array, the newest first. */
void events_pack(const struct events *events, uint64_t now_ms, struct buffer *packed);
