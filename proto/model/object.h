/* SPDX-License-Identifier: Apache-2.0
 *
 * An object is all that is stored for one key: a version vector (`clock`), the live versions, and
 * the *dead ids*. Those are the request ids of replaced writes, of which a late attempt may still
 * arrive. A tombstone is an object without a live version.
 *
 * An object does not own its values. They point into the decoded bytes or into the caller's memory,
 * which must outlive the object. A merged object points into both sources. A join (merge) never
 * looks at a wall clock or a setting.
 *
 * Only the newest dead ids are kept, so that a key with many retried puts stays small. Ids begin
 * with their time (request_id_stamp), so these are the greatest. If a first attempt arrives after
 * its id was forgotten, its value comes back. The dead id of a first attempt, as opposed to a
 * retry, is a *trace* (request_id.h). Fewer of those are kept. */
#pragma once

#include "proto/model/request_id.h"
#include "proto/model/version_vector.h"

enum {
    BUCKET_SIZE_MAX = 255,
    KEY_SIZE_MAX = 1024,
    OBJECT_VERSIONS_MAX = 4096, /* what decoding accepts; clients are limited far below */
    OBJECT_ITEMS_MAX = 65535,   /* the limit for data types, so that diverged sets can still join */
    /* These ids take 4 KiB. If more retried puts than this are replaced while a first attempt is on
     * its way, that attempt can reappear. */
    OBJECT_DEAD_IDS_MAX = REQUEST_IDS_MAX,
    CONTEXT_EPOCH_MIN = 3, /* for a context without an epoch; nothing is purged that early */
};

enum version_flag {
    /* Written by a retry or a fallback. If it is replaced, its id is kept in `dead`. */
    VERSION_RETRY = 1 << 0,
    VERSION_DELETED = 1 << 1, /* no value: an `lww` delete or expired value, or an empty counter */
    VERSION_LWW = 1 << 2,     /* it has a `stamp` */
    VERSION_NAMED = 1 << 3,   /* repeatable write, whose id comes from request_id_derive */
};

enum item_kind { ITEM_COUNTER = 1, ITEM_ELEMENT, ITEM_VALUE, ITEM_MAP_COUNTER, ITEM_LIFETIME };

struct version {
    struct dot dot;
    struct request_id request_id;
    uint64_t stamp;      /* Unix time (48 bits of ms, 16 of their fraction); 0: none */
    uint64_t expires_ms; /* Unix time from which readers no longer see it; 0: never */
    uint8_t flags;       /* enum version_flag; unknown ones are kept */
    uint8_t type;        /* 0: plain bytes; else an enum item_kind */
    struct bytes value;
};

/* Whether it is part of a counter, a set or a map (typed.h). */
static inline bool version_is_item(const struct version *version)
{
    return actor_is_twin(version->dot.actor);
}

static inline bool version_is_counter(const struct version *version)
{
    return actor_holds_counters(version->dot.actor);
}

/* All zeroes is the object of a key nobody ever wrote. */
struct object {
    struct version_vector clock;
    unsigned version_count, version_capacity;
    struct version *versions; /* sorted by dot, every dot covered by the clock */
    unsigned dead_count, dead_capacity;
    struct request_id *dead; /* sorted */
    bool typed;              /* false: it has no part of a counter, set or map */
    bool has_lifetime;       /* false: no version is an ITEM_LIFETIME */
};

/* What a client has read: the version vector, and the *marked* request ids. These name the retries
 * that it has seen, live or replaced, and the live first attempts. A write with this context turns
 * them into dead ids. */
struct context {
    struct version_vector clock;
    uint64_t stamp; /* the highest timestamp that it covers; 0: none */
    uint64_t epoch; /* all that it covers was stored on some node by the end of this epoch */
    uint32_t latest_serial; /* of the object's traces, for context_mark; it is not encoded */
    unsigned marked_count, marked_capacity;
    struct request_id *marked; /* sorted */
    bool typed;                /* copied from the object */
    bool abridged;             /* only if `typed`: see context_abridge */
    struct buffer counters;    /* only if `typed`: see typed_note_counters */
};

enum object_order { OBJECT_EQUAL, OBJECT_NEWER, OBJECT_OLDER, OBJECT_CONCURRENT };

void object_fini(struct object *object);
void object_clear(struct object *object);       /* empties it; keeps some memory for the next one */
bool object_empty(const struct object *object); /* empty clock: never written, or erased */
void object_check(const struct object *object); /* asserts the invariants above */
bool object_within_limits(const struct object *object); /* else it must not be encoded */

/* Merges `other` into `object`. A version stays if both sides have it, or if the other side's clock
 * does not cover it. Versions whose id is dead on either side are dropped, and then the dead ids
 * are cut to their limit. If one side has removed an expired value from a version, its copy wins.
 *
 * The join is commutative and idempotent. It is associative as long as no dead id was cut. After a
 * cut, the order of joins may decide whether that id's version is dropped. But a copy that has
 * dropped it covers its dot, so the next join drops it elsewhere too, and the replicas converge. */
void object_join(struct object *object, const struct object *other);

