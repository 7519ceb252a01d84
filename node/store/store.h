/* SPDX-License-Identifier: Apache-2.0
 *
 * The store of one loop: a log-structured engine over disk effects. This module owns the
 * append-only log, the index in memory and the list of hints, and recovers, compacts and scrubs
 * them. node/replica is the only writer in a running node. Other modules read it, and node/io
 * checks and reshards it.
 *
 * Pure: appends collect in memory until the turn ends (store_turn_end emits one DISK_WRITE); reads
 * see them at once. Everything that was appended and is not known to be synced stays in memory,
 * bounded by `unsynced_bytes_max`, so that a failed write or sync is repeated elsewhere.
 * node/store/README.md explains the rules, and node/store/FORMAT.md has the bytes. */
#pragma once

#include "node/base/effect.h"
#include "proto/model/object.h"
#include "proto/model/register.h"
#include "proto/model/version_vector.h"
#include "repair/purge_source.h"

enum {
    STORE_TARGETS_MAX = 8,    /* owners that one hint may be for */
    STORE_FORMAT_VERSION = 2, /* 1: before files of segments were used again */
    /* A smaller object is faster to hash than to find in the index. */
    STORE_HASH_LOOKUP_SIZE = 1024,
    STORE_LARGE_SIZE = 64 << 10, /* records above it wait for their turn and their link */
};

/* A key may have two records: this node's own, and a hint for owners that were down. */
enum store_space { STORE_OWN = 0, STORE_HINT = 1 };

enum store_outcome {
    STORE_E_ABSENT = 1,    /* nothing there */
    STORE_E_PENDING,       /* the disk is asked; the result comes as a struct store_result */
    STORE_E_UNREADABLE,    /* there was something and it is damaged: a fault, never "absent" */
    STORE_E_REFUSED,       /* a read error; the record may be intact, so nothing may replace it */
    STORE_E_FULL,          /* refused: no room (free disk space, memory, unsynced bytes) */
    STORE_E_FAILED,        /* the disk failed twice; no change is accepted any more */
    STORE_E_LATER,         /* the record is large, and this turn has read enough of those */
    STORE_E_DAMAGE_MARKER, /* only a damage marker is there (store_put_marker) */
};

struct store_key {
    enum store_space space;
    unsigned partition;
    uint64_t position; /* ring_position of (bucket, key) */
    struct bytes bucket, key;
    uint32_t fingerprint; /* by store_expect, valid while the store lives; 0: not known */
    bool nameless; /* a read of a struct merkle_item: position and fingerprint alone find it */
};

/* The `key` of a register's record is the register's name. If `key` is empty as well as the bucket,
 * damage has destroyed the name. */
static inline bool store_key_is_register(const struct store_key *key)
{
    return is_register_bucket(key->bucket) && key->key.size > 0;
}

/* One record. Views are borrowed: from the caller when put, from the store when read (until its
 * next call). */
struct store_record {
    struct store_key key;
    struct actor mint;     /* the actor for new dots of this key; e 0: none. It counts only
                              if mint.run is the current run */
    unsigned target_count; /* STORE_HINT: for whom, node ids */
    uint64_t targets[STORE_TARGETS_MAX];
    struct bytes object; /* encoded */
    uint64_t sequence;   /* of a record that was read; a put ignores it */
    uint64_t item_hash;  /* of a record that was read, if the index had it at hand; else 0 */
    bool essential;      /* put: it frees space later (a tombstone), so it may use the reserve */
    bool retargeted;     /* a hint of which only the targets change: it may pass hint_bytes_max */
};

/* The end of a read that was STORE_E_PENDING. */
struct store_result {
    uint64_t tag;
    int outcome;                /* as of store_read, or STORE_E_REFUSED */
    struct store_record record; /* borrowed until the next call */
};

/* A file's id tells its kind. Segments of the log have the lowest ids, checkpoints of the index
 * follow, and then the dictionaries for compression. */
#define STORE_CHECKPOINT (UINT64_C(1) << 32)
#define STORE_DICTIONARY (UINT64_C(1) << 60)

