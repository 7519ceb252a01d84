/* SPDX-License-Identifier: Apache-2.0
 *
 * A manifest describes one backup, and names all the files that it needs
 * (BACKUP_FORMAT.md). */
#pragma once

#include "proto/tool/backup/files/stream.h"
#include "proto/tool/backup/reader.h"

enum { PART_BITS = 4, PARTS = 1 << PART_BITS, LAYERS_MAX = 40 };
enum { MANIFEST_SIZE_MAX = (64 << 10) + INDEXES_MAX * sizeof(struct declared_index) };

/* A layer holds keys of one part, sorted by position. It consists of an index file and a data
 * file. */
struct layer {
    uint8_t id[STREAM_ID_SIZE];
    uint64_t index_size, data_size; /* the sizes of the two files */
    uint64_t weight;                /* the sum of item_weight over the layer's items */
};

/* A part is a sixteenth of the ring. The newest layer that has a key's position decides the key's
 * state. */
/* This part counts more damaged keys than its layers have, and the surplus is the backup's marks
 * (enum backup_mark). So older tools, too, take a marked backup for incomplete, and keep the last
 * complete one. */
enum { MARKED_PART = 0 };

struct part {
    uint64_t keys, damaged;
    unsigned layer_count;
    struct layer layers[LAYERS_MAX];
};

struct manifest {
    struct backup_info info;
    struct part parts[PARTS];
};

static inline uint64_t part_first(unsigned part)
{
    return (uint64_t)part << (64 - PART_BITS);
}

static inline uint64_t part_last(unsigned part)
{
    return part_first(part) | UINT64_MAX >> PART_BITS;
}

static inline struct bytes backup_name_bytes(const struct backup_name *name)
{
    return bytes_of(name->data, name->size);
}

void backup_name_set(struct backup_name *name, struct bytes bytes);
/* Copies the groups of those buckets that the backup covers. */
void backup_set_groups(struct backup_info *info, const struct groups *groups);
/* Copies the indexes of those buckets that the backup covers. */
void backup_set_indexes(struct backup_info *info, const struct indexes *indexes);
/* Returns the oldest version of the format that can hold this backup's manifest, so that as many
 * tools as possible can read it. */
enum stream_version backup_version(const struct backup_info *info);
bool scope_equal(const struct backup_scope *a, const struct backup_scope *b);
bool backup_is_of_cluster(const struct backup_info *info, const char *cluster_id,
                          const uint8_t ring_seed[static HASH_KEY_SIZE]);
/* Returns a digest that tells sets of buckets apart. */
uint64_t scope_key(const struct backup_scope *scope);
/* Returns a digest that tells clusters apart. */
uint64_t backup_cluster_key(const struct backup_info *info);
/* Whether a backup is suddenly empty, or has lost more than half of the keys of the one before. */
bool backup_has_shrunk(uint64_t keys_before, uint64_t keys);
/* Replaces `count` layers of the part, beginning at `first`, with `layer`. If `layer` is empty,
 * they are only removed. */
void part_replace(struct part *part, unsigned first, unsigned count, const struct layer *layer);
/* Returns the total size of the files of the backup's layers. */
uint64_t manifest_bytes(const struct manifest *manifest);
/* Sets `info.keys` and `info.damaged` to the sums over all parts. */
void manifest_count(struct manifest *manifest);

void manifest_encode(const struct manifest *manifest, struct buffer *buffer);
MUST_CHECK bool manifest_decode(struct bytes bytes, struct manifest *ret_manifest);
