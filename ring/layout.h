/* SPDX-License-Identifier: Apache-2.0
 *
 * A layout: who owns which partition. An explicit, immutable object that is a deterministic
 * function of its member table and of the layout before it, and is named by a digest of everything
 * in it; never a function of liveness. Built once per change, read by every request. */
#pragma once

#include "proto/base/hash.h"

enum {
    LAYOUT_MEMBERS_MAX = 256,
    LAYOUT_OWNERS_MAX = 7,      /* in one region; N-max may not be configured higher */
    LAYOUT_PARTITIONS_MIN = 16, /* Q is a power of two within these bounds */
    LAYOUT_PARTITIONS_MAX = 16384,
    LAYOUT_WEIGHT_MAX = 1000,
    LAYOUT_PARENTS_MAX = 8,
    LAYOUT_PLACEMENT_VERSION = 1, /* of the placement function */
    NODE_NAME_SIZE_MAX = 63,
    ZONE_SIZE_MAX = 63,
    PREFLIST_MAX = 16, /* owners and fallbacks kept per partition and region */
    REGIONS_MAX = 5,
    REGION_NAME_SIZE_MAX = 31,
    LAYOUT_ALL_OWNERS_MAX = REGIONS_MAX * LAYOUT_OWNERS_MAX,
    REGION_LIST_SIZE = REGIONS_MAX * (REGION_NAME_SIZE_MAX + 2), /* all names, with commas */
};

#define REGION_DEFAULT "default"

/* Settings, member records and changes leave the name of the default region empty. */
static inline const char *region_name(const char *name)
{
    return name && name[0] ? name : REGION_DEFAULT;
}

enum layout_outcome { LAYOUT_E_MALFORMED = 1, LAYOUT_E_MEMBERS };

struct layout_member {
    uint64_t id;       /* never 0 */
    uint64_t place;    /* what placement counts with; a replacement inherits it. 0: the id */
    uint64_t rev;      /* the epoch in which it became a member */
    uint64_t store_id; /* recorded by a first layout: only these stores start caught up; else 0 */
    uint32_t weight;   /* 0: owns nothing */
    bool removed;      /* given up; while it has weight, it is an owner that is down */
    uint8_t region;    /* index into the layout's regions; a member never changes its region */
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1]; /* "" is a zone like any other */
};

struct layout_parameters {
    unsigned n_max;      /* 1 to LAYOUT_OWNERS_MAX */
    unsigned partitions; /* Q */
    uint8_t ring_seed[HASH_KEY_SIZE];
    uint8_t tree_key[HASH_KEY_SIZE];
};

/* A site with its own copies of every partition. It stays in the layouts while it has members. */
struct layout_region {
    char name[REGION_NAME_SIZE_MAX + 1];
    unsigned copies; /* wanted: 1 to LAYOUT_OWNERS_MAX */
    unsigned owner_first,
        owner_count; /* its columns in `owners`: min(copies, members with weight) */
    unsigned order_first, order_count; /* the same in `order` */
};

/* The regions of a new layout. Only their names and copies count. */
struct region_list {
    unsigned count;
    struct layout_region at[REGIONS_MAX];
};

/* A row of `owners` or `order` has the entries of all regions, one region after another. */
struct layout {
    unsigned references;
    uint64_t version; /* 1 for a first layout; later ones count up */
    uint64_t digest;  /* names the layout; 0 never occurs */
    struct layout_parameters parameters;
    unsigned parent_count; /* part of the format; new layouts have no parents */
    uint64_t parents[LAYOUT_PARENTS_MAX];
    unsigned region_count;
    struct layout_region regions[REGIONS_MAX];
    unsigned member_count;
    struct layout_member *members; /* sorted by id */
    unsigned owner_count;          /* owners per partition, in all regions */
    uint16_t *owners;              /* [partitions][owner_count]: indexes into members */
    unsigned order_count;          /* entries per row of `order` */
    uint16_t *order;   /* [partitions][order_count]: a region's owners, then fallbacks */
    bool zones_shared; /* some partition has two owners in one zone of a region: alarm */
};

/* A partition's list in one region: owners first, then fallbacks in the order they are asked. */
struct preflist {
    unsigned owner_count;
    unsigned count;                /* owners and fallbacks */
    uint16_t member[PREFLIST_MAX]; /* indexes into layout->members */
};

/* Builds a layout from its member table (any order, ids unique, at least one that may own;
 * otherwise LAYOUT_E_MEMBERS). The caller frees the result with layout_free. */
MUST_CHECK int layout_new(const struct layout_parameters *parameters, uint64_t version,
                          const struct layout_member *members, unsigned member_count,
                          struct layout **ret_layout);
/* The same with other regions than the default one with n_max copies. Each must have a member. */
MUST_CHECK int layout_new_in(const struct region_list *regions,
                             const struct layout_parameters *parameters, uint64_t version,
                             const struct layout_member *members, unsigned member_count,
                             struct layout **ret_layout);
/* One more reference, for the same thread. layout_free gives one up. */
struct layout *layout_ref(struct layout *layout);
void layout_free(struct layout *layout);
void layout_freep(struct layout **layout); /* for CLEANUP */

/* A first layout is encoded without its tables, a later one with its owners. Decoding builds the
 * rest again and checks it against the digest that travels with them (LAYOUT_E_MALFORMED). */
void layout_encode(const struct layout *layout, struct buffer *buffer);
MUST_CHECK int layout_decode(struct bytes bytes, struct layout **ret_layout);

/* Layouts of the same cluster. Placement is not computed again if one of them has the same places,
 * weights and zones. Entries may be NULL. */
struct layouts_known {
    struct layout *at[2];
};

/* The layout after `known.at[0]`, with as many of its owners as possible. The members must be
 * valid. */
struct layout *layout_derive(struct layouts_known known, uint64_t version,
                             const struct region_list *regions, const struct layout_member *members,
                             unsigned member_count);
/* The same layout with other owners: a row of member indexes for each partition. */
struct layout *layout_with_owners(const struct layout *layout, struct bytes owners);
/* As layout_decode. If the bytes name a known layout, the result is a reference to it. */
MUST_CHECK int layout_decode_known(struct bytes bytes, struct layouts_known known,
                                   struct layout **ret_layout);

bool layout_owns(const struct layout *layout, unsigned partition, unsigned member);

/* The partition of a ring position (hash.h): its top bits. */
unsigned layout_partition(const struct layout *layout, uint64_t position);
void layout_preflist(const struct layout *layout, unsigned region, unsigned partition,
                     struct preflist *ret_list);

/* The owners in one region: `owner_count` of that region, as indexes into members. */
static inline const uint16_t *layout_region_owners(const struct layout *layout, unsigned region,
                                                   unsigned partition)
{
    return layout->owners + (size_t)partition * layout->owner_count +
           layout->regions[region].owner_first;
}

/* False: it has only the default region with n_max copies, so versions without regions read it. */
bool layout_uses_regions(const struct layout *layout);
int layout_find_region(const struct layout *layout, const char *name); /* the index, or -1 */
void region_append_name(char text[static REGION_LIST_SIZE], const char *name); /* after a comma */
void layout_list_regions(const struct layout *layout, char ret_text[static REGION_LIST_SIZE]);

/* For each member, the index of the first member in the same region and zone. */
void layout_number_zones(const struct layout *layout,
                         unsigned ret_zones[static LAYOUT_MEMBERS_MAX]);

/* The index of a member, or -1. */
int layout_find(const struct layout *layout, uint64_t id);
int layout_find_name(const struct layout *layout, const char *name);