/* A file that exists when the store opens. The driver has synced it, and the directory, before it
 * lists it: what recovery reads must not be lost by a power loss later on. */
struct store_segment {
    uint64_t id;
    uint64_t size;
};

/* Up to where the log is known to be synced, as a chunk says it too; segment 0: it is not known. */
struct store_log_end {
    uint64_t segment, offset;
};

/* How far the scrub has come. The node saves it, so that the next start goes on from there. */
struct store_scrub_place {
    uint64_t next, last;    /* the segments that the pass has yet to read; 0: none is under way */
    uint64_t ended_wall_ms; /* of the last pass, or when the first one began; 0: not known */
};

/* What the node's memory leaves for the store's buffers. 0: no limit. */
struct store_memory_limits {
    /* Above this, writes should wait (store_is_crowded), but none is refused. */
    uint64_t unsynced;
    uint64_t buffer; /* records that compaction holds, and a slice of a checkpoint */
    uint64_t keys;   /* with more than this in store_key_memory, the index shrinks without delay */
};

enum { STORE_UNSYNCED_BYTES_DEFAULT = 256 << 20, STORE_HINT_BYTES_DEFAULT = 1 << 30 };

struct store_options {
    uint64_t segment_bytes;      /* 0: SEGMENT_SIZE_DEFAULT */
    uint64_t unsynced_bytes_max; /* 0: the default */
    uint64_t hint_bytes_max;     /* past it a fallback refuses new hints; 0: the default */
    uint64_t disk_free_min;      /* SPACE_LIMIT_CLIENT; 0: a tenth of the node's part of the disk */
    struct store_memory_limits memory;
    uint64_t memory_bytes;     /* the loop's part of the machine or container; 0: any store fits */
    uint64_t checkpoint_bytes; /* of log that a checkpoint may be behind; 0: see checkpoint.h */
    unsigned partitions;
    unsigned loops;    /* stores that share the disk; 0 is 1 */
    uint64_t store_id; /* seeds checksums: records of another store are damage */
    /* The machine has crashed since the store was last open, so any part of the unsynced writes may
     * be gone. It must be set again at the next start, unless a write was synced in between. */
    bool machine_crashed;
    struct store_log_end log_end;   /* from an earlier store_status: a shorter log has lost data */
    struct store_scrub_place scrub; /* from an earlier store_status */
    uint64_t purged_below;      /* owners may have purged the keys of records below this sequence */
    uint64_t outdated_below;    /* records below it are from an old backup; UINT64_MAX: all are */
    struct sorted_sets *sorted; /* borrowed; NULL: none */
    bool compression; /* compaction compresses records; compressed ones can be read without it */
    bool compress_eagerly; /* for tests: also in segments that are young, open or nearly empty */
    bool reorder;          /* compaction brings a store that exceeds its memory into ring order */
    bool reorder_eagerly;  /* for tests: before other passes, and at the least disorder */
    /* For a check. The store reads the whole log, lists the damage, and emits nothing but reads. */
    bool read_only;
};

enum store_fault {
    STORE_FAULT_TORN = 1,   /* an unfinished write at the end of the log: nothing is lost */
    STORE_FAULT_RECORD,     /* one record, whose key is known */
    STORE_FAULT_RANGE,      /* records whose keys are not known */
    STORE_FAULT_MISSING,    /* a whole segment */
    STORE_FAULT_SUPERSEDED, /* damage to what was written again elsewhere: nothing is lost */
    STORE_FAULT_HOLE,       /* a machine crash took writes that were not synced, and left others */
};

struct store_damage {
    enum store_fault fault;
    uint64_t segment, offset, size;
};

