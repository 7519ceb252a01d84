/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/dir.h"

#include "proto/base/hex.h"
#include "proto/base/map.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/tool/backup/files/catalog.h"
#include "proto/tool/backup/files/damage.h"
#include "proto/tool/io/directory.h"
#include "proto/tool/io/secret_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include <sodium.h>

/* "data" sorts before "manifests", so a program that copies in the order of names takes the layers
 * before the manifests that need them. */
#define DATA       DIR_DATA
#define MANIFESTS  DIR_MANIFESTS
#define UNFINISHED DIR_UNFINISHED
#define PROGRESS   "progress"

enum { NAME_SIZE = 64, HEX_SIZE = 2 * STREAM_ID_SIZE };

static const char *const suffixes[] = {
    [STREAM_MANIFEST] = ".manifest", [STREAM_INDEX] = ".index", [STREAM_DATA] = ".data"};

/* --- errors and names --- */

static void clear_causes(struct backup_dir *dir)
{
    dir->error_is_damage = dir->error_is_content = false;
    dir->error_is_unreadable = dir->error_is_key = dir->error_is_full = false;
}

bool dir_fail(struct backup_dir *dir, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(dir->error, sizeof(dir->error), format, arguments);
    va_end(arguments);
    clear_causes(dir);
    return false;
}

bool dir_fail_reading(struct backup_dir *dir, const struct path *path, int outcome)
{
    const bool has_cause = outcome < 0 && outcome != -ENOENT;

    dir_fail(dir, "%.800s %s%s%s", path->text, stream_outcome_text(outcome), has_cause ? ": " : "",
             has_cause ? strerror(-outcome) : "");
    dir->error_is_damage = outcome == STREAM_E_DAMAGED || outcome == -ENOENT || outcome == -EIO;
    dir->error_is_content = outcome == STREAM_E_DAMAGED;
    dir->error_is_unreadable = has_cause;
    dir->error_is_key = outcome == STREAM_E_NEEDS_KEY || outcome == STREAM_E_NOT_ENCRYPTED ||
                        outcome == STREAM_E_WRONG_KEY;
    return false;
}

/* `r` is 0 or a negative errno. */
static bool succeeded(struct backup_dir *dir, int r, const char *verb, const char *path)
{
    if (r == 0)
        return true;
    dir_fail(dir, "cannot %s %.800s: %s", verb, path, strerror(-r));
    dir->error_is_full = r == -ENOSPC || r == -EDQUOT;
    return false;
}

void dir_forget_error(struct backup_dir *dir)
{
    dir->error[0] = '\0';
    clear_causes(dir);
}

const char *backup_dir_error(const struct backup_dir *dir)
{
    return dir->error;
}

const char *dir_path(const struct backup_dir *dir, const char *folder, const char *name,
                     struct path *ret_path)
{
    (void)snprintf(ret_path->text, sizeof(ret_path->text), "%s/%s%s%s", dir->path, folder,
                   name ? "/" : "", name ? name : "");
    return ret_path->text;
}

static const char *name_of_id(const uint8_t *id, enum stream_kind kind, char name[static NAME_SIZE])
{
    (void)sodium_bin2hex(name, NAME_SIZE, id, STREAM_ID_SIZE);
    (void)snprintf(name + HEX_SIZE, NAME_SIZE - HEX_SIZE, "%s", suffixes[kind]);
    return name;
}

/* Returns false if the name does not have the form that name_of_id gives. */
static bool id_of_name(const char *name, uint8_t ret_id[static STREAM_ID_SIZE])
{
    if (strspn(name, HEX_DIGITS) != HEX_SIZE ||
        !hex_decode(bytes_of(name, HEX_SIZE), ret_id, STREAM_ID_SIZE))
        return false;
    for (unsigned kind = STREAM_MANIFEST; kind <= STREAM_DATA; kind++)
        if (strcmp(name + HEX_SIZE, suffixes[kind]) == 0)
            return true;
    return false;
}

