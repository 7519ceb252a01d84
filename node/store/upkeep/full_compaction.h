/* SPDX-License-Identifier: Apache-2.0
 *
 * A full compaction leaves no file that has the bytes of a dead record. Such bytes lie in three
 * places:
 *
 * - In the segments. A sweep rewrites them all, oldest first, and their files are not used again.
 * - In the spare files, and therefore at the end of any segment that was begun in one. So the
 *   spares are removed first, and only then is it settled which segment is the last to go.
 * - In the dictionaries. They are retired, so nothing more is compressed with them. Before the
 *   sweep takes a segment that needs one, a probe (compression/sampling.h) makes a new dictionary
 *   from that segment's live records, unless the newest suits them. So the copies are about as
 *   small as the originals.
 *
 * A new checkpoint follows, because the old one has the names of keys. At the end, the driver looks
 * whether the files are really gone. Private to node/store. */
#pragma once

#include "node/store/store.h"

enum full_state {
    FULL_IDLE,
    FULL_DROPPING, /* the driver removes the spares, and `write` is being synced */
    FULL_SWEEPING,
    FULL_SAVING,  /* the new checkpoint is being written */
    FULL_SYNCING, /* the last files are removed once `write` is synced */
    FULL_INSPECTING,
};

struct store_full {
    enum full_state state;
    uint64_t last_segment; /* No file of a segment up to this id may remain, or be reused. */
    uint64_t probed;       /* the last segment whose probe has begun; 0: none */
    /* The probe's estimate of how much the records of the segment `probed` will grow with the
     * newest dictionary. */
    uint64_t growth;
    /* The last segment whose new dictionary is ready, so that its records may be copied. */
    uint64_t renewed;
    uint64_t checkpoint; /* the checkpoint that was in force when the sweep ended, or 0 */
    uint64_t write;
    uint64_t tag;      /* the tag of the driver's pending inspection of the files, or 0 */
    uint64_t retry_ms; /* the next inspection does not begin earlier */
    int error;         /* the result of the last inspection, as in EFFECT_DISK_INSPECT */
    char file[STORE_FILE_NAME_SIZE];
    bool kept_counters; /* as in struct store_full_compaction_status */
};

/* Checks whether an object still has the remains of a removed counter. If so, it sets
 * `kept_counters` and returns true. Call it for each object that is copied or written during
 * FULL_SWEEPING. Writes count too, because a write carries the counter on, and the record that it
 * replaces is then never copied. */
bool store_full_compaction_note_object(struct store_full *full, struct bytes bytes);
/* Returns whether ordinary compaction must leave the segment alone until its new dictionary is
 * ready. Otherwise compaction could keep moving its records to newer segments, which the sweep
 * would never catch up with. */
struct segment;
bool store_full_compaction_defers(const struct store *store, const struct segment *segment);
void store_full_compaction_inspected(struct store *store, const struct event *event);
