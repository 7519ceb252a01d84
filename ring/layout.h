/* SPDX-License-Identifier: Apache-2.0
 *
 * The consistent-hashing ring, which decides on which nodes a key is stored. Consistent hashing
 * lets a cluster grow or shrink while only a small share of the keys moves.
 *
 * A key hashes to a 64-bit position on the ring. The ring is cut into equal partitions, and a
 * *layout* has a preference list for each of them: first the owners, which store its replicas, and
 * then the fallbacks, which stand in for owners that are down. placement/placement.h chooses the
 * owners, and node/cluster/preference_list.c looks them up for a request.
 *
 * A layout never changes once it is built. It is a deterministic function of its members and of the
 * layout before it, so all nodes compute the same one, and a digest of its contents identifies it.
 * It does not depend on which nodes are alive, because nodes may disagree about that.
 *
 * Source: DeCandia and others, "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007),
 * sections 4.2 and 4.3. The equal partitions are the third strategy of its section 6.2. */
#pragma once

#include "proto/base/hash.h"

enum {
    LAYOUT_MEMBERS_MAX = 256,
    LAYOUT_OWNERS_MAX = 7, /* The most replicas that one region can have. */
    /* The number of partitions is a power of two within these bounds. */
    LAYOUT_PARTITIONS_MIN = 16,
    LAYOUT_PARTITIONS_MAX = 16384,
    LAYOUT_WEIGHT_DEFAULT = 100,
    LAYOUT_WEIGHT_MAX = 1000,
    LAYOUT_PARENTS_MAX = 8,
    /* Changes whenever placement would choose other owners for the same members. */
    LAYOUT_PLACEMENT_VERSION = 1,
    NODE_NAME_SIZE_MAX = 63,
    ZONE_SIZE_MAX = 63,
    PREFLIST_MAX = 16, /* The most owners and fallbacks in one preference list. */
    REGIONS_MAX = 5,
    REGION_NAME_SIZE_MAX = 31,
    LAYOUT_ALL_OWNERS_MAX = REGIONS_MAX * LAYOUT_OWNERS_MAX,
    /* The size of a text that lists the names of all regions. */
    REGION_LIST_SIZE = REGIONS_MAX * (REGION_NAME_SIZE_MAX + 2),
};

#define REGION_DEFAULT "default"

/* Settings, member records and changes leave the name of the default region empty. */
static inline const char *region_name(const char *name)
{
    return name && name[0] ? name : REGION_DEFAULT;
}

enum layout_outcome { LAYOUT_E_MALFORMED = 1, LAYOUT_E_MEMBERS };

struct layout_member {
    uint64_t id; /* The node's identity, which is never 0. */
    /* The number that placement hashes for this member, or 0 to use the id. A replacement inherits
     * it, and so gets the same partitions. */
    uint64_t placement_id;
    uint64_t rev; /* The epoch in which the node became a member. */
    /* The id of the store with which the node founded the cluster; 0 after the first layout. A node
     * with a different store may lack data, and must catch up before it counts for a quorum. */
    uint64_t store_id;
    /* Its share of the partitions, relative to the other members. With 0 it owns none. */
    uint32_t weight;
    /* The member was removed. While it still has weight, it counts as an owner that is down. */
    bool removed;
    uint8_t region; /* An index into the layout's regions. A member never changes its region. */
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1]; /* The empty name is a zone like any other. */
};

struct layout_parameters {
    /* The replicas of each key, N in the Dynamo paper. A region's `copies` overrides it. */
    unsigned n_max;
    unsigned partitions; /* Q in the Dynamo paper. */
    uint8_t ring_seed[HASH_KEY_SIZE];
    uint8_t tree_key[HASH_KEY_SIZE];
};

/* A site with its own copies of every partition. It stays in the layouts while it has members. */
struct layout_region {
    char name[REGION_NAME_SIZE_MAX + 1];
    /* The number of replicas that the region should have, from 1 to LAYOUT_OWNERS_MAX. */
    unsigned copies;
    /* The region's columns in each row of the layout's `owners`. There are fewer than `copies` if
     * the region has too few members with weight. */
    unsigned owner_first, owner_count;
    unsigned order_first, order_count; /* The region's columns in each row of `order`. */
};

/* The regions of a new layout. The caller fills in only their names and copies. */
struct region_list {
    unsigned count;
    struct layout_region at[REGIONS_MAX];
};