struct store_status {
    uint64_t keys, hints; /* records */
    uint64_t dead_keys;   /* of `keys`: deleted or expired */
    uint64_t dead_bytes;  /* as store_dead_bytes */
    uint64_t unconfirmed; /* PURGE_UNCONFIRMED: they read as STORE_E_REFUSED */
    uint64_t next_sequence;
    uint64_t hint_bytes;
    uint64_t live_bytes, log_bytes, segments;
    uint64_t saved_bytes; /* what `live_bytes` would grow by without compression */
    unsigned dictionaries, bad_dictionary_files;
    uint64_t unreadable; /* records damaged with a known key */
    bool lost_keys;      /* damage whose keys are unknown: the whole store is catching up */
    uint64_t corrupt_bytes, torn_bytes; /* found by recovery; torn: unfinished writes and holes */
    uint64_t written, synced;           /* write numbers */
    struct store_log_end log_end; /* to be kept beside the log, and be told to the next start */
    bool opened, failed, failed_once;
    bool mended; /* it has failed, and has since synced all its writes (upkeep/failure.h) */
    uint64_t compactions, checkpoints;
    uint64_t scrubs,
        scrub_pending_bytes; /* finished passes; what the current one has yet to read */
    struct store_scrub_place scrub;
    /* These are 0 while the store fits into its memory. */
    uint64_t scattered_bytes; /* live in segments that are not known to be in ring order */
    uint64_t ring_reads;      /* from the disk, to read all records in ring order; an estimate */
    uint64_t reordered_bytes; /* since the start */
    bool from_checkpoint;     /* opened without reading the whole log */
    bool refused; /* read_only: there were read errors, so the damage that it reports may not be
                     real */
};

/* Whether tombstones take a sixteenth or more of the index, or of the disk space in use. They then
 * count as a cause of a lack of room, and a purge as its remedy. */
static inline bool store_purge_frees_memory(const struct store_status *status)
{
    return status->dead_keys > status->keys / 16;
}

static inline bool store_purge_frees_disk(const struct store_status *status)
{
    return status->dead_bytes > status->live_bytes / 16;
}

struct store;

/* Starts recovery: emits reads. Feed EVENT_DISK_READ until store_status says opened. While the disk
 * refuses to read some of the log, the store stays closed and asks again (store_tick), unless it is
 * read_only. The first write number used will be 1. */
struct store *store_new(const struct store_options *options, const struct store_segment *segments,
                        unsigned segment_count, struct effects *effects);
void store_free(struct store *store);

/* Feeds EVENT_DISK_READ (tags with the top bit set are the store's own; reads asked for by
 * store_read come back under the caller's tag), EVENT_WRITTEN, EVENT_SYNCED, EVENT_WRITE_FAILED,
 * EVENT_SYNC_FAILED. True: `ret_result` holds the end of a pending read. */
MUST_CHECK bool store_step(struct store *store, const struct event *event, struct effects *effects,
                           struct store_result *ret_result);

/* Resets the limit on large records that one turn may read. `loaded`: many requests arrive, so
 * compaction spreads its work. */
void store_turn_begin(struct store *store, uint64_t now_ms, bool loaded);
/* Emits what was appended since the last turn as one DISK_WRITE. Compaction takes a step, unless
 * this happens `again` in one turn of the driver's. */
void store_turn_end(struct store *store, bool again, struct effects *effects);
/* Call it now and then: retries failed reads and stalled writes. */
void store_tick(struct store *store, uint64_t now_ms, struct effects *effects);
/* Returns whether compaction or a probe could go on, so that the next turn should begin without
 * waiting. */
bool store_has_work(const struct store *store);

/* Nothing more will be put: a last checkpoint is written, so that the next start is a fast one.
 * True once that is done, or cannot be; call it again after each event. */
MUST_CHECK bool store_stop(struct store *store);

/* Prefetches the index for a key that will be looked up soon. With calls in a tight loop, the cache
 * misses overlap. */
void store_prefetch(const struct store *store, uint64_t position, bool writes);
/* Sets the key's fingerprint, which each later call would compute again. */
void store_expect(const struct store *store, struct store_key *key);

/* 0: *ret_record is filled; else STORE_E_ABSENT, STORE_E_PENDING (under `tag`, top bit clear,
 * unique among pending reads; only the object's size is filled, about), STORE_E_UNREADABLE,
 * STORE_E_DAMAGE_MARKER, STORE_E_LATER. Of an unreadable record or a marker only bucket and key are
 * filled; they are empty if the damage has destroyed them. */