static const char *name_of_file(struct backup_file file, char name[static NAME_SIZE])
{
    (void)snprintf(name, NAME_SIZE, "%08" PRIu64 ".%" PRIu64, file.number, file.generation);
    return name;
}

static bool file_of_name(const char *name, struct backup_file *ret_file)
{
    char again[NAME_SIZE], *end;

    *ret_file = (struct backup_file){.number = strtoull(name, &end, 10)};
    ret_file->generation = *end == '.' ? strtoull(end + 1, NULL, 10) : 0;
    return (ret_file->number | ret_file->generation) >> 53 == 0 &&
           strcmp(name, name_of_file(*ret_file, again)) == 0;
}

void dir_layer_path(const struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                    enum stream_kind kind, struct path *ret_path)
{
    char name[NAME_SIZE];

    (void)dir_path(dir, DATA, name_of_id(id, kind, name), ret_path);
}

void dir_manifest_path(const struct backup_dir *dir, struct backup_file file, struct path *ret_path)
{
    char name[NAME_SIZE];

    (void)dir_path(dir, MANIFESTS, name_of_file(file, name), ret_path);
}

static const char *unfinished_path(const struct backup_dir *dir, const struct stream *stream,
                                   struct path *ret_path)
{
    char name[NAME_SIZE];

    return dir_path(dir, UNFINISHED, name_of_id(stream->id, stream->kind, name), ret_path);
}

uint64_t layer_key(const struct layer *layer)
{
    return bytes_load64(layer->id);
}

static bool sync_folder(struct backup_dir *dir, const char *folder)
{
    struct path path;

    return dir->is_scratch ||
           succeeded(dir, directory_sync(dir_path(dir, folder, NULL, &path)), "sync", path.text);
}

/* --- writing a file --- */

bool dir_draw_id(struct backup_dir *dir, uint8_t ret_id[static STREAM_ID_SIZE])
{
    return succeeded(dir, secret_draw(ret_id, STREAM_ID_SIZE), "draw", "random bytes");
}

static bool create(struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                   struct stream *ret_stream)
{
    struct path path;

    ret_stream->codec = &dir->codec;
    memcpy(ret_stream->id, id, STREAM_ID_SIZE);
    ret_stream->file = file_create(unfinished_path(dir, ret_stream, &path));
    if (!ret_stream->file)
        return succeeded(dir, errno ? -errno : -EIO, "write in", dir->path);
    file_give_to_owner_of(path.text, dir->path);
    stream_write_begin(ret_stream);
    return true;
}

bool dir_create(struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                enum stream_kind kind, struct stream *ret_stream)
{
    *ret_stream = (struct stream){.kind = kind};
    return create(dir, id, ret_stream);
}

bool dir_check_writing(struct backup_dir *dir, const struct stream *stream)
{
    return succeeded(dir, stream->outcome, "write in", dir->path);
}

bool dir_commit_file(struct backup_dir *dir, struct stream *stream, const struct path *to)
{
    struct path path;

    stream_write_end(stream);
    stream_fail(stream, (dir->is_scratch ? file_close : file_sync_and_close)(TAKE(stream->file)));
    stream_fini(stream);
    (void)unfinished_path(dir, stream, &path);
    if (stream->outcome == 0)
        stream_fail(stream, file_move(path.text, to->text));
    if (stream->outcome != 0)
        (void)file_remove(path.text);
    else
        dir->bytes_added += stream->file_size;
    return dir_check_writing(dir, stream);
}

void dir_discard(struct backup_dir *dir, struct stream *stream)
{
    struct path path;

    if (stream->file) {
        (void)fclose(TAKE(stream->file));
        (void)file_remove(unfinished_path(dir, stream, &path));
    }
    stream_fini(stream);
}

