/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/damage.h"

#include "proto/tool/io/directory.h"

#include <sodium.h>

static const char *note_path(const struct backup_dir *dir, const struct layer *layer,
                             struct path *ret_path)
{
    char id[2 * STREAM_ID_SIZE + 1];

    (void)snprintf(ret_path->text, sizeof(ret_path->text), "%s/" DIR_UNFINISHED "/%s.damaged",
                   dir->path, sodium_bin2hex(id, sizeof(id), layer->id, STREAM_ID_SIZE));
    return ret_path->text;
}

void damage_note(const struct backup_dir *dir, const struct layer *layer, bool damaged)
{
    struct path path;
    FILE *file;

    if (!damaged) {
        (void)file_remove(note_path(dir, layer, &path));
        return;
    }
    file = file_create(note_path(dir, layer, &path));
    if (file)
        (void)fclose(file);
    file_give_to_owner_of(path.text, dir->path);
}

bool damage_check(struct backup_dir *dir, const struct layer *layer)
{
    struct path path;
    uint64_t size;

    if (file_size(note_path(dir, layer, &path), &size) != 0)
        return true;
    dir_layer_path(dir, layer->id, STREAM_DATA, &path);
    dir_fail(dir, "a check could not read all of %.800s or its index", path.text);
    dir->error_is_damage = true;
    return false;
}
