/* SPDX-License-Identifier: Apache-2.0
 *
 * Compaction: copies what is live out of the closed segments that waste most, in ring order, then
 * gives the segments up. The live records of one pass are held in memory, or as many at a time as
 * fit. The work of a turn grows with what was put in it, so that compaction keeps up with any rate
 * of writes.
 *
 * The copies are synced before the log says that the segments are void, and that is synced before
 * the files go. A removal is left out only when no older segment stays. So the log also holds what
 * is written during a few syncs: hundreds of MiB at the full speed of a disk.
 *
 * A segment that the disk refuses to read stays as it is, and so do the others of its pass. It is
 * tried again after a while. Private to node/store. */
#pragma once

#include "node/store/recovery/scan.h"
#include "node/store/upkeep/victims.h"

enum {
    COMPACTION_FIRST_PASSES = 8, /* at most so many delay a checkpoint */
    COMPACTION_BUCKET_BITS = 10,
};

enum compaction_state {
    COMPACTION_IDLE,
    COMPACTION_READ, /* wants to read on */
    COMPACTION_WAIT, /* a read is under way */
    COMPACTION_COPY, /* what was read and is live is being copied */
    /* Waits until the copies are synced, and also the writes that replaced the other records. */
    COMPACTION_COPIED,
    /* Waits until the record that declares the segments void is synced. */
    COMPACTION_VOID,
};

/* A removal, or a record that was live when it was read. */
struct compaction_item {
    uint64_t position, segment;
    uint32_t offset;
    uint32_t at;   /* its bytes in `held` */
    uint32_t next; /* item + 1 in its bucket */
    bool damaged;  /* its object is damaged, so only the header is held */
    bool salvaged; /* it lies behind damage */
};

struct store_compaction {
    enum compaction_state state;
    struct store_victims victims;
    unsigned victim; /* the one being read */
    uint64_t paid;   /* of all bytes appended to the log, those that compaction has made up for */
    /* This many passes may still go before the next checkpoint. It is 0 once compaction has caught
     * up. */
    unsigned first_passes;
    uint64_t renewed_ms;    /* when a turn last had a budget */
    uint64_t put_bytes;     /* since then */
    uint64_t budget;        /* bytes that this turn may still read or copy */
    uint64_t spent, copied; /* the budget used so far, and the size of all copies in the log */
    uint64_t shrink_to;     /* in segments up to this one, little waste is enough (store_shrink) */
    uint64_t sweep_to;      /* segments up to this one are compacted oldest first */
    uint64_t write;
    uint64_t tag;
    uint64_t damaged_at; /* the first damaged value in the victim being read; UINT64_MAX: none */
    uint64_t
        short_read; /* the size of the next read, among large records; 0: as the budget allows */
    bool cached;    /* the last read came from the page cache */
    /* Something has changed since the last search for victims, so another is due. */
    bool look;
    bool expands;      /* this pass turns compressed records into plain ones */
    bool more_to_read; /* COMPACTION_COPY began because no more records can be held */
    struct store_scan scan;
    struct buffer ids; /* the object of a LOG_VOID record */
    struct buffer held, read;
    uint64_t held_ms; /* when the last pass began to use `held` */
    struct compaction_item *items;
    unsigned item_count, item_capacity;
    unsigned bucket;                               /* the next to copy */
    uint32_t buckets[1 << COMPACTION_BUCKET_BITS]; /* item + 1, by the position's first bits */
    struct compaction_item **sorted;               /* the items of one bucket */
    unsigned sorted_capacity;
    uint32_t removals;      /* item + 1: a list like a bucket */
    uint64_t first_staying; /* the oldest segment that this pass leaves; 0: not known yet */
};

struct store;

void store_compaction_fini(struct store_compaction *compaction);
/* At the end of every turn, before the chunk is emitted. */
void store_compaction_turn(struct store *store, struct effects *effects);
bool store_compaction_has_work(const struct store *store); /* it waits for the next turn only */
/* An answer to a read of the store's own. */
void store_compaction_read(struct store *store, const struct event *event, struct effects *effects);