bool dir_reread(struct backup_dir *dir, struct stream *stream)
{
    struct stream reading = {.codec = stream->codec, .kind = stream->kind};
    struct path path;

    stream_write_end(stream);
    if (fflush(stream->file) != 0)
        stream_fail(stream, errno ? -errno : -EIO);
    if (!dir_check_writing(dir, stream))
        return false;
    if (!(reading.file = file_open(unfinished_path(dir, stream, &path))))
        return dir_fail_reading(dir, &path, -errno);
    (void)fclose(stream->file);
    stream_fini(stream);
    stream_read_begin(&reading);
    memcpy(reading.id, stream->id, STREAM_ID_SIZE);
    *stream = reading;
    return true;
}

/* --- manifests --- */

/* The last bytes of a manifest's id record its `moment`. A field for it would make every backup
 * unreadable for the tool of 0.15. */
enum { MOMENT_SIZE = 4, MOMENT_AT = STREAM_ID_SIZE - MOMENT_SIZE };

static const char *const moments[] = {[BACKUP_ONE_MOMENT] = "ONCE", [BACKUP_MANY_MOMENTS] = "MANY"};

static enum backup_moment moment_of_id(const uint8_t id[static STREAM_ID_SIZE])
{
    for (enum backup_moment moment = BACKUP_ONE_MOMENT; moment <= BACKUP_MANY_MOMENTS; moment++)
        if (memcmp(id + MOMENT_AT, moments[moment], MOMENT_SIZE) == 0)
            return moment;
    return BACKUP_MOMENT_UNKNOWN;
}

static bool load(struct backup_dir *dir, const struct path *path, struct manifest *ret_manifest)
{
    CLEANUP(stream_fini)
    struct stream stream = {.codec = &dir->codec, .kind = STREAM_MANIFEST};
    struct bytes bytes;

    dir_forget_error(dir);
    stream.file = file_open(path->text);
    if (!stream.file)
        return dir_fail_reading(dir, path, -errno);
    stream_read_begin(&stream);
    bytes = stream_peek(&stream, MANIFEST_SIZE_MAX);
    if (!stream.ended || !manifest_decode(bytes, ret_manifest))
        stream_fail(&stream, STREAM_E_DAMAGED);
    (void)fclose(stream.file);
    ret_manifest->info.moment = moment_of_id(stream.id);
    return stream.outcome == 0 || dir_fail_reading(dir, path, stream.outcome);
}

static bool save(struct backup_dir *dir, const struct manifest *manifest, const struct path *to)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    uint8_t id[STREAM_ID_SIZE];
    struct stream stream = {.kind = STREAM_MANIFEST, .version = backup_version(&manifest->info)};

    if (!sync_folder(dir, DATA) || !dir_draw_id(dir, id))
        return false;
    if (manifest->info.moment != BACKUP_MOMENT_UNKNOWN)
        memcpy(id + MOMENT_AT, moments[manifest->info.moment], MOMENT_SIZE);
    if (!create(dir, id, &stream))
        return false;
    manifest_encode(manifest, &bytes);
    assert(bytes.size < MANIFEST_SIZE_MAX);
    stream_write(&stream, buffer_bytes(&bytes));
    return dir_commit_file(dir, &stream, to);
}

bool dir_load_file(struct backup_dir *dir, struct backup_file file, struct manifest *ret_manifest)
{
    struct path path;

    dir_manifest_path(dir, file, &path);
    if (!load(dir, &path, ret_manifest))
        return false;
    ret_manifest->info.generation = file.generation;
    return ret_manifest->info.number == file.number ||
           dir_fail_reading(dir, &path, STREAM_E_DAMAGED);
}

bool dir_load(struct backup_dir *dir, size_t index, struct manifest *ret_manifest)
{
    assert(index < dir->count);
    return dir_load_file(dir, dir->files[index], ret_manifest);
}

bool dir_add(struct backup_dir *dir, const struct manifest *manifest)
{
    const struct backup_file file = {.number = manifest->info.number,
                                     .generation = manifest->info.generation};
    struct path path;

    dir_manifest_path(dir, file, &path);
    return save(dir, manifest, &path) && sync_folder(dir, MANIFESTS);
}

