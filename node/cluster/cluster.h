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
};

struct cluster {
    const struct env *env;
    struct cluster_member *members; /* sorted by id */
    unsigned member_count;
    /* Work that carries records holds a reference to the epoch in which it began. The next epoch
     * is announced only when the last reference is gone and the store is synced. */
    struct epoch *epoch, *previous; /* each is NULL until this run has had one */
    struct layout *layout;          /* the layout of `epoch` that reads use */
    bool all_announced;             /* every member has announced `epoch` */
    struct buffer ignored;          /* ids of the members that this node wants removed */
    int self_member;                /* this node's index in the layout, or -1 */
    unsigned region;                /* this node's region; 0 while it is no member */
    unsigned home_region;           /* cluster_home_region of `epoch` */
    bool region_serves;             /* see cluster_region_serves */
    struct buffer expect;           /* sorted names of `expect`, each ended by a newline */
    char forming[256];              /* what formation waits for or objects to */
    /* This node has a duplicate, was removed, or has outdated data, so it sends nothing. */
    bool is_out;
    bool has_duplicate; /* another process had this identity first */
    struct {
        uint64_t at_ms; /* 0: nothing was refused */
        struct address address;
        char why[256];
    } refused;                          /* the last link or datagram that was refused */
    const char *lacking[FEATURE_COUNT]; /* see cluster_lacks_feature */
};

/* Where a key belongs in one epoch and region. The list has the owners that reads ask, then those
 * that only the epoch's other layout has, then the fallbacks. If the region has owners in only one
 * layout, the list is that layout's. So a list always has owners. */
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

/* This node's region. If that has no owners in either layout, the first region that has owners in
 * both, so that the hints and records of a leaving node go there. */
unsigned cluster_home_region(const struct cluster *cluster, const struct epoch *epoch);

/* False while this node's region is being added, until all members read from it, and again once its
 * removal has begun. */
static inline bool cluster_region_serves(const struct cluster *cluster)
{
    return cluster->region_serves;
}

#define REGION_NOT_SERVING_TEXT                                                                    \
    "this node's region is being added or removed, or has no weight; use another region"

/* The only way to find the owners of a key. They are those of the home region. */
void cluster_preflist(const struct cluster *cluster, struct epoch *epoch, struct bytes bucket,
                      struct bytes key, struct key_preflist *ret_preflist);

/* The same for the register of that bucket and key. */
void cluster_register_preflist(const struct cluster *cluster, struct epoch *epoch,
                               struct bytes bucket, struct bytes key,
                               struct key_preflist *ret_preflist);

/* Whether all keys with this prefix belong to one group, and therefore lie in one partition. Their
 * positions then agree with the prefix's own epoch_position in the group_shared_bits. */
bool cluster_prefix_partition(const struct cluster *cluster, struct bytes bucket,
                              struct bytes prefix, unsigned *ret_partition);

/* Turns a filled list into that of another region, which must have owners in some layout. */
void cluster_preflist_in(const struct cluster *cluster, struct key_preflist *preflist,
                         unsigned region);

/* The owners that get this node's hints and handed-over records: the new owners in its home region,
 * or the old ones if that region is being removed. */
void cluster_home_owners(const struct cluster *cluster, const struct epoch *epoch,
                         unsigned partition, struct preflist *ret_list);

/* Appends the region's members that own nothing, as far as there is room. They may still have
 * records. */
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

/* The epoch by whose owners a peer's request is served. NULL: refuse it as stale. */
struct epoch *cluster_epoch_for(const struct cluster *cluster, const struct message *request);

/* Whether every member has finished the work that it began before the last change of the stage or
 * the members. */
static inline bool cluster_settled(const struct cluster *cluster)
{
    return cluster->all_announced || cluster->epoch->number == 1 ||
           cluster->epoch->changed < cluster->epoch->number;
}

/* Returns NULL if requests may use the feature, or else the name of a member that is not known to
 * have it. Once the cluster has the feature, only a downgraded member counts. */
static inline const char *cluster_lacks_feature(const struct cluster *cluster, enum feature feature)
{
    return cluster->lacking[feature];
}

/* False: the node is no member, or this node wants it removed. */
bool cluster_listens_to(const struct cluster *cluster, uint64_t id);

/* NULL: gossip has not reported that node. */
const struct cluster_member *cluster_find(const struct cluster *cluster, uint64_t id);
/* Whether the node is missing from the layout. */
bool cluster_is_stray(const struct cluster *cluster, uint64_t id);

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
