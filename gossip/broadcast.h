/* SPDX-License-Identifier: Apache-2.0
 *
 * The queue of rumours: news about members, piggybacked on outgoing datagrams. Each member has one
 * item. Sending it sends the member's current record, so newer news replaces older news. The urgent
 * item goes first, then the least often sent, and among those the newest. */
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

/* How often each node sends a rumour: 5 * ceil(log10(members + 1)) times. With a factor of 4, as in
 * HashiCorp's memberlist, 1 % of the changes miss some node at 25 % packet loss. */
unsigned broadcast_limit(unsigned members);

/* Queues the item, and resets its count of sends. A zeroed `broadcast` is an empty queue. */
void broadcast_put(struct broadcast *broadcast, struct broadcast_item *item);
void broadcast_remove(struct broadcast *broadcast, struct broadcast_item *item);

/* Fills one datagram: offers items until `add` returns false (no room). An item leaves the queue
 * once it has been sent `limit` times. */
void broadcast_fill(struct broadcast *broadcast, unsigned limit,
                    bool (*add)(void *context, struct broadcast_item *item), void *context);
