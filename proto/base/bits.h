/* SPDX-License-Identifier: Apache-2.0
 *
 * Sets of small numbers, kept as the bits of an unsigned integer of up to 128 bits. Each macro
 * evaluates its set once, and yields an `unsigned`. */
#pragma once

#include "proto/base/base.h"

__extension__ typedef unsigned __int128 uint128;

/* The builtins refuse an int, which is what C makes of `a & b` for narrower sets. */
#define BITS_UNSIGNED(set) ((set) + 0U)

#define BITS_COUNT(set) ((unsigned)__builtin_popcountg(BITS_UNSIGNED(set)))

/* The lowest and the highest member. The set must not be empty. */
#define BITS_FIRST(set) ((unsigned)__builtin_ctzg(BITS_UNSIGNED(set)))
#define BITS_LAST(set)                                                                             \
    ((unsigned)(8 * sizeof(typeof(BITS_UNSIGNED(set))) - 1) -                                      \
     (unsigned)__builtin_clzg(BITS_UNSIGNED(set)))

/* Runs the next statement with each member as `unsigned i`, from the lowest to the highest. It
 * walks a copy, so the statement may change the set. The outer loop only declares `i`. */
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define BITS_FOR_EACH(i, set)                                                                      \
    for (unsigned i = 0, i##_once_ = 1; i##_once_; i##_once_ = 0)                                  \
        for (auto i##_left_ = BITS_UNSIGNED(set);                                                  \
             i##_left_ && ((i) = BITS_FIRST(i##_left_), true); i##_left_ &= i##_left_ - 1)
/* NOLINTEND(bugprone-macro-parentheses) */
