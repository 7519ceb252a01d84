/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/tool/cli/wait.h"

#include <poll.h>
#include <time.h>

void wait_readable(int fd, uint64_t us)
{
    const struct timespec limit = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};

    (void)ppoll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, &limit, NULL);
}

uint64_t unix_now_ms(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}
