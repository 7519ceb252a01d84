/* SPDX-License-Identifier: Apache-2.0
 *
 * The last events that this node has seen, for the dashboard. They are the differences between one
 * snapshot and the next, and end with the process. Pure. */
#pragma once

#include "node/metrics/metrics.h"

enum { EVENTS_MAX = 50 };

/* All zeroes is empty. */
struct events {
    uint64_t count;
    struct seen_event {
        uint64_t at_ms;
        const char *kind;                  /* a constant; dashboard/movement.js lists them */
        char name[NODE_NAME_SIZE_MAX + 1]; /* of a member; "": this node, or the cluster */
    } ring[EVENTS_MAX];
    /* The last snapshot in which this node was a member. */
    uint64_t changed; /* 0: there was none */
    bool changing, catching_up;
    unsigned peer_count;
    struct metrics_peer peers[LAYOUT_MEMBERS_MAX];
};

void events_follow(struct events *events, const struct metrics *metrics, uint64_t now_ms);

/* An array, the newest first. */
void events_pack(const struct events *events, uint64_t now_ms, struct buffer *packed);