/* This does not sync the folder, because dir_remove_manifests follows and does so. */
bool dir_replace(struct backup_dir *dir, size_t index, const struct manifest *manifest)
{
    struct backup_file next = dir->files[index];
    uint8_t random[STREAM_ID_SIZE];
    struct path path;

    if (!dir_draw_id(dir, random))
        return false;
    next.generation = generation_next(next.generation, bytes_load64(random));
    dir_manifest_path(dir, next, &path);
    if (!save(dir, manifest, &path))
        return false;
    dir->files[index] = next;
    return true;
}

bool dir_load_progress(struct backup_dir *dir, struct manifest *ret_manifest)
{
    struct path path;

    (void)dir_path(dir, UNFINISHED, PROGRESS, &path);
    return load(dir, &path, ret_manifest);
}

bool dir_save_progress(struct backup_dir *dir, const struct manifest *manifest)
{
    const uint64_t bytes_added = dir->bytes_added;
    struct path path;
    bool saved;

    (void)dir_path(dir, UNFINISHED, PROGRESS, &path);
    saved = save(dir, manifest, &path);
    dir->bytes_added = bytes_added;
    return saved;
}

void dir_remove_progress(struct backup_dir *dir)
{
    struct path path;

    (void)file_remove(dir_path(dir, UNFINISHED, PROGRESS, &path));
}

size_t backup_count(const struct backup_dir *dir)
{
    return dir->count;
}

bool backup_info(struct backup_dir *dir, size_t index, struct backup_info *ret_info)
{
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));

    if (!dir_load(dir, index, manifest))
        return false;
    *ret_info = manifest->info;
    return true;
}

/* --- removing --- */

struct sweep {
    struct backup_dir *dir;
    const char *folder;
    bool (*is_needed)(const void *context, uint64_t key); /* if NULL, no file is needed */
    const void *context;
    bool failed;
};

bool dir_names_removed_list(const char *name)
{
    return strcmp(name, DIR_REMOVED) == 0 || text_begins_with(name, DIR_REMOVED ".");
}

static void open_removed_list(void *context, const char *name)
{
    struct backup_dir *dir = context;
    struct path path;
    FILE *list =
        dir_names_removed_list(name) ? file_append(dir_path(dir, name, NULL, &path), false) : NULL;

    if (list)
        buffer_append(&dir->removed, &list, sizeof(FILE *));
}

/* Returns the open list with this index, or NULL if there are not so many. */
static FILE *removed_list(const struct backup_dir *dir, size_t index)
{
    return index < dir->removed.size / sizeof(FILE *) ? ((FILE **)(void *)dir->removed.data)[index]
                                                      : NULL;
}

static bool remove_file(struct backup_dir *dir, const char *path)
{
    uint64_t size = 0;

    if (file_size(path, &size) != 0)
        return true;
    dir->bytes_removed += size;
    for (size_t i = 0; removed_list(dir, i); i++) {
        (void)fprintf(removed_list(dir, i), "%s\n", path + strlen(dir->path) + 1);
        (void)fflush(removed_list(dir, i));
    }
    return succeeded(dir, file_remove(path), "remove", path);
}

static uint64_t file_key(struct backup_file file)
{
    const uint64_t name[] = {file.number, file.generation};

    return digest64(bytes_of(name, sizeof(name)));
}

/* Removes the manifest unless it is in `sweep->context`, which is a map of the manifests that
 * stay. */
static void sweep_manifest(void *context, const char *name)
{
    struct sweep *sweep = context;
    struct backup_file file;
    struct path path;

    if (file_of_name(name, &file) && !map_get_number(sweep->context, file_key(file)))
        sweep->failed |= !remove_file(sweep->dir, dir_path(sweep->dir, MANIFESTS, name, &path));
}

