/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/secret_file.h"

#include "proto/base/secret_mode.h"
#include "proto/base/words.h"
#include "proto/tool/io/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

__attribute__((format(printf, 2, 3))) static int unusable(char *ret_error, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(ret_error, SECRET_FILE_ERROR_SIZE, format, arguments);
    va_end(arguments);
    return SECRET_FILE_E_UNUSABLE;
}

static int read_all(int fd, struct buffer *content)
{
    for (;;) {
        ssize_t got;

        buffer_reserve(content, SECRET_FILE_SIZE_MAX);
        got = read(fd, content->data + content->size, SECRET_FILE_SIZE_MAX);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? -errno : 0;
        content->size += (size_t)got;
        if (content->size > SECRET_FILE_SIZE_MAX)
            return -EFBIG;
    }
}

int secret_file_load(const char *path, struct buffer *content,
                     char ret_error[static SECRET_FILE_ERROR_SIZE])
{
    /* Opening /dev/stdin by name fails if the input is a socket or another user's pipe, as in a
     * container. So the descriptor is duplicated instead. */
    int fd = strcmp(path, "/dev/stdin") == 0 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                             : open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    struct stat status;
    int r;

    (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* a core dump would hold the secret */
    if (fd < 0 && words_hold_secret(path))
        return unusable(ret_error, "a secret was given in place of the name of its file: put it "
                                   "into a file, and name that");
    if (fd < 0 && errno == EACCES) {
        return unusable(ret_error,
                        "%.300s cannot be opened: %s; this program runs as user %u, so give the "
                        "file to that user (chown)",
                        path, strerror(errno), (unsigned)geteuid());
    }
    if (fd < 0)
        return unusable(ret_error, "%.400s cannot be opened: %s", path, strerror(errno));
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) &&
        !secret_mode_is_safe(status.st_mode, status.st_uid)) {
        r = unusable(ret_error,
                     "%.300s holds a secret and others may open it (mode %03o): " SECRET_MODE_HINT,
                     path, status.st_mode & 0777U);
    } else if ((r = read_all(fd, content)) < 0) {
        r = unusable(ret_error, "%.400s cannot be read: %s", path, strerror(-r));
    }
    (void)close(fd);
    return r;
}

/* Creates a file with the owner and group of `like`. Returns 0 or a negative errno. */
static int write_new(const char *path, const struct stat *like, struct bytes content)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0400);
    int r = 0;

    if (fd < 0)
        return -errno;
    if ((like->st_uid != geteuid() || like->st_gid != getegid()) &&
        fchown(fd, like->st_uid, like->st_gid) < 0)
        r = -errno;
    if (r == 0 && fchmod(fd, S_IRUSR | (like->st_mode & S_IRGRP)) < 0)
        r = -errno;
    while (r == 0 && content.size > 0) {
        ssize_t written = write(fd, content.data, content.size);

        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0) {
            r = written < 0 ? -errno : -EIO;
        } else {
            content.data += written;
            content.size -= (size_t)written;
        }
    }
    if (r == 0 && fsync(fd) < 0)
        r = -errno;
    (void)close(fd);
    return r;
}

int secret_file_store(const char *path, struct bytes content,
                      char ret_error[static SECRET_FILE_ERROR_SIZE])
{
    char fresh[PATH_MAX];
    struct stat status;
    int r = 0;

    if (snprintf(fresh, sizeof(fresh), "%s.new", path) >= (int)sizeof(fresh))
        r = -ENAMETOOLONG;
    else if (lstat(path, &status) < 0)
        r = -errno;
    else if (!S_ISREG(status.st_mode)) /* replacing a link would leave its target unchanged */
        r = -EINVAL;
    if (r == 0)
        r = write_new(fresh, &status, content);
    if (r == 0 && rename(fresh, path) < 0)
        r = -errno;
    else if (r == 0)
        r = directory_sync_parent(path);
    if (r == -EEXIST) {
        return unusable(ret_error,
                        "%.300s exists: another 'shoal key' runs, or one was interrupted; remove "
                        "it if none runs",
                        fresh);
    }
    if (r == -EINVAL)
        return unusable(ret_error, "%.400s is no regular file: name the file itself", path);
    if (r == 0)
        return 0;
    if (fresh[0])
        (void)unlink(fresh);
    return unusable(ret_error, "%.400s cannot be replaced: %s", path, strerror(-r));
}

int secret_draw(uint8_t *ret_bytes, size_t size)
{
    return getrandom(ret_bytes, size, 0) == (ssize_t)size ? 0 : -EIO;
}
