/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/data_dir.h"

#include "node/io/clock.h"
#include "node/io/disk/segment_pool.h"
#include "node/io/disk/slots.h"
#include "node/io/disk/store_dirs.h"
#include "node/io/disk/store_switch.h"
#include "node/io/disk/whole_file.h"
#include "node/io/log.h"
#include "proto/base/memory.h"
#include "proto/base/secret_mode.h"
#include "proto/io/system_limits.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The remedy for a file system that lacks something which the store needs. */
#define USE_LOCAL_DISK "move data_dir with all its files to a local disk, or into a Docker volume"
#define NO_TILDE       ": only a shell expands ~, so write an absolute path"

const char *data_dir_file_name(enum node_file file)
{
    switch (file) {
    case NODE_FILE_CLUSTER:
        return "cluster";
    case NODE_FILE_FORMAT:
        return "FORMAT";
    case NODE_FILE_STATE:
        return "state";
    }
    assert(false);
    return "";
}

static int file_directory(const struct data_dir *data, enum node_file file)
{
    return file == NODE_FILE_CLUSTER ? data->directory : data->store;
}

/* File systems differ in how they say that they lack an operation. */
static bool is_unsupported(int r)
{
    return r == -EINVAL || r == -ENOSYS || r == -EOPNOTSUPP;
}

/* With `create`, it returns -EOPNOTSUPP if the file system cannot sync directories. */
static int open_directory(int at, const char *path, bool create)
{
    int r = create ? directory_make(at, path) : 0;
    const int fd = r < 0 ? r : directory_open(at, path);

    if (fd < 0 || !create)
        return fd;
    /* The syncs make the new directory's name survive a power loss. */
    r = directory_sync(fd);
    if (r == 0 && at != AT_FDCWD)
        (void)directory_sync(at);
    if (!is_unsupported(r))
        return fd;
    directory_close(&fd);
    return -EOPNOTSUPP;
}

/* Returns the remedy for a directory, or a file in it, that cannot be opened. */
static const char *open_advice(int error, bool create)
{
    switch (error) {
    case ENOENT:
        return create ? ": make the directory that it is to be in"
                      : ": the data_dir of a node holds identity, cluster and store";
    case EACCES:
    case EPERM:
        return ": it must exist and belong to the user that shoald runs as";
    case ENOTDIR:
        return ": there is a file in its place";
    case EROFS:
        return ": it must be where shoald can write; " DATA_DIR_REMOUNT;
    case EIO:
        return ": check the disk; " DATA_DIR_REMOUNT;
    case ENOSPC:
        return ": make room on the disk, which has no free block or no free inode";
    case EDQUOT:
        return ": raise the disk quota";
    case EOPNOTSUPP:
        return ": its file system cannot sync a directory (fsync); " USE_LOCAL_DISK;
    default:
        return "";
    }
}

/* Names the users by number, because a container and its host know them under different names. */
static int refuse_directory(const char *path, int error, bool create, char *ret_error)
{
    struct stat status;

    if (error == EACCES && stat(path, &status) == 0 && status.st_uid != geteuid()) {
        return node_refuse(ret_error,
                           "data_dir %s cannot be opened: %s: it belongs to the user %u, but "
                           "shoald runs as %u. Give it to that user with `chown -R %u:%u`; for a "
                           "bind mount, do that on the host",
                           path, strerror(error), status.st_uid, geteuid(), geteuid(), getegid());
    }
    return node_refuse(ret_error, "data_dir %s cannot be opened: %s%s", path, strerror(error),
                       error == ENOENT && path[0] == '~' ? NO_TILDE : open_advice(error, create));
}

