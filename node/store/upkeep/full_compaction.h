/* SPDX-License-Identifier: Apache-2.0
 *
 * A full compaction leaves no file that has the bytes of a dead record. Such bytes lie in three
 * places:
 *
 * - In the segments. A sweep rewrites them all, oldest first, and their files are not used again.
 * - In the spare files, and therefore at the end of any segment that was begun in one. So the
 *   spares are removed first, and only then is it settled which segment is the last to go.
 * - In the dictionaries. They are retired: nothing more is compressed with them. Before the sweep
 *   takes a segment that needs one, a probe makes a new dictionary from that segment's live
 * records, unless the newest suits them. So the copies are about as small as the originals.
 *
 * A new checkpoint follows, because the old one has the names of keys. At the end, the driver looks
 * whether the files are really gone. Private to node/store. */
#pragma once

#include "node/store/store.h"

enum full_state {
    FULL_IDLE,
    FULL_DROPPING, /* the driver removes the spares, and `write` is being synced */
    FULL_SWEEPING,
    FULL_SAVING,  /* the new checkpoint */
    FULL_SYNCING, /* the last unlinks wait for `write` */
    FULL_INSPECTING,
};

struct store_full {
    enum full_state state;
    uint64_t last_segment; /* up to this one, no file may stay or be used again */
    uint64_t probed;       /* the last segment whose probe has begun; 0: none */
    /* How much that segment's records grow with the newest dictionary, as its probe has
     * estimated. */
    uint64_t growth;
    uint64_t renewed;    /* the last segment whose records may get that dictionary */
    uint64_t checkpoint; /* the one from before the end of the sweep; 0: there was none */
    uint64_t write;
    uint64_t tag;      /* of the inspection that is under way; 0: none is */
    uint64_t retry_ms; /* the next inspection does not begin earlier */
    int error;         /* of the last inspection, as in EFFECT_DISK_INSPECT */
    char file[STORE_FILE_NAME_SIZE];
    bool kept_counters; /* as in struct store_full_status */
};

/* Takes each object that is copied or written during FULL_SWEEPING. A write counts too, because it
 * carries a removed counter on, and the record that it replaces is then never copied. True: it has
 * one. */
bool store_full_note(struct store_full *full, struct bytes bytes);
/* Whether compaction must leave the segment alone until its new dictionary is ready. Otherwise it
 * could carry the records on for ever, always ahead of the sweep. */
struct segment;
bool store_full_holds(const struct store *store, const struct segment *segment);
void store_full_inspected(struct store *store, const struct event *event);
