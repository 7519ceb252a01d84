/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/transfer.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <sys/socket.h>

enum { SEND_FLAGS = MSG_NOSIGNAL | MSG_DONTWAIT };

#ifdef SHOAL_WITHOUT_LIBURING
/* No ring can be made, so this is never called. */
static unsigned transfer_with_ring(struct io_uring *, enum transfer_direction, struct transfer *,
                                   unsigned)
{
    return 0;
}

int transfer_ring_new(struct io_uring **)
{
    return -ENOPKG;
}

void transfer_ring_free(struct io_uring *ring)
{
    assert(!ring);
}
#else
#include <liburing.h>

static struct io_uring_sqe *queue(struct io_uring *ring, enum transfer_direction direction,
                                  struct transfer *transfer)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(ring);

    assert(entry != NULL);
    if (direction == TRANSFER_SEND)
        io_uring_prep_send(entry, transfer->fd, transfer->data, transfer->size, SEND_FLAGS);
    else
        io_uring_prep_recv(entry, transfer->fd, transfer->data, transfer->size, MSG_DONTWAIT);
    io_uring_sqe_set_data(entry, transfer);
    return entry;
}

/* Submits what is queued, and collects the results. Returns how many the kernel took, or -errno. */
static int submit(struct io_uring *ring)
{
    const int taken = io_uring_submit(ring);

    for (int i = 0; i < taken; i++) {
        struct io_uring_cqe *completion;
        struct transfer *transfer;
        int r;

        do
            r = io_uring_wait_cqe(ring, &completion);
        while (r == -EINTR);
        assert(r == 0);
        transfer = io_uring_cqe_get_data(completion);
        if (transfer)
            transfer->result = completion->res;
        io_uring_cqe_seen(ring, completion);
    }
    return taken;
}

static void make_no_op(struct io_uring_sqe *entry)
{
    io_uring_prep_nop(entry);
    io_uring_sqe_set_data(entry, NULL);
}

/* Carries out the transfers with io_uring, and returns how many are done. A kernel that is short of
 * memory leaves some entries in the queue. Those are turned into no-ops, because the caller repeats
 * their transfers with plain system calls. */
static unsigned transfer_with_ring(struct io_uring *ring, enum transfer_direction direction,
                                   struct transfer *transfers, unsigned count)
{
    struct io_uring_sqe *entries[TRANSFERS_MAX];
    unsigned done;
    int r;

    if (io_uring_sq_ready(ring) > 0) {
        (void)submit(ring);
        return 0;
    }
    for (unsigned i = 0; i < count; i++)
        entries[i] = queue(ring, direction, &transfers[i]);
    r = submit(ring);
    done = (unsigned)MAX(r, 0);
    for (unsigned i = done; i < count; i++)
        make_no_op(entries[i]);
    return done;
}

int transfer_ring_new(struct io_uring **ret_ring)
{
    struct io_uring *ring = mem_alloc(sizeof(*ring));
    int r = io_uring_queue_init(TRANSFERS_MAX, ring,
                                IORING_SETUP_SUBMIT_ALL | IORING_SETUP_COOP_TASKRUN);

    if (r < 0) {
        mem_free(ring);
        return r;
    }
    make_no_op(io_uring_get_sqe(ring)); /* a seccomp filter may let a ring be made, but not used */
    r = submit(ring);
    if (r < 0) {
        transfer_ring_free(ring);
        return r;
    }
    *ret_ring = ring;
    return 0;
}

void transfer_ring_free(struct io_uring *ring)
{
    if (ring)
        io_uring_queue_exit(ring);
    mem_free(ring);
}
#endif

void transfer_all(struct io_uring *ring, enum transfer_direction direction,
                  struct transfer *transfers, unsigned count)
{
    unsigned done = 0;

    assert(count <= TRANSFERS_MAX);
    if (ring && count > 1) /* for one transfer the plain call is cheaper */
        done = transfer_with_ring(ring, direction, transfers, count);
    for (struct transfer *at = transfers + done; at < transfers + count; at++) {
        at->result = direction == TRANSFER_SEND ? send(at->fd, at->data, at->size, SEND_FLAGS)
                                                : recv(at->fd, at->data, at->size, MSG_DONTWAIT);
        if (at->result < 0)
            at->result = -errno;
    }
}