MUST_CHECK int store_read(struct store *store, const struct store_key *key, uint64_t tag,
                          struct effects *effects, struct store_record *ret_record);

/* Returns the own records as a hash tree. It follows every change, and is valid as long as the
 * store. */
struct merkle_source store_merkle_source(const struct store *store);

/* Returns the source of the keys that wait to be purged. It is valid as long as the store. */
struct purge_source store_purge_source(struct store *store);
/* Makes an unconfirmed record readable: the other owners have shown that it was not purged. */
void store_confirm_record(struct store *store, const struct merkle_item *item);
/* Marks the values that have expired by this Unix time, some in each call. Call it periodically. */
void store_expire(struct store *store, uint64_t wall_ms);
/* Continues the search for records and hints with a value that had expired by the cut. It visits
 * about `*work` entries at most, and subtracts those that it visited. Only a nameless key and the
 * record's size (as the object's) are filled in. False: no work is left, or the search rests. */
bool store_next_expired(struct store *store, struct purge_cut cut, unsigned *work,
                        struct store_record *ret_record);
/* Call it if store_next_expired has found this record, but none of its values has expired. */
void store_note_unexpired(struct store *store, const struct store_record *record);
/* Call this one instead if the key has expired as a whole, so that only a purge may remove it. The
 * search then leaves it out. */
void store_note_ended(struct store *store, const struct store_record *record);
/* Whether background work may write a record again, although that takes space of the reserve. It
 * must not outrun the compaction that frees the old copies, or it would fill the disk to the brim.
 */
bool store_may_rewrite(const struct store *store);
/* Whether a smaller copy of a record, with an object of this size, fits without a stall. */
bool store_has_room_to_reclaim(const struct store *store, uint64_t size);

/* Moves *position past the records that hold no value which may have expired by `wall_ms`, among
 * `work` entries at most. True: it has reached the end of the ring. */
bool store_skip_unexpired(const struct store *store, uint64_t *position, uint64_t wall_ms,
                          unsigned work);
/* Whether a record that had expired by `wall_ms` was stored since store_watch_expired. */
bool store_has_stored_expired(const struct store *store, uint64_t wall_ms);
void store_watch_expired(struct store *store);

/* A full compaction erases all that is dead at its beginning (upkeep/full_compaction.h). */
enum { STORE_FILE_NAME_SIZE = 64 };
struct store_full_status {
    uint64_t left_bytes; /* 0: it is done */
    bool kept_counters;  /* the new files have the name and the sums of a removed counter */
    enum store_full_obstacle {
        STORE_FULL_NONE,
        STORE_FULL_OLD_STORE, /* in `file` */
        STORE_FULL_FILE,      /* `file` is still there: `error` */
        STORE_FULL_SPACE,
        STORE_FULL_DAMAGE,
    } obstacle;
    int error;
    const char *file;
};
/* Both cancel a full compaction that is under way. store_full_look only checks the files for
 * obstacles, and store_full_begin starts a new one. */
void store_full_look(struct store *store, struct effects *effects);
void store_full_begin(struct store *store, struct effects *effects);
/* Call it now and then. Returns how many bytes it has handed to compaction, so that the caller can
 * set the pace. */
uint64_t store_full_advance(struct store *store, struct effects *effects);
struct store_full_status store_full_status(const struct store *store);

/* Lets the scrub read `bytes` more of the log, unless it rests or waits for the disk. It reads more
 * if it would otherwise not get through the log in time. */
void store_scrub(struct store *store, uint64_t bytes, uint64_t wall_ms, struct effects *effects);

/* Many records have gone to other owners. Compaction frees their space, although it would usually
 * wait until much more of a segment is dead. */
void store_shrink(struct store *store);

/* Every partition was compared with its other owners since keys were last lost, and the result is
 * synced. The store gives up its damaged segments in the background, then clears `lost_keys`. */
