/* SPDX-License-Identifier: Apache-2.0
 *
 * The queue of rumours that are piggybacked on outgoing datagrams. Each member embeds one item. Its
 * record is read from the table at the time of sending, so a newer rumour replaces an older one.
 * The urgent item goes first, then the least often sent, and among those the newest. */
#pragma once

#include "proto/base/base.h"

#include <sys/queue.h>

enum { BROADCAST_SENT_MAX = 32 };

struct broadcast_item {
    LIST_ENTRY(broadcast_item) in_list;
    unsigned sent;
    bool queued;
};

struct broadcast {
    struct broadcast_item *urgent; /* set by the caller; goes first whenever it is queued */
    LIST_HEAD(, broadcast_item) by_sent[BROADCAST_SENT_MAX]; /* private */
    unsigned count;
};

/* How often a rumour is sent by each node: 5 * ceil(log10(members + 1)). With memberlist's factor
 * of 4 and 25 % packet loss, one change in a hundred misses some node. */
unsigned broadcast_limit(unsigned members);

/* Queues the item, and resets its count of sends. All zeroes is an empty queue. */
void broadcast_put(struct broadcast *broadcast, struct broadcast_item *item);
void broadcast_remove(struct broadcast *broadcast, struct broadcast_item *item);

/* Fills one datagram: offers items until `add` returns false (no room). An item leaves the queue
 * once it has been sent `limit` times. */
void broadcast_fill(struct broadcast *broadcast, unsigned limit,
                    bool (*add)(void *context, struct broadcast_item *item), void *context);