static void sweep_by_id(void *context, const char *name)
{
    struct sweep *sweep = context;
    struct layer layer;
    struct path path;

    if (!id_of_name(name, layer.id) ||
        (sweep->is_needed && sweep->is_needed(sweep->context, layer_key(&layer))))
        return;
    sweep->failed |= !remove_file(sweep->dir, dir_path(sweep->dir, sweep->folder, name, &path));
    damage_note(sweep->dir, &layer, false);
}

static bool run_sweep(struct sweep sweep, void (*visit)(void *context, const char *name))
{
    struct path path;
    const int r = directory_each(dir_path(sweep.dir, sweep.folder, NULL, &path), visit, &sweep);

    return succeeded(sweep.dir, r, "list", path.text) && !sweep.failed;
}

/* The first sync makes the new generations durable before the old ones are removed. The second
 * makes the removals durable before the caller removes any layer. */
bool dir_remove_manifests(struct backup_dir *dir, const bool *kept)
{
    CLEANUP(map_fini) struct map names = {0};
    size_t count = 0;

    for (size_t i = 0; i < dir->count; i++) {
        if (kept && !kept[i])
            continue;
        map_set_number(&names, file_key(dir->files[i]), 1);
        dir->files[count++] = dir->files[i];
    }
    dir->count = count;
    return sync_folder(dir, MANIFESTS) &&
           run_sweep((struct sweep){dir, MANIFESTS, NULL, &names, false}, sweep_manifest) &&
           sync_folder(dir, MANIFESTS);
}

void dir_remove_layer(struct backup_dir *dir, const struct layer *layer)
{
    struct path path;

    for (enum stream_kind kind = STREAM_INDEX; kind <= STREAM_DATA; kind++) {
        dir_layer_path(dir, layer->id, kind, &path);
        (void)remove_file(dir, path.text);
    }
}

bool dir_remove_layers(struct backup_dir *dir, bool (*is_needed)(const void *context, uint64_t key),
                       const void *context)
{
    return run_sweep((struct sweep){dir, DATA, is_needed, context, false}, sweep_by_id);
}

/* --- opening --- */

static void note_manifest(void *context, const char *name)
{
    struct buffer *files = context;
    struct backup_file file;

    if (file_of_name(name, &file) && files->size / sizeof(file) <= (size_t)2 * BACKUPS_MAX)
        buffer_append(files, &file, sizeof(file));
}

/* Directories with different encryption keys, or one with and one without, may have been copied to
 * the same place. If the given key fits some manifests, this leaves out those that it does not fit.
 * If it fits none, they all stay, and the first use of one says what is wrong. */
static void leave_out_other_keys(struct backup_dir *dir, size_t found)
{
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));
    size_t kept = 0;
    bool fits_some = false;

    for (size_t i = 0; i < found; i++) {
        const struct backup_file file = dir->files[i];

        fits_some |= dir_load_file(dir, file, manifest);
        if (!dir->error_is_key) {
            dir->files[i] = dir->files[kept];
            dir->files[kept++] = file;
        }
    }
    dir->of_other_keys = fits_some ? found - kept : 0;
}

/* Refuses a thinning if some backups need another encryption key, because it cannot know which
 * files those use. A reader only gets a warning. */
static bool check_other_keys(struct backup_dir *dir, enum backup_access access)
{
    if (dir->of_other_keys > 0 && access == BACKUP_THIN) {
        return dir_fail(dir,
                        "%.800s also has backups that need another encryption key or none, so "
                        "nothing can be removed from it",
                        dir->path);
    }
    if (dir->of_other_keys > 0 && access == BACKUP_READ) {
        (void)fprintf(
            stderr,
            "shoal: warning: %s also has backups that are left out here, and may be newer; %s\n",
            dir->path,
            dir->codec.key_id ? "they need another --encryption-key-file, or none"
                              : "they need --encryption-key-file");
    }
    return true;
}

