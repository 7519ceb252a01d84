/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognises a retried write (node/RETRIES.md). news.c remembers the ids of recent writes. For
 * older ones, late_retries.c checks whether the key may have been purged since. */
#pragma once

#include "node/replica/retries/recent_requests.h"
#include "node/store/store.h"

struct replica;

/* When this loop last agreed to purge a key. A Unix time is 0 until the cluster's time is known. */
struct purge_times {
    uint32_t *slots_s;        /* monotonic seconds, in a slot chosen by the position; 0: never */
    uint64_t since_wall_ms;   /* the slots say nothing about puts from before this Unix time */
    uint64_t entered_wall_ms; /* when the present epoch began here; kept in store/state */
};

/* Whether this request was recently applied to the record. The answer holds only for the record's
 * present state. */
bool replica_has_applied(const struct replica *replica, const struct store_key *key,
                         const struct request_id *id);
/* Whether this node may have applied the request without remembering it: the id is from before its
 * start, before it came to own the key, or before it lost the key's record. */
bool replica_missed_id(const struct replica *replica, const struct store_key *key,
                       const struct request_id *id);
/* Fills replica->news with the ids of the versions that `local` has not seen. If an earlier attempt
 * of such a write was applied here and then replaced, `local` marks the id as dead, so that the
 * merge drops the retry. */
void replica_find_news(struct replica *replica, const struct store_key *key, struct object *local,
                       const struct object *incoming);
/* A coordinator first empties replica->news, and then adds the version that it has created. */
void replica_clear_news(struct replica *replica);
void replica_add_news(struct replica *replica, const struct version *version);
/* Remembers the ids in replica->news. Call it only after the write was accepted, or a retry would
 * take a refused write for done. */
void replica_remember_news(struct replica *replica, const struct store_key *key,
                           uint64_t since_unix_ms);

/* Whether the first attempt is old enough to have been deleted and purged. */
bool replica_retry_is_late(const struct replica *replica, const struct request_id *id);
/* Whether this owner knows that the key was not purged since the first attempt of a late retry. */
bool replica_rules_out_purge(const struct replica *replica, const struct store_key *key,
                             const struct request_id *id);
void replica_note_purge(struct replica *replica, uint64_t position);
