/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/whole_file.h"

#include "node/io/disk/originals.h"

#include <errno.h>
#include <unistd.h>

int whole_file_read(int fd, size_t size_max, struct buffer *buffer)
{
    for (;;) {
        uint8_t chunk[4096];
        ssize_t got = read(fd, chunk, sizeof(chunk));

        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return got < 0 ? -errno : 0;
        buffer_append(buffer, chunk, (size_t)got);
        if (buffer->size > size_max)
            return -EFBIG;
    }
}

static int write_all(int fd, struct bytes bytes)
{
    while (bytes.size > 0) {
        ssize_t written = write(fd, bytes.data, bytes.size);

        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return written < 0 ? -errno : -EIO;
        bytes.data += written;
        bytes.size -= (size_t)written;
    }
    return 0;
}

int whole_file_write(int fd, struct bytes bytes, bool marked)
{
    int r = write_all(fd, bytes);

    if (marked)
        originals_mark(fd);
    if (r == 0 && fsync(fd) < 0)
        r = -errno;
    if (close(fd) < 0 && r == 0)
        r = -errno;
    return r;
}
