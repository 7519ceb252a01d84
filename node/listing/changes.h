/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `changes`, by which a backup finds and reads changed keys
 * (deploy/tool/backup/README.md has the reasoning). One request is one gather in one
 * partition, for plain keys and registers alike. It either compares ranges of the ring with the
 * client's sums of hashes, which needs only the index, or reads their records.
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
    CHANGES_HEAD_SIZE = 12,                   /* of an answer: u64 last position, u32 pause_ms */
};

struct changes_query {
    int32_t r;
    bool prefixes; /* `names` has prefixes of buckets */
    bool limited;  /* the client may not learn of other buckets' keys, even by a sum that differs */
    bool names_damage;   /* an owner tells of a damaged record, instead of refusing */
    struct bytes names;  /* of buckets, each behind its size in a byte; empty: all */
    struct bytes ranges; /* ascending, and apart */
    struct bytes sums;   /* one for each range; empty: the ranges are read */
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
/* Whether the ranges and sums are well-formed, and lie in one partition. */
bool changes_query_fits(const struct changes_query *query, unsigned partitions);
bool changes_query_wants(const struct changes_query *query, struct bytes bucket);
/* The index of the first range that does not end before the position. */
unsigned changes_range_of(const struct changes_query *query, uint64_t position);
void changes_copy_append(struct buffer *answer, const struct changes_copy *copy);
/* False: at the end, or `reader->failed`. */
MUST_CHECK bool changes_copy_next(struct reader *reader, struct changes_copy *ret_copy);
struct bytes changes_body(struct bytes answer); /* what follows the head */

void changes_page_begin(struct listing *listing, struct page *page,
                        const struct rpc_request *request);
void changes_page_take(struct listing *listing, struct page *page, const struct message *reply);

/* Decodes a question that this node has encoded. */
struct changes_query changes_query_of(struct bytes question);
bool changes_open(struct bytes question, struct bytes partitions, struct bytes answer,
                  struct scan_part *ret_part);
bool changes_merge(struct bytes question, struct merge_parts parts, struct buffer *ret_answer,
                   struct rpc_refusal *why);

void changes_read_begin(struct listing *listing, uint64_t link, const struct message *message);
