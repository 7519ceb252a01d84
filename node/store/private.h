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

#define STORE_TAG_OWN (UINT64_C(1) << 63) /* reads that the store asked for itself */

struct store_recovery;

/* A read that waits for the disk. */
struct pending {
    struct pending *next; /* in the list of free ones */
    uint64_t tag;
    struct store_key key; /* bucket and key lie in `name` */
    struct buffer name;
    uint64_t segment, offset, size;
    uint64_t item_hash;  /* the hash of the record at that place; 0: not known */
    uint64_t refused_ms; /* when the disk first refused to read it; 0: it did not */
    bool waits;          /* the next tick repeats the read */
};

struct store {
    struct store_options options;
    struct store_index index;
    struct store_tag_table tags;
    struct store_merkle tree;
    struct store_candidates candidates;
    struct store_newest *newest; /* by partition; NULL: nobody has followed yet */
    struct kept_bucket *kept;    /* see store_keep_deletes */
    struct store_notices notices;
    struct store_segments segments;
    struct store_writer writer;
    struct store_hints hints;
    struct store_recovery *recovery; /* NULL: the store is open */
    struct store_compaction compaction;
    struct store_scatter scatter;
    struct store_reorder reorder;
    struct store_full full;
    struct store_checkpoint checkpoint;
    struct store_scrub scrub;
    struct store_failure failure;
    struct store_sorted sorted;
    struct store_dictionaries dictionaries;
    struct store_probe probe;
    struct codec codec;
    struct map pending; /* by tag */
    struct pending *free_pending;
    struct buffer read_buffer; /* what store_read showed last */
    uint64_t next_tag;
    uint64_t now_ms;          /* of the last event or tick */
    uint64_t put_ms;          /* of the last put */
    uint64_t removal_write;   /* the write that holds the last removal */
    uint64_t hurried_write;   /* a sync of it was asked for, to free memory */
    bool reads_wait;          /* a read has failed, and waits for its retry */
    uint64_t turn_bytes;      /* of large records that this turn has read */
    bool loaded;              /* see store_turn_begin */
    uint64_t own, unreadable; /* live keys of STORE_OWN; damaged ones of both spaces */
    uint64_t corrupt_bytes, torn_bytes;
    uint64_t compactions, checkpoints;
    uint64_t free_bytes, total_bytes; /* of the disk; 0: not known */
    uint64_t measured_live;           /* live bytes at that time; UINT64_MAX: not known */
    uint64_t allocated_bytes;         /* store_set_allocated */
    uint64_t stalled_write;           /* the write that found no space; 0: none */
    uint64_t retry_ms;                /* when it is emitted again */
    struct store_damage *damage;      /* what recovery found; kept for a check only */
    unsigned damage_count, damage_capacity;
    bool lost_keys;
    uint64_t unconfirmed_hints_below; /* hints below this sequence are yet to be erased */
    bool mending;                     /* damage was found, and has not ended yet */
    bool forgiven;                    /* peers have made up for the lost keys */
    /* With `read_only`, the disk has refused some reads. */
    bool refused;
    bool idle;            /* nothing was put for a while */
    bool from_checkpoint; /* the store was opened from a checkpoint */
    bool stopping;
    bool failed_once, failed;
};

/* Returns 0 if the record may be appended, and otherwise STORE_E_FULL or STORE_E_FAILED. */
MUST_CHECK int store_room_for(struct store *store, const struct store_record *record);

uint32_t store_state_fingerprint(const struct store *store, const struct store_key *key);
struct entry *store_state_find(const struct store *store, const struct store_key *key);

/* Points the index at this record, which is the newest of its key and lies at this place. Its
 * `size` is 0 if it was built in memory and not decoded. Its object must be plain, even if the
 * record is `compressed`. */
void store_state_set(struct store *store, const struct log_record *record, uint64_t segment,
                     uint64_t offset);

/* Counts the entries that a checkpoint has put into the index. False: some lie in unknown
 * segments, or have unknown tags. */
bool store_state_recount(struct store *store);

/* Removes an entry from the index, and counts its record as dead. */
void store_state_drop(struct store *store, struct entry *entry);

/* The entry's record turned out to be damaged. */
void store_state_unreadable(struct store *store, struct entry *entry);

/* Clears the entry's damage flag, because its record could be read after all. */
void store_state_readable(struct store *store, struct entry *entry, struct bytes object);

/* The same, and the entry's hash is computed again even if it was never unreadable. */
void store_state_rehash(struct store *store, struct entry *entry, struct bytes object);

/* The entry's record was copied to another place. `sizes` comes from entry_sizes. */
void store_state_move(struct store *store, struct entry *entry, uint64_t segment, uint64_t offset,
                      uint32_t sizes);

/* Updates the index when a record that was not synced is written again elsewhere. */
void store_state_follow(struct store *store, const struct log_record *record,
                        struct log_location from, struct log_location to);

void store_state_append_removal(struct store *store, struct log_record *record);
/* For a removal that recovery may have missed, so that its sequence is in use again: appends a new
 * one for those of its keys that are absent. */
void store_state_renew_removal(struct store *store, const struct log_record *record);
