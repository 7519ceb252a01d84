/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's part of the sorted indexes: for some buckets, the keys of their own records in byte
 * order. node/replica/sorted decides which buckets, and owns the memory. The store adds each key
 * that it writes or replays (sets.c), saves the sets in its checkpoints (saved.c), and can fill
 * them by reading its log in order (log_pass.c).
 *
 * Two rules keep scans right. A whole set has the key of every record of its bucket, and perhaps
 * keys whose records are gone. A key is marked as deleted only while its record is a tombstone, or
 * gone. */
#pragma once

#include "node/store/index/names.h"
#include "proto/base/map.h"

struct effects;
struct store;
struct store_record;

/* The records whose keys a set has after a pass over the log. */
struct sorted_known {
    uint64_t segment, offset;           /* those that lie before this place, ... */
    uint64_t flawed_first, flawed_last; /* ... unless they lie in these segments; ... */
    uint64_t sequence;                  /* ... and those that were written from this one on */
};

enum sorted_pass { SORTED_PASS_NONE, SORTED_PASS_WANTED, SORTED_PASS_RUNS, SORTED_PASS_DONE };

struct sorted_set {
    struct sorted_set *same_tag;
    struct bytes bucket;
    struct names names;
    bool off; /* it stays empty */
    bool whole;
    enum sorted_pass pass;
    struct sorted_known known;
    bool to_load, to_save;   /* the checkpoint that is read or written has not finished it */
    struct buffer saved_key; /* where the checkpoint that is written goes on */
};

struct sorted_sets { /* all zeroes: none */
    struct sorted_set **at;
    unsigned count;
    struct map by_tag; /* the first of a chain */
    uint64_t bytes;    /* of the names */
    /* The present pass over the log. */
    bool reading;     /* it waits for the disk */
    unsigned records; /* that its last read had */
    uint64_t read_bytes, total_bytes;
};

struct sorted_set *sorted_sets_find(const struct sorted_sets *sets, struct bytes bucket);
void sorted_sets_add(struct sorted_sets *sets, struct sorted_set *set);
/* Empties the set. The last one takes its number. */
void sorted_sets_remove(struct sorted_sets *sets, unsigned number);
void sorted_sets_fini(struct sorted_sets *sets); /* all were removed */

void sorted_set_clear(struct sorted_sets *sets, struct sorted_set *set);
void sorted_set_put(struct sorted_sets *sets, struct sorted_set *set, struct bytes key,
                    bool deleted);
void sorted_set_forget(struct sorted_sets *sets, struct sorted_set *set, struct bytes key);

/* Adds the key of a record that was read, unless a later write has done so. */
void store_sorted_take(struct store *store, struct sorted_set *set,
                       const struct store_record *record);
/* A set was built. If the next start would take long to do that again, a checkpoint follows. */
void store_sorted_built(struct store *store, const struct sorted_set *set);
/* Reads on for the sets whose pass runs, or begins a pass for those that want one. It must not be
 * `reading`. Returns how many bytes it has asked for. */
uint64_t store_sorted_read_log(struct store *store, uint64_t bytes_max, struct effects *effects);
