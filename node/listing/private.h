/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "node/listing/listing.h"
#include "node/listing/slice.h"
#include "proto/model/register_state.h"

enum { HEDGE_MS = 100 }; /* then a further owner is asked */

struct page;
struct gather;

void page_take_slice(struct listing *listing, struct page *page, const struct message *reply);
void page_take_delete(struct listing *listing, const struct call_for *call, struct bytes answer);
void page_take_probe(struct listing *listing, const struct call_for *call,
                     const struct message *reply);
void pages_wake(struct listing *listing);
void pages_fini(struct listing *listing);

/* If a gather fails, the payload of its reply is a struct rpc_refusal. It never leaves the node. */
void gather_begin(struct listing *listing, uint64_t link, const struct message *message);
void gather_reply(struct listing *listing, const struct call_for *call,
                  const struct message *reply);
void gathers_wake(struct listing *listing);
void gathers_fini(struct listing *listing);
/* For messages to clients: why an owner's answer with this outcome does not count. */
const char *gather_trouble(uint32_t outcome);
/* Appends an owner and its trouble to the refusal of a missed quorum. */
void gather_name_owner(struct rpc_refusal *why, const char *name, const char *trouble);
/* `key` is empty if the client may not see it. */
void gather_refuse_oversized(struct rpc_refusal *why, struct bytes key);

void list_read_begin(struct listing *listing, uint64_t link, const struct message *message);
void list_reads_fini(struct listing *listing);
/* MESSAGE_DONE: this loop has the partition, and its answer counts. */
enum message_outcome listing_vote(const struct listing *listing, unsigned partition);
MUST_CHECK bool strip_values(struct listing *listing, struct bytes *bytes);

void scan_page_take(struct listing *listing, const struct call_for *call,
                    const struct message *reply);
/* It fails like the other gather. */
void scan_gather_begin(struct listing *listing, uint64_t link, const struct message *message);
void scan_gather_reply(struct listing *listing, const struct call_for *call,
                       const struct message *reply);
void scan_gathers_wake(struct listing *listing);
void scan_gathers_fini(struct listing *listing);

void scan_read_begin(struct listing *listing, uint64_t link, const struct message *message);
bool scan_reads_are_slow(const struct listing *listing);
void scan_reads_fini(struct listing *listing);

/* entry.c: one merged record as a client sees it. */
struct page_entry {
    bool is_register; /* set before the first entry_next */
    struct slice_record record;
    unsigned shown_count;       /* live values */
    struct register_view state; /* of a register */
    struct object object;       /* of a plain key */
    const struct version **shown;
    unsigned shown_capacity;
};

/* Takes the next record of a merged slice. False: there is none. */
MUST_CHECK bool entry_next(struct page_entry *entry, const struct env *env, struct reader *slice);
/* Returns how many values and items it has packed. */
unsigned entry_pack(const struct page_entry *entry, const struct env *env, bool values,
                    struct buffer *buffer);
bool entry_needs_delete(const struct page_entry *entry);
/* Encodes the request that deletes exactly this entry's versions, at the quorum of `drop`. */
void entry_encode_delete(const struct page_entry *entry, const struct env *env,
                         const struct rpc_options *drop, struct buffer *buffer);
void entry_fini(struct page_entry *entry);
