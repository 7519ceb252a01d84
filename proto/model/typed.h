/* SPDX-License-Identifier: Apache-2.0
 *
 * Counters, sets and maps, as readers and purging see them (node/TYPES.md). Each element, value and
 * counter is a version of the key's object, an *item*. The value of such a version is:
 *
 *     size of the name u16 | name | nothing, the field's value, or a counter (counter.h)
 *
 * A counter's versions with the same kind, name and expiry are copies of one counter.
 *
 * A version of the kind ITEM_LIFETIME makes the whole key expire. Readers do not see it. Its name
 * is empty, and its value is the duration (u64) by which each change renews it. */
#pragma once

#include "proto/base/bits.h"
#include "proto/model/object.h"

enum data_type { DATA_NONE, DATA_COUNTER, DATA_SET, DATA_MAP, DATA_PLAIN };

enum {
    ITEM_NAME_SIZE_MAX = 1024,
    /* A change may not add to a key beyond these limits. Joins may pass them. */
    TYPED_ITEMS_MAX = 4096,
    TYPED_BYTES_MAX = 256 << 10,
    COUNTER_IDLE_MAX = 8, /* the most unused actors of counters that a clock keeps */
    /* With more subtotals than this, a counter needs new epochs, so that counter_fold can shrink
     * it. */
    COUNTER_SHARES_MAX = 16,
};

const char *data_type_name(enum data_type type);
enum data_type data_type_of(struct bytes name); /* DATA_NONE for an unknown name */

static inline enum data_type data_type_of_kind(unsigned kind)
{
    if (kind == ITEM_LIFETIME)
        return DATA_NONE;
    return kind == ITEM_COUNTER ? DATA_COUNTER : kind == ITEM_ELEMENT ? DATA_SET : DATA_MAP;
}

static inline enum data_type version_data_type(const struct version *version)
{
    return version_is_item(version) ? data_type_of_kind(version->type) : DATA_PLAIN;
}

static inline bool kind_is_counter(unsigned kind)
{
    return kind == ITEM_COUNTER || kind == ITEM_MAP_COUNTER;
}

static inline struct bytes item_name_in(struct bytes value)
{
    if (value.size < 2)
        return bytes_of(NULL, 0);
    return bytes_of(value.data + 2,
                    MIN(value.size - 2, (size_t)(value.data[0] | value.data[1] << 8)));
}

static inline struct bytes item_payload_in(struct bytes value)
{
    const size_t head = 2 + item_name_in(value).size;

    return value.size < head ? bytes_of(NULL, 0) : bytes_of(value.data + head, value.size - head);
}

static inline struct bytes item_name(const struct version *version)
{
    return item_name_in(version->value);
}

static inline struct bytes item_payload(const struct version *version)
{
    return item_payload_in(version->value);
}

/* --- what a reader sees --- */

/* Returns the ITEM_LIFETIME version that expires last, or NULL. */
const struct version *typed_lifetime(const struct object *object);
/* The duration of that lifetime; 0: none. */
uint64_t typed_lifetime_ms(const struct object *object);
/* Whether the key's lifetime has ended, which hides all its items. */
bool typed_has_ended(const struct object *object, uint64_t wall_ms);

/* A bit, 1 << enum data_type, for each type that has a live value. */
unsigned object_types(const struct object *object, uint64_t wall_ms);

static inline enum data_type data_type_first(unsigned types)
{
    return types ? (enum data_type)BITS_FIRST(types) : DATA_NONE;
}

/* A quick check for a non-empty set: true only if all versions are set elements, and the first
 * never expires. */
bool typed_is_one_set(const struct object *object);
/* For object_shown: lists one live version of each data type that has any. Returns how many. */
unsigned typed_shown(const struct object *object, uint64_t wall_ms,
                     const struct version **ret_shown);
/* How many elements a set has, or how many fields a map. */
unsigned typed_size(const struct object *object, enum data_type type, uint64_t wall_ms);

struct item {
    enum item_kind kind;
    struct bytes name;   /* empty for ITEM_COUNTER */
    struct bytes value;  /* of ITEM_VALUE */
    int64_t count;       /* of a counter */
    uint64_t expires_ms; /* 0: never */
};

/* Views into the object's values. */
struct items {
    unsigned count;
    struct item *at;
};

/* Replaces `items` with all that is live, sorted by kind, name and expiry. Each element and value
 * is there once, and a counter once for each expiry. */
void items_of(struct items *items, const struct object *object, uint64_t wall_ms);
/* Merges the counters that differ only in their expiry (their *window*) into one item, with their
 * sum and the last expiry. */
void items_sum_windows(struct items *items);
void items_fini(struct items *items);

/* --- size --- */

struct typed_usage {
    unsigned items;             /* visible items; a counter counts once for each expiry */
    size_t bytes;               /* of their names and values, and 8 for a number */
    unsigned counters, removed; /* unexpired counters, and the empty ones among them */
    size_t removed_bytes;       /* the stored size of the empty counters */
};
struct typed_usage typed_usage(const struct object *object, uint64_t wall_ms);

/* Removes from the clock the actors of counters that have no version left, if there are more than
 * `idle_max`. Returns whether it did. */
bool typed_trim(struct object *object, unsigned idle_max);
/* Whether, after typed_trim of `object`, a merge with `older` could bring back a version that has
 * an expiry. */
bool typed_trim_revives(const struct object *object, const struct object *older);
/* For a purge: drops the versions of a counter that another one includes, and an empty counter that
 * has only one version. Returns the bytes that this saves. */
size_t typed_strip(struct object *object);

/* Drops the removed counters that were last written in epoch `settled` or before. A counter that is
 * empty only after merging its versions is noted in `ret_scattered` instead. A delete with that
 * context then merges them. */
void typed_shed(struct object *object, uint64_t settled, struct context *ret_scattered);
/* Call this when a merge has dropped the empty counters in `emptied` (struct version). It also
 * drops the older versions that they include, which the clock may not cover after typed_trim. */
void typed_drop_included(struct object *object, struct buffer *emptied);

/* --- contexts --- */

/* For context_of: notes the counters that the context has seen. */
void typed_note_counters(struct context *context, const struct object *object);
/* Reads the next counter from `context->counters`. Sets only type, expiry and value. */
bool typed_next_counter(struct reader *reader, struct version *ret_version);
/* Removes the counters from a context whose token would be too large. typed_note_counters can later
 * restore the unchanged ones, because the clock still covers their dots. */
void context_abridge(struct context *context);
/* Reduces the context to one that covers only plain values. */
void context_keep_plain(struct context *context);
