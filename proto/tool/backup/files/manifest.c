/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/manifest.h"

#include "proto/base/bits.h"
#include "proto/base/utf8.h"
#include "proto/model/register.h"

void backup_name_set(struct backup_name *name, struct bytes bytes)
{
    assert(bytes.size <= sizeof(name->data));
    *name = (struct backup_name){.size = (uint8_t)bytes.size};
    if (bytes.size > 0)
        memcpy(name->data, bytes.data, bytes.size);
}

bool scope_equal(const struct backup_scope *a, const struct backup_scope *b)
{
    return a->bucket_count == b->bucket_count && a->prefix_count == b->prefix_count &&
           memcmp(a->buckets, b->buckets, a->bucket_count * sizeof(*a->buckets)) == 0 &&
           memcmp(a->prefixes, b->prefixes, a->prefix_count * sizeof(*a->prefixes)) == 0;
}

bool backup_is_of_cluster(const struct backup_info *info, const char *cluster_id,
                          const uint8_t ring_seed[static HASH_KEY_SIZE])
{
    return strcmp(info->cluster_id, cluster_id) == 0 &&
           memcmp(info->ring_seed, ring_seed, sizeof(info->ring_seed)) == 0;
}

uint64_t scope_key(const struct backup_scope *scope)
{
    return digest64(bytes_of(scope->buckets, scope->bucket_count * sizeof(*scope->buckets))) ^
           digest64(bytes_of(scope->prefixes, scope->prefix_count * sizeof(*scope->prefixes))) * 3;
}

uint64_t backup_cluster_key(const struct backup_info *info)
{
    return digest64(bytes_of_string(info->cluster_id)) ^
           digest64(bytes_of(info->ring_seed, sizeof(info->ring_seed)));
}

bool backup_has_shrunk(uint64_t keys_before, uint64_t keys)
{
    enum { LOST_MIN = 20 }; /* a handful of keys can halve by chance */

    return keys == 0 ? keys_before > 0 : keys * 2 < keys_before && keys_before - keys >= LOST_MIN;
}

bool backup_covers(const struct backup_info *info, struct shoal_bytes bucket)
{
    const struct backup_scope *scope = &info->scope;

    for (unsigned i = 0; i < scope->bucket_count; i++)
        if (bytes_equal(backup_name_bytes(&scope->buckets[i]), bytes_of(bucket.data, bucket.size)))
            return true;
    for (unsigned i = 0; i < scope->prefix_count; i++) {
        const struct bytes prefix = backup_name_bytes(&scope->prefixes[i]);

        if (bytes_equal(prefix, bytes_of(bucket.data, MIN(bucket.size, prefix.size))))
            return true;
    }
    return scope->bucket_count + scope->prefix_count == 0;
}

struct groups backup_groups(const struct backup_info *info)
{
    return (struct groups){info->grouped_count, (struct grouped_bucket *)info->grouped};
}

void backup_set_groups(struct backup_info *info, const struct groups *groups)
{
    info->grouped_count = 0;
    for (unsigned i = 0; i < groups->count; i++)
        if (backup_covers(info, shoal_view(groups->at[i].name, groups->at[i].size)))
            info->grouped[info->grouped_count++] = groups->at[i];
}

void backup_set_indexes(struct backup_info *info, const struct indexes *indexes)
{
    assert(indexes->count <= ARRAY_SIZE(info->indexes));
    info->index_count = 0;
    for (unsigned i = 0; i < indexes->count; i++)
        if (backup_covers(info, shoal_view(indexes->at[i].bucket, indexes->at[i].bucket_size)))
            info->indexes[info->index_count++] = indexes->at[i];
}

enum stream_version backup_version(const struct backup_info *info)
{
    if (info->index_count > 0)
        return STREAM_VERSION_INDEXES;
    return info->grouped_count > 0 ? STREAM_VERSION_GROUPS : STREAM_VERSION_FIRST;
}

uint64_t backup_position(const struct backup_info *info, struct shoal_bytes bucket,
                         struct shoal_bytes key, bool is_register)
{
    const struct bytes names[] = {bytes_of(bucket.data, bucket.size), bytes_of(key.data, key.size)};
    const struct groups groups = backup_groups(info);
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    if (!is_register)
        return groups_position(&groups, info->ring_seed, info->partitions, names[0], names[1]);
    return ring_position(info->ring_seed, bytes_of(NULL, 0),
                         register_name(names[0], names[1], room));
}

void part_replace(struct part *part, unsigned first, unsigned count, const struct layer *layer)
{
    const unsigned added = layer->weight > 0, behind = part->layer_count - first - count;

    assert(first + count <= part->layer_count && first + added + behind <= LAYERS_MAX);
    memmove(&part->layers[first + added], &part->layers[first + count], behind * sizeof(*layer));
    if (added)
        part->layers[first] = *layer;
    part->layer_count = first + added + behind;
}

uint64_t manifest_bytes(const struct manifest *manifest)
{
    uint64_t bytes = 0;

    for (const struct part *part = manifest->parts; part < manifest->parts + PARTS; part++)
        for (unsigned i = 0; i < part->layer_count; i++)
            bytes += part->layers[i].index_size + part->layers[i].data_size;
    return bytes;
}

void manifest_count(struct manifest *manifest)
{
    manifest->info.keys = manifest->info.damaged = 0;
    for (unsigned i = 0; i < PARTS; i++) {
        manifest->info.keys += manifest->parts[i].keys;
        manifest->info.damaged += manifest->parts[i].damaged;
    }
}

static void append_names(struct buffer *buffer, const struct backup_name *names, unsigned count)
{
    buffer_append_u8(buffer, (uint8_t)count);
    for (unsigned i = 0; i < count; i++) {
        buffer_append_u8(buffer, names[i].size);
        buffer_append(buffer, names[i].data, names[i].size);
    }
}

