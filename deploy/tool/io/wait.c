/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/io/wait.h"

#include "proto/client/shoal.h"

#include <poll.h>
#include <time.h>

void wait_readable(int fd, uint64_t us)
{
    const struct timespec limit = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};

    (void)ppoll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, &limit, NULL);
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
