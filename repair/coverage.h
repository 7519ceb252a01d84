/* SPDX-License-Identifier: Apache-2.0
 *
 * Records when each partition of a loop was last compared with each of its other owners. The
 * partition's state follows from that:
 *
 *   - A partition that has lost data votes (counts toward quorums) again once it was compared with
 *     every other owner since. The owners in this loop's region may be enough. Without another
 *     owner, it never votes again.
 *   - After the node was away, a partition is stale until it was compared with one other owner in
 *     this region.
 *   - A partition that has lost data, or may be from a backup, is untrusted until it was compared
 *     with every other owner since. It does not vote on registers meanwhile.
 *   - A new owner has copied a partition when it has compared it with every other owner, old and
 *     new. Like a vote, that needs comparisons which began after all members announced the epoch.
 */
#pragma once

#include "repair/merkle.h"

struct coverage {
    const struct layout *layout;
    struct merkle_owner self;
    uint64_t *compared_ms; /* [partition][owner]: when the last comparison began; 0: none counts */
    struct coverage_partition {
        /* The number of the store's last write at the moment when `untrusted` was cleared. The
         * fetched records are durable once that write is synced. */
        uint64_t fetched;
        bool recovering, untrusted, stale, uncopied;
        /* If set, the running comparison does not count for this partition. Index 0 is for the
         * comparison within this region, and 1 for that with another region. */
        bool spoiled[2];
    } *partitions;
    unsigned owned, recovering, untrusted, stale, incoming, uncopied; /* numbers of partitions */
    const uint64_t *appended;     /* the number of the store's last write; may be NULL */
    bool unsettled;               /* some member has not announced the epoch yet */
    bool far[LAYOUT_MEMBERS_MAX]; /* the member is in another region */
    uint8_t region[LAYOUT_MEMBERS_MAX];
    bool region_suffices; /* this region has two or more copies, and no removed member */
    bool loss_is_shared;  /* another owner in this region has lost data, too */
};

void coverage_init(struct coverage *coverage, const struct layout *layout,
                   struct merkle_owner self);
void coverage_fini(struct coverage *coverage);

/* Takes over the state from `former` after the owners have changed. Partitions that were
 * recovering, untrusted or stale stay so. */
void coverage_inherit(struct coverage *coverage, const struct coverage *former, bool copying);
/* Marks this loop's new partitions as uncopied: those that it does not own in the old layout
 * `from`, or all if that is NULL. */
void coverage_expect(struct coverage *coverage, const struct layout *from);
/* Clears `unsettled`. Returns false if it was clear already. */
bool coverage_settle(struct coverage *coverage);

/* Notes a loss of data, if this loop owns the partition. */
void coverage_lose(struct coverage *coverage, unsigned partition);
/* Marks the partition as untrusted, if it has another owner. */
void coverage_distrust(struct coverage *coverage, unsigned partition);
void coverage_away(struct coverage *coverage);
/* Keeps the running comparisons from counting for this partition. */
void coverage_spoil(struct coverage *coverage, unsigned partition);

/* Call these before and after a comparison. Afterwards, this loop has every record that `other` had
 * in the range at `begun_ms`. */
void coverage_begin(struct coverage *coverage, bool far);
void coverage_end(struct coverage *coverage, struct merkle_owner other, struct merkle_range range,
                  uint64_t begun_ms);

static inline bool coverage_lacks(const struct coverage *coverage, unsigned partition)
{
    const struct coverage_partition *own = &coverage->partitions[partition];

    return own->recovering || own->stale || own->uncopied;
}

/* Returns when the partition was last compared with its least recently compared owner, or
 * UINT64_MAX if it has no other owner. */
uint64_t coverage_oldest_ms(const struct coverage *coverage, unsigned partition);
/* Whether each partition that this loop shares with `other` has been compared with some owner in
 * the region of `other`, beginning at `since_ms` or later. */
bool coverage_has_region(const struct coverage *coverage, struct merkle_owner other,
                         uint64_t since_ms);
/* The time of the oldest comparison with `other`, over all shared partitions. */
uint64_t coverage_oldest_with_ms(const struct coverage *coverage, struct merkle_owner other);
