/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/memory_limit.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PATH_SIZE = 4096, GROUPS_SIZE = 16384 };

/* Reads a small text file; "" if there is none. */
static void read_text(const char *path, char *ret_text, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = 0;

    if (fd >= 0) {
        got = read(fd, ret_text, size - 1);
        (void)close(fd);
    }
    ret_text[got > 0 ? got : 0] = '\0';
}

/* Lowers *limit to the number in the file. A file that is missing or says "max" sets no limit. */
static void apply_limit_file(const char *path, uint64_t *limit)
{
    char text[64];
    char *end;
    unsigned long long number;

    read_text(path, text, sizeof(text));
    number = strtoull(text, &end, 10);
    if (end != text && number > 0)
        *limit = MIN(*limit, (uint64_t)number);
}

/* Applies the limits of the group and of all its ancestors. */
static void apply_group_limits(const char *mount, const char *file, const char *innermost,
                               uint64_t *limit)
{
    char path[2 * PATH_SIZE], group[PATH_SIZE];
    char *slash;

    (void)snprintf(group, sizeof(group), "%s", innermost);
    do {
        (void)snprintf(path, sizeof(path), "%s%s/%s", mount, group, file);
        apply_limit_file(path, limit);
        slash = strrchr(group, '/');
        if (slash)
            *slash = '\0';
    } while (slash);
}

/* Applies the limits for one line of /proc/self/cgroup, which has the form
 * "number:controllers:/group". In version 2, the number is 0 and there are no controllers. */
static void apply_cgroup_line(const char *root, char *line, uint64_t *limit)
{
    char mount[PATH_SIZE];
    char *controllers = strchr(line, ':');
    char *group = controllers ? strchr(controllers + 1, ':') : NULL;

    if (!group || group[1] != '/' || strlen(group + 1) >= PATH_SIZE)
        return;
    *group++ = '\0';
    controllers++;
    if (strcmp(controllers, "") == 0) {
        apply_group_limits(root, "memory.max", group, limit);
        apply_group_limits(root, "memory.high", group, limit); /* past it the kernel throttles */
    } else if (strcmp(controllers, "memory") == 0) {
        (void)snprintf(mount, sizeof(mount), "%.4000s/memory", root);
        apply_group_limits(mount, "memory.limit_in_bytes", group, limit);
    }
}

uint64_t memory_limit_of(const char *root, const char *groups, uint64_t memory_bytes)
{
    char line[PATH_SIZE];
    uint64_t limit = memory_bytes;

    while (*groups) {
        size_t size = strcspn(groups, "\n");

        if (size < sizeof(line)) {
            memcpy(line, groups, size);
            line[size] = '\0';
            apply_cgroup_line(root, line, &limit);
        }
        groups += size + (groups[size] == '\n');
    }
    return limit;
}

uint64_t memory_limit_read(unsigned nodes)
{
    long pages = sysconf(_SC_PHYS_PAGES);
    long page_bytes = sysconf(_SC_PAGESIZE);
    uint64_t bytes =
        pages > 0 && page_bytes > 0 ? (uint64_t)pages * (uint64_t)page_bytes : UINT64_MAX;
    char groups[GROUPS_SIZE];

    read_text("/proc/self/cgroup", groups, sizeof(groups));
    return memory_limit_of("/sys/fs/cgroup", groups, bytes / nodes);
}
