/* SPDX-License-Identifier: Apache-2.0
 *
 * A slice holds all matching records, tombstones included, in a range of ring positions within one
 * partition. The asker says where it begins, and the sender where it ends (node/PROTOCOL.md). It
 * has either plain keys or registers, under the names that clients use. A register's record has a
 * state, no receipts, and its ballot as its promise. */
#pragma once

#include "proto/wire/message.h"

enum {
    SLICE_RECORDS_MAX = 256, /* the most that an owner reads for a slice */
    SLICE_BYTES = 1 << 20,   /* A slice is larger only if its first position needs that. */
    SLICE_SIZE_MAX = FRAME_SIZE_MAX - (32 << 10), /* the largest object fits */
};

struct slice_query {
    uint64_t first;
    unsigned records_max;
    int32_t r;                   /* a number or an enum rpc_quorum; owners ignore it */
    bool values;                 /* false: the versions come with empty values */
    struct bytes bucket, prefix; /* empty: any */
    bool registers;              /* in place of plain keys */
    /* For read-ahead: a limit below SLICE_BYTES, which holds even for the first position. 0: none.
     */
    uint32_t bytes_max;
};

struct slice_record {
    uint64_t position;
    bool differs; /* in a merged slice: not all owners had these bytes */
    struct bytes bucket, key, object;
};

/* Replaces `bytes`. */
void slice_query_encode(const struct slice_query *query, struct buffer *bytes);
MUST_CHECK bool slice_query_decode(struct bytes bytes, struct slice_query *ret_query);
/* Whether the query asks for the record that is stored under these names. If so, it replaces them
 * with the names that clients use. */
bool slice_query_matches(const struct slice_query *query, struct bytes *bucket, struct bytes *key);

/* A slice begins with its last position, a u64. Readers ignore records that lie behind it. */
uint64_t slice_last(struct bytes slice);
void slice_shorten(struct buffer *slice, uint64_t last);
void slice_append(struct buffer *slice, const struct slice_record *record);
struct reader slice_records(struct bytes slice);
/* False: at the end, or `reader->failed`. */
MUST_CHECK bool slice_next(struct reader *reader, struct slice_record *ret_record);

/* The roundest place to end between two records, so that a cursor does not reveal a key's hash. */
uint64_t slice_end_between(uint64_t included, uint64_t excluded);
