/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings and drops, in runs with --listings. Each is one request of its client, however many
 * pages it has. Every page goes to a node of its own choice, and a page that fails is repeated with
 * the same cursor. When the last page has arrived, checkers/scans.c judges the whole:
 *
 *   - A listing shows no key twice. For each write that had ended before it began, and whose quorum
 *     overlaps its own, it shows the value and none that the write has replaced.
 *   - A drop counts as a delete of each key that it names, acknowledged by a majority. That delete
 *     has replaced the values which a listing would have had to show, so later reads and the disks
 *     at the end must not have them. With regions, the drop only counts as a delete that may have
 *     happened.
 *
 * The usual checkers notice a drop that removes any other key, or a value that was put after it. */
#pragma once

#include "tests/sim/checkers/scans.h"

struct workload;
struct workload_client;
struct workload_order;

/* The listing or drop that a client has under way. */
struct sim_listing {
    bool open;
    unsigned pages, failures;
    unsigned sites;         /* that have answered its pages, by bit */
    struct shoal_page page; /* the last one, for its cursor */
    struct seen_key seen[LEDGER_KEYS];
    unsigned delete_count, deletes[LEDGER_KEYS]; /* of a drop: its operations in the ledger */
};

/* Turns a get into a listing or a drop. */
void listings_draw(struct prng *prng, struct workload_order *order);
/* The client's request and its operation are filled in, and nothing was sent yet. */
void listings_begin(struct workload *workload, struct workload_client *client);
void listings_sent(struct workload *workload, struct workload_client *client, unsigned node);
/* True: that was the last page. Otherwise the client's request has the next cursor. */
bool listings_take_page(struct workload *workload, struct workload_client *client,
                        const struct shoal_reply *reply);
void listings_end(struct workload *workload, struct workload_client *client, bool complete);
