/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which store each member had when this node was last in touch with it. A node that was
 * removed while away checks this list on its return. If a member has another store now, the node's
 * old store may hold the last copies of some keys, and must not be deleted.
 *
 * The list has three u64 for each member: its id, the epoch in which it became a member, and the id
 * of its store. For a founder that is not on the list, the layout names the store. */
#pragma once

#include "proto/base/bytes.h"

struct cluster;

enum member_stores_verdict {
    MEMBER_STORES_INTACT,
    MEMBER_STORES_UNHEARD, /* Gossip has not reported some member yet. */
    MEMBER_STORES_LOST,    /* Data was lost, or nothing shows that it was not. */
};

/* Whether the member now has a different store from the listed one, and has caught up on it. */
bool member_stores_is_stale(struct bytes list, const struct cluster *cluster, uint64_t id);
void member_stores_update(struct buffer *list, const struct cluster *cluster);

/* Checks whether the members still have the stores in `list`. Both `list` and the encoded `layout`
 * come from the file `state` of this node's old store. */
enum member_stores_verdict member_stores_compare(struct bytes list, struct bytes layout,
                                                 const struct cluster *cluster);
