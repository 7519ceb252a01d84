/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends and receives on many sockets: with io_uring in one system call, else with one call each.
 * Both ways give the same results. No transfer waits, and none is still under way on return. */
#pragma once

#include "proto/base/base.h"

#include <sys/types.h>

enum { TRANSFERS_MAX = 256 };

enum transfer_direction { TRANSFER_RECEIVE, TRANSFER_SEND };

struct transfer {
    int fd;
    void *data;
    size_t size;
    ssize_t result; /* bytes, or -errno; -EAGAIN: the socket is not ready */
};

struct io_uring;

/* 0, or -errno: the system forbids io_uring, or is older than Linux 5.19. -ENOPKG: this program was
 * built without liburing. */
MUST_CHECK int transfer_ring_new(struct io_uring **ret_ring);
void transfer_ring_free(struct io_uring *ring); /* may be NULL */

/* Sets the result of each. `ring` NULL: plain system calls. */
void transfer_all(struct io_uring *ring, enum transfer_direction direction,
                  struct transfer *transfers, unsigned count);
