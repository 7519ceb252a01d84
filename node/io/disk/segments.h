/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's files in its directory, `<16 hexadecimal digits>.log` and, for checkpoints, `.index`,
 * opened when first used.
 * A file stays open while a helper thread works on it, even if it has been unlinked. */
#pragma once

#include "node/io/disk/mapped_segment.h"
#include "node/io/disk/segment_pool.h"
#include "node/io/loop/worker.h"
#include "node/store/store.h"

#include <sys/types.h>

enum { SEGMENT_NAME_SIZE = 32, SEGMENTS_STEP_MIN = 2 << 20 };

struct segment {
    uint64_t id;
    int fd;
    unsigned users;   /* jobs on helper threads */
    bool unsynced;    /* written since its last sync began */
    bool sync_failed; /* the file is never written or synced again */
    bool unsound;     /* a write has failed or was abandoned: the file must not become a spare */
    bool unlinked;
    bool by_blocks;        /* the kernel's own read-ahead is switched off (read.c) */
    uint64_t read_to;      /* end of its last large read */
    uint64_t spare_size;   /* of its file, if that was a spare when it was opened; else 0 */
    uint64_t filled_to;    /* the end of the last block that was written since */
    uint64_t allocated_to; /* as far as its space was asked for, even in vain */
    uint64_t step,
        size_max; /* a write allocates `step` ahead of itself, but not beyond `size_max` */
    struct mapped_segment window;
    struct worker *closer; /* the thread that closes its file; NULL: the last user does */
    struct job closing;
};

/* How much space the disk has decides how the file of a new segment is made. */
enum segments_space {
    SEGMENTS_AMPLE,     /* of a spare, or new; its space is allocated a step ahead */
    SEGMENTS_SHORT,     /* empty: it takes only what is written, so a start costs no space */
    SEGMENTS_EXHAUSTED, /* less than a segment is free: of a spare, or empty */
};

/* Fields are private but for reading. */
struct segments {
    int directory;     /* descriptor of the store directory, the caller's */
    uint64_t size;     /* of a full segment */
    uint64_t step;     /* how much of it is allocated at a time; the caller may set it */
    unsigned open_max; /* with so many open another is closed first, if it can be; 0: no bound */
    enum segments_space space; /* the caller sets it */
    unsigned count, capacity;
    struct segment **at; /* by id */
    struct segment_pool spares;
};

void segments_init(struct segments *segments, int directory, uint64_t size);

/* Lists these files of a store directory; the caller frees *ret_segments (mem_free). */
MUST_CHECK int segments_list(int directory, struct store_segment **ret_segments,
                             unsigned *ret_count);

struct read_meter;

/* Makes sure that what a process before this one wrote, and the names, are on the disk, and that
 * reads show nothing else. The files must be ordered by id. -errno: ret_name is the file that
 * cannot be opened or synced; empty: it is the directory. The meter may be NULL; it advances by the
 * size of each file. */
MUST_CHECK int segments_sync(int directory, const struct store_segment *segments, unsigned count,
                             struct read_meter *meter, char ret_name[static SEGMENT_NAME_SIZE]);

/* The open segment. With `create` a missing file is made, of a spare one or allocated as far as the
 * file system can, if it is a segment: *ret_created tells. Else -errno. */
MUST_CHECK int segments_open(struct segments *segments, uint64_t id, bool create,
                             struct segment **ret_segment, bool *ret_created);
/* All of it or -errno. In a file that was a spare, zeroes follow up to the end of the block. */
MUST_CHECK int segment_write(struct segment *segment, uint64_t offset, struct bytes bytes);
/* Gives back the space behind `end`, except for one step. No write may be under way. */
void segment_trim(struct segment *segment, uint64_t end);
/* Drops one use of a segment. */
void segment_release(struct segment *segment);
/* Takes the segment out, if it is open; its file is closed when nobody uses it. False: a sync of it
 * has failed, so it is of no more use. */
bool segments_forget(struct segments *segments, uint64_t id);
void segment_name(uint64_t id, char ret_name[static SEGMENT_NAME_SIZE]);
MUST_CHECK bool segment_id(const char *name, uint64_t *ret_id); /* false: not such a name */
void segments_fini(struct segments *segments);                  /* no job may be under way */
