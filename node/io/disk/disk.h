/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out the core's disk effects on the log's segments, and reports the results. The rules are
 * in node/base/effect.h.
 *
 * Writes go to the page cache at once, on the loop, unless they have become slow (write.c). Syncs,
 * unlinks and the making of spare files (segment_pool.h) run one after the other on a helper
 * thread. A read is first tried without waiting, through a mapping if its bytes are known to be in
 * memory. It goes to a second helper thread if it would wait, or if the turn has read its share. A
 * third thread closes removed files, so that neither the loop nor a sync waits while the kernel
 * frees them. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/fault_backoff.h"
#include "node/io/disk/segments.h"
#include "node/io/loop/feed.h"
#include "node/io/loop/worker.h"
#include "proto/metrics/histogram.h"

/* The most reads that the loop does itself in one turn. The rest go to the helper. A read takes 1
 * to 2 us, so turns stay short, and handing it to the helper would cost more than that. */
enum { DISK_TURN_READS_MAX = 2048 };

/* This many records are prefetched into the processor's cache together, which takes little longer
 * than prefetching one. */
enum { DISK_READS_TOGETHER = 8 };

/* Reads that were asked for and are not carried out yet. */
struct coming_reads {
    struct coming_read {
        struct segment *segment; /* NULL: it could not be opened; see `error` */
        uint64_t tag, offset, size;
        int error;
        bool in_order; /* as in struct effect */
    } * at;
    /* The reads before `next` are done, and those before `fetched` are prefetched. */
    unsigned next, fetched;
    unsigned count, capacity;
};

/* Writes that go through the helper thread. */
struct slow_writes {
    struct write_job *first, *last; /* the helper has the first one */
    uint64_t until_us;              /* until then new writes go there too */
    bool last_was_slow;
    bool has_helper; /* it starts with the first slow write */
};

struct disk_counters {
    uint64_t write_bytes, writes_failed, syncs_failed;
    uint64_t reads_here, reads_elsewhere; /* on the loop; by the helper thread */
    struct histogram write_us, sync_us;
    uint64_t free_bytes, total_bytes; /* of the file system, as last seen */
};

struct disk {
    struct disk_counters counters;
    struct ev_loop *loop;
    struct feed *feed;
    int store;                   /* descriptor of the store directory, the caller's */
    const struct data_dir *data; /* leads to the spares of other loops; NULL: there are none */
    unsigned loops;              /* that share the file system */
    struct segments segments;
    uint64_t taken, written, synced; /* write numbers; the helper may lag behind `taken` */
    struct slow_writes writes;
    bool syncing;
    bool sync_overdue;
    bool directory_unsynced;
    bool write_failed; /* until the failed write comes again */
    bool in_doubt;     /* a sync failed and nothing was written again yet */
    bool reads_wait;   /* the file system knows no RWF_NOWAIT */
    long waits;        /* this thread's major page faults at the last check */
    double waits_checked;
    struct fault_backoff faults;
    bool segment_pool_refused; /* the file system cannot allocate */
    /* The file system's free space at the last check, less what planned spares will take. */
    uint64_t free_bytes;
    uint64_t usable_bytes; /* what the core is told: spares may count as free */
    /* counters.write_bytes when the core was last told the free space. */
    uint64_t told_at_bytes;
    uint64_t log_file, log_end; /* where the last write to the log ended */
    uint64_t closed_bytes;      /* the size of all other segments' files */
    /* counters.write_bytes and the time, when the store was last busy. */
    uint64_t busy_at_bytes, busy_at_us;
    uint64_t reused_above;  /* the files of segments up to this one do not become spares */
    uint64_t unlink_failed; /* the last file that could not be removed */
    int unlink_error;       /* the errno of that failure */
    uint64_t turn_reads, turn_read_bytes;
    struct coming_reads coming;
    struct read_job *first_read, *last_read; /* waiting for the helper */
    struct read_job *last_started;           /* the newest read that the helper has */
    unsigned helper_reads;
    uint64_t helper_bytes;
    /* The caller may set this to give the helper's reads less memory. 0: the default limit. */
    uint64_t helper_bytes_max;
    struct buffer scratch;
    struct worker syncer, reader, closer, writer;
    ev_timer background, space;
};

MUST_CHECK int disk_init(struct disk *disk, int store, uint64_t segment_size, struct ev_loop *loop,
                         struct feed *feed);
void disk_start(struct disk *disk); /* begins to tell the free space */

void disk_write(struct disk *disk, const struct effect *effect, struct bytes bytes);
/* Queues a read, which disk_next_read carries out. */
void disk_read(struct disk *disk, const struct effect *effect);
/* Carries out queued reads, the oldest first, until one has a result for `ret_event`. Returns false
 * if none has. Without `all`, a few reads may stay queued until others join them. The event's bytes
 * are valid until the next call. */
MUST_CHECK bool disk_next_read(struct disk *disk, bool all, struct event *ret_event);
void disk_unlink(struct disk *disk, const struct effect *effect);
void disk_inspect(struct disk *disk, const struct effect *effect);

/* These are in space.c, and only disk.c and write.c call them. */
void disk_prepare_file(struct disk *disk); /* Call it before a file's first write. */
void disk_tell_space(struct disk *disk);   /* and makes spares */
void disk_prepare_write(const struct disk *disk, struct segment *segment, bool took_spare_space);
void disk_note_log_end(struct disk *disk, uint64_t file, uint64_t end);
/* Notes that a file is no longer needed. Returns the slot of the spare that it becomes, or -1. */
int disk_give_up_file(struct disk *disk, uint64_t file, bool sound);

/* Only for disk.c and write.c. */
void disk_sync_soon(struct disk *disk);
void disk_drop_writes(struct disk *disk); /* no write that is under way will be reported */

void disk_drop_reads(struct disk *disk); /* only for disk_fini */
/* Only for read.c: whether the thread has had a major page fault since the last call. */
bool disk_has_waited(struct disk *disk);

/* Call it at the end of a turn. It starts a sync if one is due, or if `sync_wanted` is set. */
void disk_turn_end(struct disk *disk, bool sync_wanted);
/* Finishes what is under way. False: the disk hangs, so the memory must stay. */
MUST_CHECK bool disk_fini(struct disk *disk);
