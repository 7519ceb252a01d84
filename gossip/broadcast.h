/* SPDX-License-Identifier: Apache-2.0
 *
 * Which rumours ride on the next datagram. One item per member, embedded in it; what is said
 * about the member is read from the table when it is sent, so a newer rumour replaces an older
 * one by itself. The urgent one first, then the least sent; the newest first among those. */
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
    struct broadcast_item *urgent; /* set by the owner: goes before all others while queued */
    LIST_HEAD(, broadcast_item) by_sent[BROADCAST_SENT_MAX]; /* private */
    unsigned count;
};

/* How often a rumour is sent by each node: 5 * ceil(log10(members + 1)). memberlist's 4 leave one
 * change in a hundred unheard by somebody at 25 % loss. */
unsigned broadcast_limit(unsigned members);

/* A zeroed queue is empty and has nothing urgent. Queues the item as never sent. */
void broadcast_put(struct broadcast *broadcast, struct broadcast_item *item);
void broadcast_remove(struct broadcast *broadcast, struct broadcast_item *item);

/* Fills one datagram: offers items until `add` returns false (no room). Each one added counts as
 * sent once and leaves the queue after `limit` times. */
void broadcast_fill(struct broadcast *broadcast, unsigned limit,
                    bool (*add)(void *context, struct broadcast_item *item), void *context);
