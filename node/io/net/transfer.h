/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends or receives on many sockets at once. With io_uring that takes one system call, and
 * otherwise one for each socket. The results are the same either way. No transfer blocks, and all
 * are finished when the function returns. */
#pragma once

#include "proto/base/base.h"

#include <sys/types.h>

enum { TRANSFERS_MAX = 256 };

enum transfer_direction { TRANSFER_RECEIVE, TRANSFER_SEND };

struct transfer {
    int fd;
    void *data;
    size_t size;
    ssize_t result; /* the bytes transferred, or -errno; -EAGAIN if the socket is not ready */
};

struct io_uring;

/* Creates an io_uring, and returns 0 or -errno. It fails if the system forbids io_uring or is older
 * than Linux 5.19. It returns -ENOPKG if this program was built without liburing. */
MUST_CHECK int transfer_ring_new(struct io_uring **ret_ring);
/* `ring` may be NULL. */
void transfer_ring_free(struct io_uring *ring);

/* Carries out the transfers, and sets the `result` of each. If `ring` is NULL, it uses plain system
 * calls. */
void transfer_all(struct io_uring *ring, enum transfer_direction direction,
                  struct transfer *transfers, unsigned count);
