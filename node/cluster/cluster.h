/* SPDX-License-Identifier: Apache-2.0
 *
 * What a loop knows of its cluster: the members, and the layout that says who owns which key. It
 * is a copy of what the control has decided. Only node/receive_control.c changes it; all other
 * modules read it. */
#pragma once

#include "node/base/loop_message.h"
#include "node/cluster/member_record.h"
#include "node/env/env.h"

/* A node that gossip has shown. */
struct cluster_member {
    uint64_t id;
    struct address address;
    unsigned state; /* enum gossip_state */
    uint64_t incarnation;
    bool has_meta;
    struct member_meta meta;
};

struct cluster {
    const struct env *env;
    struct cluster_member *members; /* sorted by id */
    unsigned member_count;
    struct layout *layout; /* NULL: none yet */
    int self_member;       /* index in the layout, or -1 */
    struct buffer expect;  /* sorted names of `expect`, each ended by a newline */
    char forming[256];     /* what formation waits for or objects to */
    bool is_out;   /* it has a twin, was removed, or its data is outdated: it sends nothing */
    bool has_twin; /* another process had this identity first */
    struct {
        uint64_t at_ms; /* 0: never */
        struct address address;
        char why[256];
    } refused; /* the last link or datagram that did not fit */
};

/* Where a key belongs. */
struct place {
    const struct layout *layout;
    uint64_t position;
    unsigned partition;
    int self; /* this node's index in the list, or -1 */
    struct preflist list;
};

/* The only way to find the owners of a key. There must be a layout. */
void cluster_place(const struct cluster *cluster, struct bytes bucket, struct bytes key,
                   struct place *ret_place);

static inline bool place_is_own(const struct place *place)
{
    return place->self >= 0 && place->self < (int)place->list.owner_count;
}

static inline const struct layout_member *place_member(const struct place *place, unsigned index)
{
    assert(index < place->list.count);
    return &place->layout->members[place->list.member[index]];
}

/* NULL: gossip has not shown it. */
const struct cluster_member *cluster_find(const struct cluster *cluster, uint64_t id);
bool cluster_is_stray(const struct cluster *cluster, uint64_t id); /* the layout leaves it out */

void cluster_init(struct cluster *cluster, const struct env *env);
const struct cluster_member *cluster_update(struct cluster *cluster, const struct note *note,
                                            struct bytes payload);
void cluster_forget(struct cluster *cluster, uint64_t id);
void cluster_adopt(struct cluster *cluster, struct bytes encoded);
void cluster_note_refusal(struct cluster *cluster, const struct note *note, struct bytes why);
void cluster_fini(struct cluster *cluster);
