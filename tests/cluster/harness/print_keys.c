/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the keys of a backup or of an export in one form, so that tests can compare them.
 *
 *     print_keys DIR NUMBER [KEY_FILE]
 *     print_keys <EXPORT
 *
 * Each key is a MessagePack array: bucket, key, version, key_ttl_ms, damaged, values, items. */
#include "proto/base/memory.h"
#include "proto/msgpack/write.h"
#include "proto/tool/backup/reader.h"
#include "proto/tool/io/wait.h"

#include <stdlib.h>

static void pack_view(struct buffer *buffer, struct shoal_bytes view)
{
    pack_bin(buffer, bytes_of(view.data, view.size));
}

static void print_key(struct export_key *key, bool damaged)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    pack_array(&buffer, 7);
    pack_view(&buffer, key->bucket);
    pack_view(&buffer, key->key);
    pack_uint(&buffer, key->version);
    pack_uint(&buffer, key->key_ttl_ms);
    pack_bool(&buffer, damaged);
    pack_array(&buffer, key->value_count);
    for (const struct shoal_value *at = key->values; at < key->values + key->value_count; at++) {
        pack_array(&buffer, 3);
        pack_view(&buffer, at->bytes);
        pack_uint(&buffer, at->expires_ms);
        pack_bool(&buffer, at->lww);
    }
    pack_array(&buffer, key->item_count);
    for (unsigned i = 0; i < key->item_count; i++) {
        const struct shoal_item *item = &key->items[i].item;

        pack_array(&buffer, 5);
        pack_uint(&buffer, item->kind);
        pack_view(&buffer, item->name);
        pack_view(&buffer, item->value);
        pack_int(&buffer, item->count);
        pack_uint(&buffer, item->expires_ms);
    }
    (void)fwrite(buffer.data, 1, buffer.size, stdout);
    mem_free(key);
}

static int print_export(void)
{
    CLEANUP(export_reader_fini) struct export_reader reader;

    export_reader_init(&reader, stdin);
    for (struct export_key *key; (key = export_read(&reader));)
        print_key(key, false);
    return fputs(reader.error, stderr) < 0 || reader.error[0];
}

static void print_backup(struct backup_dir *dir, const struct backup_info *info)
{
    struct backup_reader *reader = backup_reader_new(dir, info);
    uint64_t position = 0, keys = 0;

    for (struct backup_record record; reader && backup_read(reader, &record);) {
        const struct export_key *key = record.key;

        assert(record.position >= position);
        position = record.position;
        assert(record.damaged ||
               position == backup_position(info, key->bucket, key->key, key->version > 0));
        keys += !record.damaged;
        if (key->key_expires_ms == 0 || key->key_expires_ms > unix_now_ms())
            print_key(record.key, record.damaged);
        else
            mem_free(record.key);
    }
    assert(keys <= info->keys);
    backup_reader_free(reader);
}

int main(int argc, char **argv)
{
    static struct backup_info info;
    char error[BACKUP_ERROR_SIZE] = "there is no such backup";
    struct backup_dir *dir;

    if (argc < 3)
        return print_export();
    dir = backup_dir_open(argv[1], argv[3], BACKUP_READ, error);
    for (size_t i = 0; dir && i < backup_count(dir); i++) {
        if (backup_info(dir, i, &info) && info.number == strtoull(argv[2], NULL, 10)) {
            print_backup(dir, &info);
            (void)snprintf(error, sizeof(error), "%s", backup_dir_error(dir));
        }
    }
    backup_dir_close(dir);
    return fputs(error, stderr) < 0 || error[0];
}
