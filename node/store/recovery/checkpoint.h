/* SPDX-License-Identifier: Apache-2.0
 *
 * Checkpoints of the index, so that opening need not read the log: one file a round, in slices of
 * the ring, each with the position of the log up to which it holds (node/store/FORMAT.md).
 *
 * A round begins at a clean stop, and when the log has grown by four segments, or by the size of
 * two checkpoints if that is more. Compaction and rounds take turns: after a round, compaction has
 * up to eight passes to make up for the log's growth. An idle store also replaces a checkpoint of
 * which half the keys are gone. A shard that does not fit into a record ends the round
 * (`checkpoint-skipped`); only keys that were chosen to crowd can cause that.
 *
 * A slice is cut at the end of a turn, when nothing is collected and no compaction is under way: it
 * says exactly what the log up to there amounts to. The record that closes the round, and the root
 * that makes it count, are written when all slices are synced, and with them the log up to the last
 * one's position; the former round is removed when the root is. A disk that fails ends the round,
 * since records that are written again elsewhere are no longer where slices say. Private to
 * node/store. */
#pragma once

#include "proto/base/bytes.h"

enum {
    CHECKPOINT_ROOT_SIZE = 4096, /* of the file: slices begin behind it */
    CHECKPOINT_ENTRY_SIZE = 44,
    CHECKPOINT_HINT_SIZE = 30, /* beside bucket and key, with three targets */
    CHECKPOINT_SEGMENT_SIZE = 29,
};

/* Begins the root. A version ignores the checkpoints whose number it does not know. The earlier
 * ones differ only in that their entries have no own tags, or zeroes in place of all tags. */
#define CHECKPOINT_FORMAT             (UINT64_MAX - 3)
#define CHECKPOINT_FORMAT_SHARED_TAGS (UINT64_MAX - 2)
#define CHECKPOINT_FORMAT_UNTAGGED    (UINT64_MAX - 1)

/* Where an entry has its tag: whether it is an own one and six low bits lie above the sequence
 * number, and five more above the sizes. */
enum { CHECKPOINT_OWN_TAG_BIT = 49, CHECKPOINT_TAG_SHIFT = 50, CHECKPOINT_TAG_LOW = 64 };

/* In a LOG_CLOSE record. */
enum checkpoint_flag {
    CHECKPOINT_LOST_KEYS = 1 << 0,
    CHECKPOINT_OWN_TAGS = 1 << 1, /* their table follows the flags */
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
    uint64_t file;   /* of the round under way, or of the last one */
    uint64_t former; /* the checkpoint that is in force; 0: none */
    uint64_t former_size;
    bool outdated;    /* it tells of damage or of many keys that are gone */
    uint64_t offset;  /* the end of the file */
    unsigned shard;   /* the next to cut */
    uint64_t entries; /* that were cut */
    uint64_t write;   /* the youngest of the round */
    uint64_t ahead;   /* the bytes written since the round was last fully synced */
    uint64_t replay_segment, replay_offset; /* where the log goes on behind the first slice */
    uint64_t cover_segment, cover_offset;   /* and behind the last */
    uint64_t begun,
        base; /* of all bytes appended, those before the round and the one that counts */
    struct buffer object;
};

struct store;
struct effects;

/* At the end of every turn, when the log's chunk was emitted. */
void store_checkpoint_turn(struct store *store, struct effects *effects);
uint64_t store_checkpoint_bytes(const struct store *store); /* about: what one takes on disk */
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