void store_forgive(struct store *store);
/* Drops the entries whose records are destroyed and that no peer has replaced, and sets
 * `lost_keys`. Their keys then read as absent, so `lost` must take the vote from each position. An
 * open store loses keys nowhere else. Call it now and then. */
void store_drop_lost(struct store *store, void (*lost)(void *context, uint64_t position),
                     void *context);

/* The merkle_hash of an own record's object, from the index. 0: only store_read can say what is
 * there. */
uint64_t store_item_hash(const struct store *store, const struct store_key *key);
/* A quicker one for callers that a wrong hash cannot harm. It does not hash the key, so it may give
 * the hash of another key at the same position, and gives 0 if the position has several entries. */
uint64_t store_guess_item_hash(const struct store *store, const struct store_key *key);
/* The merkle_hash of a record that was read. For a large one it comes from the index, if it can. */
uint64_t store_record_hash(const struct store *store, const struct store_record *record);

/* Whether store_read would find neither a record nor damage nor a marker. */
bool store_lacks(const struct store *store, const struct store_key *key);

/* What the record takes on disk without compression; 0: there is none. */
uint64_t store_size(const struct store *store, const struct store_key *key);
/* The sequence number of the key's record, even of a damaged one; UINT64_MAX: it has none. */
uint64_t store_sequence(const struct store *store, const struct store_key *key);

/* Appends a record that replaces the key's former one (also an unreadable one). *ret_write is the
 * number to wait for. STORE_E_FULL, STORE_E_FAILED: nothing was done. */
MUST_CHECK int store_put(struct store *store, const struct store_record *record,
                         uint64_t *ret_write);

/* Appends a note that the key had a record which cannot be read. The key then counts as damaged in
 * this store too, until it is put again. It serves to copy a damaged store. The record's object is
 * ignored. */
MUST_CHECK int store_put_unreadable(struct store *store, const struct store_record *record,
                                    uint64_t *ret_write);

/* Appends a damage marker: this store has nothing of the own key, and a record of it was damaged
 * beyond repair, here or elsewhere. It counts as unreadable until the key is put. If bucket and key
 * are empty, it stands for any key at the position; at the first position of a partition, for
 * all its absent keys. Does nothing if a record is there. */
MUST_CHECK int store_put_marker(struct store *store, const struct store_key *key,
                                uint64_t *ret_write);
/* Finds the next own unreadable record or marker from *position on, among `work` entries at most.
 * Moves *position on; to 0 at the end of the ring. `named`: skips markers without a name. */
bool store_next_damaged(const struct store *store, uint64_t *position, unsigned work, bool named,
                        struct merkle_item *ret_item);
bool store_is_damaged(const struct store *store, const struct merkle_item *item);

/* Appends a logged removal. Erasing what is not there appends nothing. *ret_write 0: there is
 * nothing to wait for. */
MUST_CHECK int store_erase(struct store *store, const struct store_key *key, uint64_t *ret_write);
/* The same for the own records that still have these items' hashes. It reads nothing, and appends
 * 12 bytes a key. */
MUST_CHECK int store_erase_items(struct store *store, const struct merkle_item *items,
                                 unsigned count, uint64_t *ret_write);
/* A record at this position goes to other owners: for purging it counts like a hint. */
void store_note_held(struct store *store, uint64_t position);

/* The receiver of hints: one loop of an owner. */
struct store_target {
    uint64_t id; /* 0: any owner */
    unsigned loop, loops;
};

/* Walks the target's hints in no particular order, as a rule each once. Start with *cursor = 0.
 * False with *cursor 0: the end. False otherwise: it has skipped many hints for others; continue
 * later. Only the approximate size of the object is filled in: use store_read. */
bool store_hints_next(const struct store *store, const struct store_target *target,
                      uint64_t *cursor, struct store_record *ret_record);
uint64_t store_hints_count(const struct store *store, uint64_t target); /* target 0: all */
/* Fills in the targets of the hint for record->key, even a damaged one. False: there is none. */
bool store_hints_targets(const struct store *store, struct store_record *record);

