/* SPDX-License-Identifier: Apache-2.0
 *
 * The ids of the requests that this replica applied last, so that it recognises a retry. The set
 * reaches back for as long as a request and its repetition can last, and grows with the load of
 * that time, 13 bytes an id, up to some 70,000 a second over a minute. Ids are kept as 64-bit
 * hashes of (position, id); a collision makes a retry believe it was done, once in 2^42 retries at
 * the worst. */
#pragma once

#include "proto/base/hash.h"
#include "proto/model/object.h"
#include "proto/wire/rpc.h"

enum {
    RECENT_MS = 2 * TIMEOUT_MS_MAX,
    RECENT_TABLE_IDS = 98304, /* of the 131,072 slots of a table, which has 1.25 MiB */
    RECENT_TABLES_MAX = 45,
};

struct recent;

/* A put as it is remembered. The id of a named one has variant 0, so that every attempt finds it.
 */
struct recent_put {
    struct request_id id;
    uint16_t variant;
};
struct recent_put recent_put_of(const struct version *version);

struct recent *recent_new(const uint8_t key[static HASH_KEY_SIZE]); /* a secret */
void recent_free(struct recent *recent);
uint64_t recent_memory(const struct recent *recent); /* bytes */
/* Past so many bytes it forgets the oldest ids early, and recent_forgot says so. */
void recent_limit_memory(struct recent *recent, uint64_t bytes);
void recent_add(struct recent *recent, uint64_t position, const struct recent_put *put,
                uint64_t now_ms);
/* The record at this position was lost. Its ids no longer count, nor do new ones for a while. At
 * worst a retry is applied again. */
void recent_forget(struct recent *recent, uint64_t position, uint64_t now_ms);
/* The record at this position has gone to other owners, like the rest of its partition. Its ids so
 * far no longer count: should the key return, a value that it lacks would look replaced. */
void recent_hand_over(struct recent *recent, uint64_t position);
bool recent_has(const struct recent *recent, uint64_t position, const struct request_id *id);
/* The same for one variant. */
bool recent_has_put(const struct recent *recent, uint64_t position, const struct recent_put *put);
/* Whether the id was drawn so long ago that it may have been applied and is not known any more. */
bool recent_forgot(const struct recent *recent, const struct request_id *id, uint64_t now_ms,
                   uint64_t wall_ms);
