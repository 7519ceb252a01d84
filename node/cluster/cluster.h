/* SPDX-License-Identifier: Apache-2.0
 *
 * What a loop knows of its cluster: the members, and the epoch that says who owns which key. It is
 * a copy of what the control has decided. Only node/receive_control.c and node/epochs.c change it;
 * all other modules read it. */
#pragma once

#include "node/base/loop_message.h"
#include "node/cluster/member_record.h"
#include "node/env/env.h"
#include "ring/epoch.h"

/* A node that is known from gossip. */
struct cluster_member {
    uint64_t id;
    struct address address;
    unsigned state; /* enum gossip_state */
    uint64_t incarnation;
    bool has_meta;
    struct member_meta meta;
    uint64_t asked_to_join_ms; /* when it last began to ask for that; 0: never */
};

struct cluster {
    const struct env *env;
    struct cluster_member *members; /* sorted by id */
    unsigned member_count;
    /* Work that carries records holds a reference to the epoch in which it began. This node
     * announces the next epoch only when the last reference is gone and the store is synced. */
    struct epoch *epoch, *previous; /* each is NULL until this run has had one */
    struct layout *layout;          /* the layout of `epoch` that reads use */
    bool all_announced;             /* every member has announced `epoch` */
    uint64_t declaring;             /* as in struct epoch_progress */
    struct buffer ignored;          /* ids of the members that this node wants removed */
    int self_member;                /* this node's index in the layout, or -1 */
    unsigned region;                /* this node's region; 0 while it is no member */
    unsigned home_region;           /* the result of cluster_home_region for `epoch` */
    bool region_serves;             /* see cluster_region_serves */
    struct buffer expect;           /* the sorted names in the setting `expect`, one per line */
    char forming[256];              /* why the cluster has not formed yet */
    /* This node sends nothing any more, because another process has its identity, it was removed,
     * or its data is outdated. */
    bool is_out;
    bool has_duplicate; /* another process had this identity first */
    struct {
        uint64_t at_ms; /* 0: nothing was refused */
        struct address address;
        char why[256];
    } refused;                          /* the last link or datagram that was refused */
    const char *lacking[FEATURE_COUNT]; /* see cluster_lacks_feature */
};

/* The nodes that store a key in one epoch and region: first the owners that reads ask, then the
 * fallbacks. While the members change, an epoch has two layouts, and the other layout's owners come
 * before the fallbacks. The list always has at least one owner. */
struct key_preflist {
    struct epoch *epoch; /* borrowed */
    uint64_t position;
    unsigned partition;
    unsigned region;
    int self;         /* This node's index in the list, or -1. */
    unsigned writers; /* How many owners the two layouts have together. A write goes to all. */
    /* Bit i is set if entry i of the list is an owner in the other layout. It is 0 if the partition
     * does not move. */
    uint32_t other_owners;
    struct preflist list;
};

/* Returns the region that gets this node's hints and records: its own, or, if that has no owners in
 * either layout, the first region with owners in both. */
unsigned cluster_home_region(const struct cluster *cluster, const struct epoch *epoch);

/* False while this node's region is being added, until all members read from it, and again once its
 * removal has begun. */
static inline bool cluster_region_serves(const struct cluster *cluster)
{
    return cluster->region_serves;
}

#define REGION_NOT_SERVING_TEXT                                                                    \
    "this node's region is being added or removed, or has no weight; use another region"

/* Finds the owners and fallbacks of a key in the home region. Nothing else computes them. */
void cluster_preflist(const struct cluster *cluster, struct epoch *epoch, struct bytes bucket,
                      struct bytes key, struct key_preflist *ret_preflist);

/* Like cluster_preflist, for the register with that bucket and key. */
void cluster_register_preflist(const struct cluster *cluster, struct epoch *epoch,
                               struct bytes bucket, struct bytes key,
                               struct key_preflist *ret_preflist);

/* Whether all keys with this prefix belong to one group, and therefore lie in one partition. If so,
 * it sets `*ret_partition`. The keys' positions then agree with the prefix's epoch_position in the
 * bits of group_shared_bits. */
