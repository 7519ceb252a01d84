/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/directory.h"

#include "node/io/disk/data_dir.h"
#include "node/io/disk/segments.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <stdio.h>

enum { DIRECTORIES_MAX = 1024 };

struct sim_entry {
    char name[64];
    int descriptor; /* It is 0 for a file. */
    bool marked;
    struct disk_file file;
    struct sim_entry *children, *next;
};

static struct sim_entry *directories[DIRECTORIES_MAX]; /* by descriptor */
static unsigned changes, dies_at;
static const enum node_file small_files[] = {NODE_FILE_FORMAT, NODE_FILE_STATE};

void sim_directory_die_at(unsigned count)
{
    changes = 0;
    dies_at = count;
}

bool sim_directory_died(void)
{
    return dies_at > 0 && changes >= dies_at;
}

static bool survives_change(void)
{
    changes++;
    return !sim_directory_died();
}

/* Returns the link to the entry, or the one at the end of the list. */
static struct sim_entry **link_to(int directory, const char *name)
{
    struct sim_entry **link = &directories[directory]->children;

    while (*link && strcmp((*link)->name, name) != 0)
        link = &(*link)->next;
    return link;
}

static struct sim_entry *look_up(int directory, const char *path)
{
    struct sim_entry *entry = directories[directory];

    while (entry && *path) {
        const size_t size = strcspn(path, "/");
        char name[sizeof(entry->name)];

        (void)snprintf(name, sizeof(name), "%.*s", (int)size, path);
        if (strcmp(name, ".") != 0)
            entry = *link_to(entry->descriptor, name);
        path += size + (path[size] == '/');
    }
    return entry;
}

static void attach(int directory, const char *name, struct sim_entry *entry)
{
    assert(!*link_to(directory, name));
    (void)snprintf(entry->name, sizeof(entry->name), "%s", name);
    *link_to(directory, name) = entry;
}

static struct sim_entry *detach(struct sim_entry **link)
{
    struct sim_entry *entry = *link;

    if (entry)
        *link = TAKE(entry->next);
    return entry;
}

/* Frees a detached entry and everything below it. */
static void free_entry(struct sim_entry *list)
{
    for (struct sim_entry *entry; (entry = detach(&list));) {
        for (struct sim_entry *child; (child = detach(&entry->children));) {
            child->next = list;
            list = child;
        }
        directories[entry->descriptor] = NULL;
        buffer_fini(&entry->file.seen);
        buffer_fini(&entry->file.safe);
        mem_free(entry);
    }
}

static struct sim_entry *make_file(int directory, const char *name)
{
    if (!*link_to(directory, name))
        attach(directory, name, mem_alloc(sizeof(struct sim_entry)));
    return *link_to(directory, name);
}

int sim_directory_new(void)
{
    struct sim_entry *entry = mem_alloc(sizeof(*entry));

    for (entry->descriptor = 1; directories[entry->descriptor]; entry->descriptor++)
        assert(entry->descriptor + 1 < DIRECTORIES_MAX);
    directories[entry->descriptor] = entry;
    return entry->descriptor;
}

void sim_directory_free(int root)
{
    free_entry(directories[root]);
}

void sim_directory_load(int directory, struct disk *disk, bool state_is_copy)
{
    assert(disk_mark(disk) == 0);
    for (unsigned i = 0; i < ARRAY_SIZE(small_files); i++) {
        struct buffer *content = &disk->small[small_files[i]];
        struct sim_entry *entry;

        if (!content->data)
            continue;
        entry = make_file(directory, data_dir_file_name(small_files[i]));
        entry->marked = !state_is_copy;
        entry->file.seen = *content;
        *content = (struct buffer){0};
    }
    for (unsigned i = 0; i < disk->file_count; i++) {
        char name[SEGMENT_NAME_SIZE];

        segment_name(disk->files[i].id, name);
        make_file(directory, name)->file = disk->files[i];
    }
    disk->file_count = 0;
}

