/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/copy_plan.h"

#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/tool/backup/files/damage.h"
#include "proto/tool/backup/files/layer.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/io/directory.h"

#include <errno.h>

enum { REMOVED_NAME_SIZE = 80 };

static void add_path(struct buffer *list, const struct backup_dir *dir, const struct path *path)
{
    const char *name = path->text + strlen(dir->path) + 1;

    buffer_append(list, name, strlen(name) + 1);
}

static bool is_gone(const struct backup_dir *dir, const char *name)
{
    struct path path;
    uint64_t size;

    return file_size(dir_path(dir, name, NULL, &path), &size) == -ENOENT;
}

/* Returns false if a layer is missing, has a wrong size, or has failed a check. */
static bool add_layers(struct copy_plan *plan, struct backup_dir *dir,
                       const struct manifest *manifest, struct map *added)
{
    struct path path;

    for (const struct part *part = manifest->parts; part < manifest->parts + PARTS; part++) {
        for (const struct layer *at = part->layers; at < part->layers + part->layer_count; at++) {
            if (map_get_number(added, layer_key(at)))
                continue;
            if (!layer_is_there(dir, at) || !damage_check(dir, at))
                return false;
            map_set_number(added, layer_key(at), 1);
            dir_layer_path(dir, at->id, STREAM_INDEX, &path);
            add_path(&plan->files[SEND_DATA], dir, &path);
            dir_layer_path(dir, at->id, STREAM_DATA, &path);
            add_path(&plan->files[SEND_DATA], dir, &path);
        }
    }
    return true;
}

static void add_intact_backups(struct copy_plan *plan, struct backup_dir *dir)
{
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));
    CLEANUP(map_fini) struct map added = {0};
    struct path path;

    for (size_t i = 0; i < dir->count; i++) {
        dir_manifest_path(dir, dir->files[i], &path);
        if (dir_load(dir, i, manifest) && add_layers(plan, dir, manifest, &added))
            add_path(&plan->files[SEND_MANIFESTS], dir, &path);
        else
            memcpy(plan->damage, dir->error, sizeof(plan->damage));
    }
}

static bool is_own_name(const char *name)
{
    return name[0] && name[0] != '.' && !name[strspn(name, "0123456789abcdef.intx")];
}

struct listing {
    const struct backup_dir *dir;
    const char *folder;
    struct buffer *list;
};

static void add_listed(void *context, const char *name)
{
    const struct listing *listing = context;
    struct path path;

    (void)dir_path(listing->dir, listing->folder, name, &path);
    if (is_own_name(name))
        add_path(listing->list, listing->dir, &path);
}

static void add_folder(struct copy_plan *plan, struct listing listing)
{
    struct path path;
    const int r =
        directory_each(dir_path(listing.dir, listing.folder, NULL, &path), add_listed, &listing);

    if (r)
        (void)snprintf(plan->damage, sizeof(plan->damage), "cannot list %.800s: %s", path.text,
                       strerror(-r));
}

/* Adds the names from the list `removed` that begin with `prefix`, if their files are really gone.
 * After a crash or a full disk, a line may be truncated, or its file may not have been removed. */
static void add_removed(struct buffer *list, const struct backup_dir *dir, const char *removed,
                        const char *prefix)
{
    FILE *file = file_open(removed);
    CLEANUP(lines_fini) struct lines lines = {.file = file};

    for (struct bytes line; file && lines_next(&lines, &line);) {
        char name[REMOVED_NAME_SIZE];

        line = line_trim(line);
        (void)snprintf(name, sizeof(name), "%.*s", (int)line.size, (const char *)line.data);
        if (text_begins_with(name, prefix) && is_own_name(name + strlen(prefix)) &&
            is_gone(dir, name))
            buffer_append(list, name, strlen(name) + 1);
    }
    if (file)
        (void)fclose(file);
}

/* A directory that is itself a copy may have manifests that need another encryption key. Their
 * files are unknown, so everything is sent. */
void copy_plan_make(struct backup_dir *dir, const char *removed, struct copy_plan *ret_plan)
{
    *ret_plan = (struct copy_plan){.sizes_are_checked = dir->of_other_keys == 0};
    if (ret_plan->sizes_are_checked) {
        add_intact_backups(ret_plan, dir);
    } else {
        add_folder(ret_plan,
                   (struct listing){dir, DIR_MANIFESTS, &ret_plan->files[SEND_MANIFESTS]});
        add_folder(ret_plan, (struct listing){dir, DIR_DATA, &ret_plan->files[SEND_DATA]});
    }
    add_removed(&ret_plan->files[REMOVE_MANIFESTS], dir, removed, DIR_MANIFESTS "/");
    add_removed(&ret_plan->files[REMOVE_DATA], dir, removed, DIR_DATA "/");
}

bool copy_plan_is_outdated(const struct copy_plan *plan, const struct backup_dir *dir)
{
    for (enum copy_step step = SEND_DATA; step <= SEND_MANIFESTS; step++) {
        COPY_PLAN_EACH (name, &plan->files[step]) {
            if (is_gone(dir, name))
                return true;
        }
    }
    return false;
}

bool copy_plan_equal(const struct copy_plan *a, const struct copy_plan *b)
{
    for (enum copy_step step = SEND_DATA; step < COPY_STEPS; step++) {
        if (!bytes_equal(buffer_bytes(&a->files[step]), buffer_bytes(&b->files[step])))
            return false;
    }
    return strcmp(a->damage, b->damage) == 0;
}

void copy_plan_fini(struct copy_plan *plan)
{
    for (enum copy_step step = SEND_DATA; step < COPY_STEPS; step++)
        buffer_fini(&plan->files[step]);
}
