/* SPDX-License-Identifier: Apache-2.0
 *
 * What the counts of an answer promise in a cluster of regions. A *site* is the simulator's number
 * for a region. Unlike the region's index in a layout, it stays the same for the whole run.
 * Sets of machines are given by bit. */
#pragma once

#include "proto/msgpack/tree.h"
#include "proto/wire/rpc.h"

enum { SITES_MAX = 5, SITE_COPIES_MAX = 7 };

struct sites {
    unsigned count; /* 0: the run has no regions */
    const char *names[SITES_MAX];
    unsigned machines[SITES_MAX];
    struct {
        uint64_t epoch, until_us; /* the last that had it; until requests could count it */
    } used[SITES_MAX][SITE_COPIES_MAX + 1]; /* for each number of copies, from 0 on */
    /* The sites that still have copies in the newest layout, although all their members were given
     * up, by bit. `each_quorum` does without them. */
    unsigned given_up;
};

/* How far a request has got. */
struct reach {
    int32_t n, quorum, owners, durable; /* its options */
    unsigned site;                      /* that answered */
    struct reach_counts {
        uint8_t owners, fallbacks, durable;
        uint8_t fewest, most; /* copies that the site had while the request was open, if any */
        bool lasts;           /* it had some all the time */
        bool given_up;
    } at[SITES_MAX];
};

struct reach_needs {
    unsigned all, owners, durable;
};

unsigned sites_find(const struct sites *sites, unsigned machine);
/* A layout of this epoch has so many copies at each site. */
void sites_note_layout(struct sites *sites, uint64_t epoch, const unsigned *copies);
void sites_note_epoch(struct sites *sites, uint64_t epoch, uint64_t now_us); /* it has begun */
/* The fewest copies that the site has had from this time on. */
unsigned sites_fewest(const struct sites *sites, unsigned site, uint64_t since_us);
/* Whether these machines are a majority of the owners in a majority of the sites, in any layout. */
bool sites_were_majority(const struct sites *sites, unsigned machines);
/* The same among these owners. */
bool sites_have_majority(const struct sites *sites, unsigned owners, unsigned machines);

struct reach reach_asked(const struct rpc_options *options, bool reads);
/* `result` is the answer of `machine`, or NULL if only the local counts are known. */
void reach_answered(struct reach *reach, const struct sites *sites, unsigned machine,
                    uint64_t since_us, struct reach_counts local, const msgpack_object *result);
struct reach_needs reach_needs(const struct reach *reach, unsigned site);
bool reach_is_enough(const struct reach *reach, const struct sites *sites); /* for a wide quorum */

/* Whether the site must still have the write, after these owners have lost their stores. */
bool reach_is_due_at(const struct reach *write, const struct sites *sites, unsigned site,
                     unsigned wiped);
/* Whether the read must know the write, which had ended before. */
bool reach_overlaps(const struct reach *write, const struct reach *read, const struct sites *sites,
                    unsigned wiped);
/* Whether a write that began at this time must outlive the loss of these copies. */
bool reach_outlives(const struct reach *write, const struct sites *sites, uint64_t begin_us,
                    unsigned lost, bool durable);