void sim_directory_unload(int directory, struct disk *disk)
{
    for (unsigned i = 0; i < ARRAY_SIZE(small_files); i++) {
        struct sim_entry *entry = detach(link_to(directory, data_dir_file_name(small_files[i])));

        if (entry)
            disk_replace(disk, small_files[i], buffer_bytes(&entry->file.seen));
        free_entry(entry);
    }
    for (struct sim_entry **link = &directories[directory]->children; *link;) {
        if (!segment_id((*link)->name, &(*link)->file.id)) {
            link = &(*link)->next;
            continue;
        }
        assert(disk->file_count < DISK_FILES_MAX);
        disk->files[disk->file_count++] = (*link)->file;
        mem_free(detach(link));
    }
}

/* --- node/io/disk/directory.h ---------------------------------------------------------------- */

int directory_open(int parent, const char *name)
{
    const struct sim_entry *entry = look_up(parent, name);

    return !entry ? -ENOENT : entry->descriptor ? entry->descriptor : -ENOTDIR;
}

void directory_close(const int *)
{
}

int directory_make(int parent, const char *name)
{
    if (!survives_change())
        return -EIO;
    if (!look_up(parent, name))
        attach(parent, name, directories[sim_directory_new()]);
    return 0;
}

int directory_remove(int parent, const char *name)
{
    struct sim_entry **link = link_to(parent, name);

    if (!*link || (*link)->children)
        return *link ? -ENOTEMPTY : -ENOENT;
    if (!survives_change())
        return -EIO;
    free_entry(detach(link));
    return 0;
}

int directory_unlink(int directory, const char *name)
{
    return directory_open(directory, name) >= 0 ? -EISDIR : directory_remove(directory, name);
}

int directory_sync(int directory)
{
    assert(directories[directory]);
    return survives_change() ? 0 : -EIO;
}

int directory_list(int directory, struct buffer *names)
{
    for (struct sim_entry *entry = directories[directory]->children; entry; entry = entry->next)
        buffer_append(names, entry->name, strlen(entry->name) + 1);
    return 0;
}

int64_t directory_entry_size(int directory, const char *path)
{
    const struct sim_entry *entry = look_up(directory, path);

    return entry ? (int64_t)entry->file.seen.size : -ENOENT;
}

bool directory_is_link_or_mount(int, const char *)
{
    return false;
}

bool directory_state_is_copy(int directory)
{
    const struct sim_entry *entry = look_up(directory, "state");

    return !entry || !entry->marked;
}

int directory_rename(int from, const char *name, int to, const char *new_name)
{
    if (!look_up(from, name))
        return -ENOENT;
    if (!survives_change())
        return -EIO;
    /* Only the new version of a small file may take the place of something. */
    assert(!look_up(to, new_name) || strstr(name, ".new"));
    free_entry(detach(link_to(to, new_name)));
    attach(to, new_name, detach(link_to(from, name)));
    return 0;
}

int64_t directory_read(int directory, const char *name, uint64_t offset, uint64_t size,
                       uint8_t *ret_bytes)
{
    const struct sim_entry *entry = look_up(directory, name);

    if (!entry || offset >= entry->file.seen.size)
        return entry ? 0 : -ENOENT;
    size = MIN(size, entry->file.seen.size - offset);
    memcpy(ret_bytes, entry->file.seen.data + offset, size);
    return (int64_t)size;
}

int directory_read_whole(int directory, const char *name, struct buffer *buffer)
{
    const struct sim_entry *entry = look_up(directory, name);

    if (!entry)
        return -ENOENT;
    buffer_append(buffer, entry->file.seen.data, entry->file.seen.size);
    return 0;
}

int directory_write(int directory, const char *name, uint64_t offset, struct bytes bytes)
{
    if (!survives_change())
        return -EIO;
    disk_file_write_synced(&make_file(directory, name)->file, offset, bytes);
    return 0;
}

int directory_write_whole(int directory, const char *name, struct bytes bytes, bool marked)
{
    if (!survives_change())
        return -EIO;
    free_entry(detach(link_to(directory, name)));
    make_file(directory, name)->marked = marked;
    return directory_write(directory, name, 0, bytes);
}
