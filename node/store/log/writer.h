/* SPDX-License-Identifier: Apache-2.0
 *
 * The end of the log: collects what is appended into chunks, emits them, and keeps every one in
 * memory until it is known to be synced, so that it can be written again elsewhere. */
#pragma once

#include "node/store/log/log.h"
#include "node/store/log/segments.h"

/* One DISK_WRITE: perhaps the opening chunk of a segment, then one chunk of records. */
struct write {
    uint64_t number;
    uint64_t segment, offset;     /* in the log; of a write aside: where the log ended then */
    uint64_t aside, aside_offset; /* a file beside the log, and where in it; 0: this is the log's */
    size_t chunk_at;              /* of the chunk in `bytes`: what lies before opens the segment */
    uint64_t first_sequence;      /* its records with lower ones are copies that compaction made */
    uint32_t record_count;
    struct buffer bytes;
};

struct store_writer {
    uint64_t store_id;
    uint64_t segment_bytes_min;      /* as configured */
    uint64_t segment_bytes;          /* of the open segment: more in a log of thousands of them */
    struct store_segments *segments; /* borrowed */
    /* This is called with the new place of each record that is written again. */
    void (*moved)(struct store *owner, const struct log_record *record, struct log_location from,
                  struct log_location to);
    struct store *owner;
    struct write *queue; /* a ring: what is not synced, oldest first */
    unsigned first, count, capacity;
    unsigned spares; /* slots before `first` whose buffers wait for the next writes */
    uint64_t trimmed_ms, untrimmed_bytes; /* the last trim, and what was synced since */
    /* How many writes of the queue, from the oldest on, were handed to the driver. */
    unsigned emitted;
    bool open;                /* the youngest still takes records */
    bool announced;           /* the log says that its last record was synced */
    uint64_t segment, offset; /* where the next write goes; segment 0: into a new one */
    uint64_t next_segment, next_chunk, next_sequence;
    uint64_t last_number; /* of the youngest write */
    uint64_t written, synced;
    uint64_t synced_segment, synced_offset;
    uint64_t unsynced_bytes;
    uint64_t appended;    /* all bytes that were appended to the log */
    uint64_t asides_lost; /* how many writes aside were dropped after a failure */
    struct buffer voided; /* ids that are void and that the newest list still names */
    struct buffer scratch;
};

void store_writer_fini(struct store_writer *writer);
/* Now and then, returns the buffers of a slow sync or of a compaction to the system. */
void store_writer_trim(struct store_writer *writer, uint64_t now_ms, bool loaded);

/* Appends a record; *ret_segment and *ret_offset say where it will lie. Returns the number of the
 * write to wait for. A record with sequence 0 gets the next one, which is stored there. */
uint64_t store_writer_append(struct store_writer *writer, struct log_record *record,
                             uint64_t *ret_segment, uint64_t *ret_offset);

/* Writes one record, as a chunk of its own, to a file beside the log. The write gets a number like
 * any other, but is never repeated: if it or an earlier write fails, its number goes to an empty
 * chunk of the log. All collected records must have been emitted before. */
uint64_t store_writer_aside(struct store_writer *writer, uint64_t file, uint64_t offset,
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
void store_writer_hurry(uint64_t number, struct effects *effects);

void store_writer_written(struct store_writer *writer, uint64_t number);
void store_writer_synced(struct store_writer *writer, uint64_t number);

/* Emits the writes from this number on again, as far as they are not synced, into a fresh
 * segment. */
void store_writer_repeat(struct store_writer *writer, uint64_t number, struct effects *effects);

/* The writes from this number on were not carried out: store_writer_emit emits them again as they
 * are. Writes aside lose their bytes. */
void store_writer_take_back(struct store_writer *writer, uint64_t number);

/* Goes on in a fresh segment. */
void store_writer_close_segment(struct store_writer *writer);

/* The bytes of a record that is not synced yet, or an empty view. */
struct bytes store_writer_find(const struct store_writer *writer, uint64_t segment, uint64_t offset,
                               uint64_t size);
/* The write that holds this record; 0: it is synced. */
uint64_t store_writer_number(const struct store_writer *writer, uint64_t segment, uint64_t offset);
/* Whether the record with this sequence number, which is not synced, is a copy of one that is. */
bool store_writer_has_copy(const struct store_writer *writer, uint64_t segment, uint64_t offset,
                           uint64_t sequence);

uint64_t store_writer_unsynced(const struct store_writer *writer); /* bytes in memory */

/* Segments that were given up after the newest list was written. */
void store_writer_note_void(struct store_writer *writer, uint64_t segment);
bool store_writer_voided(const struct store_writer *writer, uint64_t segment);

/* Up to where the segment is synced. Later bytes may not be written yet. */
uint64_t store_writer_synced_end(const struct store_writer *writer, const struct segment *segment);

/* Whether every byte of the segment is synced and none will be added. */
bool store_writer_has_closed(const struct store_writer *writer, uint64_t segment);
