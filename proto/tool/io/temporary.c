/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/temporary.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

const char *temporary_directory(void)
{
    const char *directory = getenv("TMPDIR");

    return directory && *directory ? directory : "/tmp";
}

FILE *temporary_open(void)
{
    char path[PATH_MAX];
    FILE *file;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/shoal-XXXXXX", temporary_directory());
    fd = mkstemp(path);
    if (fd < 0)
        return NULL;
    (void)unlink(path);
    file = fdopen(fd, "w+b");
    if (!file)
        (void)close(fd);
    return file;
}
