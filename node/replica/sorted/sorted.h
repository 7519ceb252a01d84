/* SPDX-License-Identifier: Apache-2.0
 *
 * The sorted indexes of a loop: for each bucket that clients scan, the keys of its own records in
 * byte order, tombstones too. The first scan starts the build, which reads the bucket's records, a
 * few in each turn. From that start on, every write of a new key adds it.
 *
 * An index may have keys whose records are gone, because purges and moves erase records without
 * knowing their names. A scan removes those that it meets, and a sweep removes the others.
 *
 * Indexes give way to keys: the node drops them before `memory_max` refuses a write. */
#pragma once

#include "node/base/map.h"
#include "node/store/index/names.h"

enum { SORTED_INDEXES_MAX = 1024 }; /* of a loop; a further one replaces the least recently used */

struct replica;
struct store_key;

enum sorted_state { SORTED_BUILDING, SORTED_READY, SORTED_TOO_LARGE };

struct sorted_index {
    struct sorted_index *same_tag;
    enum sorted_state state;
    struct names names;
    uint64_t used_wall_ms, saved_wall_ms; /* the last scan; that time as store/state has it */
    uint64_t needed_bytes;                /* SORTED_TOO_LARGE: about */
    uint64_t retry_ms, pause_ms;          /* of the next pass or build; 0: none is planned */

    /* A pass reads the partitions that are not complete. */
    bool in_pass;
    bool flawed;       /* the present partition has a record whose name cannot be read */
    uint64_t position; /* the next to read */
    bool *complete;    /* by partition: `names` has all its keys */

    uint64_t swept_erasures; /* `erasures` when the last sweep began */
    struct buffer sweep_key; /* where the sweep goes on; empty: none is under way */
    struct bytes bucket;
    uint8_t bucket_room[];
};

struct sorted_indexes {
    struct sorted_index **at;
    unsigned count;
    unsigned turn;     /* the index that did the last step */
    struct map by_tag; /* the first of a chain */
    uint64_t bytes;
    uint64_t erasures; /* of records, in any bucket */
    uint64_t check_ms; /* of the next look at the timers of all indexes */
    uint64_t save_ms;  /* store/state is not written before */
    bool unsaved;
    bool busy;                      /* an index may have a pass or a sweep under way */
    struct sorted_portion *portion; /* the reads under way; NULL: none */
};

/* For a scan: the bucket's index, in any state. It is valid until the step ends. */
struct sorted_index *sorted_use(struct replica *replica, struct bytes bucket);
/* How much of the first pass is done. */
unsigned sorted_percent(const struct sorted_index *index);
/* The record of a key in the index, without its fingerprint. */
struct store_key sorted_key(const struct replica *replica, const struct sorted_index *index,
                            struct bytes key);
/* Removes a key whose record is gone. Returns the place where it was. */
struct names_cursor sorted_forget(struct replica *replica, struct sorted_index *index,
                                  struct bytes key);

/* Whether the next turn should come without waiting. */
static inline bool sorted_has_work(const struct sorted_indexes *sorted)
{
    return sorted->busy && !sorted->portion;
}
