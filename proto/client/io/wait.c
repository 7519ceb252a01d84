/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/tool/wait.h"

#include <poll.h>
#include <time.h>

void wait_readable(int fd, uint64_t us)
{
    const struct timespec limit = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};

    (void)ppoll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, &limit, NULL);
}