/* Free space of the disk: each limit includes those before it. The store itself refuses
 * (STORE_E_FULL) only in RESERVE, and there neither erasures nor what is essential. */
enum store_space_limit {
    SPACE_LIMIT_NONE,
    SPACE_LIMIT_CLIENT,  /* below `disk_free_min`: no puts of clients */
    SPACE_LIMIT_REPLICA, /* below half of that: no repair of missing keys */
    SPACE_LIMIT_RESERVE, /* below the reserve: only writes that make room */
};
/* `total_bytes` is the node's part of the disk: its own files and the free space. */
void store_set_space(struct store *store, uint64_t free_bytes, uint64_t total_bytes);
/* Unused bytes in files that the driver has allocated for this log: nobody else can take them. */
void store_set_allocated(struct store *store, uint64_t bytes);
enum store_space_limit store_space_limit(const struct store *store);
/* Whether new partitions may be stored. They stop some way above SPACE_LIMIT_CLIENT. The space
 * of tombstones counts as free for that, because they cannot be purged before the move has ended.
 */
bool store_may_copy(const struct store *store);
/* Whether new hints may be stored. They take at most half of the room that copies have. */
bool store_may_hint(const struct store *store);
/* Whether missing keys of the node's own partitions may be stored. */
bool store_may_repair(const struct store *store);
/* This loop's share of what can be copied, with what compaction can free, once the caller has
 * deleted files of `freed_bytes`. UINT64_MAX: unknown. */
uint64_t store_room_bytes(const struct store *store, uint64_t freed_bytes);
/* The same if all that is copied are tombstones, which may go beyond the usual limit. */
uint64_t store_spare_bytes(const struct store *store, uint64_t freed_bytes);
/* The same for the puts of clients. */
uint64_t store_client_room_bytes(const struct store *store);
/* Whether clients' puts would find room if all tombstones were purged. */
bool store_has_room_after_purge(const struct store *store);
/* The free space and the node's own files together, so only other programs change it. 0: unknown.
 */
uint64_t store_usable_bytes(const struct store *store);
/* The disk space that compaction cannot free: the newest record of each key, and a checkpoint. */
uint64_t store_kept_bytes(const struct store *store);
/* The part of store_own_bytes that deleted and expired keys take, until they are purged. */
uint64_t store_dead_bytes(const struct store *store);
/* The disk space that another node needs for this store's records, hints excluded. Records travel
 * uncompressed, so this is their plain size. */
uint64_t store_own_bytes(const struct store *store);
/* A write found no space, and is tried again and again (store_tick). Until it succeeds nothing more
 * is appended (STORE_E_FULL), and records that are not written are not shown (STORE_E_REFUSED). */
bool store_stalled(const struct store *store);
/* Stalls a store that has written nothing yet, for the rest of its life. */
void store_stall_for_good(struct store *store);

void store_status(const struct store *store, struct store_status *ret_status);
/* Estimates the store's memory: the index, the keys of hints, unsynced writes and compaction's
 * buffer. */
uint64_t store_memory(const struct store *store);
uint64_t store_key_memory(const struct store *store);  /* only the first two */
uint64_t store_hint_memory(const struct store *store); /* the hints' part of that */
/* The part of store_key_memory that grows with the number of own keys. */
uint64_t store_index_memory(const struct store *store);
/* So many keys can be added before the index grows by an eighth. */
uint64_t store_keys_until_growth(const struct store *store);
/* Call it between steps: it may free the record that store_read showed last. */
void store_limit_memory(struct store *store, struct store_memory_limits limits);
/* Takes only `unsynced_bytes_max`, `hint_bytes_max`, `disk_free_min`, `compression` and
 * `reorder`. What exceeds the limits already stays. */
void store_set_limits(struct store *store, const struct store_options *options);
/* True: so much is unsynced that further writes should wait for the sync, which is under way. */
bool store_is_crowded(const struct store *store);

/* Returns a damage that recovery has found, or NULL after the last. It is for a store that has
 * opened with `read_only`. */
const struct store_damage *store_damage(const struct store *store, unsigned index);
