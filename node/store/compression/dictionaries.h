/* SPDX-License-Identifier: Apache-2.0
 *
 * The dictionaries of a store, and their files. Without its dictionary a compressed record is lost,
 * so these rules hold:
 *
 * - Each dictionary has two files. A start reads them before the log, and keeps them in memory.
 * - Only the newest dictionary compresses, and only after this run has written and synced both of
 *   its files. A file of an earlier run may exist only in the page cache, if its sync failed.
 * - The files are read again after each pass of the scrub. If fewer than two are whole, two new
 *   ones are written from memory, and the old ones are removed once those are synced.
 * - A dictionary is removed when no segment has a record that needs it, not even a dead one.
 *
 * Private to node/store. */
#pragma once

#include "node/store/compression/codec.h"
#include "node/store/log/log.h"

enum {
    DICTIONARY_SLOTS = 32, /* the bits of `dictionaries` in struct segment */
    DICTIONARY_COPIES = 2,
};

struct dictionary_slot { /* all zeroes: free */
    struct dictionary dictionary;
    uint64_t sequence; /* the newest dictionary has the highest */
    unsigned copies;   /* files that were whole when they were last read or written */
    bool retired;      /* it may have excerpts of values that must be erased */
    bool saved;        /* this run has synced its files */
};

struct dictionary_file {
    uint64_t id, size;
    bool whole;
    int error; /* of its last read */
};

struct store_dictionaries {
    struct dictionary_slot slots[DICTIONARY_SLOTS];
    struct dictionary_slot *newest; /* NULL: there is none */
    unsigned count;
    uint64_t memory; /* as of the last tick, with the codec's */
    struct dictionary_file *files;
    unsigned file_count;
    uint32_t serial;    /* in the id of the newest file */
    unsigned next_file; /* to be read; `file_count`: no check is under way */
    uint64_t tag;       /* of a read while the store is open; 0: none is under way */
    uint64_t scrubs;    /* the scrub's `passes` when the last check began */
    unsigned bad_files; /* that the last check found */
    uint64_t retry_ms;  /* after a failed write, no files are written before this time */
    bool look;          /* the next turn checks whether a dictionary needs new files */
    struct {
        struct dictionary_slot *slot; /* NULL: none is being saved */
        uint64_t write;
        uint64_t asides_lost; /* the writer's count when it began */
    } saving;
};

struct store;
struct segment;

void store_dictionaries_fini(struct store_dictionaries *dictionaries);

/* Recovery calls these before it reads anything else. After the start, it alternates between the
 * other two until there is nothing more to read. */
void store_dictionaries_start(struct store *store, const struct store_segment *files,
                              unsigned count);
bool store_dictionaries_next_read(const struct store *store, struct effect *ret_read);
void store_dictionaries_feed(struct store *store, const struct event *event,
                             struct effects *effects);
/* A file that the disk refused to read, of a dictionary that no other file has; NULL: none. Such a
 * file may be whole, so its records must not be declared damaged. */
const struct dictionary_file *store_dictionaries_refused(const struct store *store);

/* Call it at the end of a turn, when the log's chunk was emitted. */
void store_dictionaries_turn(struct store *store, struct effects *effects);
void store_dictionaries_tick(struct store *store, struct effects *effects);

/* Takes over a new dictionary, which becomes the newest. False: it is there already. */
MUST_CHECK bool store_dictionaries_add(struct store *store, struct dictionary *dictionary);
/* The dictionary with which records may be compressed now; NULL: none. */
struct dictionary *store_dictionaries_current(const struct store *store);

/* Stops compressing with the present dictionaries. Compaction then rewrites the records that need
 * them. */
void store_dictionaries_retire(struct store *store);
uint32_t store_dictionaries_retired(const struct store *store); /* a bit for each */
/* Whether files of a retired dictionary are left, or of one that could not be loaded. */
bool store_dictionaries_has_leftovers(const struct store *store);

/* Replaces the object of a compressed record with the original, which lies in the codec until its
 * next use. `record->compressed` and `record->size` stay. False: the record cannot be read. */
MUST_CHECK bool store_decompress(const struct store *store, struct codec *codec,
                                 struct log_record *record);
/* The bit for `dictionaries` in struct segment that stands for the dictionary of this object. */
uint32_t store_dictionaries_bit(const struct store *store, struct bytes compressed);
