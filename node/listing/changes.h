/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `changes`, by which a backup finds and reads changed keys
 * (proto/tool/backup/README.md has the reasoning). A request either compares ranges of the ring
 * with the client's sums of hashes, which needs only the index, or reads their records. It asks the
 * owners of a partition (gather.h), for plain keys and registers alike. A comparison may span
 * partitions, whose owners are then asked side by side.
 *
 *     changes_page.c    in the client's loop: checks the request, and makes the answer
 *     changes_merge.c   joins the owners' answers
 *     changes_read.c    an owner compares or reads
 *     changes_query.c   the payloads between them */
#pragma once

#include "node/listing/gather.h"
#include "proto/wire/changes.h"

enum {
    CHANGES_RECORDS_MAX = BUDGET_RECORDS_MAX, /* in one owner's answer */
    CHANGES_HEAD_SIZE = 12, /* An answer begins with its last position (u64) and pause_ms (u32). */
};

struct changes_page;

struct changes_query {
    int32_t r;
    bool prefixes; /* `names` has prefixes of buckets */
    /* The client's token covers only some buckets. It must learn nothing of other keys, not even
     * through a sum that differs. */
    bool limited;
    /* An owner sends the name of a damaged record, instead of refusing to answer. */
    bool names_damage;
    bool registers; /* leaves out plain keys */
    /* The names of the selected buckets, each preceded by its size in one byte. An empty list
     * selects all buckets. */
    struct bytes names;
    struct bytes ranges; /* ranges of the ring, ascending and without overlaps */
    /* The client's sum of hashes for each range. If this is empty, the ranges are read instead of
     * compared. */
    struct bytes sums;
    struct bytes key_prefix; /* A read leaves out the keys that do not begin with it. */
};

/* After its head, an answer has a byte for each range that was compared, or else a sequence of
 * these copies. */
struct changes_copy {
    uint64_t position;
    unsigned flags;                   /* enum changes_flag */
    struct bytes bucket, key, object; /* with the names that clients use */
};

static inline size_t changes_range_count(const struct changes_query *query)
{
    return query->ranges.size / CHANGES_RANGE_SIZE;
}

/* Replaces the content of `bytes`. */
void changes_query_encode(const struct changes_query *query, struct buffer *bytes);
MUST_CHECK bool changes_query_decode(struct bytes bytes, struct changes_query *ret_query);
/* Whether the ranges and sums are well-formed, and no range crosses the end of a partition. */
bool changes_query_is_valid(const struct changes_query *query, unsigned partitions);
/* Whether it is valid, and all its ranges lie in the same partition. */
bool changes_query_fits(const struct changes_query *query, unsigned partitions);
bool changes_query_wants(const struct changes_query *query, struct bytes bucket);
/* Returns the index of the first range that does not end before the position. */
unsigned changes_range_of(const struct changes_query *query, uint64_t position);
void changes_copy_append(struct buffer *answer, const struct changes_copy *copy);
/* Decodes the next copy. Returns false at the end, or if the bytes are malformed, which sets
 * `reader->failed`. */
MUST_CHECK bool changes_copy_next(struct reader *reader, struct changes_copy *ret_copy);
/* Returns the part of the answer behind its head. */
struct bytes changes_body(struct bytes answer);

void changes_page_begin(struct listing *listing, struct page *page,
                        const struct rpc_request *request);
/* Keeps the reply for one partition of several. Returns true if it was the last reply. */
MUST_CHECK bool changes_page_store(struct page *page, unsigned target, const struct message *reply);
void changes_page_take(struct listing *listing, struct page *page, const struct message *reply);
void changes_page_free(struct changes_page *changes);

/* Decodes a question that this node has encoded. */
struct changes_query changes_query_of(struct bytes question);
bool changes_decode_answer(struct bytes question, struct bytes partitions, struct bytes answer,
                           struct scan_part *ret_part);
bool changes_merge(struct bytes question, struct merge_parts parts, struct buffer *ret_answer,
                   struct rpc_refusal *why);

void changes_read_begin(struct listing *listing, uint64_t link, const struct message *message);
