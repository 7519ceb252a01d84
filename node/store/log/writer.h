/* SPDX-License-Identifier: Apache-2.0
 *
 * The writer appends to the log. It collects records into chunks, and emits these as disk writes.
 * Each chunk stays in memory until it is synced, so that it can be written again elsewhere after a
 * failure. */
#pragma once

#include "node/store/log/log.h"
#include "node/store/log/segments.h"

/* One DISK_WRITE, which holds one chunk of records. If it begins a segment, the segment's opening
 * chunk comes first. A write *aside* goes to a file other than the log, such as a checkpoint. */
struct write {
    uint64_t number;
    /* The write's place in the log. For a write aside, it is where the log ended at that time. */
    uint64_t segment, offset;
    /* The file and the offset of a write aside. `aside` is 0 for a write to the log. */
    uint64_t aside, aside_offset;
    /* The offset of the chunk of records in `bytes`. Any bytes before it are the segment's opening
     * chunk. */
    size_t chunk_at;
    /* The writer's next sequence number when this write began. Records with lower numbers are
     * copies that compaction made. */
    uint64_t first_sequence;
    uint32_t record_count;
    struct buffer bytes;
};

struct store_writer {
    uint64_t store_id;
    uint64_t segment_bytes_min; /* as configured */
    /* The size limit of the open segment. It exceeds the minimum if the log has thousands of
     * segments. */
    uint64_t segment_bytes;
    struct store_segments *segments; /* borrowed */
    /* This is called with the new place of each record that is written again. */
    void (*moved)(struct store *owner, const struct log_record *record, struct log_location from,
                  struct log_location to);
    struct store *owner;
    struct write *queue; /* a ring buffer of the unsynced writes, oldest first */
    unsigned first, count, capacity;
    /* This many slots before `first` still have buffers, which the next writes reuse. */
    unsigned spares;
    /* The time of the last store_writer_trim that freed memory, and the bytes synced since. */
    uint64_t trimmed_ms, untrimmed_bytes;
    /* How many writes of the queue, from the oldest on, were handed to the driver. */
    unsigned emitted;
    bool open;                /* the newest write still takes records */
    bool announced;           /* A chunk in the log states that the last record was synced. */
    uint64_t segment, offset; /* where the next write goes; segment 0: into a new one */
    uint64_t next_segment, next_chunk, next_sequence;
    uint64_t last_number; /* the number of the newest write */
    uint64_t written, synced;
    uint64_t synced_segment, synced_offset;
    uint64_t unsynced_bytes;
    uint64_t appended;    /* all bytes that were appended to the log */
    uint64_t asides_lost; /* how many writes aside were dropped after a failure */
    /* The ids of segments that were given up, but that the newest LOG_SEGMENTS record still
     * lists. */
    struct buffer voided;
    struct buffer scratch;
};

void store_writer_fini(struct store_writer *writer);
/* Returns spare write buffers to the system, such as those left by a slow sync or a compaction.
 * Call it periodically; it acts only at intervals. */
void store_writer_trim(struct store_writer *writer, uint64_t now_ms, bool loaded);

/* Appends a record, and sets `*ret_segment` and `*ret_offset` to its place. Returns the number of
 * the write to wait for. If `record->sequence` is 0, it is set to the next sequence number. */
uint64_t store_writer_append(struct store_writer *writer, struct log_record *record,
                             uint64_t *ret_segment, uint64_t *ret_offset);

/* Returns the number of the unsynced write that gave out this sequence number, or 0 if that write
 * is synced. */
uint64_t store_writer_write_of(const struct store_writer *writer, uint64_t sequence);

/* Writes one record, as a chunk of its own, to a file beside the log. The write gets a number like
 * any other, but is never repeated: if it or an earlier write fails, its number goes to an empty
 * chunk of the log. All collected records must have been emitted before. */
uint64_t store_writer_write_aside(struct store_writer *writer, uint64_t file, uint64_t offset,
                                  const struct log_record *record, uint64_t *ret_size);

/* Returns where the next chunk of the log will go. All collected records must have been emitted
 * before. */
void store_writer_end(const struct store_writer *writer, uint64_t *ret_segment,
                      uint64_t *ret_offset);

/* Emits the collected records. If there are none and everything is synced, it writes one empty
 * chunk that says so. From then on, damage to the last records cannot pass for an unfinished
 * write. */
void store_writer_emit(struct store_writer *writer, struct effects *effects);

/* Asks the driver to sync this write at once. */
void store_writer_request_sync(uint64_t number, struct effects *effects);

void store_writer_written(struct store_writer *writer, uint64_t number);
void store_writer_synced(struct store_writer *writer, uint64_t number);

/* Moves the unsynced writes from this number on into a fresh segment, and emits them again. */
void store_writer_repeat(struct store_writer *writer, uint64_t number, struct effects *effects);

/* Call this if the driver did not carry out the writes from this number on. store_writer_emit will
 * emit them again at the same places, except that writes aside become empty. */
void store_writer_take_back(struct store_writer *writer, uint64_t number);

/* Closes the open segment, so that the log goes on in a fresh one. */
void store_writer_close_segment(struct store_writer *writer);

/* Returns the bytes of the record at this place if it is not synced yet, and otherwise an empty
 * view. */
struct bytes store_writer_find(const struct store_writer *writer, uint64_t segment, uint64_t offset,
                               uint64_t size);
/* Returns the number of the write that holds the record at this place, or 0 if the record is
 * synced. */
uint64_t store_writer_number(const struct store_writer *writer, uint64_t segment, uint64_t offset);
/* Returns whether the unsynced record at this place, which has this sequence number, is a copy that
 * compaction made of a synced one. */
bool store_writer_is_compaction_copy(const struct store_writer *writer, uint64_t segment,
                                     uint64_t offset, uint64_t sequence);

/* Returns how many bytes of writes are held in memory because they are not synced yet. */
uint64_t store_writer_unsynced(const struct store_writer *writer);

/* These two record and look up the segments that were given up after the newest LOG_SEGMENTS record
 * was written. */
void store_writer_note_void(struct store_writer *writer, uint64_t segment);
bool store_writer_voided(const struct store_writer *writer, uint64_t segment);

/* Returns the offset up to which the segment is synced. Later bytes may not be written yet. */
uint64_t store_writer_synced_end(const struct store_writer *writer, const struct segment *segment);

/* Whether every byte of the segment is synced and none will be added. */
bool store_writer_has_closed(const struct store_writer *writer, uint64_t segment);
