/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/broadcast.h"

#include "gossip/suspicion.h"

unsigned broadcast_limit(unsigned members)
{
    unsigned limit = 5 * ((log10_milli(members + 1) + 999) / 1000);

    return MIN(limit, BROADCAST_SENT_MAX);
}

static void list_insert(struct broadcast *broadcast, struct broadcast_item *item, unsigned sent)
{
    item->sent = sent;
    item->queued = true;
    LIST_INSERT_HEAD(&broadcast->by_sent[sent], item, in_list);
    broadcast->count++;
}

void broadcast_remove(struct broadcast *broadcast, struct broadcast_item *item)
{
    if (!item->queued)
        return;
    assert(broadcast->count > 0);
    LIST_REMOVE(item, in_list);
    item->queued = false;
    broadcast->count--;
}

void broadcast_put(struct broadcast *broadcast, struct broadcast_item *item)
{
    broadcast_remove(broadcast, item);
    list_insert(broadcast, item, 0);
}

static struct broadcast_item *next_item(const struct broadcast *broadcast)
{
    if (broadcast->urgent != NULL && broadcast->urgent->queued)
        return broadcast->urgent;
    for (unsigned sent = 0; sent < BROADCAST_SENT_MAX; sent++) {
        if (!LIST_EMPTY(&broadcast->by_sent[sent]))
            return LIST_FIRST(&broadcast->by_sent[sent]);
    }
    return NULL;
}

void broadcast_fill(struct broadcast *broadcast, unsigned limit,
                    bool (*add)(void *context, struct broadcast_item *item), void *context)
{
    LIST_HEAD(, broadcast_item) taken = {0}; /* kept aside, so that none is added twice */
    struct broadcast_item *item;

    assert(limit <= BROADCAST_SENT_MAX);

    while ((item = next_item(broadcast)) != NULL && add(context, item)) {
        broadcast_remove(broadcast, item);
        LIST_INSERT_HEAD(&taken, item, in_list);
    }
    while ((item = LIST_FIRST(&taken)) != NULL) {
        LIST_REMOVE(item, in_list);
        if (item->sent + 1 < limit)
            list_insert(broadcast, item, item->sent + 1);
    }
}