static bool list_manifests(struct backup_dir *dir, enum backup_access access)
{
    struct buffer files = {0};
    struct path path;
    const int r = directory_each(dir_path(dir, MANIFESTS, NULL, &path), note_manifest, &files);
    const size_t found = files.size / sizeof(*dir->files);

    dir->files = (struct backup_file *)(void *)files.data;
    if (r == -ENOENT)
        return dir_fail(dir, "%.800s is no directory of backups", dir->path);
    if (found > (size_t)2 * BACKUPS_MAX)
        return dir_fail(dir, "%.800s has more than %d backups", dir->path, BACKUPS_MAX);
    if (access != BACKUP_WRITE)
        leave_out_other_keys(dir, found);
    catalog_arrange(dir, found - dir->of_other_keys);
    return succeeded(dir, r, "list", path.text) && check_other_keys(dir, access);
}

static bool load_key(struct backup_dir *dir, const char *key_file)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char error[SECRET_FILE_ERROR_SIZE];
    const char *problem;

    if (secret_file_load(key_file, &text, error) != 0)
        return dir_fail(dir, "%s", error);
    problem = stream_codec_set_key(&dir->codec, buffer_bytes(&text));
    sodium_memzero(text.data, text.size);
    return !problem || dir_fail(dir, "the key file %.800s %s", key_file, problem);
}

static bool take_lock(struct backup_dir *dir, const char *name, const char *holder, int *ret_fd)
{
    struct path path;

    *ret_fd = file_lock_exclusive(dir_path(dir, name, NULL, &path));
    file_give_to_owner_of(path.text, dir->path);
    if (*ret_fd == -EWOULDBLOCK)
        return dir_fail(dir, "%s is at work in %.800s; try again later", holder, dir->path);
    return succeeded(dir, MIN(*ret_fd, 0), "lock", path.text);
}

static bool make_folders(struct backup_dir *dir)
{
    static const char *const folders[] = {DATA, UNFINISHED, MANIFESTS};
    struct path path;

    for (unsigned i = 0; i < ARRAY_SIZE(folders); i++) {
        if (!succeeded(dir, directory_make(dir_path(dir, folders[i], NULL, &path)), "make",
                       path.text))
            return false;
        file_give_to_owner_of(path.text, dir->path);
    }
    return true;
}

/* Notes a name that does not belong in a new directory of backups. A new volume may have lost+found
 * and hidden names. */
static void note_foreign_file(void *context, const char *name)
{
    if (name[0] != '.' && strcmp(name, "lost+found") != 0 && strcmp(name, DATA) != 0 &&
        strcmp(name, UNFINISHED) != 0)
        (void)snprintf(context, NAME_SIZE, "%s", name);
}

/* A wrong path must not start a second series of backups among other files. */
static bool check_unused(struct backup_dir *dir)
{
    char stranger[NAME_SIZE] = "";

    if (directory_each(dir->path, note_foreign_file, stranger) != 0 || !stranger[0])
        return true;
    return dir_fail(dir,
                    "%.800s has no backups, but other files, such as '%s'; name a new or "
                    "empty directory for the first backup",
                    dir->path, stranger);
}

/* A copy of the directory may lack the lock file. No thinning runs in such a copy, so the reader
 * goes on without a lock. */
static void lock_for_reading(struct backup_dir *dir)
{
    struct path path;

    dir->reader_lock = file_lock_shared(dir_path(dir, "readers.lock", NULL, &path), false);
    if (dir->reader_lock != -EWOULDBLOCK)
        return;
    (void)fprintf(stderr, "shoal: waiting for the lock %s, which a thinning holds\n", path.text);
    (void)fflush(stderr);
    dir->reader_lock = file_lock_shared(path.text, true);
}

