/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes checkpoints of the index, so that a start need not read the whole log. Writing one
 * checkpoint is called a *round*. Its file consists of *slices* of the ring, and each slice names
 * the place in the log up to which it is current (node/store/FORMAT.md).
 *
 * A round begins at a clean stop, and when the log has grown by four segments, or by the size of
 * two checkpoints if that is more. Compaction and rounds take turns: after a round, compaction has
 * up to eight passes to make up for the log's growth. An idle store also replaces a checkpoint of
 * which half the keys are gone. A shard that does not fit into a record ends the round
 * (`checkpoint-skipped`); only keys that were chosen to share a shard can cause that.
 *
 * A slice is encoded (*cut*) at the end of a turn, when all appended records were emitted and no
 * compaction is under way. It thus reflects exactly the log up to that place. When all slices are
 * synced, and with them that part of the log, the store writes a closing record, and then the
 * *root* that makes the checkpoint valid. Once the root is synced, the former checkpoint is
 * removed. A disk failure ends the round, because records that are written again elsewhere are no
 * longer where the slices say. Private to node/store. */
#pragma once

#include "proto/base/bytes.h"

enum {
    /* The root takes this much at the beginning of the file, and the slices follow it. */
    CHECKPOINT_ROOT_SIZE = 4096,
    CHECKPOINT_ENTRY_SIZE = 44,
    /* The size of a hint with three targets, without its bucket and key. */
    CHECKPOINT_HINT_SIZE = 30,
    CHECKPOINT_SEGMENT_SIZE = 29,
};

/* The root begins with one of these format numbers. A release ignores a checkpoint whose number it
 * does not know. The two earlier formats differ only in their entries, which have no own tags, or
 * no tags at all (index/tags.h). */
constexpr uint64_t CHECKPOINT_FORMAT = UINT64_MAX - 3;
constexpr uint64_t CHECKPOINT_FORMAT_SHARED_TAGS = UINT64_MAX - 2;
constexpr uint64_t CHECKPOINT_FORMAT_UNTAGGED = UINT64_MAX - 1;

/* A saved entry has its tag in three pieces. The bit that marks an own tag and the six low bits lie
 * above the sequence number, and the other five bits lie above the sizes. */
enum { CHECKPOINT_OWN_TAG_BIT = 49, CHECKPOINT_TAG_SHIFT = 50, CHECKPOINT_TAG_LOW = 64 };

/* The flags of a LOG_CLOSE record. */
enum checkpoint_flag {
    CHECKPOINT_LOST_KEYS = 1 << 0,
    CHECKPOINT_OWN_TAGS = 1 << 1, /* the table of own tags follows the flags */
};
enum checkpoint_segment_flag {
    CHECKPOINT_SEGMENT_LOST_KEYS = 1 << 0,
    CHECKPOINT_DOUBTFUL = 1 << 1,
    CHECKPOINT_STUCK = 1 << 2,
    CHECKPOINT_SEGMENT_BAD_RECORDS = 1 << 3,
};

enum checkpoint_state {
    CHECKPOINT_IDLE,
    CHECKPOINT_CUT,    /* slices are being written */
    CHECKPOINT_COVER,  /* waits until all slices are synced, and the log that they cover */
    CHECKPOINT_CLOSED, /* waits until the root is synced */
};

struct store_checkpoint {
    enum checkpoint_state state;
    uint64_t file;   /* the file id of the round that is under way, or of the last one */
    uint64_t former; /* the checkpoint that is in force; 0: none */
    uint64_t former_size;
    /* A new checkpoint is due, for example because the present one records damage that is mended,
     * or many keys that are gone. */
    bool outdated;
    uint64_t offset;  /* the end of the file */
    unsigned shard;   /* the next shard of the index to write */
    uint64_t entries; /* the number of entries written in this round */
    uint64_t write;   /* the number of the round's latest write */
    uint64_t ahead;   /* the bytes written since the round was last fully synced */
    /* The end of the log when the round began; a start replays from here. */
    uint64_t replay_segment, replay_offset;
    uint64_t cover_segment, cover_offset; /* the end of the log when the last slice was written */
    /* The writer's `appended` at the beginning of this round (`begun`), and at the beginning of the
     * round that wrote the checkpoint in force (`base`). */
    uint64_t begun, base;
    struct buffer object;
};

struct store;
struct effects;

/* Begins or continues a round. Call it at the end of every turn, after the log's chunk was
 * emitted. */
void store_checkpoint_turn(struct store *store, struct effects *effects);
/* Estimates the size of a checkpoint on disk. */
uint64_t store_checkpoint_bytes(const struct store *store);
/* Returns whether a round should begin, for example because much log was written since the last. */
bool store_checkpoint_due(const struct store *store);
/* Returns whether compaction has to wait, because a round is due or under way, or the store is
 * stopping. */
bool store_checkpoint_wanted(const struct store *store);
/* Ends a round that has found no space. Its file is removed at once, and the next round is not due
 * soon. */
void store_checkpoint_discard(struct store *store, struct effects *effects);
/* Removes the checkpoint that is in force, without writing a successor. Call it only between
 * rounds. */
void store_checkpoint_remove(struct store *store, struct effects *effects);
/* Ends the round and removes its file, for example because unsynced records will be written again
 * elsewhere. */
void store_checkpoint_abandon(struct store *store, struct effects *effects);