/* `shoald --check` may run as root, and must not leave a lock that the node cannot open. */
static int open_lock(int directory)
{
    const int fd = openat(directory, "lock", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    struct stat status;

    if (fd < 0 && errno == EEXIST)
        return openat(directory, "lock", O_RDWR | O_CLOEXEC);
    if (fd >= 0 && geteuid() == 0 && fstat(directory, &status) == 0 && status.st_uid != 0)
        (void)!fchown(fd, status.st_uid, status.st_gid);
    return fd;
}

/* Some mounts give every new file to one user, whoever makes it. */
static uid_t owner_of_new_files(int directory)
{
    struct stat status;
    uid_t owner = geteuid();
    int fd;

    (void)unlinkat(directory, "cluster.new", 0);
    fd = openat(directory, "cluster.new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return owner;
    if (fstat(fd, &status) == 0)
        owner = status.st_uid;
    (void)close(fd);
    (void)unlinkat(directory, "cluster.new", 0);
    return owner;
}

/* Refuses a start as root if the node has run as another user, who could not read root's files
 * afterwards. Every start writes the file `cluster`, so its owner is the user that the node last
 * ran as. Without that file there is only a warning, because root may be meant to run the node, as
 * in a container with a directory of the host. */
static int check_root(const struct data_dir *data, char *ret_error)
{
    struct stat status;
    const bool has_run = fstatat(data->directory, "cluster", &status, 0) == 0;

    if (geteuid() != 0 || (!has_run && fstat(data->directory, &status) < 0) || status.st_uid == 0 ||
        owner_of_new_files(data->directory) == status.st_uid)
        return 0;
    if (has_run) {
        return node_refuse(ret_error,
                           "the node in %.200s runs as the user %u, who could not read the files "
                           "that a start as root leaves. Start shoald as that user; or, if root is "
                           "to run it from now on, run `chown -R 0:0` on that directory",
                           data->path, status.st_uid);
    }
    log_write(LOG_WARNING,
              "runs-as-root owner=%u hint=\"data_dir belongs to another user, who cannot read the "
              "files that this start makes; before that user starts the node, use chown -R\"",
              status.st_uid);
    return 0;
}

static int take_lock(struct data_dir *data, char *ret_error)
{
    data->lock = open_lock(data->directory);
    if (data->lock < 0) {
        const int error = errno;

        if (error == EACCES && faccessat(data->directory, ".", W_OK, 0) < 0)
            return refuse_directory(data->path, error, true, ret_error);
        return node_refuse(ret_error, "%s/lock: %s%s", data->path, strerror(error),
                           open_advice(error, true));
    }
    if (flock(data->lock, LOCK_EX | LOCK_NB) == 0)
        return 0;
    if (errno == EWOULDBLOCK || errno == EACCES) { /* SMB reports a taken lock as EACCES */
        return node_refuse(ret_error,
                           "%s is in use by another shoald: stop it, or give this one a "
                           "data_dir of its own",
                           data->path);
    }
    return node_refuse(ret_error,
                       "%s/lock: %s: its file system cannot lock files (flock); " USE_LOCAL_DISK,
                       data->path, strerror(errno));
}

static int check_switch(const struct data_dir *data, int r, char *ret_error)
{
    if (r == 0)
        return 0;
    return node_refuse(ret_error, "%s: a change of loops cannot be finished: %s%s", data->path,
                       strerror(-r), r == -ENOENT ? "" : open_advice(-r, true));
}

int data_dir_open(struct data_dir *data, const char *path, bool create,
                  char ret_error[static NODE_ERROR_SIZE])
{
    int r;

    *data = (struct data_dir){.path = path, .directory = -1, .store = -1, .lock = -1};
    data->directory = open_directory(AT_FDCWD, path, create);
    if (data->directory < 0)
        return refuse_directory(path, -data->directory, create, ret_error);
    r = create ? take_lock(data, ret_error) : 0;
    if (create && r == 0)
        r = check_root(data, ret_error);
    if (create && r == 0) /* Releases before 0.8 kept this file to free it on a full disk. */
        (void)directory_unlink(data->directory, "ballast");
    if (create && r == 0)
        r = check_switch(data, store_switch_recover_beside(data->directory), ret_error);
    if (r != 0)
        return r;
    data->store = open_directory(data->directory, "store", create);
    if (data->store < 0) {
        return node_refuse(ret_error, "%s/store cannot be opened: %s%s", path,
                           strerror(-data->store), open_advice(-data->store, create));
    }
    if (create)
        return check_switch(data, store_switch_recover(data->store), ret_error);
    r = take_lock(data, ret_error);
    if (r == 0 && store_switch_unfinished(data->store)) {
        return node_refuse(
            ret_error, "%s: a change of loops was interrupted: start the node to finish it", path);
    }
    return r;
}

static int open_part(const struct data_dir *data, const char *name, bool create,
                     struct data_dir *ret_data, char *ret_error)
{
    *ret_data = (struct data_dir){.path = data->path,
                                  .directory = directory_open(data->directory, "."),
                                  .store = -1,
                                  .lock = -1};
    if (ret_data->directory < 0)
        return node_refuse(ret_error, "%s: %s", data->path, strerror(-ret_data->directory));
    ret_data->store = open_directory(data->store, name, create);
    if (ret_data->store < 0) {
        return node_refuse(
            ret_error, "%s/store/%s cannot be opened: %s%s", data->path, name,
            strerror(-ret_data->store),
            data_dir_lacks_space(ret_data->store) ? open_advice(-ret_data->store, true) : "");
    }
    return 0;
}

int data_dir_open_fresh(const struct data_dir *data, const char *name, struct data_dir *ret_data,
                        char ret_error[static NODE_ERROR_SIZE])
{
    return open_part(data, name, true, ret_data, ret_error);
}

int data_dir_open_loop(const struct data_dir *data, unsigned loop, unsigned loops,
                       struct data_dir *ret_data, char ret_error[static NODE_ERROR_SIZE])
{
    const struct store_dir_name name = store_dir_name(loops > 1 ? loop : STORE_DIR_SINGLE);

    return open_part(data, name.text, loops > 1, ret_data, ret_error);
}

int data_dir_read(struct data_dir *data, enum node_file file, struct buffer *buffer,
                  bool *ret_exists, char ret_error[static NODE_ERROR_SIZE])
{
    const int r =
        directory_read_whole(file_directory(data, file), data_dir_file_name(file), buffer);

    *ret_exists = r != -ENOENT;
    if (r == -ENOENT)
        return 0;
    if (r < 0) {
        return node_refuse(ret_error, "%s/%s%s cannot be read: %s%s", data->path,
                           file == NODE_FILE_CLUSTER ? "" : "store/", data_dir_file_name(file),
                           strerror(-r), open_advice(-r, true));
    }
    return 0;
}

static int replace(struct data_dir *data, enum node_file file, struct bytes bytes)
{
    int directory = file_directory(data, file);
    char fresh[32];
    int r;

    (void)snprintf(fresh, sizeof(fresh), "%s.new", data_dir_file_name(file));
    r = directory_write_whole(directory, fresh, bytes, file == NODE_FILE_STATE);
    if (r == 0)
        r = directory_rename(directory, fresh, directory, data_dir_file_name(file));
    return r < 0 ? r : directory_sync(directory);
}

static int open_whole_store(const struct data_dir *data)
{
    return open_directory(data->directory, "store", false);
}

uint64_t data_dir_spare_bytes(const struct data_dir *data)
{
    CLEANUP(directory_close) int store = open_whole_store(data);

    return segment_pool_node_bytes(store, data->store);
}

bool data_dir_make_room(const struct data_dir *data, int directory)
{
    CLEANUP(directory_close) int store = open_whole_store(data);

    return segment_pool_node_drop(store, directory);
}

bool data_dir_lacks_space(int r)
{
    return r == -ENOSPC || r == -EDQUOT;
}

/* Gives up one spare after another until the file fits. `r` is the result of the last attempt. */
static int retry_with_spares(struct data_dir *data, enum node_file file, struct bytes bytes, int r)
{
    while (data_dir_lacks_space(r) && data_dir_make_room(data, file_directory(data, file)))
        r = replace(data, file, bytes);
    return r;
}

int data_dir_replace(struct data_dir *data, enum node_file file, struct bytes bytes)
{
    int r = replace(data, file, bytes);

    if (data_dir_lacks_space(r)) {
        const int in_slot = slots_replace(file_directory(data, file), file, bytes);

        r = data_dir_lacks_space(in_slot) ? r : in_slot;
    }
    return retry_with_spares(data, file, bytes, r);
}

int data_dir_save(struct data_dir *data, enum node_file file, struct bytes bytes)
{
    const int directory = file_directory(data, file);
    int r = slots_prepare(directory, file, bytes.size);

    if (r == 0 && file == NODE_FILE_STATE) /* a start seldom writes FORMAT */
        (void)slots_prepare(directory, NODE_FILE_FORMAT, 0);
    if (!data_dir_lacks_space(r))
        return data_dir_replace(data, file, bytes);

    /* There is no room for new slots, so the file itself may be a former slot. An ordinary
     * replacement might just fit, but it would free that slot's blocks. So the existing slots are
     * tried first. */
    r = slots_replace(directory, file, bytes);
    if (data_dir_lacks_space(r))
        r = replace(data, file, bytes);
    return retry_with_spares(data, file, bytes, r);
}

/* btrfs reports no available block while it is short of metadata, or has not committed a removal.
 */
static bool is_btrfs(int directory)
{
    struct statfs status;

    return fstatfs(directory, &status) == 0 && status.f_type == BTRFS_SUPER_MAGIC;
}

/* The test must really write, because nothing else reveals a quota or a lack of space for metadata.
 * It writes random bytes, which the file system cannot compress. The margin keeps a node from
 * restarting again and again when only a few blocks are free. */
bool data_dir_has_room(const struct data_dir *data, const struct failed_save *save)
{
    enum { MARGIN = 1 << 20, COPIES = 4 };
    const int directory = file_directory(data, save->file);
    const size_t size = MARGIN + COPIES * save->size;
    CLEANUP(mem_freep) uint8_t *bytes = NULL;
    struct statvfs status;
    char name[32];
    int r;

    if (!is_btrfs(directory) && fstatvfs(directory, &status) == 0 && status.f_blocks > 0 &&
        (uint64_t)status.f_bavail * status.f_frsize < size)
        return false;
    bytes = mem_alloc(size);
    random_fill(bytes, size);
    (void)snprintf(name, sizeof(name), "%s.new", data_dir_file_name(save->file));
    r = directory_write_whole(directory, name, bytes_of(bytes, size), false);
    (void)directory_unlink(directory, name);
    return r == 0;
}

static const char *space_advice(int directory)
{
    struct statvfs status;

    if (fstatvfs(directory, &status) < 0)
        return "the disk is full: make room on it";
    if (status.f_files > 0 && status.f_favail == 0 && status.f_bavail > 0)
        return "the file system has no free inode (df -i): delete files on it";
    if (status.f_bavail == 0 && status.f_bfree > 0 && !is_btrfs(directory))
        return "the disk is full, except for blocks that are reserved for root: make room on it";
    return "the disk is full: make room on it; on btrfs and ZFS, snapshots hold space too";
}

const char *data_dir_advice(const struct data_dir *data, enum node_file file, int r)
{
    switch (-r) {
    case ENOSPC:
        return space_advice(file_directory(data, file));
    case EDQUOT:
        return "a disk quota is used up: raise it, or delete files that count towards it";
    case EACCES:
    case EPERM:
        return "data_dir and all that is in it must belong to the user that shoald runs as";
    case ENOENT:
        return "the directory was removed while the node ran";
    case EFBIG:
        return "raise the file size limit (ulimit -f, LimitFSIZE)";
    case EMFILE:
    case ENFILE:
        return system_limit_files_remedy(-r);
    default:
        return "check the disk; " DATA_DIR_REMOUNT;
    }
}

int secret_file_create(int directory, const char *path, struct bytes bytes)
{
    char fresh[PATH_MAX];
    int fd, r;

    /* The name has the process id, because another process may create the same secret now. */
    if (snprintf(fresh, sizeof(fresh), "%s.%d", path, (int)getpid()) >= (int)sizeof(fresh))
        return -ENAMETOOLONG;
    /* An interrupted process with the same id may have left this file. */
    (void)unlinkat(directory, fresh, 0);
    fd = openat(directory, fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0400);
    if (fd < 0)
        return -errno;
    r = whole_file_write(fd, bytes, false);
    if (is_unsupported(r))
        r = -EOPNOTSUPP;
    if (r == 0 && linkat(directory, fresh, directory, path, 0) < 0)
        r = errno == EPERM || is_unsupported(-errno) ? -EMLINK : -errno;
    (void)unlinkat(directory, fresh, 0);
    return r;
}

const char *secret_file_error(int r)
{
    if (r == -EMLINK)
        return "its file system has no hard links; choose a local disk";
    if (r == -EOPNOTSUPP)
        return "its file system cannot sync files (fsync); choose a local disk";
    return strerror(-r);
}

static const char *secret_remedy(int error)
{
    switch (error) {
    case ENOENT:
        return ": copy it there, or correct its path";
    case EACCES:
        return ": give it to the user that shoald runs as (chown)";
    case EISDIR:
        return ": name the file in it";
    case EFBIG:
        return ": it must be another file that is meant";
    default:
        return "";
    }
}

static int read_checking_mode(int directory, const char *path, size_t size_max, bool secret,
                              struct buffer *buffer, char ret_error[static NODE_ERROR_SIZE])
{
    int fd = openat(directory, path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    struct stat status;
    bool is_file;
    int r;

    if (fd < 0) {
        return node_refuse(ret_error, "%s cannot be opened: %s%s", path, strerror(errno),
                           errno == ENOENT && path[0] == '~' ? NO_TILDE : secret_remedy(errno));
    }
    is_file = fstat(fd, &status) == 0 && !S_ISDIR(status.st_mode);
    if (is_file && !secret && (status.st_mode & (S_IWGRP | S_IWOTH))) {
        r = node_refuse(
            ret_error,
            "others may change %s (mode %03o), and so give themselves access: chmod go-w", path,
            status.st_mode & 0777U);
    } else if (is_file && secret && !secret_mode_is_safe(status.st_mode, status.st_uid)) {
        r = node_refuse(ret_error,
                        "%s holds a secret and others may open it (mode %03o): " SECRET_MODE_HINT,
                        path, status.st_mode & 0777U);
    } else if ((r = whole_file_read(fd, size_max, buffer)) < 0) {
        r = node_refuse(ret_error, "%s cannot be read: %s%s", path, strerror(-r),
                        secret_remedy(-r));
    }
    (void)close(fd);
    return r;
}

int secret_file_read(int directory, const char *path, size_t size_max, struct buffer *buffer,
                     char ret_error[static NODE_ERROR_SIZE])
{
    return read_checking_mode(directory, path, size_max, true, buffer, ret_error);
}

int access_file_read(const char *path, size_t size_max, struct buffer *buffer,
                     char ret_error[static NODE_ERROR_SIZE])
{
    return read_checking_mode(AT_FDCWD, path, size_max, false, buffer, ret_error);
}

/* `cp -a` and `scp -r` put a copy inside a directory that exists already. After `scp -r` as root,
 * the node cannot look into that copy. */
static int check_no_nested_identity(const struct data_dir *data, char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    const int r = directory_list(data->directory, &names);
    char path[NAME_MAX + sizeof("/identity")];
    struct stat status;
    size_t at = 0;

    if (r < 0)
        return node_refuse(ret_error, "%s cannot be listed: %s", data->path, strerror(-r));
    for (const char *name; (name = directory_next(&names, &at));) {
        const bool is_of_system = name[0] == '.' || strcmp(name, "lost+found") == 0;
        int error;

        (void)snprintf(path, sizeof(path), "%s/identity", name);
        error = fstatat(data->directory, path, &status, 0) < 0 ? errno : 0;
        if (error == 0 && S_ISREG(status.st_mode)) {
            return node_refuse(ret_error,
                               "data_dir %.150s has no identity, but its folder %.100s has one, so "
                               "a node's data seems to lie one level too deep: move that folder's "
                               "contents up, or, to start a new and empty node, move the folder "
                               "out of data_dir",
                               data->path, name);
        }
        if (error == EACCES && !is_of_system) {
            return node_refuse(ret_error,
                               "data_dir %.150s has no identity, and shoald may not look into its "
                               "folder %.100s, which could be a node's data one level too deep: "
                               "if it is, give it to the user %u and move its contents up; "
                               "otherwise set data_dir to an empty folder of its own",
                               data->path, name, geteuid());
        }
    }
    return 0;
}

static int make_identity(struct data_dir *data, const char *name, struct identity *ret_identity,
                         char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    uint8_t secret[IDENTITY_KEY_SIZE];
    int r;

    if (store_dirs_used(data->store)) {
        return node_refuse(ret_error,
                           "%s/identity is missing but %s/store holds data of that identity: "
                           "restore the file, or move the store away to join as a new node",
                           data->path, data->path);
    }
    r = check_no_nested_identity(data, ret_error);
    if (r != 0)
        return r;
    do
        random_fill(secret, sizeof(secret));
    while (identity_init(ret_identity, name, secret) != 0);
    identity_encode(ret_identity, &text);
    r = secret_file_create(data->directory, "identity", buffer_bytes(&text));
    if (r == 0 && fsync(data->directory) < 0)
        r = -errno;
    if (r < 0) {
        return node_refuse(ret_error, "%s/identity cannot be written: %s", data->path,
                           secret_file_error(r));
    }
    return 0;
}

static int decode_identity(const struct data_dir *data, struct bytes text, const char *name,
                           struct identity *ret_identity, char *ret_error)
{
    if (identity_decode(text, ret_identity) != 0) {
        return node_refuse(ret_error, "%s/identity is damaged or of another version: restore it",
                           data->path);
    }
    if (name && strcmp(ret_identity->name, name) != 0) {
        return node_refuse(ret_error,
                           "%s belongs to the node named '%s', but this one's name is '%s': set "
                           "name, or give this node a data_dir of its own",
                           data->path, ret_identity->name, name);
    }
    return 0;
}

/* Kubernetes opens every file of a volume to the pod's group, each time it mounts the volume. */
static int protect_identity(const struct data_dir *data, char *ret_error)
{
    struct stat before, after;

    if (fstatat(data->directory, "identity", &before, 0) < 0 || !S_ISREG(before.st_mode) ||
        (before.st_mode & (S_IRWXG | S_IRWXO)) == 0)
        return 0;
    (void)fchmodat(data->directory, "identity", S_IRUSR, 0);
    if (fstatat(data->directory, "identity", &after, 0) < 0)
        return 0;
    if (!secret_mode_is_safe(after.st_mode, after.st_uid)) {
        return node_refuse(
            ret_error,
            "%.200s/identity holds a secret and others may open it (mode %03o), and "
            "chmod 400 has no effect. Set mode 400 where the file comes from, or give the file to "
            "the user that shoald runs as. If its file system keeps no "
            "permissions, " USE_LOCAL_DISK,
            data->path, after.st_mode & 0777U);
    }
    if (after.st_mode != before.st_mode) {
        log_write(LOG_WARNING, "mode-corrected file=identity from=%03o to=400",
                  before.st_mode & 0777U);
    }
    return 0;
}

bool data_dir_has_identity(const struct data_dir *data)
{
    return faccessat(data->directory, "identity", F_OK, 0) == 0 || errno != ENOENT;
}

int data_dir_identity(struct data_dir *data, const char *name, struct identity *ret_identity,
                      char ret_error[static NODE_ERROR_SIZE])
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char inner[NODE_ERROR_SIZE];
    int r;

    if (!data_dir_has_identity(data))
        return make_identity(data, name, ret_identity, ret_error);
    r = protect_identity(data, ret_error);
    if (r != 0)
        return r;
    if (secret_file_read(data->directory, "identity", SECRET_FILE_SIZE_MAX, &text, inner) != 0)
        return node_refuse(ret_error, "in %.200s: %.250s", data->path, inner);
    return decode_identity(data, buffer_bytes(&text), name, ret_identity, ret_error);
}

/* Returns 0 if shoald could write to the data directory or create it, and otherwise -errno. */
static int could_write(const struct data_dir *data)
{
    CLEANUP(mem_freep) char *path = mem_string(data->path);

    if (data->directory < 0 && data->directory != -ENOENT)
        return data->directory;
    return access(data->directory < 0 ? dirname(path) : path, W_OK | X_OK) < 0 ? -errno : 0;
}

int data_dir_inspect(struct data_dir *data, const char *path, const char *name,
                     struct identity *ret_identity, char ret_error[static NODE_ERROR_SIZE])
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    int fd, r;

    *data = (struct data_dir){.path = path, .store = -1, .lock = -1};
    data->directory = open_directory(AT_FDCWD, path, false);
    r = could_write(data);
    if (r < 0)
        return refuse_directory(path, -r, true, ret_error);
    if (data->directory < 0)
        return 0;
    fd = openat(data->directory, "identity", O_RDONLY | O_CLOEXEC);
    r = fd < 0 ? -errno : whole_file_read(fd, SECRET_FILE_SIZE_MAX, &text);
    if (fd >= 0)
        (void)close(fd);
    if (r == 0)
        return decode_identity(data, buffer_bytes(&text), name, ret_identity, ret_error);
    return r == -ENOENT
               ? check_no_nested_identity(data, ret_error)
               : node_refuse(ret_error, "%s/identity cannot be read: %s", path, strerror(-r));
}

void data_dir_close(struct data_dir *data)
{
    int *all[] = {&data->store, &data->directory, &data->lock};

    for (unsigned i = 0; i < ARRAY_SIZE(all); i++) {
        directory_close(all[i]);
        *all[i] = -1;
    }
}
