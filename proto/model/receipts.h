/* SPDX-License-Identifier: Apache-2.0
 *
 * A register keeps the outcome of each recent write as a *receipt*, so that a retry gets the same
 * answer. The whole list is stored again with each write. A long list is therefore packed:
 * neighbours differ little, so a receipt takes about 14 bytes instead of 33.
 *
 *     receipt   request id | version u64 | sum i64 | verdict u8
 *     packed    first half of the id (big-endian) | second half, 8 bytes | version | sum
 *               | verdict u8
 *
 * In the packed form, each of the three numbers is the difference to that of the receipt before
 * (or to 0), as a zigzag varint. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/request_id.h"

struct receipt {
    struct request_id id;
    uint8_t version[8], sum[8], verdict;
};
static_assert(sizeof(struct receipt) == 33, "receipts are copied as they lie");

/* `receipts` is an array of struct receipt. Both functions append to their buffer. */
void receipts_pack(struct bytes receipts, struct buffer *packed);
/* False: the bytes are malformed, and only the receipts before the fault were appended. */
MUST_CHECK bool receipts_unpack(struct bytes packed, struct buffer *receipts);
