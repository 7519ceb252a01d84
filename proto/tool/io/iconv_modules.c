/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/iconv_modules.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

/* GCONV_PATH names the folder by a descriptor, for two reasons. glibc would split its real name at
 * a colon. And the descriptor is closed in the programs that the tool starts, as `shoal lock` does,
 * whose glibc may be too old for these modules. */
void iconv_modules_locate(void)
{
    const char *folder = getenv("SHOALD_GCONV");
    const int fd = folder ? open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    char path[sizeof("/proc/self/fd/2147483647")];

    if (fd < 0)
        return;
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    (void)setenv("GCONV_PATH", path, 1);
    (void)unsetenv("SHOALD_GCONV");
}
