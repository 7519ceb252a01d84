/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a group of tests with plain system calls, then with io_uring. */
#pragma once

#include "node/io/net/transfer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct io_uring *test_ring; /* for transfer_queue_init */

static inline int run_on_both_paths(const struct CMUnitTest *tests, size_t count)
{
    int failed = _cmocka_run_group_tests("plain", tests, count, NULL, NULL);

    if (transfer_ring_new(&test_ring) < 0) {
        print_message("skipped io_uring: this system does not allow it\n");
        return failed;
    }
    failed += _cmocka_run_group_tests("io_uring", tests, count, NULL, NULL);
    transfer_ring_free(test_ring);
    return failed;
}
