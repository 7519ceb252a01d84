/* SPDX-License-Identifier: Apache-2.0
 *
 * The methods `list`, `drop` and `scan` (node/DESIGN.md, "Listing"). This module owns the pages,
 * gathers and reads that are under way. Only the files at the top of node/ call it.
 *
 *     page.c     in the client's loop: asks for slice after slice, and lists or deletes their keys
 *     gather.c   in this node's loop for the partition: asks the owners, and merges their slices
 *     probe.c    beside page.c: finds the partitions that need no slice
 *     list_read.c     in an owner's loop: reads one slice from the store
 *
 * The method `scan` has the same steps, but goes by keys and covers all partitions at once:
 *
 *     scan_page.c     asks each of this node's loops for its next keys, and merges them
 *     scan_gather.c   asks enough owners for all partitions of one loop, and merges their parts
 *     scan_read.c     reads one part from the bucket's sorted index and the store
 *
 * The steps always talk by messages, also within one loop. Nothing is kept between two pages. */
#pragma once

#include "node/base/timers.h"
#include "node/clients/clients.h"
#include "node/replica/replica.h"

struct listing {
    struct env *env;
    const struct cluster *cluster;
    struct peers *peers;
    struct replica *replica;
    struct clients *clients;

    struct timers pages, gathers, scan_gathers; /* each one has a timer as long as it exists */
    unsigned scan_pages;                        /* of `pages` */
    TAILQ_HEAD(, scan_read) scan_reads;         /* oldest first */
    struct list_read *list_reads;               /* chained by `next` */
    struct object object;                       /* memory that each step uses anew */
};

void listing_init(struct listing *listing, struct replica *replica, struct clients *clients);
void listing_fini(struct listing *listing);

void listing_begin(struct listing *listing, struct client *client,
                   const struct rpc_request *request, uint64_t waited_ms);
void listing_question(struct listing *listing, uint64_t link, const struct message *message);
/* The end of a call that this module has made. `reply` NULL: none will come. */
void listing_reply(struct listing *listing, const struct call_for *call,
                   const struct message *reply);
uint64_t listing_wake_ms(const struct listing *listing);
void listing_wake(struct listing *listing);
