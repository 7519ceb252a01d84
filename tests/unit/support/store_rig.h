/* SPDX-License-Identifier: Apache-2.0
 *
 * One store over one simulated disk, without time: every effect takes place at once, and the rig
 * can fail or end at any of them. Beside it a model of what each key was ever set to, so that after
 * a crash it can say what the store may show.
 *
 *     rig_init(&rig, segment_bytes);
 *     rig_open(&rig);
 *     rig_put(&rig, STORE_OWN, 1, 100);
 *     rig_turn(&rig);
 *     rig_sync(&rig);
 *     rig_end(&rig, RIG_POWER_LOSS);
 *     rig_open(&rig);
 *     rig_check_opened(&rig);
 */
#pragma once

#include "node/store/store.h"
#include "tests/sim/world/disk.h"

enum {
    RIG_KEYS = 64,
    RIG_HISTORY = 512, /* states of one key since it was last certain */
    RIG_PARTITIONS = 16,
    RIG_UNLINKS_MAX = 256,
    RIG_OBJECT_SIZE_MAX = 4 << 20,
};

enum rig_crash {
    RIG_KILL,
    RIG_POWER_LOSS_IN_ORDER, /* the last writes are lost */
    RIG_POWER_LOSS,          /* any sectors of what was not synced are lost */
    RIG_POWER_LOSS_OF_ONE,   /* one write is lost, and those after it are not */
    RIG_CRASHES,
};

struct rig_state {
    uint64_t write;   /* the number that makes it durable; 0: it is */
    uint32_t version; /* 0: absent */
};

struct rig_key {
    unsigned count;
    struct rig_state at[RIG_HISTORY]; /* the first is certain, the others may have come to pass */
};

struct rig {
    struct store_options options;
    struct disk disk;
    struct store *store;
    struct effects effects;
    uint64_t written, synced;
    uint64_t now_ms; /* passes while the store waits for the disk */
    uint64_t unlinks[RIG_UNLINKS_MAX], unlinks_after[RIG_UNLINKS_MAX];
    unsigned unlink_count;
    bool disk_failed;   /* the store gave up */
    unsigned gave_up;   /* how often it said so */
    bool repeating;     /* a write or sync failed, and no sync has succeeded since */
    bool doubt;         /* a sync failed, and none has succeeded since */
    bool dead;          /* the process ended in the middle */
    unsigned steps;     /* writes, syncs and unlinks that were carried out */
    unsigned dies_at;   /* ends before this step; 0: never */
    uint64_t dies_with; /* of the write it dies in, this many bytes are written */
    unsigned writes, syncs, reads;
    uint64_t log_bytes_read;                   /* not of checkpoints */
    unsigned fail_write, fail_sync, fail_read; /* the k-th, from 1; 0: none */
    unsigned fail_count; /* and the ones after it: how many in a row; 0 is 1 */
    bool full;           /* the writes that fail find no space */
    bool text;  /* objects use few different bytes; otherwise they look random to the store */
    bool lies;  /* bits were flipped, reads fail: keys may be unreadable or lost */
    bool holes; /* of unsynced writes a later one may be all that was left */
    struct buffer read; /* the object that rig_get found */
    struct store_record record;
    int outcome; /* of the read that was pending */
    struct rig_key keys[2][RIG_KEYS];
    uint32_t next_version;
    unsigned key_count;                 /* how many of them are used and checked */
    uint64_t (*position)(unsigned key); /* NULL: a different one for each */
};

void rig_init(struct rig *rig, uint64_t segment_bytes);
void rig_fini(struct rig *rig);

/* Opens the store on what the disk holds; reads are answered until it is open, unless the rig
 * died. */
void rig_open(struct rig *rig);
/* The process ends; then the disk forgets what it may. */
void rig_end(struct rig *rig, enum rig_crash crash);
/* As RIG_POWER_LOSS_OF_ONE, of this write. */
void rig_lose_write(struct rig *rig, unsigned index);

/* Puts a new version of a key, `size` bytes; the outcome of store_put. */
int rig_put(struct rig *rig, enum store_space space, unsigned key, size_t size);
int rig_erase(struct rig *rig, enum store_space space, unsigned key);
/* 0 and *ret_version, or the outcome. The object must be one that was put under this key. */
int rig_get(struct rig *rig, enum store_space space, unsigned key, uint32_t *ret_version);
/* Any key: the outcome; what was found is in rig->record and rig->read. */
int rig_read(struct rig *rig, const struct store_key *key);
struct store_key rig_key(const struct rig *rig, enum store_space space, unsigned key,
                         char name[static 16]);

void rig_turn(struct rig *rig); /* ends the turn; writes are carried out */
void rig_pass(struct rig *rig, uint64_t ms);
void rig_turn_again(struct rig *rig); /* the same turn */
/* Every third time the rig notes, too, how far the log is synced, as a node does now and then. */
void rig_sync(struct rig *rig);
/* Notes it for the starts that come. */
void rig_note_log_end(struct rig *rig);
/* Turns and syncs until nothing is left to do, at most `turns`. */
void rig_settle(struct rig *rig, unsigned turns);

/* One whole pass of the scrub, in reads of `bytes`. No turn ends. */
void rig_scrub(struct rig *rig, uint64_t bytes);
uint64_t rig_scrub_step(struct rig *rig, uint64_t bytes); /* returns the size of its read, or 0 */

/* As a node that stops cleanly: settles, and the store writes its last checkpoint. */
void rig_stop(struct rig *rig);

/* NULL, or what is wrong with what the store shows: every key must show its newest state, and the
 * hash tree must equal the data. */
const char *rig_check(struct rig *rig);
/* The same of a store just opened: each key must show a state that was durable when the last run
 * ended, or one set since. What it shows is its newest state from then on. */
const char *rig_check_opened(struct rig *rig);

/* Of the file: flips one bit of what is seen and what is safe. */
void rig_flip(struct rig *rig, uint64_t file, uint64_t bit);
/* Flips a bit in two bytes from `offset` on: too much for a header to be corrected. */
static inline void rig_flip_two(struct rig *rig, uint64_t file, uint64_t offset)
{
    rig_flip(rig, file, 8 * offset);
    rig_flip(rig, file, 8 * (offset + 1));
}

/* For rig_erase: half of the own keys are erased as items. */
static inline int rig_remove(struct rig *rig, struct store_key *key, uint64_t *ret_write)
{
    struct merkle_item items[RIG_KEYS];
    unsigned count =
        store_merkle_source(rig->store)
            .items(rig->store, (struct merkle_range){key->position, 64}, items, RIG_KEYS);

    if (key->space == STORE_HINT || key->partition % 2 == 0)
        return store_erase(rig->store, key, ret_write);
    store_set_fingerprint(rig->store, key);
    while (count > 0 && items[count - 1].fingerprint != key->fingerprint)
        count--;
    return store_erase_items(rig->store, &items[count ? count - 1 : 0], count > 0, ret_write);
}

static inline bool rig_has_file(const struct rig *rig, uint64_t file)
{
    struct bytes bytes;

    return disk_read(&rig->disk, file, 0, 1, &bytes);
}

static inline struct store_status rig_status(const struct rig *rig)
{
    struct store_status status;

    store_status(rig->store, &status);
    return status;
}
