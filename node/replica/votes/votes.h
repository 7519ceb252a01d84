/* SPDX-License-Identifier: Apache-2.0
 *
 * A partition *votes* if this loop's answers for it count toward a quorum. After a loss of data, it
 * votes again once it has been compared with all its other owners; repair/ tracks that. store/state
 * only says whether all partitions vote, so a restart during a recovery compares them all again.
 * That is cheap for those that are equal already. */
#pragma once

#include "node/store/store.h"
#include "repair/repair.h"

struct replica;

struct votes {
    struct repair *repair; /* NULL until the node serves; anti_entropy.c carries out its effects */
    /* For each partition, how many good copies the cluster has. background/repair_status.c counts
     * them, and `repair` reads them. */
    uint8_t *good_copies;
    bool catching_up; /* some partition does not vote */
    char catching_up_why[96];
    uint64_t losses;     /* counts data losses and owner changes, for replica_ballot_run */
    bool told_older;     /* a peer has said in this run that the store is an older copy */
    bool recovery_syncs; /* all partitions vote again, once `recovery_write` is synced */
    uint64_t recovery_write;
    uint64_t recovered_ms; /* when it last caught up; 0: not in this run */
};

bool replica_votes(const struct replica *replica, const struct store_key *key);
bool replica_votes_on_registers(const struct replica *replica, const struct store_key *key);
struct merkle_owner replica_merkle_owner(const struct replica *replica);
void votes_check(struct replica *replica); /* Updates `catching_up` and `catching_up_why`. */
/* Creates replica->votes.repair, and renews it when the owners change. */
void votes_start(struct replica *replica);
/* Tells anti-entropy of an event that causes no effects. */
void votes_note(struct replica *replica, struct repair_event event);
/* Takes the partition's vote away, because the store has lost some of its data. */
void votes_lose(struct replica *replica, unsigned partition);
/* Notes how many good copies the partition has in the cluster. Repair begins with the partitions
 * that have the fewest. */
void votes_note_good_copies(struct replica *replica, unsigned partition, unsigned count);
void votes_lose_key(struct replica *replica, uint64_t position);
void votes_lose_all(struct replica *replica);
void votes_told_older(struct replica *replica, struct bytes peer_name);
/* Whether reads may switch to the new owners as far as this loop is concerned. */
bool votes_copied(const struct replica *replica);
void votes_tick(struct replica *replica);