static void append_part(struct buffer *buffer, const struct part *part)
{
    buffer_append_u64(buffer, part->keys);
    buffer_append_u64(buffer, part->damaged);
    buffer_append_u8(buffer, (uint8_t)part->layer_count);
    for (const struct layer *at = part->layers; at < part->layers + part->layer_count; at++) {
        buffer_append(buffer, at->id, sizeof(at->id));
        buffer_append_u64(buffer, at->index_size);
        buffer_append_u64(buffer, at->data_size);
        buffer_append_u64(buffer, at->weight);
    }
}

void manifest_encode(const struct manifest *manifest, struct buffer *buffer)
{
    const struct backup_info *info = &manifest->info;
    const struct groups groups = backup_groups(info);

    buffer_append_u64(buffer, info->number);
    buffer_append_u64(buffer, info->begun_ms);
    buffer_append_u64(buffer, info->ended_ms);
    buffer_append_sized_text(buffer, info->cluster_id);
    buffer_append(buffer, info->ring_seed, sizeof(info->ring_seed));
    buffer_append_u64(buffer, info->limits.of[LIMIT_VALUE_BYTES]);
    buffer_append_u64(buffer, info->limits.of[LIMIT_OBJECT_BYTES]);
    buffer_append_u64(buffer, info->limits.of[LIMIT_SIBLINGS]);
    append_names(buffer, info->scope.buckets, info->scope.bucket_count);
    append_names(buffer, info->scope.prefixes, info->scope.prefix_count);
    for (unsigned i = 0; i < PARTS; i++)
        append_part(buffer, &manifest->parts[i]);
    if (backup_version(info) >= STREAM_VERSION_GROUPS) {
        buffer_append_u32(buffer, info->partitions);
        groups_encode(&groups, buffer);
    }
    if (backup_version(info) >= STREAM_VERSION_INDEXES) {
        indexes_encode(&(struct indexes){info->index_count, (struct declared_index *)info->indexes},
                       buffer);
    }
}

static unsigned read_count(struct reader *reader, unsigned max)
{
    const unsigned count = reader_u8(reader);

    reader->failed |= count > max;
    return reader->failed ? 0 : count;
}

static unsigned read_names(struct reader *reader, struct backup_name *ret_names, unsigned max)
{
    const unsigned count = read_count(reader, max);

    for (unsigned i = 0; i < count; i++) {
        backup_name_set(&ret_names[i], reader_bytes(reader, reader_u8(reader)));
        reader->failed |= ret_names[i].size == 0;
    }
    return count;
}

static void read_array(struct reader *reader, uint8_t *ret_data, size_t size)
{
    (void)bytes_copy_to(&ret_data, reader_bytes(reader, size));
}

static void read_part(struct reader *reader, struct part *part)
{
    part->keys = reader_u64(reader);
    part->damaged = reader_u64(reader);
    part->layer_count = read_count(reader, LAYERS_MAX);
    for (struct layer *at = part->layers; at < part->layers + part->layer_count; at++) {
        read_array(reader, at->id, sizeof(at->id));
        at->index_size = reader_u64(reader);
        at->data_size = reader_u64(reader);
        at->weight = reader_u64(reader);
    }
}

static void read_groups(struct reader *reader, struct backup_info *info)
{
    CLEANUP(groups_fini) struct groups groups = {0};

    info->partitions = reader_u32(reader);
    groups_read(reader, &groups);
    backup_set_groups(info, &groups);
    reader->failed |= BITS_COUNT(info->partitions) != 1 || groups.count != info->grouped_count;
}

static void read_indexes(struct reader *reader, struct backup_info *info)
{
    CLEANUP(indexes_fini) struct indexes indexes = {0};

    indexes_read(reader, &indexes);
    backup_set_indexes(info, &indexes);
    reader->failed |= indexes.count != info->index_count;
}

bool manifest_decode(struct bytes bytes, struct manifest *ret_manifest)
{
    struct backup_info *info = &ret_manifest->info;
    struct reader reader = {.rest = bytes};
    enum stream_version version = STREAM_VERSION_FIRST;

    memset(ret_manifest, 0, sizeof(*ret_manifest));
    info->number = reader_u64(&reader);
    info->begun_ms = reader_u64(&reader);
    info->ended_ms = reader_u64(&reader);
    reader_sized_text(&reader, info->cluster_id, sizeof(info->cluster_id) - 1);
    read_array(&reader, info->ring_seed, sizeof(info->ring_seed));
    info->limits.of[LIMIT_VALUE_BYTES] = reader_u64(&reader);
    info->limits.of[LIMIT_OBJECT_BYTES] = reader_u64(&reader);
    info->limits.of[LIMIT_SIBLINGS] = reader_u64(&reader);
    info->scope.bucket_count = read_names(&reader, info->scope.buckets, BACKUP_BUCKETS_MAX);
    info->scope.prefix_count = read_names(&reader, info->scope.prefixes, BACKUP_PREFIXES_MAX);
    for (unsigned i = 0; i < PARTS; i++)
        read_part(&reader, &ret_manifest->parts[i]);
    if (reader.rest.size > 0) {
        version = STREAM_VERSION_GROUPS;
        read_groups(&reader, info);
    }
    if (reader.rest.size > 0) {
        version = STREAM_VERSION_INDEXES;
        read_indexes(&reader, info);
    }
    manifest_count(ret_manifest);
    return !reader.failed && reader.rest.size == 0 && version == backup_version(info) &&
           text_is_readable(info->cluster_id) && MAX(info->begun_ms, info->ended_ms) >> 53 == 0;
}
