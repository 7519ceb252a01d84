/* SPDX-License-Identifier: Apache-2.0
 *
 * What page.c shares with the other files that work on a page. */
#pragma once

#include "node/listing/private.h"
#include "node/listing/scan_query.h"

enum { SLICE_RECORDS_MIN = 32, PAGE_BYTES = 1 << 20 };

struct page {
    struct timer timer;
    uint64_t client, begun_us, half_ms, deadline_ms;
    struct rpc_request request; /* without its views */
    struct auth_token token;
    bool has_share;           /* it counts toward its client's share of the pages */
    struct slice_query query; /* the ring is done up to `query.first` */
    struct call *call;        /* for the next slice */
    uint64_t last;            /* the last position taken from the present slice */
    bool full, ended;         /* the page is full; the ring has ended */
    uint64_t resume_ms;       /* the owners have asked for a pause until then */
    bool pauses;              /* the page is complete, and waits for `resume_ms` */
    unsigned slices, keys, values;
    unsigned records_left; /* list and drop: how many more an owner may be asked to read */
    struct buffer entries; /* counted in env->request_bytes */
    struct rpc_refusal failure;
    char failed_region[REGION_NAME_SIZE_MAX + 1]; /* the other region that has caused it, or "" */

    /* drop: the deletes for the present slice */
    unsigned delete_count, deletes_waiting;
    unsigned may_apply;       /* deletes that were begun, and not refused before they were stored */
    bool missed_quorum;       /* some delete has failed for want of nodes */
    bool confirms_tombstones; /* keys that are deleted already are deleted again */
    struct page_delete {
        struct call *call;
        bool live;
        uint64_t version; /* of a register, as it was listed */
    } * deletes;

    bool slice_empty;
    struct probe *probe;          /* NULL: the page has sent none */
    struct read_ahead *ahead;     /* NULL: no slice has arrived */
    struct scan_page *scan;       /* of a scan, in place of `call` and the positions */
    struct changes_page *changes; /* of `changes`, which makes one call */
    uint8_t names[];              /* for `query` */
};

/* Asks this node's loop for the partition of `query.first`. NULL: page->failure says why not. */
struct call *page_hop(struct listing *listing, struct call_for what, struct message *message);
/* Asks for a merged slice. `target` is 0 for the slice that the page needs now. NULL: this node has
 * too much under way. */
struct call *page_ask_slice(struct listing *listing, struct page *page,
                            const struct slice_query *query, unsigned target);
/* Sends the query to each loop of this node, with its number as the call's target. Returns how many
 * calls it has made; if some are missing, page->failure says why. */
unsigned page_hop_to_all(struct listing *listing, struct call_for what,
                         const struct scan_query *query, struct call *ret_calls[static LOOPS_MAX]);
bool page_has_room(const struct page *page, const struct page_entry *entry);
void page_add_entry(struct listing *listing, struct page *page, const struct page_entry *entry);
/* Counts a slice as done. False: the page should be sent now. */
bool page_goes_on(const struct listing *listing, struct page *page);
/* Both answer the client, and free the page. */
void page_finish(struct listing *listing, struct page *page);
void page_finish_late(struct listing *listing, struct page *page);

/* page_quorums.c. Sets `query.r` and `confirms_tombstones`. Not 0: page->failure says why not. */
MUST_CHECK int page_resolve_quorums(const struct listing *listing, struct page *page);
/* Sets the page's failure from the reply of a gather that has failed. */
void page_take_refusal(struct page *page, const struct message *reply);

/* scan_page.c. Unlike page->request.options, `options` still has its prefix, bounds and cursor. */
void scan_page_begin(struct listing *listing, struct page *page, const struct rpc_options *options);
struct bytes scan_page_cursor(const struct page *page);
void scan_page_free(struct listing *listing, struct page *page);

/* empty_partitions.c. Returns whether it has sent a probe, for which the page must then wait. */
MUST_CHECK bool probe_begin(struct listing *listing, struct page *page);
/* True: that was the last reply. */
MUST_CHECK bool probe_take(struct page *page, unsigned loop, const struct message *reply);
bool probe_found_empty(const struct listing *listing, const struct page *page, uint64_t position);
/* Moves the page over the partitions that are known to be empty. */
void probe_skip(const struct listing *listing, struct page *page);
void probe_free(struct probe *probe);

/* read_ahead.c */
enum read_ahead_result {
    READ_AHEAD_MISSING, /* the page must ask for the slice itself */
    READ_AHEAD_AWAITED, /* read_ahead_store will say when it has ended */
    READ_AHEAD_TAKEN,
};

/* Learns from a slice that the page has asked for itself. */
void read_ahead_note(const struct listing *listing, struct page *page, struct bytes slice);
/* Asks for the partitions behind that of `query.first`, if that is worthwhile. */
void read_ahead_begin(struct listing *listing, struct page *page);
/* Keeps the reply to such a call. True: the page was waiting for it. */
MUST_CHECK bool read_ahead_store(const struct listing *listing, struct page *page, unsigned target,
                                 const struct message *reply);
/* Looks for a slice that begins at `query.first`. It may cover several partitions. */
enum read_ahead_result read_ahead_take(struct listing *listing, struct page *page,
                                       struct buffer *ret_slice);
void read_ahead_free(struct listing *listing, struct read_ahead *ahead);
