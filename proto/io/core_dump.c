/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/io/core_dump.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

/* PR_SET_DUMPABLE would also hide the process from its own user's scripts and profilers. */
void core_dump_forbid(void)
{
    /* Linux ignores a limit of 0 if core_pattern is a pipe. One byte stops both files and pipes. */
    const struct rlimit limit = {.rlim_cur = 1, .rlim_max = 1};
    int fd = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);

    (void)setrlimit(RLIMIT_CORE, &limit);
    if (fd < 0)
        return;
    (void)!write(fd, "0", 1); /* dump no memory, in case a pipe is used and the limit was not set */
    (void)close(fd);
}
