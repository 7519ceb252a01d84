/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a struct that may grow, as a program of an earlier or a later release has filled it
 * (node/CONTRIBUTING.md, "More options in libshoal"). */
#pragma once

#include "proto/base/base.h"
#include "proto/client/shoal.h"

#include <string.h>

enum { SIZED_MAX = 4096 }; /* a larger size was not set with sizeof */

/* Copies a program's struct of `size` bytes into the library's struct of `own_size` bytes. Members
 * that the program lacks become zero. Returns SHOAL_E_ARGUMENT if `size` is below `size_min` or too
 * large, and SHOAL_E_OPTIONS if the program uses a member that the library lacks. */
MUST_CHECK static inline int sized_copy(const void *given, size_t size, size_t size_min,
                                        void *ret_own, size_t own_size)
{
    if (!given || size < size_min || size > SIZED_MAX)
        return SHOAL_E_ARGUMENT;
    for (size_t i = own_size; i < size; i++)
        if (((const uint8_t *)given)[i] != 0)
            return SHOAL_E_OPTIONS;
    memset(ret_own, 0, own_size);
    memcpy(ret_own, given, MIN(size, own_size));
    return 0;
}
