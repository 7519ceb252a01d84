/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/scratch.h"

#include "proto/base/units.h"
#include "proto/tool/backup/files/dir.h"
#include "proto/tool/io/directory.h"
#include "proto/tool/io/secret_file.h"
#include "proto/tool/io/temporary.h"

#include <errno.h>

#include <sodium.h>

static bool draw_key(struct backup_dir *dir)
{
    uint8_t random[STREAM_KEY_SIZE];
    char text[2 * STREAM_KEY_SIZE + 1];

    if (secret_draw(random, sizeof(random)) != 0)
        return false;
    (void)sodium_bin2hex(text, sizeof(text), random, sizeof(random));
    return !stream_codec_set_key(&dir->codec, bytes_of_string(text));
}

struct backup_dir *scratch_open(char ret_error[static BACKUP_ERROR_SIZE])
{
    char cause[BACKUP_ERROR_SIZE] = "no key can be drawn";
    const char *path = temporary_make_directory();
    const char *why = path ? cause : strerror(errno);
    struct backup_dir *dir = path ? backup_dir_open(path, NULL, BACKUP_WRITE, cause) : NULL;

    if (dir && draw_key(dir)) {
        dir->is_scratch = true;
        dir->codec.kept_free = directory_free_bytes(path) / 2;
        return dir;
    }
    backup_dir_close(dir);
    if (path)
        temporary_remove_directory();
    (void)snprintf(ret_error, BACKUP_ERROR_SIZE,
                   "%.400s takes no temporary files (%.400s); set TMPDIR to a directory that does",
                   temporary_directory(), why);
    return NULL;
}

const char *scratch_error(const struct backup_dir *dir, char text[static BACKUP_ERROR_SIZE])
{
    char size[SIZE_TEXT_SIZE];

    if (!dir->error_is_full)
        return dir->error;
    (void)snprintf(text, BACKUP_ERROR_SIZE,
                   "a temporary copy does not fit into half of the %s that are free in %.800s; set "
                   "TMPDIR to a directory with more room",
                   size_text(2 * dir->codec.kept_free, size), temporary_directory());
    return text;
}

void scratch_remove(struct backup_dir *dir)
{
    if (!dir)
        return;
    backup_dir_close(dir);
    temporary_remove_directory();
}
