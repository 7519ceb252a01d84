/* SPDX-License-Identifier: Apache-2.0
 *
 * A manifest describes one backup, and names all the files that it needs
 * (manual/reference/backup-format.md). */
#pragma once

#include "deploy/tool/backup/files/stream.h"
#include "deploy/tool/backup/reader.h"

enum { PART_BITS = 4, PARTS = 1 << PART_BITS, LAYERS_MAX = 40, MANIFEST_SIZE_MAX = 64 << 10 };

/* Two files with sorted keys of one part. */
struct layer {
    uint8_t id[STREAM_ID_SIZE];
    uint64_t index_size, data_size; /* of the files */
    uint64_t weight;                /* the sum of item_weight */
};

/* A sixteenth of the ring. The newest layer that has a key's position decides the key's state. */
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
bool scope_equal(const struct backup_scope *a, const struct backup_scope *b);
bool backup_is_of_cluster(const struct backup_info *info, const char *cluster_id,
                          const uint8_t ring_seed[static HASH_KEY_SIZE]);
/* Digests that tell sets of buckets apart, and clusters. */
uint64_t scope_key(const struct backup_scope *scope);
uint64_t backup_cluster_key(const struct backup_info *info);
/* Whether a backup is suddenly empty, or has lost more than half of the keys of the one before. */
bool backup_has_shrunk(uint64_t keys_before, uint64_t keys);
/* Puts one layer in place of `count` from `first` on. A layer without weight is left out. */
void part_replace(struct part *part, unsigned first, unsigned count, const struct layer *layer);
uint64_t manifest_bytes(const struct manifest *manifest); /* of its layers' files */
void manifest_count(struct manifest *manifest);           /* adds up the parts' keys */

void manifest_encode(const struct manifest *manifest, struct buffer *buffer);
MUST_CHECK bool manifest_decode(struct bytes bytes, struct manifest *ret_manifest);
