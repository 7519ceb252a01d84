/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a layer, and reads several as one. A layer's index has an item for each of its positions,
 * in ascending order. Its data has the items' entries, in the same order. */
#pragma once

#include "deploy/tool/backup/files/dir.h"
#include "proto/base/map.h"

enum { ITEM_KEYS_MAX = 63, ITEM_SIZE_MAX = 64 << 20 };

/* All keys at one position. A deleted key has an item, too, as long as the nodes count its hash. */
struct layer_item {
    uint64_t position;
    uint64_t hash; /* the sum of the hashes that the nodes gave */
    uint32_t size; /* of the entries */
    uint8_t keys;  /* how many intact keys it has */
    bool damaged;  /* at least one of its keys is damaged */
    bool gone;     /* it only hides the items of earlier layers */
};

/* Returns roughly how many bytes the item takes before compression. */
static inline uint64_t item_weight(const struct layer_item *item)
{
    return 16 + (uint64_t)item->size;
}

/* To begin, set `dir`. It creates its files with the first item. */
struct layer_writer {
    struct backup_dir *dir;
    struct layer layer;
    struct stream index, data;
    uint64_t position;
};

/* The caller writes the item's entries to `data`, after this call. */
MUST_CHECK bool layer_add(struct layer_writer *writer, const struct layer_item *item);
MUST_CHECK bool layer_finish(struct layer_writer *writer); /* `layer` is then complete */
void layer_writer_fini(struct layer_writer *writer);

struct layer_cursor {
    struct stream index, data;
    struct layer_item item;
    bool begun;
    uint64_t skipped; /* bytes of `data` before the item's entries, not yet taken */
};

struct layer_span {
    unsigned part, count;
    const struct layer *layers; /* the oldest first */
};

struct stack {
    struct backup_dir *dir;
    unsigned part, count;
    struct layer_cursor cursors[LAYERS_MAX];
    /* The cursors that have an item, sorted by position, and then with the newest layer first. */
    struct layer_cursor *order[LAYERS_MAX];
    unsigned active;
    bool given;    /* stack_next has returned the item of order[0] */
    uint32_t left; /* bytes of that item's entries that have not been read */
    bool failed;   /* see backup_dir_error */
};

/* Checks that the files exist with their sizes. */
MUST_CHECK bool layer_is_there(struct backup_dir *dir, const struct layer *layer);
/* The same for all layers of a backup. `found` remembers those that were seen in earlier calls. */
MUST_CHECK bool manifest_has_files(struct backup_dir *dir, const struct manifest *manifest,
                                   struct map *found);

/* One file of a layer, for salvage.h. A failure is left in the stream's `outcome`. */
void layer_open_stream(struct backup_dir *dir, const struct layer *layer, enum stream_kind kind,
                       struct stream *stream);
void layer_close_stream(struct stream *stream);
/* Reads the cursor's next `item`. False: the index has ended or failed. */
MUST_CHECK bool layer_read_item(struct layer_cursor *cursor, unsigned part);

/* The stack needs stack_close either way. Without `with_data` it reads only the indexes. */
MUST_CHECK bool stack_open(struct stack *stack, struct backup_dir *dir, struct layer_span span,
                           bool with_data);
/* The newest item of the next position. NULL: the end, or `failed`. */
const struct layer_item *stack_next(struct stack *stack);
/* The next piece of that item's entries. Empty: their end, or `failed`. */
struct bytes stack_entries(struct stack *stack);
/* After the last item: checks that the data ends there, too. */
MUST_CHECK bool stack_check_end(struct stack *stack);
bool stack_fail(struct stack *stack); /* reports the present item's entries as malformed */
void stack_close(struct stack *stack);

/* Makes one layer of several. `bottom`: no layer lies below them. */
MUST_CHECK bool layers_merge(struct backup_dir *dir, struct layer_span span, bool bottom,
                             struct layer *ret_layer);
/* Computes the weight of the layer that layers_merge would make. */
MUST_CHECK bool layers_weigh(struct backup_dir *dir, struct layer_span span, bool bottom,
                             uint64_t *ret_weight);
uint64_t layers_weight(struct layer_span span); /* the sum of the weights, without merging */
