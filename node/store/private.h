/* SPDX-License-Identifier: Apache-2.0
 *
 * What the parts of the store share. Private to node/store. */
#pragma once

#include "node/store/compression/dictionaries.h"
#include "node/store/compression/rewrite.h"
#include "node/store/compression/sampling.h"
#include "node/store/damage.h"
#include "node/store/index/buckets.h"
#include "node/store/index/expiry_notices.h"
#include "node/store/index/hints.h"
#include "node/store/index/index.h"
#include "node/store/index/merkle_sums.h"
#include "node/store/index/newest.h"
#include "node/store/index/purge_candidates.h"
#include "node/store/index/unchanged.h"
#include "node/store/log/segments.h"
#include "node/store/log/writer.h"
#include "node/store/recovery/checkpoint.h"
#include "node/store/recovery/scan.h"
#include "node/store/sorted/store_sorted.h"
#include "node/store/upkeep/compaction.h"
#include "node/store/upkeep/failure.h"
#include "node/store/upkeep/full_compaction.h"
#include "node/store/upkeep/mend.h"
#include "node/store/upkeep/reorder.h"
#include "node/store/upkeep/scatter.h"
#include "node/store/upkeep/scrub.h"
#include "proto/base/map.h"

/* This bit marks the tags of the reads that the store issues for its own work. */
constexpr uint64_t STORE_TAG_OWN = UINT64_C(1) << 63;

struct store_recovery;

/* A read that waits for the disk. */
struct pending {
    struct pending *next; /* links the unused structs in `free_pending` */
    uint64_t tag;
    struct store_key key; /* Its bucket and key point into `name`. */
    struct buffer name;
    uint64_t segment, offset, size;
    uint64_t item_hash;  /* The hash of the record that is being read, or 0 if it is not known. */
    uint64_t refused_ms; /* When the disk first refused this read, or 0 if it has not. */
    bool is_place;       /* it reads a former record, which the index no longer knows */
    bool waits;          /* the next tick repeats the read */
};

struct store {
    struct store_options options;
    struct store_index index;
    struct store_tag_table tags;
    struct store_merkle tree;
    struct store_candidates candidates;
    /* One summary for each partition, for followers. NULL until the first follower comes. */
    struct store_newest *newest;
    struct kept_bucket *kept; /* see store_keep_deletes */
    struct store_notices notices;
    struct store_unchanged unchanged;
    struct store_segments segments;
    struct store_writer writer;
    struct store_hints hints;
    struct store_recovery *recovery; /* NULL once the store is open */
    struct store_compaction compaction;
    struct store_scatter scatter;
    struct store_reorder reorder;
    struct store_full full;
    struct store_checkpoint checkpoint;
    struct store_scrub scrub;
    struct store_failure failure;
    struct store_sorted sorted;
    uint64_t extra_unsynced_bytes; /* these two are set by store_extend_limits */
    int64_t extra_hint_bytes;
    struct store_dictionaries dictionaries;
    struct store_probe probe;
    struct codec codec;
    struct map pending; /* by tag */
    struct pending *free_pending;
    struct buffer read_buffer; /* holds the last record that store_read returned from memory */
    uint64_t next_tag;
    uint64_t now_ms;        /* the time of the last event or tick */
    uint64_t put_ms;        /* the time of the last put */
    uint64_t removal_write; /* the write that holds the last removal */
    /* The last write for which an early sync was requested, to free memory. */
    uint64_t hurried_write;
    bool reads_wait;     /* a read has failed, and waits for its retry */
    uint64_t turn_bytes; /* the bytes of large records that this turn has read */
    bool loaded;         /* see store_turn_begin */
    /* `own` counts the index's entries that are not hints. `unreadable` counts the damaged entries,
     * including hints. */
    uint64_t own, unreadable;
    uint64_t corrupt_bytes, torn_bytes;
    uint64_t compactions, checkpoints;
    /* The free space, and the node's part of the disk (store_set_space). Both are 0 while they are
     * not known. */
    uint64_t free_bytes, total_bytes;
    /* The log's live bytes when the free space was last measured, or UINT64_MAX if they are not
     * known. */
    uint64_t measured_live;
    uint64_t allocated_bytes; /* see store_set_allocated */
    struct {
        uint64_t bytes;      /* what store_borrow_reserve has lent, and has not come back yet */
        uint64_t unmeasured; /* the part of `bytes` that the last measurement has not seen */
        uint64_t share;      /* store_space_share at that measurement */
    } borrowed;
    uint64_t stalled_write; /* the write that found no space; 0: none */
    uint64_t retry_ms;      /* when the stalled write is tried again */
    /* The damage that recovery found. It is listed only if the store is `read_only`. */
    struct store_damage *damage;
    unsigned damage_count, damage_capacity;
    bool lost_keys;
    /* Unconfirmed hints with a lower sequence number than this still have to be erased. */
    uint64_t unconfirmed_hints_below;
    bool mending; /* Damage was found, and the store has not finished mending it (upkeep/mend.h). */
    bool forgiven; /* peers have made up for the lost keys */
    /* The disk has refused some reads during recovery. Only a `read_only` store opens despite
     * that. */
    bool refused;
    bool idle;            /* nothing was put for a while */
    bool from_checkpoint; /* the store was opened from a checkpoint */
    bool stopping;
    bool failed_once, failed;
};

/* Returns 0 if the record may be appended, and otherwise STORE_E_FULL or STORE_E_FAILED. */
MUST_CHECK int store_check_room(struct store *store, const struct store_record *record);

uint32_t store_state_fingerprint(const struct store *store, const struct store_key *key);
struct entry *store_state_find(const struct store *store, const struct store_key *key);

/* Points the index at this record, which is the newest of its key and lies at `segment` and
 * `offset`. The record's `size` is 0 if it was built in memory and not decoded. Its object must be
 * uncompressed, even if the record has the flag `compressed`. */
void store_state_set(struct store *store, const struct log_record *record, uint64_t segment,
                     uint64_t offset);

/* Computes the store's totals from the entries that a checkpoint has put into the index. Returns
 * false if an entry lies in an unknown segment, or has an unknown tag. */
bool store_state_recount(struct store *store);

/* Removes an entry from the index, and counts its record as dead. */
void store_state_drop(struct store *store, struct entry *entry);

/* Flags the entry as unreadable, because its record has turned out to be damaged. */
void store_state_mark_unreadable(struct store *store, struct entry *entry);

/* Clears the entry's damage flag, because its record could be read after all. */
void store_state_mark_readable(struct store *store, struct entry *entry, struct bytes object);

/* Clears the entry's damage flag if it is set, and in any case computes its hash again from
 * `object`. */
void store_state_rehash(struct store *store, struct entry *entry, struct bytes object);

/* Points the entry at a copy of its record in another place. `sizes` comes from entry_sizes. */
void store_state_move(struct store *store, struct entry *entry, uint64_t segment, uint64_t offset,
                      uint32_t sizes);

/* Updates the index when a record that was not synced is written again elsewhere. */
void store_state_record_moved(struct store *store, const struct log_record *record,
                              struct log_location from, struct log_location to);

void store_state_append_removal(struct store *store, struct log_record *record);
/* Copies a removal that compaction has found behind damage. Recovery may have missed that removal,
 * so its sequence number may be in use again. The copy therefore gets a new number, and removes
 * only those of the keys that are still absent. */
void store_state_renew_removal(struct store *store, const struct log_record *record);
