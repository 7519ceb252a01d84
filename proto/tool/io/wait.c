/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/wait.h"

#include "proto/base/memory.h"
#include "proto/client/shoal.h"

#include <poll.h>
#include <time.h>

void wait_readable(int fd, uint64_t us)
{
    const struct timespec limit = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};

    (void)ppoll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, &limit, NULL);
}

void wait_any_readable(const int *fds, unsigned count, uint64_t us, bool *ret_readable)
{
    const struct timespec limit = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};
    CLEANUP(mem_freep) struct pollfd *polled = mem_alloc(MAX(count, 1U) * sizeof(*polled));

    for (unsigned i = 0; i < count; i++)
        polled[i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
    (void)ppoll(polled, count, &limit, NULL);
    for (unsigned i = 0; i < count; i++)
        ret_readable[i] = polled[i].revents != 0;
}

static const struct shoal *teller;

void unix_time_from(const struct shoal *shoal)
{
    teller = shoal;
}

uint64_t unix_now_ms(void)
{
    return shoal_unix_ms(teller);
}

uint64_t host_now_ms(void)
{
    return shoal_unix_ms(NULL);
}