bool cluster_prefix_partition(const struct cluster *cluster, struct bytes bucket,
                              struct bytes prefix, unsigned *ret_partition);

/* Refills `preflist` with the key's nodes in another region. That region must have owners in at
 * least one of the epoch's layouts. */
void cluster_preflist_in(const struct cluster *cluster, struct key_preflist *preflist,
                         unsigned region);

/* The owners that get this node's hints and handed-over records: the new owners in its home region,
 * or the old ones if that region is being removed. */
void cluster_home_owners(const struct cluster *cluster, const struct epoch *epoch,
                         unsigned partition, struct preflist *ret_list);

/* Appends the region's members of weight 0, as far as the list has room. They own nothing, but may
 * still hold records from earlier. */
void preflist_add_former_owners(const struct cluster *cluster, struct key_preflist *preflist);

static inline bool preflist_is_own(const struct key_preflist *preflist)
{
    return preflist->self >= 0 && preflist->self < (int)preflist->writers;
}

static inline const struct layout_member *preflist_member(const struct key_preflist *preflist,
                                                          unsigned index)
{
    assert(index < preflist->list.count);
    return &preflist->epoch->from->members[preflist->list.member[index]];
}

/* Whether the node is an owner in either layout, and was not removed. */
bool preflist_has_owner(const struct key_preflist *preflist, uint64_t id);

/* Writes the cluster's id and the epoch into a request to a peer. */
static inline void cluster_stamp(const struct epoch *epoch, struct message *request)
{
    request->cluster_id = epoch->cluster;
    request->epoch =
        epoch->number == 1 ? 0 : epoch->number << 1 | (epoch->changed == epoch->number);
}

static inline uint64_t cluster_stamp_number(uint64_t stamp)
{
    return stamp ? stamp >> 1 : 1;
}

/* Returns the epoch in which to serve a peer's request, or NULL if the request is stale. */
struct epoch *cluster_epoch_for(const struct cluster *cluster, const struct message *request);

/* Whether every member has finished the work that it began before the members or the epoch's stage
 * last changed. */
static inline bool cluster_settled(const struct cluster *cluster)
{
    return cluster->all_announced || cluster->epoch->number == 1 ||
           cluster->epoch->changed < cluster->epoch->number;
}

/* Returns NULL if requests may use the feature, or else the name of a member that is not known to
 * have it. Once the feature is on, only a downgraded member can block it. */
static inline const char *cluster_lacks_feature(const struct cluster *cluster, enum feature feature)
{
    return cluster->lacking[feature];
}

/* Whether messages from that node count. They do not if it is no member, or if this node wants it
 * removed. */
bool cluster_listens_to(const struct cluster *cluster, uint64_t id);

/* Returns what gossip has reported of that node, or NULL if it has not reported it. */
const struct cluster_member *cluster_find(const struct cluster *cluster, uint64_t id);
/* Whether the node is missing from the layout. */
bool cluster_is_stray(const struct cluster *cluster, uint64_t id);
/* Whether the node has just asked to be added, so that the members may not have acted yet. */
bool cluster_is_joining(const struct cluster *cluster, const struct cluster_member *member);

void cluster_init(struct cluster *cluster, const struct env *env);
const struct cluster_member *cluster_update(struct cluster *cluster, const struct note *note,
                                            struct bytes payload);
void cluster_forget(struct cluster *cluster, uint64_t id);
/* Takes over the caller's reference to the epoch. */
void cluster_enter(struct cluster *cluster, struct epoch *epoch);
void cluster_leave(struct cluster *cluster, bool has_duplicate); /* sets `is_out` */
void cluster_ignore(struct cluster *cluster, struct bytes ids);
void cluster_note_announced(struct cluster *cluster, uint64_t number);
void cluster_note_forming(struct cluster *cluster, struct bytes text);
void cluster_note_refusal(struct cluster *cluster, const struct note *note, struct bytes why);
void cluster_fini(struct cluster *cluster);
