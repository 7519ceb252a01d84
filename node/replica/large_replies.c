/* SPDX-License-Identifier: Apache-2.0
 *
 * Paces peers' reads of large records: the next one is read only when the link has room. A hundred
 * replies of 8 MiB would overflow the link and delay all other messages on it. */
#include "node/replica/private.h"
#include "proto/base/memory.h"

enum { UNSENT_MAX = 4 << 20 }; /* no large record is read for a link that has this much unsent */

static bool has_room(const struct replica *replica, const struct reply_link *link)
{
    return link->unsent < MIN(UNSENT_MAX, replica->env->limits.peer);
}

struct reply_link *reply_link_of(struct replica *replica, uint64_t id)
{
    struct reply_link *link = map_get(&replica->reply_links, id);

    if (link || id & LOCAL_LINK || !map_get(&replica->peers->links, id))
        return link;
    link = mem_alloc(sizeof(*link));
    map_set(&replica->reply_links, id, link);
    return link;
}

bool replica_waits_for_link(struct replica *replica, struct replica_op *op)
{
    struct reply_link *link = op->link ? map_get(&replica->reply_links, op->link) : NULL;

    assert(op->large == 0);
    if (!link || has_room(replica, link) ||
        store_size(replica->store, &op->key) <= STORE_LARGE_SIZE)
        return false;
    replica_list_add(&link->waiting, op);
    return true;
}

void replica_count_unsent(struct replica *replica, struct replica_op *op, uint64_t size)
{
    struct reply_link *link = size > STORE_LARGE_SIZE ? reply_link_of(replica, op->link) : NULL;

    if (!link)
        return;
    assert(!op->exclusive);
    op->large = size;
    link->unsent += size;
    replica->unsent += size;
}

void replica_link_sent(struct replica *replica, const struct event *event)
{
    struct reply_link *link = map_get(&replica->reply_links, event->from);

    if (!link)
        return;
    assert(link->unsent >= event->write && replica->unsent >= event->write);
    link->unsent -= event->write;
    replica->unsent -= event->write;
    if (has_room(replica, link)) /* the waiting reads start again, in their order */
        replica_list_move(&replica->starting, &link->waiting);
}

void replica_link_gone(struct replica *replica, uint64_t id)
{
    struct reply_link *link = map_remove(&replica->reply_links, id);

    if (!link)
        return;
    for (struct replica_op *op = link->waiting.first; op; op = op->behind)
        op->deadline_ms = 1; /* the peer is gone: time out at once */
    replica_list_move(&replica->starting, &link->waiting);
    assert(replica->unsent >= link->unsent);
    replica->unsent -= link->unsent;
    mem_free(link);
}
