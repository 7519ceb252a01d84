/* SPDX-License-Identifier: Apache-2.0
 *
 * What page.c shares with range_page.c. */
#pragma once

#include "node/listing/private.h"

enum { SLICE_RECORDS_MIN = 32 };

struct page {
    struct timer timer;
    uint64_t client, begun_us, half_ms, deadline_ms;
    struct rpc_request request; /* without its views */
    struct auth_token token;
    struct slice_query query; /* all before `first` is done */
    struct call *call;        /* for the next slice */
    uint64_t last;            /* of the present slice, as far as it is taken */
    bool full, ended;         /* the page; the ring */
    unsigned slices, keys, values;
    struct buffer entries; /* counted in env->request_bytes */
    struct rpc_refusal failure;

    /* drop: the deletes for the present slice */
    unsigned delete_count, deletes_waiting;
    bool deleted; /* some delete was begun */
    struct page_delete {
        struct call *call;
        bool live;
        uint64_t version; /* of a register, as it was listed */
    } * deletes;

    struct range_page *range; /* of a scan, in place of `call` and the positions */
    uint8_t names[];          /* for `query` */
};

/* Sends the message to this node's loop for the partition. NULL: page->failure says why not. */
struct call *page_hop(struct listing *listing, struct call_for what, unsigned partition,
                      struct message *message);
bool page_has_room(const struct page *page, const struct page_entry *entry);
void page_add_entry(struct listing *listing, struct page *page, const struct page_entry *entry);
/* Counts a slice as done. False: the page should be sent now. */
bool page_goes_on(const struct listing *listing, struct page *page);
/* Both answer the client, and free the page. */
void page_finish(struct listing *listing, struct page *page);
void page_finish_late(struct listing *listing, struct page *page);

/* range_page.c. `options` has its views. */
void range_page_begin(struct listing *listing, struct page *page,
                      const struct rpc_options *options);
struct bytes range_page_cursor(const struct page *page);
void range_page_free(struct listing *listing, struct page *page);
