/* SPDX-License-Identifier: Apache-2.0
 *
 * The ids of the requests that this replica applied last, so that it recognises a retry. The set
 * reaches back for as long as a request and its retry can last. It takes 13 bytes for each id, and
 * holds up to a minute of about 70,000 ids per second. Ids are kept as 64-bit hashes of (position,
 * id). A collision makes a retry look applied, at worst once in 2^42 retries. */
#pragma once

#include "proto/base/hash.h"
#include "proto/model/object.h"
#include "proto/wire/rpc.h"

enum {
    RECENT_MS = 2 * TIMEOUT_MS_MAX,
    RECENT_TABLE_IDS = 98304, /* ids in one table, which has 131,072 slots and 1.25 MiB */
    RECENT_TABLES_MAX = 45,
};

struct recent;

/* A remembered put. Attempts of one put may differ in a part of the id, the *variant*
 * (proto/model/request_id.h). It is kept apart, so that all attempts find the same entry. */
struct recent_put {
    struct request_id id;
    uint16_t variant;
};
struct recent_put recent_put_of(const struct version *version);

struct recent *recent_new(const uint8_t key[static HASH_KEY_SIZE]); /* the key must be secret */
void recent_free(struct recent *recent);
uint64_t recent_memory(const struct recent *recent); /* in bytes */
/* Beyond this many bytes the set forgets its oldest ids early, which recent_forgot reports. */
void recent_limit_memory(struct recent *recent, uint64_t bytes);
void recent_add(struct recent *recent, uint64_t position, const struct recent_put *put,
                uint64_t now_ms);
/* Notes that the record at this position was lost. Its ids no longer count, nor do new ones for a
 * while. At worst a retry is applied again. */
void recent_forget(struct recent *recent, uint64_t position, uint64_t now_ms);
/* Whether recent_forget has recently been called for this position. */
bool recent_lost_record(const struct recent *recent, uint64_t position);
/* Forgets the ids of a record that was handed over with its partition. Otherwise, if the key
 * returned, a value that had not arrived yet would look replaced. */
void recent_hand_over(struct recent *recent, uint64_t position);
bool recent_has(const struct recent *recent, uint64_t position, const struct request_id *id);
/* Like recent_has, but the variant must match too. */
bool recent_has_put(const struct recent *recent, uint64_t position, const struct recent_put *put);
/* Whether the id is so old that it may have been applied and forgotten since. */
bool recent_forgot(const struct recent *recent, const struct request_id *id, uint64_t now_ms,
                   uint64_t wall_ms);
