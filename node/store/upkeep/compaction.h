/* SPDX-License-Identifier: Apache-2.0
 *
 * Compaction copies the live records out of the closed segments that waste most space, in ring
 * order, and then gives these segments up. The segments of one pass are called its *victims*. Their
 * live records are held in memory, or as many at a time as fit. The work of a turn grows with the
 * bytes that were put in that turn, so that compaction keeps up with any rate of writes.
 *
 * The copies are synced before a LOG_VOID record declares the victims void, and that record is
 * synced before their files are removed. A removal record is dropped only when no older segment
 * stays. Because a pass waits for these syncs, the log also holds what is written meanwhile, which
 * can be hundreds of MiB at the full speed of a disk.
 *
 * A segment that the disk refuses to read stays as it is, and so do the others of its pass. It is
 * tried again after a while. Private to node/store. */
#pragma once

#include "node/store/recovery/scan.h"
#include "node/store/upkeep/victims.h"

enum {
    COMPACTION_FIRST_PASSES = 8, /* at most this many passes may delay a checkpoint */
    COMPACTION_BUCKET_BITS = 10,
};

enum compaction_state {
    COMPACTION_IDLE,
    COMPACTION_READ, /* the next read is due */
    COMPACTION_WAIT, /* a read is under way */
    COMPACTION_COPY, /* the live records that were read are being copied */
    /* Waits until the copies are synced, and also the writes that replaced the other records. */
    COMPACTION_COPIED,
    /* Waits until the record that declares the segments void is synced. */
    COMPACTION_VOID,
};

/* A removal, or a record that was live when it was read. */
struct compaction_item {
    uint64_t position, segment;
    uint32_t offset;
    uint32_t at;   /* the offset of its bytes in `held` */
    uint32_t next; /* the index of the next item in its bucket, plus one; 0 ends the list */
    bool damaged;  /* its object is damaged, so only the header is held */
    bool salvaged; /* the scan has skipped invalid bytes before it */
};

struct store_compaction {
    enum compaction_state state;
    struct store_victims victims;
    unsigned victim; /* the index of the victim that is being read */
    /* How much of the writer's `appended` compaction has made up for. The rest is its debt
     * (pace.h). */
    uint64_t paid;
    /* This many passes may still go before the next checkpoint. It is 0 once compaction has caught
     * up. */
    unsigned first_passes;
    uint64_t renewed_ms;    /* when a turn last had a budget */
    uint64_t put_bytes;     /* the bytes that were put, and have not earned a budget yet */
    uint64_t budget;        /* bytes that this turn may still read or copy */
    uint64_t spent, copied; /* the budget used so far, and the size of all copies in the log */
    /* In segments up to this id, a little waste is enough for compaction (store_shrink). */
    uint64_t shrink_to;
    uint64_t sweep_to; /* segments up to this one are compacted oldest first */
    uint64_t write;
    uint64_t copied_ms;         /* when the state became COMPACTION_COPIED */
    uint64_t copied_free_bytes; /* the disk's free space at that time */
    uint64_t place_losses;      /* see store_place_losses */
    uint64_t tag;
    /* The offset of the first damaged value in the victim that is being read, or UINT64_MAX. */
    uint64_t damaged_at;
    /* Among large records, the next read has only this size, so that it can skip dead values. With
     * 0, the budget decides. */
    uint64_t short_read;
    bool cached; /* the last read came from the page cache */
    /* Something has changed since the last search for victims, so another is due. */
    bool look;
    bool expands; /* this pass turns compressed records into plain ones */
    /* The pass copies now only because its memory is full, and will read on afterwards. */
    bool more_to_read;
    struct store_scan scan;
    struct buffer ids; /* the object of a LOG_VOID record */
    struct buffer held, read;
    uint64_t held_ms; /* when the last pass began to use `held` */
    struct compaction_item *items;
    unsigned item_count, item_capacity;
    unsigned bucket; /* the next of `buckets` to copy */
    /* Lists of the items, by the first bits of their positions. Each has the index of its first
     * item, plus one. */
    uint32_t buckets[1 << COMPACTION_BUCKET_BITS];
    struct compaction_item **sorted; /* the items of one bucket */
    unsigned sorted_capacity;
    uint32_t removals; /* the list of the removal records, in the same form as a bucket */
    /* The oldest segment that will remain after this pass, or 0 if that is not known yet. */
    uint64_t first_staying;
};

struct store;

void store_compaction_fini(struct store_compaction *compaction);
/* Lets compaction take a step. Call it at the end of every turn, before the log's chunk is
 * emitted. */
void store_compaction_turn(struct store *store, struct effects *effects);
/* Returns whether compaction could take a step at once, and waits only for the next turn. */
bool store_compaction_has_work(const struct store *store);
/* Takes the result of a read that compaction has issued. */
void store_compaction_read(struct store *store, const struct event *event, struct effects *effects);
