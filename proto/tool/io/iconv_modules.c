/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/iconv_modules.h"

#include "proto/base/memory.h"

#include <fcntl.h>
#include <iconv.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

/* glibc reads GCONV_PATH only once, in the first iconv_open. So the user's own value can be put
 * back after that, for the programs that the tool starts, as `shoal lock` does. */
static void use_path(const char *path)
{
    const char *given = getenv("GCONV_PATH");
    CLEANUP(mem_freep) char *before = given ? mem_string(given) : NULL;
    iconv_t converter;

    (void)setenv("GCONV_PATH", path, 1);
    converter = iconv_open("UTF-8", "ASCII");
    if ((intptr_t)converter != -1)
        (void)iconv_close(converter);
    (void)(before ? setenv("GCONV_PATH", before, 1) : unsetenv("GCONV_PATH"));
}

/* The path names the folder by a descriptor, because glibc would split its real name at a colon. */
void iconv_modules_locate(void)
{
    const char *folder = getenv("SHOALD_GCONV");
    const int fd = folder ? open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    char path[sizeof("/proc/self/fd/2147483647")];

    if (fd < 0)
        return;
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    use_path(path);
    (void)unsetenv("SHOALD_GCONV");
}
