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
    DICTIONARY_SLOTS = 32, /* one for each bit of `dictionaries` in struct segment */
    DICTIONARY_COPIES = 2,
};

struct dictionary_slot { /* all zeroes: free */
    struct dictionary dictionary;
    uint64_t sequence; /* the newest dictionary has the highest */
    unsigned copies;   /* how many of its files were intact when they were last read or written */
    /* The dictionary compresses nothing more, because it may contain excerpts of values that must
     * be erased. */
    bool retired;
    bool saved; /* this run has synced its files */
};

struct dictionary_file {
    uint64_t id, size;
    bool whole;
    int error; /* the errno of the file's last read, or 0 */
};

struct store_dictionaries {
    struct dictionary_slot slots[DICTIONARY_SLOTS];
    struct dictionary_slot *newest; /* NULL: there is none */
    unsigned count;
    uint64_t memory; /* The bytes that the dictionaries and the codec took at the last tick. */
    struct dictionary_file *files;
    unsigned file_count;
    uint32_t serial; /* the serial number in the id of the newest file */
    /* The index of the next file to read. It equals `file_count` if no check of the files is under
     * way. */
    unsigned next_file;
    uint64_t tag;    /* The tag of the check's pending read, or 0. Recovery uses tags of its own. */
    uint64_t scrubs; /* the scrub's `passes` when the last check began */
    unsigned bad_files; /* the number of damaged files that the last check found */
    uint64_t retry_ms;  /* after a failed write, no files are written before this time */
    bool look;          /* the next turn checks whether a dictionary needs new files */
    struct {
        struct dictionary_slot *slot; /* NULL: none is being saved */
        uint64_t write;
        uint64_t asides_lost; /* the writer's `asides_lost` when the saving began */
    } saving;
};

struct store;
struct segment;

void store_dictionaries_fini(struct store_dictionaries *dictionaries);

/* Recovery loads the dictionaries before it reads anything else. It calls store_dictionaries_start,
 * and then store_dictionaries_next_read and store_dictionaries_take_read in turns, until there is
 * nothing more to read. */
void store_dictionaries_start(struct store *store, const struct store_segment *files,
                              unsigned count);
bool store_dictionaries_next_read(const struct store *store, struct effect *ret_read);
void store_dictionaries_take_read(struct store *store, const struct event *event,
                                  struct effects *effects);
/* Returns a file that the disk refused to read and whose dictionary no other file has provided, or
 * NULL. Such a file may be intact, so the records that need its dictionary must not be declared
 * damaged. */
const struct dictionary_file *store_dictionaries_refused(const struct store *store);

/* Call it at the end of a turn, when the log's chunk was emitted. */
void store_dictionaries_turn(struct store *store, struct effects *effects);
void store_dictionaries_tick(struct store *store, struct effects *effects);

/* Takes ownership of a new dictionary, which becomes the newest. Returns false if the store has it
 * already, or has no free slot. */
MUST_CHECK bool store_dictionaries_add(struct store *store, struct dictionary *dictionary);
/* The dictionary with which records may be compressed now; NULL: none. */
struct dictionary *store_dictionaries_current(const struct store *store);

/* Stops compressing with the present dictionaries. Compaction then rewrites the records that need
 * them. */
void store_dictionaries_retire(struct store *store);
/* Returns a mask with a bit for the slot of each retired dictionary. */
uint32_t store_dictionaries_retired(const struct store *store);
/* Whether files of a retired dictionary are left, or of one that could not be loaded. */
bool store_dictionaries_has_leftovers(const struct store *store);

/* Replaces the object of a compressed record with the decompressed one, which stays valid until the
 * codec's next use. `record->compressed` and `record->size` do not change. Returns false if the
 * record cannot be decompressed. */
MUST_CHECK bool store_decompress(const struct store *store, struct codec *codec,
                                 struct log_record *record);
/* Returns the bit that stands for this compressed object's dictionary in the mask `dictionaries` of
 * struct segment, or 0 if the dictionary is unknown. */
uint32_t store_dictionaries_bit(const struct store *store, struct bytes compressed);
