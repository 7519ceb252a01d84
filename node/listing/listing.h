/* SPDX-License-Identifier: Apache-2.0
 *
 * The methods `list`, `drop` and `scan` (node/DESIGN.md, "Listing"). This module owns the pages,
 * gathers and reads that are under way. Only the files at the top of node/ call it.
 *
 *                                             list and drop       scan
 *     the client's loop fills a page          page.c              scan_page.c
 *     it saves round trips                    empty_partitions.c, read_ahead.c
 *     a loop asks the owners, and merges      gather.h, merge.h   the same
 *     gets decide doubtful registers          settle.c, gets.h    the same
 *     an owner reads from its store           list_read.c         scan_read.c
 *     the payloads between them               slice.h             scan_query.h
 *
 * A listing goes through the ring, and asks for up to 65 partitions at once. A scan goes by keys,
 * and so always covers all partitions.
 *
 * A scan of a secondary index, which users call a query, has query_plan.c and query_page.c besides:
 * see query.h. The `query` in scan_query, slice_query and changes_query is something else: the
 * request that a loop sends to an owner.
 *
 * The method `buckets` estimates the sizes of the buckets: see survey.c.
 * The method `changes`, for backups, takes the same steps: see changes.h.
 * The method `follow` has steps of its own: see follow/follow.h.
 *
 * The steps always talk by messages, also within one loop. Nothing is kept between two pages,
 * except which owners could not settle a register just now. */
#pragma once

#include "node/base/timers.h"
#include "node/clients/clients.h"
#include "node/overload/queue.h"
#include "node/replica/replica.h"

/* A cache of who owns which of this loop's partitions (ownership.c). */
struct ownership {
    /* The digests of the layout for which `members` was computed, and of the epoch for which `held`
     * was. */
    uint64_t layout, epoch;
    struct buffer members, held;
};

enum { GET_NOTES = 256 };

/* How the last gets have fared for one register, or for those with one set of owners (gets.h). */
struct get_note {
    uint64_t subject;   /* a hash of the register's name, or of that set */
    uint64_t worked_us; /* when a get has last succeeded */
    uint64_t until_ms;  /* a get has failed, so pages make no further ones before this time */
    uint64_t walk;      /* `walks` at that failure */
    uint64_t time_ms;   /* the note does not apply to a page that has more time than this */
};

struct listing {
    struct env *env;
    const struct cluster *cluster;
    struct peers *peers;
    struct replica *replica;
    struct clients *clients;
    struct queue *queue; /* scans wait in it like requests for keys */

    /* Each page, gather and round of `follow` has a timer here as long as it exists, so these also
     * serve as their lists. */
    struct timers pages, gathers, rounds;
    unsigned begun_pages[2]; /* those that have a share: other pages, and scans */
    unsigned settling_gets;  /* the gets that pages have under way (settle.c) */
    unsigned quick_reads;    /* of scans, since the disk was last slow (scan_read.c) */
    uint64_t walks; /* counts the listings of registers whose first page came to this loop */
    struct get_note notes[GET_NOTES];
    TAILQ_HEAD(owner_reads, owner_read) list_reads, scan_reads; /* oldest first */
    uint64_t search_ms; /* when the searches for a prefix go on (list_read.c); UINT64_MAX: never */
    struct ownership ownership;
    /* The survey for the method `buckets` that is under way or recent enough to reuse, or NULL. */
    struct survey *survey;
    uint64_t survey_ms;
    /* For each cause of a follower's reset, the time before which no further one is logged. */
    uint64_t reset_log_ms[RESET_CAUSES];
    struct object object; /* scratch space for any step */
};

void listing_init(struct listing *listing, struct replica *replica, struct clients *clients,
                  struct queue *queue);
void listing_fini(struct listing *listing);

/* Checks that the client's token covers each bucket of a `changes` request. If not, it sends the
 * client an error and returns false. */
MUST_CHECK bool listing_allows_changes(struct listing *listing, struct client *client,
                                       const struct rpc_request *request);
/* Checks the consistency level that a `follow` request names. Unless it returns 0, `why` says why a
 * follower cannot have that level. */
MUST_CHECK int listing_check_follow_level(const struct listing *listing,
                                          const struct rpc_request *request,
                                          struct rpc_refusal *why);
void listing_begin(struct listing *listing, struct client *client,
                   const struct rpc_request *request, uint64_t waited_ms);
void listing_survey(struct listing *listing, struct client *client,
                    const struct rpc_request *request);
void listing_question(struct listing *listing, uint64_t link, const struct message *message);
/* Takes the reply to a call that this module has made. `reply` is NULL if none will come. */
void listing_reply(struct listing *listing, const struct call_for *call,
                   const struct message *reply);
uint64_t listing_wake_ms(const struct listing *listing);
void listing_wake(struct listing *listing);

/* Tells each secondary index its tenant. Call it when the epoch or the tokens have changed. */
void listing_note_tenants(struct listing *listing);