/* A row of `owners` or `order` has the entries of all regions, one region after another. */
struct layout {
    unsigned references;
    uint64_t version; /* 1 for a cluster's first layout, and higher for each later one. */
    uint64_t digest;  /* A hash of the contents, which identifies the layout. It is never 0. */
    struct layout_parameters parameters;
    unsigned parent_count; /* Unused, but part of the stored format. New layouts have none. */
    uint64_t parents[LAYOUT_PARENTS_MAX];
    unsigned region_count;
    struct layout_region regions[REGIONS_MAX];
    unsigned member_count;
    struct layout_member *members; /* Sorted by id. */
    unsigned owner_count;          /* The owners of one partition, in all regions together. */
    uint16_t *owners;     /* For each partition, a row of `owner_count` indexes into `members`. */
    unsigned order_count; /* The length of a row of `order`. */
    uint16_t *order;      /* For each partition, a row with the preference lists of all regions. */
    /* Some partition has two owners in the same zone, so losing that zone would cost two replicas.
     * The status warns of this. */
    bool zones_shared;
};

/* A partition's preference list in one region: first the owners, and then the fallbacks in the
 * order in which they are asked. */
struct preflist {
    unsigned owner_count;
    unsigned count;                /* The owners and the fallbacks together. */
    uint16_t member[PREFLIST_MAX]; /* Indexes into layout->members. */
};

/* Builds a layout for these members, which may be in any order. It fails with LAYOUT_E_MEMBERS
 * unless their ids are unique and at least one of them can own partitions. */
MUST_CHECK int layout_new(const struct layout_parameters *parameters, uint64_t version,
                          const struct layout_member *members, unsigned member_count,
                          struct layout **ret_layout);
/* As layout_new, but with these regions instead of the default one. Each must have a member. */
MUST_CHECK int layout_new_in(const struct region_list *regions,
                             const struct layout_parameters *parameters, uint64_t version,
                             const struct layout_member *members, unsigned member_count,
                             struct layout **ret_layout);
/* Layouts are reference-counted within one thread. */
struct layout *layout_ref(struct layout *layout);
void layout_free(struct layout *layout);
void layout_freep(struct layout **layout); /* For use with CLEANUP. */

/* Encodes a layout. A first layout can be recomputed from its members, so only later ones include
 * their owners. Decoding recomputes the rest, and fails with LAYOUT_E_MALFORMED if the digest then
 * differs. */
void layout_encode(const struct layout *layout, struct buffer *buffer);
MUST_CHECK int layout_decode(struct bytes bytes, struct layout **ret_layout);

/* Layouts of the same cluster that the caller already has; entries may be NULL. Choosing owners is
 * costly, so they are copied from one that has the same placement ids, weights and zones. */
struct layouts_known {
    struct layout *at[2];
};

/* Builds the layout that follows `known.at[0]`. It keeps as many owners as possible, so that little
 * data moves. The members must be valid as for layout_new. */
struct layout *layout_derive(struct layouts_known known, uint64_t version,
                             const struct region_list *regions, const struct layout_member *members,
                             unsigned member_count);
/* Builds a copy of the layout with other owners. `owners` has a row of member indexes for each
 * partition. */
struct layout *layout_with_owners(const struct layout *layout, struct bytes owners);
/* As layout_decode, but if the bytes describe a known layout, the result is a reference to that
 * one. */
MUST_CHECK int layout_decode_known(struct bytes bytes, struct layouts_known known,
                                   struct layout **ret_layout);

bool layout_owns(const struct layout *layout, unsigned partition, unsigned member);

/* Returns the partition of a ring position, which is the position's top bits. */
unsigned layout_partition(const struct layout *layout, uint64_t position);
void layout_preflist(const struct layout *layout, unsigned region, unsigned partition,
                     struct preflist *ret_list);

/* Returns a partition's owners in one region, as indexes into `members`. The region's `owner_count`
 * says how many there are. */
static inline const uint16_t *layout_region_owners(const struct layout *layout, unsigned region,
                                                   unsigned partition)
{
    return layout->owners + (size_t)partition * layout->owner_count +
           layout->regions[region].owner_first;
}

/* Returns false if the layout has only the default region with n_max copies. Releases that know
 * nothing of regions can read such a layout. */
bool layout_uses_regions(const struct layout *layout);
/* Returns the region's index, or -1. */
int layout_find_region(const struct layout *layout, const char *name);
/* Appends the name to a comma-separated list. */
void region_append_name(char text[static REGION_LIST_SIZE], const char *name);
void layout_list_regions(const struct layout *layout, char ret_text[static REGION_LIST_SIZE]);

/* Gives each member a number for its zone: the index of the first member in the same region and
 * zone. */
void layout_number_zones(const struct layout *layout,
                         unsigned ret_zones[static LAYOUT_MEMBERS_MAX]);

/* These return the member's index, or -1. */
int layout_find(const struct layout *layout, uint64_t id);
int layout_find_name(const struct layout *layout, const char *name);