/* Replaces what `context` covers with `version`, whose dot must have the counter from
 * object_next_counter. With a NULL `context` it adds a sibling. The ids of replaced retries are
 * added to `dead`, even if `context` covers only another attempt of the same request.
 *
 * Returns false and changes nothing if the version's request was already applied and replaced: its
 * id is dead, or `context` makes it so. The version would only vanish in the next join. */
MUST_CHECK bool object_put(struct object *object, const struct context *context,
                           const struct version *version);
uint64_t object_next_counter(const struct object *object, const struct context *context,
                             struct actor actor);
/* Drops the versions that `context` covers, and joins its clock. It adds no dot. */
void object_delete(struct object *object, const struct context *context);
/* Deletes the expired versions. Those written with `lww` stay, because an older value that they
 * hide may still arrive. Returns whether any was dropped. */
bool object_expire(struct object *object, uint64_t wall_ms);
/* Turns expired `lww` versions into deletes with the same dot, id and timestamp, which go on hiding
 * older values. Returns whether any had expired. */
bool object_expire_last_writes(struct object *object, uint64_t wall_ms);
/* Calls both functions above, for a copy whose values other owners may still have. Dropped first
 * attempts leave their ids, as in a delete. Returns whether any value had expired. */
bool object_reclaim(struct object *object, uint64_t wall_ms);
/* For a purge: forgets the ids of replaced writes, and the actors without a live version. An actor
 * that has left the clock must issue no more dots. */
void object_strip(struct object *object);

/* How `a` relates to `b`: NEWER when joining b into a would change nothing, and so on. */
enum object_order object_compare(const struct object *a, const struct object *b);

/* Whether a request was applied, even if it was replaced since. Stores its live version, if any, in
 * `ret_version`, which may be NULL. */
bool object_has_request(const struct object *object, const struct request_id *id,
                        const struct version **ret_version);

/* Whether this version is still in the object. The clock, in contrast, also covers replaced
 * versions. */
bool object_has_dot(const struct object *object, struct dot dot);

/* Returns a bit (enum attempt) for each attempt of this write that was applied, even if replaced
 * since. */
unsigned object_attempts(const struct object *object, const struct request_id *id);
/* The highest timestamp of the live versions; 0: none. */
uint64_t object_stamp(const struct object *object);

/* Records that the request with this id was applied and replaced, and drops its versions. */
void object_bury(struct object *object, const struct request_id *id);

/* Lists the versions that a reader gets, in the order of their dots, and returns how many.
 * `ret_shown` needs room for `version_count`. Expired and deleted versions are left out, and each
 * request appears once. With `lww`, only the highest (stamp, dot) is listed, or nothing if that has
 * expired. Each data type that has a value adds one of its versions at the end. */
unsigned object_shown(const struct object *object, uint64_t wall_ms, bool lww,
                      const struct version **ret_shown);
unsigned object_shown_count(const struct object *object, uint64_t wall_ms, bool lww);
size_t object_value_bytes(const struct object *object);

/* The encoding (object_codec.c) is canonical: objects are equal exactly if their bytes are.
 * object_decode reuses the memory of `object`, whose values then point into `bytes`. If the bytes
 * are not canonical, it returns false and leaves `object` empty. */
size_t object_encoded_size(const struct object *object);
void object_encode(const struct object *object, struct buffer *buffer);
MUST_CHECK bool object_decode(struct object *object, struct bytes bytes);

/* What purging can take from an object, and when. Times are Unix times; UINT64_MAX: never. */
struct object_outlook {
    bool deleted;       /* it has no value */
    bool drops_counter; /* it has a removed counter that typed_strip would shrink or drop */
    uint64_t end_ms;    /* when all values have expired, and all timestamps have passed */
    uint64_t expiry_ms; /* when the first value expires */
    size_t surplus;     /* bytes that object_strip saves */
};
/* Finds what purging can take from an encoded object, usually from its versions' headers alone.
 * Returns false for malformed bytes. */
MUST_CHECK bool object_outlook(struct bytes bytes, struct object_outlook *ret_outlook);

/* The digest for reads that cannot use the index's merkle_hash. It is a keyed hash of the clock,
 * the live dots, the dead ids and the values, and is the same on every node and at any time. */
struct hash128 object_digest(const struct object *object,
                             const uint8_t tree_key[static HASH_KEY_SIZE], struct bytes bucket,
                             struct bytes key);

void context_fini(struct context *context);
void context_clear(struct context *context); /* empties it; keeps some memory for the next one */
/* Overwrites `context` with one that covers exactly `object`. It leaves out the entries that
 * only serve to trim the version vector (trimming.h). */
void context_of(struct context *context, const struct object *object);
/* Adds an attempt's id to `marked`, so that a write with this context replaces that attempt. */
void context_mark(struct context *context, const struct request_id *id, enum attempt attempt);
void context_join(struct context *context, const struct context *other);
bool context_covered(const struct context *context, const struct object *object);
/* As object_encode and its companions. Decoding consumes the rest of the reader. */
size_t context_encoded_size(const struct context *context);
void context_encode(const struct context *context, struct buffer *buffer);
MUST_CHECK bool context_decode(struct context *context, struct reader *reader);