static bool lock(struct backup_dir *dir, enum backup_access access)
{
    struct path path;
    uint64_t size;

    if (access == BACKUP_READ) {
        lock_for_reading(dir);
        return true;
    }
    if (file_size(dir_path(dir, MANIFESTS, NULL, &path), &size) == -ENOENT) {
        if (access != BACKUP_WRITE)
            return dir_fail(dir, "%.800s is no directory of backups", dir->path);
        if (!check_unused(dir))
            return false;
    }
    if (!make_folders(dir))
        return false;
    if (access != BACKUP_COPY &&
        !take_lock(dir, "writers.lock", "another backup or a thinning", &dir->writer_lock))
        return false;
    if (access == BACKUP_THIN)
        return take_lock(dir, "readers.lock", "a restore or a check", &dir->reader_lock);
    /* This only creates the lock file, for later readers. */
    file_unlock(file_lock_exclusive(dir_path(dir, "readers.lock", NULL, &path)));
    file_give_to_owner_of(path.text, dir->path);
    if (access == BACKUP_COPY)
        lock_for_reading(dir);
    return true;
}

void dir_admit_thinning(struct backup_dir *dir)
{
    assert(dir->writer_lock < 0);
    file_unlock(dir->reader_lock);
    dir->reader_lock = -1;
}

/* Whether the path looks like a remote destination. A new backup there would seem to be at another
 * site, but would lie on this machine. */
static bool is_meant_as_remote(const struct backup_dir *dir)
{
    const char *name = dir->path, *mark = name + strcspn(name, ":/");
    struct path path;
    uint64_t size;

    return (text_begins_with(name, "rsync:") || text_begins_with(name, "rclone:") ||
            text_begins_with(mark, ":/")) &&
           file_size(dir_path(dir, MANIFESTS, NULL, &path), &size) == -ENOENT;
}

static bool open_dir(struct backup_dir *dir, const char *key_file, enum backup_access access)
{
    if (!dir->path[0] || strlen(dir->path) > DIR_PATH_SIZE - 2 * NAME_SIZE)
        return dir_fail(dir, "the name of the directory is %s",
                        dir->path[0] ? "too long" : "empty");
    if (is_meant_as_remote(dir)) {
        return dir_fail(
            dir,
            "%.700s is no directory on this machine; send backups to another site with --copy, and "
            "fetch them with rsync or rclone before you use them (manual/operate/restore.md)",
            dir->path);
    }
    if (hash_start() < 0)
        return dir_fail(dir, "libsodium does not start");
    if ((key_file && !load_key(dir, key_file)) || !lock(dir, access) ||
        !list_manifests(dir, access))
        return false;
    if (dir->writer_lock >= 0 &&
        !run_sweep((struct sweep){.dir = dir, .folder = UNFINISHED}, sweep_by_id))
        return false;
    if (access == BACKUP_WRITE)
        dir->bytes_removed = 0;
    if (access == BACKUP_THIN)
        return succeeded(dir, directory_each(dir->path, open_removed_list, dir), "list", dir->path);
    return true;
}

struct backup_dir *backup_dir_open(const char *path, const char *key_file,
                                   enum backup_access access,
                                   char ret_error[static BACKUP_ERROR_SIZE])
{
    struct backup_dir *dir = mem_alloc(sizeof(*dir));

    *dir = (struct backup_dir){.path = mem_string(path), .writer_lock = -1, .reader_lock = -1};
    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/';)
        dir->path[--size] = '\0';
    if (open_dir(dir, key_file, access))
        return dir;
    memcpy(ret_error, dir->error, BACKUP_ERROR_SIZE);
    backup_dir_close(dir);
    return NULL;
}

void backup_dir_close(struct backup_dir *dir)
{
    if (!dir)
        return;
    for (size_t i = 0; removed_list(dir, i); i++)
        (void)fclose(removed_list(dir, i));
    buffer_fini(&dir->removed);
    file_unlock(dir->reader_lock);
    file_unlock(dir->writer_lock);
    stream_codec_fini(&dir->codec);
    mem_free(dir->files);
    mem_free(dir->path);
    mem_free(dir);
}
