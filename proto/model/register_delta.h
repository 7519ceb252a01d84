/* SPDX-License-Identifier: Apache-2.0
 *
 * A *delta* describes a register's record by its differences from an earlier state, the *base*. A
 * proposer sends it in place of a record with many receipts (node/REGISTERS.md). It is never
 * stored.
 *
 *     delta   u8 3 (records begin with 2) | checksum of the record u64 | parts
 *     part    size, new bytes | size and offset of the bytes that follow them, within the base
 *
 * Sizes and offsets are varints. */
#pragma once

#include "proto/base/bytes.h"

enum { REGISTER_DELTA_FORMAT = 3 };

static inline bool register_is_delta(struct bytes bytes)
{
    return bytes.size > 0 && bytes.data[0] == REGISTER_DELTA_FORMAT;
}

/* Appends the delta. False: it has found no match for more than `new_max` bytes of the record, and
 * what was appended is of no use. */
MUST_CHECK bool register_delta_make(struct bytes base, struct bytes record, size_t new_max,
                                    struct buffer *delta);
/* Replaces the buffer's contents with the record. False: the delta is malformed, was made from
 * another base, or describes more than `size_max` bytes. */
MUST_CHECK bool register_delta_apply(struct bytes base, struct bytes delta, size_t size_max,
                                     struct buffer *record);
