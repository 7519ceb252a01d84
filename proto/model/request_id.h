/* SPDX-License-Identifier: Apache-2.0
 *
 * Request ids, and sorted lists of them (node/RETRIES.md, "Repeated writes").
 *
 * A write that can be repeated is stored under an id that is derived from the client's:
 *
 *     bytes 0 to 5    as the client gave them: the time
 *     bytes 6 to 13   the name: a hash of the client's id and of the value
 *     bytes 14, 15    the variant: a hash of the clock that this attempt replaces
 *
 * A *trace* records that the first attempt of a write was replaced. It is the attempt's id, with a
 * marker and a serial number in bytes 0 to 5. Traces sort below the ids of this century, and by
 * their serial numbers. Nodes that do not know traces keep them like any other id. */
#pragma once

#include "proto/base/hash.h"

constexpr int REQUEST_ID_SIZE = 16;
constexpr int REQUEST_IDS_MAX = 256;  /* the most ids in a list after id_set_cut, ... */
constexpr int REQUEST_TRACES_MAX = 8; /* ... and traces among them; each slows a put by 1-2 % */

struct request_id {
    uint8_t bytes[REQUEST_ID_SIZE];
};

/* As memcmp, whose call would cost more than the comparison. */
static inline int request_id_compare(const struct request_id *a, const struct request_id *b)
{
    uint64_t x = bytes_load64(a->bytes), y = bytes_load64(b->bytes);

    if (x == y) {
        x = bytes_load64(a->bytes + 8);
        y = bytes_load64(b->bytes + 8);
    }
    if (x == y)
        return 0;
    return __builtin_bswap64(x) < __builtin_bswap64(y) ? -1 : 1;
}

/* Gives all zeroes if the reader fails. */
static inline struct request_id request_id_read(struct reader *reader)
{
    const struct bytes bytes = reader_bytes(reader, REQUEST_ID_SIZE);
    struct request_id id = {0};

    if (bytes.size == REQUEST_ID_SIZE)
        memcpy(id.bytes, bytes.data, REQUEST_ID_SIZE);
    return id;
}

/* Puts the Unix time into the first 48 bits of an id of random bits, as in a UUIDv7: of two ids the
 * greater is the newer. */
void request_id_stamp(struct request_id *id, uint64_t unix_ms);
uint64_t request_id_unix_ms(const struct request_id *id);

/* The derived id, with variant 0. `content` is a checksum of what is written. */
struct request_id request_id_derive(const struct request_id *id,
                                    const uint8_t key[static HASH_KEY_SIZE], uint64_t content);
bool request_id_same_name(const struct request_id *a, const struct request_id *b);
uint16_t request_id_variant(const struct request_id *id);
void request_id_set_variant(struct request_id *id, uint16_t variant);
struct request_id request_id_trace(const struct request_id *id, uint64_t serial);

/* A context carries its epoch in the form of an id. The id is a
 * trace with serial number 0, which no write uses. */
struct request_id request_id_of_epoch(uint64_t epoch);
uint64_t request_id_epoch(const struct request_id *id); /* 0 if the id carries no epoch */

/* Bits for the attempts of a write that are known. */
enum attempt { ATTEMPT_FIRST = 1 << 0, ATTEMPT_RETRY = 1 << 1 };

/* Sorted ids without duplicates. `ids` is a view, and `id_set` points to a list's own fields. */
struct ids {
    const struct request_id *at;
    unsigned count;
};
struct id_set {
    struct request_id **at;
    unsigned *count, *capacity;
};

/* The serial number of the list's newest trace, or 0 if it has none. */
uint32_t ids_latest_serial(struct ids ids);
bool ids_have(struct ids ids, const struct request_id *id);
/* Whether the list has a trace with this id's name and variant. */
bool ids_have_trace(struct ids ids, const struct request_id *id);
/* Returns a bit (enum attempt) for each attempt of the write `id` that is in the list. */
unsigned ids_attempts(struct ids ids, const struct request_id *id);
/* Whether id_set_join with `others`, followed by id_set_cut, would leave `ids` unchanged. */
bool ids_cover(struct ids ids, struct ids others);
/* Whether the list is at one of its limits, so that id_set_cut may have dropped ids from it. */
bool ids_are_full(struct ids ids);

void id_set_add(struct id_set set, const struct request_id *id);
void id_set_join(struct id_set set, struct ids others);
void id_set_join_retries(struct id_set set, struct ids others); /* skips first attempts */
/* Keeps the greatest `traces_max` traces, then the greatest REQUEST_IDS_MAX of all. The result does
 * not depend on the order of joins and cuts. */
void id_set_cut(struct id_set set, unsigned traces_max);
