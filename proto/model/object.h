/* SPDX-License-Identifier: Apache-2.0
 *
 * An object: everything that is known of one key. A clock, the live versions, and the ids of
 * replaced writes of which another attempt may still surface ("dead ids"). A tombstone is
 * an object without a live version.
 *
 * Values are views: into the bytes an object was decoded from, or into whatever the caller put in.
 * They must outlive the object; a join borrows from both sides. The unit of replication
 * is always the whole object. Joining never looks at a wall clock or a setting.
 *
 * Of the dead ids only the greatest are kept, so that a key whose every put is a retry stays small
 * and writable. Ids begin with the time at which they were drawn (request_id_stamp): what is
 * forgotten is the oldest, and its first attempt can come back if it surfaces only then. A
 * replaced first attempt leaves a trace among them (request_id.h), of which fewer are kept. */
#pragma once

#include "proto/model/request_id.h"
#include "proto/model/version_vector.h"

enum {
    BUCKET_SIZE_MAX = 255,
    KEY_SIZE_MAX = 1024,
    OBJECT_VERSIONS_MAX = 4096, /* what decoding accepts; clients are limited far below */
    OBJECT_ITEMS_MAX = 65535,   /* the same with items, so that sets that grew apart can join */
    /* 4 KiB. If more retried puts of a key are replaced while the first attempt of one of them is
     * still on its way, that attempt can reappear. */
    OBJECT_DEAD_IDS_MAX = REQUEST_IDS_MAX,
    CONTEXT_EPOCH_MIN = 3, /* the date of a context that encodes none; purging begins later */
};

enum version_flag {
    VERSION_RETRY = 1 << 0,   /* by a retry, or a fallback: superseded, its id is a dead id */
    VERSION_DELETED = 1 << 1, /* empty: a last write that deletes or has expired, or a counter */
    VERSION_LWW = 1 << 2,     /* it has a `stamp` */
    VERSION_NAMED = 1 << 3,   /* its write can be repeated; its id has a name and a variant */
};

enum item_kind { ITEM_COUNTER = 1, ITEM_ELEMENT, ITEM_VALUE, ITEM_MAP_COUNTER, ITEM_LIFETIME };

struct version {
    struct dot dot;
    struct request_id request_id;
    uint64_t stamp;      /* Unix time (48 bits of ms, 16 of their fraction); 0: none */
    uint64_t expires_ms; /* Unix time; 0: never. Hides at read time only */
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
    bool typed;              /* false: the clock has no twin, so no version is an item */
    bool has_lifetime;       /* false: no version is an ITEM_LIFETIME */
};

/* What a client was shown: the clock, and the ids of the retried versions it covers, those that
 * are live and those that were superseded already (dead ids); and traces of the live first
 * attempts. Where it is applied all of them are dead ids, so it has as many at most, the greatest.
 */
struct context {
    struct version_vector clock;
    uint64_t stamp; /* the highest timestamp that it covers; 0: none */
    uint64_t epoch; /* by its end, some node had stored all that the context covers */
    unsigned marked_count, marked_capacity;
    struct request_id *marked; /* sorted */
    bool typed;                /* as of the object */
    bool abridged;             /* only if `typed`: see context_abridge */
    struct buffer counters;    /* only if `typed`: see typed_note_counters */
};

enum object_order { OBJECT_EQUAL, OBJECT_NEWER, OBJECT_OLDER, OBJECT_CONCURRENT };

void object_fini(struct object *object);
void object_clear(struct object *object);       /* empties it; keeps some memory for the next one */
bool object_empty(const struct object *object); /* empty clock: never written, or erased */
void object_check(const struct object *object); /* asserts the invariants above */
bool object_within_limits(const struct object *object); /* else it must not be encoded */

/* DVVSet join: what is live on both sides or unknown to the other's clock stays; dead ids unite,
 * drop their versions, and only then are cut to the greatest. A dot names one value, so equal dots
 * differ only if one side has emptied the expired value. The empty version stays.
 *
 * Commutative and idempotent, and joining either side again changes nothing. Associative as long as
 * no dead id was cut. After a cut the clock and the dead ids still do not depend on the order; a
 * version whose id was cut may, as it is dropped only where it met the id. But the clock covers it
 * there, so that the next join of two such results drops it: replicas that exchange become equal.
 */
void object_join(struct object *object, const struct object *other);

/* Replaces what `context` covers with `version`, whose dot must be the successor of its actor's
 * counter in the joined clock (object_next_counter). `context` may be NULL: adds a sibling. Ids of
 * marked versions that are superseded become dead, also where `context` covers only the other
 * version of a request that was done twice.
 *
 * False, and nothing is changed: the version's request was done already and superseded since (its
 * id is dead, or `context` makes it so). Added, it would vanish in the next join. */
MUST_CHECK bool object_put(struct object *object, const struct context *context,
                           const struct version *version);
