/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/slots.h"

#include "node/base/small_file.h"
#include "node/io/disk/data_dir.h"
#include "node/io/disk/directory.h"
#include "node/io/disk/whole_file.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum {
    SLOTS = 2,
    FORMAT_SLOT_SIZE = 4 << 10,
    SLOT_SIZE_MIN = 32 << 10,
    GROWTH = 4, /* A change of members adds a layout and the wanted changes to the file. */
    DIGEST_SIZE = 8,
};

struct name {
    char text[32];
};

static struct name name_with(enum node_file file, const char *suffix)
{
    struct name name;

    (void)snprintf(name.text, sizeof(name.text), "%s.%s", data_dir_file_name(file), suffix);
    return name;
}

static struct name slot_name(enum node_file file, unsigned slot)
{
    return name_with(file, slot == 0 ? "slot0" : "slot1");
}

/* --- making slots --- */

static size_t slot_size_for(enum node_file file, size_t size)
{
    size_t slot_size = file == NODE_FILE_FORMAT ? FORMAT_SLOT_SIZE : SLOT_SIZE_MIN;

    while (slot_size < GROWTH * size)
        slot_size *= 2;
    return slot_size;
}

/* Returns true if the slot is large enough and unused. A used slot must be replaced, because its
 * former contents may name a bucket that has been erased since. */
static bool is_ready(int directory, const char *name, size_t size)
{
    uint8_t first;

    return directory_entry_size(directory, name) >= (int64_t)size &&
           directory_read(directory, name, 0, 1, &first) == 1 && first == 0;
}

/* btrfs overwrites in place only if a file gets this flag while it is empty. Other file systems
 * refuse or ignore the flag. */
static void forbid_copy_on_write(int fd)
{
    int flags = 0;

    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0)
        return;
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

/* The zeroes are written, because not every file system has fallocate. */
static int write_zeroes(int directory, const char *name, size_t size)
{
    CLEANUP(mem_freep) uint8_t *zeroes = mem_alloc(size);
    const int fd = openat(directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t written;
    int r;

    if (fd < 0)
        return -errno;
    forbid_copy_on_write(fd);
    written = write(fd, zeroes, size);
    r = written < 0 ? -errno : (size_t)written < size ? -ENOSPC : 0;
    return close(fd) < 0 && r == 0 ? -errno : r;
}

static int make_slot(int directory, enum node_file file, unsigned slot, size_t size)
{
    const struct name fresh = name_with(file, "new");
    int r;

    (void)directory_unlink(directory, fresh.text);
    r = write_zeroes(directory, fresh.text, size);
    if (r == 0)
        r = directory_rename(directory, fresh.text, directory, slot_name(file, slot).text);
    if (r < 0)
        (void)directory_unlink(directory, fresh.text);
    return r;
}

/* Slot 1 comes first, because it can be used any number of times. */
int slots_prepare(int directory, enum node_file file, size_t size)
{
    const size_t slot_size = slot_size_for(file, size);
    int r = 0;

    for (unsigned slot = SLOTS; r == 0 && slot-- > 0;) {
        if (!is_ready(directory, slot_name(file, slot).text, slot_size))
            r = make_slot(directory, file, slot, slot_size);
    }
    return r;
}

/* --- using them --- */

/* Pads the contents to the size of the slot, because truncating the slot would free its blocks. The
 * zeroes go before the final digest, where all releases read them as empty fields or ignore them.
 * FORMAT is text and cannot be padded, but it fits in one block anyway. */
static void pad(enum node_file file, struct bytes bytes, size_t size, struct buffer *padded)
{
    if (file == NODE_FILE_FORMAT) {
        buffer_append(padded, bytes.data, bytes.size);
        return;
    }
    assert(bytes.size > DIGEST_SIZE);
    buffer_append(padded, bytes.data, bytes.size - DIGEST_SIZE);
    while (padded->size + DIGEST_SIZE < size)
        buffer_append_u8(padded, 0);
    small_file_end(padded);
}

/* The slot must have room for at least PADDING_MIN bytes of padding. Only a few zeroes would look
 * like a field that was cut short. */
static int write_slot(int directory, enum node_file file, const char *name, struct bytes bytes)
{
    enum { PADDING_MIN = 256 };
    CLEANUP(buffer_fini) struct buffer padded = {0};
    const int64_t size = directory_entry_size(directory, name);
    int fd, r;

    if (size < 0 || (file != NODE_FILE_FORMAT && (size_t)size < bytes.size + PADDING_MIN))
        return -ENOSPC;
    pad(file, bytes, (size_t)size, &padded);
    fd = openat(directory, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    if (padded.size < (size_t)size && ftruncate(fd, (off_t)padded.size) < 0) {
        r = -errno;
        (void)close(fd);
        return r;
    }
    return whole_file_write(fd, buffer_bytes(&padded), file == NODE_FILE_STATE);
}

static int rename_slot(int directory, const char *slot, const char *name, bool exchanges)
{
    if (exchanges && renameat2(directory, slot, directory, name, RENAME_EXCHANGE) == 0)
        return 0;
    /* The file may not exist yet, and NFS cannot exchange names. */
    if (exchanges && errno != ENOENT && errno != EINVAL && errno != ENOSYS)
        return -errno;
    return directory_rename(directory, slot, directory, name);
}

int slots_replace(int directory, enum node_file file, struct bytes bytes)
{
    int r = -ENOSPC;

    for (unsigned slot = 0; slot < SLOTS && data_dir_lacks_space(r); slot++) {
        const struct name name = slot_name(file, slot);

        r = write_slot(directory, file, name.text, bytes);
        if (r == 0)
            r = rename_slot(directory, name.text, data_dir_file_name(file), slot > 0);
    }
    return r < 0 ? r : directory_sync(directory);
}
