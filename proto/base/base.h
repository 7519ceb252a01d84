/* SPDX-License-Identifier: Apache-2.0
 *
 * The few words of C that every file of Shoal uses.
 *
 * Return values: 0 is done; a negative value is a fault (-errno), forwarded unchanged to the
 * owner of the connection, file or process; a positive value is an outcome, one of the module's own
 * `X_E_...`, handled by the direct caller and never forwarded. Memory is budgeted before it is
 * asked for, so mem_alloc never fails (memory.h). Assertions are always on. */
#pragma once

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#ifdef NDEBUG
#error "Shoal relies on its assertions: build with b_ndebug=false"
#endif

#define ALWAYS_INLINE inline __attribute__((always_inline))
#define MUST_CHECK    [[nodiscard]]

/* Calls `f` with the variable's address when it leaves its scope. */
#define CLEANUP(f) __attribute__((cleanup(f)))

/* Hands a pointer on and leaves NULL behind, so that its CLEANUP does nothing. */
#define TAKE(pointer)                                                                              \
    ({                                                                                             \
        typeof(pointer) take_value_ = (pointer);                                                   \
        (pointer) = NULL;                                                                          \
        take_value_;                                                                               \
    })

#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))

/* The struct that embeds `member` at `pointer`. */
#define CONTAINER_OF(pointer, type, member) ((type *)((char *)(pointer) - offsetof(type, member)))

/* Binary search. Yields the first index `i` below `count` for which the expression `is_before` is
 * false, or `count`. The expression must be true up to some index and false from there on. */
#define LOWER_BOUND(i, count, is_before)                                                           \
    ({                                                                                             \
        unsigned low_ = 0, high_ = (count);                                                        \
        while (low_ < high_) {                                                                     \
            const unsigned i = low_ + (high_ - low_) / 2; /* NOLINT(bugprone-macro-parentheses) */ \
            if (is_before)                                                                         \
                low_ = (i) + 1;                                                                    \
            else                                                                                   \
                high_ = (i);                                                                       \
        }                                                                                          \
        low_;                                                                                      \
    })

#define DEFINE_MIN_MAX(name, type)                                                                 \
    static ALWAYS_INLINE type min_of_##name(type a, type b)                                        \
    {                                                                                              \
        return a < b ? a : b;                                                                      \
    }                                                                                              \
    static ALWAYS_INLINE type max_of_##name(type a, type b)                                        \
    {                                                                                              \
        return a > b ? a : b;                                                                      \
    }
DEFINE_MIN_MAX(int, int)
DEFINE_MIN_MAX(unsigned, unsigned)
DEFINE_MIN_MAX(long, long)
DEFINE_MIN_MAX(unsigned_long, unsigned long)
DEFINE_MIN_MAX(long_long, long long)
DEFINE_MIN_MAX(unsigned_long_long, unsigned long long)
DEFINE_MIN_MAX(double, double)
#undef DEFINE_MIN_MAX

/* Calls the function for the type in which C would compare `a` and `b`. So each argument is
 * evaluated once, and may read a clock or consume input. */
#define CALL_BY_TYPE(f, a, b)                                                                      \
    _Generic(1 ? +(a) : +(b),                                                                      \
        int: f##_int,                                                                              \
        unsigned: f##_unsigned,                                                                    \
        long: f##_long,                                                                            \
        unsigned long: f##_unsigned_long,                                                          \
        long long: f##_long_long,                                                                  \
        unsigned long long: f##_unsigned_long_long,                                                \
        double: f##_double)(a, b)
#define MIN(a, b) CALL_BY_TYPE(min_of, a, b)
#define MAX(a, b) CALL_BY_TYPE(max_of, a, b)
