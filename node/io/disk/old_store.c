/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/old_store.h"

#include "node/background/rescue.h"
#include "node/control/control.h"
#include "node/io/disk/originals.h"
#include "node/io/disk/store_places.h"
#include "node/io/log.h"
#include "node/io/loop/timer.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "given-up."

enum { NAME_SIZE = sizeof(((struct old_store *)NULL)->name), PORTION_BYTES = 64 << 10 };

/* --- directories ----------------------------------------------------------------------------- */

static int open_below(int parent, const char *name)
{
    return openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Finds an entry whose name begins with `prefix` and is not `except`. */
static bool find_entry(int directory, const char *prefix, const char *except,
                       char ret_name[static NAME_SIZE])
{
    const int fd = open_below(directory, ".");
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    bool found = false;

    if (!listing) {
        store_place_close(&fd);
        return false;
    }
    for (const struct dirent *entry; !found && (entry = readdir(listing));) {
        found = entry->d_name[0] != '.' && strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
                strcmp(entry->d_name, except) != 0 && strlen(entry->d_name) < NAME_SIZE;
        if (found)
            memcpy(ret_name, entry->d_name, strlen(entry->d_name) + 1);
    }
    (void)closedir(listing);
    return found;
}

/* The file `state` goes first and for good, because a start rescues from a store that has one.
 * 1: more is left. 0: the directory is gone, or stays for a reason that no retry mends. */
static int delete_one_file(int parent, const char *name)
{
    CLEANUP(store_place_close) int directory = open_below(parent, name);
    char file[NAME_SIZE];

    if (directory < 0)
        return errno == ENOENT ? 0 : -errno;
    if ((unlinkat(directory, "state", 0) < 0 && errno != ENOENT) || fsync(directory) < 0)
        return -errno;
    if (find_entry(directory, "", "", file) && unlinkat(directory, file, 0) == 0)
        return 1;
    (void)unlinkat(parent, name, AT_REMOVEDIR);
    return 0;
}

static void delete_whole(int parent, const char *name)
{
    while (delete_one_file(parent, name) > 0) {
    }
}

/* False: the directory has no readable file `state`. */
static bool read_state(const char *path, int directory, struct buffer *bytes,
                       struct state_file *ret_file)
{
    struct data_dir part = {.path = path, .store = directory};
    char error[NODE_ERROR_SIZE];
    bool exists;

    return directory >= 0 && data_dir_read(&part, NODE_FILE_STATE, bytes, &exists, error) == 0 &&
           state_file_decode(buffer_bytes(bytes), ret_file) == 0;
}

/* --- at the start ---------------------------------------------------------------------------- */

/* An earlier old store is from a return that was cut short. Some of its writes may have been
 * delivered, deleted and purged since, so they cannot be rescued a second time. */
static int set_aside(const struct data_dir *data, int directory, const struct node_config *config,
                     char *ret_error)
{
    CLEANUP(buffer_fini) struct buffer state = {0};
    char name[NAME_SIZE], earlier[NAME_SIZE];
    struct state_file file;
    int r;

    if (!read_state(data->path, directory, &state, &file) ||
        !control_store_was_given_up(config->cluster_file, buffer_bytes(&state)))
        return 0;
    (void)snprintf(name, sizeof(name), PREFIX "%" PRIu64,
                   control_kept_incarnation(config->cluster_file));
    if (find_entry(directory, PREFIX, name, earlier)) {
        log_write(LOG_WARNING,
                  "old-store-abandoned directory=%s hint=\"this node was given up again during its "
                  "return; writes that only it acknowledged, with w: 1, may be missing\"",
                  earlier);
        delete_whole(directory, earlier);
    }
    r = find_entry(directory, PREFIX, name, earlier) ? -ENOTEMPTY
                                                     : store_place_set_aside(directory, name);
    if (r < 0) {
        return node_refuse(
            ret_error, "this node was given up, but its old store in %s cannot be set aside: %s",
            data->path, strerror(-r));
    }
    log_write(
        LOG_INFO,
        "old-store-set-aside directory=%s hint=\"this node was given up while it was away; it "
        "deletes that directory when it is a member again and its own writes have arrived\"",
        name);
    return 0;
}

static int check_loops(const struct data_dir *data, int parent, unsigned loops, char *ret_error)
{
    CLEANUP(store_place_close) int directory = -1;
    CLEANUP(buffer_fini) struct buffer state = {0};
    char name[NAME_SIZE];
    struct state_file file;

    if (!find_entry(parent, PREFIX, "", name))
        return 0;
    directory = open_below(parent, name);
    if (directory >= 0 && faccessat(directory, "state", F_OK, 0) < 0 && errno == ENOENT)
        delete_whole(parent, name); /* its deletion was interrupted */
    if (!read_state(data->path, directory, &state, &file) || file.loops == loops)
        return 0;
    return node_refuse(
        ret_error,
        "loops cannot change while this node returns to its cluster, because its old "
        "store in %s is still needed: set loops back to %u until it has rejoined",
        data->path, file.loops);
}

int old_stores_prepare(const struct data_dir *data, const struct node_config *config,
                       char ret_error[static NODE_ERROR_SIZE])
{
    int r = 0;

    for (unsigned place = 0; place < STORE_PLACES && r == 0; place++) {
        CLEANUP(store_place_close) int directory = store_place_open(data->store, place);

        if (directory >= 0)
            r = set_aside(data, directory, config, ret_error);
        if (directory >= 0 && r == 0)
            r = check_loops(data, directory, config->loops, ret_error);
    }
    return r;
}

static uint64_t log_bytes(int directory)
{
    CLEANUP(mem_freep) struct store_segment *segments = NULL;
    uint64_t bytes = 1;
    unsigned count = 0;

    if (segments_list(directory, &segments, &count) < 0)
        return bytes;
    for (unsigned i = 0; i < count; i++)
        bytes += segments[i].size;
    return bytes;
}

void old_store_open(struct old_store *old, const struct data_dir *data, struct node_config *config)
{
    CLEANUP(buffer_fini) struct buffer state = {0};
    struct store_options options = {.segment_bytes = config->store.segment_bytes,
                                    .partitions = config->partitions};
    struct state_file file;

    if (!find_entry(data->store, PREFIX, "", old->name))
        return;
    old->parent = data->store;
    old->directory = open_below(data->store, old->name);
    config->old_store_bytes = log_bytes(old->directory);
    old->unreadable = !read_state(data->path, old->directory, &state, &file);
    /* The original of a copy may have passed its solo writes on already. */
    if (old->unreadable || file.solo_runs.size == 0 || originals_state_copied(old->directory))
        return;
    buffer_append(&old->solo_runs, file.solo_runs.data, file.solo_runs.size);
    options.store_id = file.store_id;
    options.log_end = file.log_end;
    options.machine_crashed = !file.clean;
    old->unreadable = store_reader_open(&old->reader, old->directory, &options) < 0;
}

/* --- while the loop runs --------------------------------------------------------------------- */

static void read_on(struct old_store *old)
{
    CLEANUP(mem_freep) uint8_t *data = NULL;
    uint64_t offset, size;
    ssize_t got;

    store_scan_want(&old->copy.scan, &offset, &size);
    data = mem_resize(NULL, size, 1);
    got = store_reader_read(&old->reader, old->copy.segment, offset, size, data);
    store_scan_feed(&old->copy.scan, bytes_of(data, (size_t)MAX(got, 0)), got < 0 ? (int)-got : 0);
}

/* Reads from the disk once at most, so that the loop's other work does not wait. False: the end. */
static bool read_portion(struct old_store *old, struct buffer *portion)
{
    const struct store_reader *reader = &old->reader;

    while (portion->size < PORTION_BYTES) {
        struct store_record record;
        bool readable;
        int next;

        if (!old->in_segment) {
            if (!reader->store || old->next_segment == reader->count ||
                reader->listed[old->next_segment].id >= STORE_CHECKPOINT)
                return false;
            store_copy_begin(&old->copy, reader->store, &reader->listed[old->next_segment++]);
        }
        next = store_copy_next(&old->copy, &record, &readable);
        old->in_segment = next != STORE_COPY_E_END;
        if (next == STORE_COPY_E_READ) {
            read_on(old);
            break;
        }
        if (next == 0 && readable)
            rescue_pack(portion, buffer_bytes(&old->solo_runs), &record);
    }
    return true;
}

static void close_reader(struct old_store *old)
{
    old->unreadable |= old->reader.error != 0;
    store_copy_fini(&old->copy);
    old->copy = (struct store_copy){0};
    store_reader_fini(&old->reader);
}

/* Writes that could not be read may be readable later. The node then warns of the directory as of
 * any store that it has set aside, and an operator decides. */
static int keep_unreadable(const struct old_store *old)
{
    char name[NAME_SIZE];

    (void)snprintf(name, sizeof(name), STORE_ASIDE_PREFIX "%.32s", old->name + strlen(PREFIX));
    if ((renameat(old->parent, old->name, old->parent, name) < 0 && errno != ENOENT) ||
        fsync(old->parent) < 0)
        return -errno;
    log_write(
        LOG_ERROR,
        "old-store-unreadable directory=%s hint=\"writes that only this node acknowledged, with "
        "w: 1, may be missing; see manual/operate/recovery.md before you delete it\"",
        name);
    return 0;
}

static void on_timer(struct ev_loop *ev, ev_timer *timer, int events)
{
    struct old_store *old = CONTAINER_OF(timer, struct old_store, timer);
    const enum old_store_work work = node_old_store_work(old->node);
    CLEANUP(buffer_fini) struct buffer portion = {0};
    int left = 1;

    (void)events;
    if (work == OLD_STORE_READ)
        left = read_portion(old, &portion);
    if (work == OLD_STORE_DELETE || left == 0)
        close_reader(old);
    if (work == OLD_STORE_DELETE)
        left = old->unreadable ? keep_unreadable(old) : delete_one_file(old->parent, old->name);
    if (left < 0) {
        log_write(LOG_ERROR, "old-store-stays directory=%s reason=\"%s\"", old->name,
                  strerror(-left));
    }
    if (portion.size > 0 || left == 0) {
        feed_event(old->feed, (struct event){.kind = EVENT_OLD_STORE,
                                             .bytes = buffer_bytes(&portion),
                                             .again = left != 0});
    }
    if (work != OLD_STORE_GONE)
        timer_start(ev, timer, left < 0 ? 5 : work == OLD_STORE_WAIT ? 0.02 : 0.001);
}

void old_store_start(struct old_store *old, struct ev_loop *ev, const struct node *node,
                     struct feed *feed)
{
    if (!old->name[0])
        return;
    old->node = node;
    old->feed = feed;
    ev_init(&old->timer, on_timer);
    timer_start(ev, &old->timer, 0.02);
}

void old_store_fini(struct old_store *old)
{
    if (!old->name[0])
        return;
    close_reader(old);
    store_place_close(&old->directory);
    buffer_fini(&old->solo_runs);
    *old = (struct old_store){0};
}
