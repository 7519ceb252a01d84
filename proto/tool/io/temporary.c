/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/temporary.h"

#include "proto/base/base.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *temporary_directory(void)
{
    const char *directory = getenv("TMPDIR");

    if (directory && *directory)
        return directory;
    return access("/tmp", W_OK) != 0 && access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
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

/* --- the directory --- */

static const int ending_signals[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
static struct sigaction actions_before[ARRAY_SIZE(ending_signals)];
static char made[PATH_MAX];

/* A signal handler calls it, so it allocates nothing, and follows no links. */
static void remove_tree(int parent, const char *name) /* NOLINT(misc-no-recursion) */
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    alignas(struct dirent64) char entries[4096];

    for (ssize_t size; fd >= 0 && (size = getdents64(fd, entries, sizeof(entries))) > 0;) {
        for (const char *at = entries; at < entries + size;) {
            const struct dirent64 *entry = (const void *)at;

            if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
                remove_tree(fd, entry->d_name);
            at += entry->d_reclen;
        }
    }
    if (fd >= 0)
        (void)close(fd);
    (void)unlinkat(parent, name, fd >= 0 ? AT_REMOVEDIR : 0);
}

void temporary_remove_directory(void)
{
    remove_tree(AT_FDCWD, made);
    for (unsigned i = 0; i < ARRAY_SIZE(ending_signals); i++)
        (void)sigaction(ending_signals[i], &actions_before[i], NULL);
    made[0] = '\0';
}

static void on_signal(int number)
{
    temporary_remove_directory();
    (void)raise(number);
}

const char *temporary_make_directory(void)
{
    struct sigaction action = {.sa_handler = on_signal};

    assert(!made[0]);
    (void)snprintf(made, sizeof(made), "%s/shoal-XXXXXX", temporary_directory());
    if (!mkdtemp(made)) {
        made[0] = '\0';
        return NULL;
    }
    (void)sigfillset(&action.sa_mask);
    for (unsigned i = 0; i < ARRAY_SIZE(ending_signals); i++)
        (void)sigaction(ending_signals[i], NULL, &actions_before[i]);
    for (unsigned i = 0; i < ARRAY_SIZE(ending_signals); i++) {
        if (actions_before[i].sa_handler != SIG_IGN)
            (void)sigaction(ending_signals[i], &action, NULL);
    }
    return made;
}
