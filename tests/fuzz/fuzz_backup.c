/* SPDX-License-Identifier: Apache-2.0
 *
 * The input as a file of a backup, and as a manifest. Chance finds no checksum, so the input is
 * also sealed as the index and the data of two layers, which are then read and merged.
 *
 *     first index's size u8, first data's size u8, second index's size u8, those three, second data
 */
#include "proto/base/memory.h"
#include "proto/tool/backup/files/layer.h"

#include <stdlib.h>

static char home[] = "/dev/shm/shoal-fuzz-XXXXXX";
static struct backup_dir *dir;
static struct manifest manifest;

static bool is_never_needed(const void *, uint64_t)
{
    return false;
}

static void remove_home(void)
{
    static const char *const names[] = {
        "manifests/00000001.0", "manifests",    "data", "unfinished",
        "writers.lock",         "readers.lock", ""};
    char path[DIR_PATH_SIZE];

    backup_dir_close(dir);
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", home, names[i]);
        (void)remove(path);
    }
}

static void open_home(void)
{
    char error[BACKUP_ERROR_SIZE];

    assert(mkdtemp(home) && atexit(remove_home) == 0);
    dir = backup_dir_open(home, NULL, BACKUP_WRITE, error);
    assert(dir && dir_add(dir, &(struct manifest){.info.number = 1}));
    backup_dir_close(dir);
    dir = backup_dir_open(home, NULL, BACKUP_WRITE, error);
}

static void read_as_file(struct bytes input)
{
    CLEANUP(stream_fini) struct stream stream = {.codec = &dir->codec, .kind = STREAM_MANIFEST};

    stream.file = fmemopen((void *)input.data, input.size, "r");
    stream_read_begin(&stream);
    while (stream_peek(&stream, 1).size > 0)
        (void)stream_take(&stream, UINT64_MAX);
    assert(stream.ended || stream.outcome != 0);
    (void)fclose(stream.file);
}

static void read_as_manifest(struct bytes input)
{
    CLEANUP(buffer_fini) struct buffer again = {0};

    if (!manifest_decode(input, &manifest))
        return;
    manifest_encode(&manifest, &again);
    assert(bytes_equal(input, buffer_bytes(&again)));
}

static uint64_t write_file(const struct layer *layer, enum stream_kind kind, struct bytes content)
{
    struct stream stream;
    struct path path;

    dir_layer_path(dir, layer->id, kind, &path);
    assert(dir_create(dir, layer->id, kind, &stream));
    stream_write(&stream, content);
    assert(dir_commit_file(dir, &stream, &path));
    return stream.file_size;
}

/* Returns a hash of the keys' positions; 0: the backup is refused. */
static uint64_t read_backup(void)
{
    struct backup_reader *reader;
    uint64_t hash = 1, position = 0;

    assert(dir_add(dir, &manifest));
    reader = backup_reader_new(dir, &manifest.info);
    for (struct backup_record record; backup_read(reader, &record); mem_free(record.key)) {
        assert(record.position >= position && (record.damaged || record.key->key.size > 0));
        position = record.position;
        hash = (hash * 31 + position) | 1;
    }
    backup_reader_free(reader);
    return backup_dir_error(dir)[0] ? 0 : hash;
}

static void read_as_layers(struct bytes input)
{
    struct reader reader = {.rest = input};
    const size_t sizes[] = {reader_u8(&reader), reader_u8(&reader), reader_u8(&reader)};
    struct part *part = &manifest.parts[0];
    struct layer merged;
    uint64_t hash;

    manifest = (struct manifest){.info.number = 1, .parts[0].layer_count = 2};
    for (size_t i = 0; i < 2; i++) {
        struct layer *layer = &part->layers[i];

        layer->id[0] = (uint8_t)i;
        layer->index_size = write_file(layer, STREAM_INDEX, reader_bytes(&reader, sizes[2 * i]));
        layer->data_size =
            write_file(layer, STREAM_DATA, reader_bytes(&reader, i ? reader.rest.size : sizes[1]));
    }
    hash = read_backup();
    if (hash != 0) {
        assert(layers_merge(dir, (struct layer_span){0, 2, part->layers}, true, &merged));
        part_replace(part, 0, 2, &merged);
        assert(read_backup() == hash);
    }
    assert(dir_remove_layers(dir, is_never_needed, NULL));
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!dir)
        open_home();
    if (size == 0)
        return 0;
    read_as_file(bytes_of(data, size));
    read_as_manifest(bytes_of(data, size));
    read_as_layers(bytes_of(data, size));
    return 0;
}