uint64_t object_next_counter(const struct object *object, const struct context *context,
                             struct actor actor);
/* Drops what `context` covers and joins it; mints nothing. */
void object_delete(struct object *object, const struct context *context);
/* Drops versions that expired, as a delete of just those dots. Last writes stay, since what they
 * hide may be on its way here from others. False: nothing was dropped. */
bool object_expire(struct object *object, uint64_t wall_ms);
/* Turns the last writes that expired into deletes with the same dot, id and timestamp, so they
 * still hide what they hid. False: none has expired. */
bool object_expire_last_writes(struct object *object, uint64_t wall_ms);
/* Both of these, for a copy that others may still have whole. A dropped first attempt leaves its
 * trace, as in a delete. False: no value has expired. */
bool object_reclaim(struct object *object, uint64_t wall_ms);
/* `object` includes `other`. If `other` still has the value of an emptied last write, this makes
 * `object` newer also for nodes that compare only dots and dead ids. True: `object` has changed. */
bool object_supersede_unemptied(struct object *object, const struct object *other);
/* For a purge: forgets the dead ids and the actors without a live version. The right to mint under
 * an actor that is gone from the clock ends with it. */
void object_strip(struct object *object);

/* How `a` relates to `b`: NEWER when joining b into a would change nothing, and so on. */
enum object_order object_compare(const struct object *a, const struct object *b);

/* Whether a request was applied: its id is that of a live version or a dead id. The version, if
 * live, is stored in `ret_version` (may be NULL). */
bool object_has_request(const struct object *object, const struct request_id *id,
                        const struct version **ret_version);

/* Whether it holds the version with this dot. Its clock also covers the replaced ones. */
bool object_has_dot(const struct object *object, struct dot dot);

/* enum attempt: the attempts of a named write that were applied, live or replaced. */
unsigned object_attempts(const struct object *object, const struct request_id *id);
/* The highest timestamp of the live versions; 0: none. */
uint64_t object_stamp(const struct object *object);

/* The request was done and superseded: from now on its id is a dead id. */
void object_bury(struct object *object, const struct request_id *id);

/* Points `ret_shown` (room for object->version_count) at what a reader sees, in the order of dots:
 * versions of one request once, without expired and deleted ones; with `lww` only the winner, the
 * highest (stamp, dot), chosen before expiry is looked at. One item follows for each data type that
 * shows. Returns how many. */
unsigned object_shown(const struct object *object, uint64_t wall_ms, bool lww,
                      const struct version **ret_shown);
unsigned object_shown_count(const struct object *object, uint64_t wall_ms, bool lww);
size_t object_value_bytes(const struct object *object); /* sum of the live values' sizes */

/* Canonical bytes (object_codec.c): equal objects have equal bytes, and no others. object_decode
 * replaces `object`, in its memory; values then look into `bytes`. It refuses (false) what is not
 * canonical, and then leaves `object` empty. */
size_t object_encoded_size(const struct object *object);
void object_encode(const struct object *object, struct buffer *buffer);
MUST_CHECK bool object_decode(struct object *object, struct bytes bytes);

/* What purging can take from an object, and when. Times are Unix times; UINT64_MAX: never. */
struct object_outlook {
    bool deleted;       /* it has no value */
    bool drops_counter; /* it has a removed counter, and typed_strip finds work */
    uint64_t end_ms;    /* all values have expired, and all timestamps have passed */
    uint64_t expiry_ms; /* the first value expires */
    size_t surplus;     /* bytes that object_strip saves */
};
/* Reads the heads of an encoded object, and decodes it only if an empty counter lies beside live
 * versions. False: it is no object. */
MUST_CHECK bool object_outlook(struct bytes bytes, struct object_outlook *ret_outlook);

/* The digest of a read that cannot use the index's merkle_hash: keyed, over the clock, the live
 * dots, the dead ids and a checksum of each value. Nothing in it is local or depends on the time.
 */
struct hash128 object_digest(const struct object *object,
                             const uint8_t tree_key[static HASH_KEY_SIZE], struct bytes bucket,
                             struct bytes key);

void context_fini(struct context *context);
void context_clear(struct context *context); /* empties it; keeps some memory for the next one */
/* `context` is replaced: it covers exactly `object`. */
void context_of(struct context *context, const struct object *object);
/* Where the context is applied, this attempt counts as replaced. */
void context_mark(struct context *context, const struct request_id *id, enum attempt attempt);
void context_join(struct context *context, const struct context *other);
/* Whether the object's clock covers the context's. */
bool context_covered(const struct context *context, const struct object *object);
/* As the object's; decoding takes all that the reader has. */
size_t context_encoded_size(const struct context *context);
void context_encode(const struct context *context, struct buffer *buffer);
MUST_CHECK bool context_decode(struct context *context, struct reader *reader);
