/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's counters, sets and maps. shoal.h explains handles, replies and options.
 *
 *     #include <shoal.h>
 *     #include <shoal_types.h>
 *
 * The nodes merge concurrent changes of these data types, so they have no siblings and stay
 * writable on both sides of a split. The first change gives a key its type. shoal_delete removes a
 * key of any type.
 *
 *     const struct shoal_edit edits[] = {{.action = SHOAL_EDIT_ADD, .name = shoal_text("milk")},
 *                                        {.action = SHOAL_EDIT_REMOVE, .name = shoal_text("tea")}};
 *     if (shoal_change_set(shoal, bucket, key, (struct shoal_edits){edits, 2}, NULL, &done))
 *         ...
 *     if (shoal_read(shoal, bucket, key, NULL, &seen) || !shoal_typed_open(&seen, &cart))
 *         ...
 *     while (shoal_typed_next(&cart, &item))
 *         use(item.name);
 *
 * WHAT IS REPEATED. A change with an increment is sent again only after an error which says that it
 * was not applied. So it counts once if it succeeds, and at most once if it fails with `may_apply`
 * 1; do not repeat it then. Any other change is repeated like a put. Before a remove without a
 * context the handle reads the key's context, as it does before a delete. */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum shoal_type {
    SHOAL_TYPE_NONE, /* the key is absent; so is an empty set or map */
    SHOAL_TYPE_COUNTER,
    SHOAL_TYPE_SET,
    SHOAL_TYPE_MAP,
    SHOAL_TYPE_PLAIN
};

/* Returns "counter", "set", "map" or "plain", or "none" for any other value. */
const char *shoal_type_name(enum shoal_type type);

enum shoal_action {
    SHOAL_EDIT_ADD = 1, /* set: adds the element; map: adds `amount` to the field's counter */
    SHOAL_EDIT_SET,     /* map: gives the field `value` */
    SHOAL_EDIT_REMOVE   /* removes the element or field, except for writes that the context lacks */
};

/* All edits of a change are applied at once, the removes first. */
struct shoal_edit {
    enum shoal_action action;
    struct shoal_bytes name; /* the element or field: up to 1,024 bytes */
    struct shoal_bytes value;
    int64_t amount; /* may be negative; an overflow of the sum is refused */
};

struct shoal_edits {
    const struct shoal_edit *at;
    size_t count;
};

struct shoal_change_request {
    enum shoal_type type; /* counter, set or map */
    struct shoal_bytes bucket, key;
    int64_t amount;                 /* of a counter */
    const struct shoal_edit *edits; /* of a set or map; up to 8,192 */
    size_t edit_count;
    /* A change takes the options of a put, except lww, overwrite and return_body. With ttl_ms, an
     * element or value expires after that time. An increment expires when the Unix time next
     * reaches a multiple of ttl_ms. With SHOAL_OPTION_KEY_TTL_MS, the whole key expires ttl_ms
     * after its last change. */
    struct shoal_options options;
    bool has_expiry;     /* use `expires_ms` instead of any ttl_ms */
    uint64_t expires_ms; /* Unix time; 0: never */
    uint64_t tag;        /* comes back in the reply */
    bool once;           /* never repeat it */
};

/* These work like shoal_submit and shoal_call, and the reply's method is SHOAL_CHANGE. They return
 * SHOAL_E_ARGUMENT if an edit or an amount does not suit the type. They return SHOAL_E_OPTIONS if
 * an increment has `retry`, or if `expires_ms` is set without `has_expiry`. After an idle period,
 * call shoal_step just before you submit an increment, so that it is not sent on a connection that
 * a node has closed. */
SHOAL_MUST_CHECK int shoal_change_submit(struct shoal *shoal,
                                         const struct shoal_change_request *request,
                                         uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_change_call(struct shoal *shoal,
                                       const struct shoal_change_request *request,
                                       struct shoal_reply *ret_reply);
/* These are shorthands for shoal_change_call. `options` may be NULL. */
SHOAL_MUST_CHECK int shoal_add(struct shoal *shoal, struct shoal_bytes bucket,
                               struct shoal_bytes key, int64_t amount,
                               const struct shoal_options *options, struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_change_set(struct shoal *shoal, struct shoal_bytes bucket,
                                      struct shoal_bytes key, struct shoal_edits edits,
                                      const struct shoal_options *options,
                                      struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_change_map(struct shoal *shoal, struct shoal_bytes bucket,
                                      struct shoal_bytes key, struct shoal_edits edits,
                                      const struct shoal_options *options,
                                      struct shoal_reply *ret_reply);
/* shoal_get with SHOAL_OPTION_TYPED. The reply's `values` are only the plain ones. */
SHOAL_MUST_CHECK int shoal_read(struct shoal *shoal, struct shoal_bytes bucket,
                                struct shoal_bytes key, const struct shoal_options *options,
                                struct shoal_reply *ret_reply);

/* What a reply says about a counter, set or map. Members that the reply does not have are 0. The
 * reply to a change shows one node's copy, which may lack concurrent changes. */
struct shoal_typed {
    enum shoal_type type; /* set by a read or a list */
    /* Concurrent first writes can give a key several types. After a read, this has the bit 1 <<
     * type for each further type. */
    unsigned others;
    int64_t value; /* a counter's value, after a read or a change */
    /* After a read, this is the time at which the whole counter will have expired. After a change,
     * it is the time at which the increment expires. */
    uint64_t expires_ms;
    uint64_t size;              /* read, change: how many elements or fields there are */
    struct shoal_bytes rest[6]; /* private */
};

enum shoal_item_kind {
    SHOAL_ITEM_COUNTER = 1, /* count */
    SHOAL_ITEM_ELEMENT,     /* name */
    SHOAL_ITEM_VALUE,       /* name, value */
    SHOAL_ITEM_MAP_COUNTER  /* name, count */
};

/* Its views live as long as the reply. */
struct shoal_item {
    enum shoal_item_kind kind;
    struct shoal_bytes name, value;
    int64_t count;
    uint64_t expires_ms; /* Unix time; 0: never */
};

/* Opens the reply to a read or a change. Returns false, and leaves `ret_typed` unchanged, for a
 * failure or any other reply. */
SHOAL_MUST_CHECK bool shoal_typed_open(const struct shoal_reply *reply,
                                       struct shoal_typed *ret_typed);
/* Takes the next item, in the order of kind and name, or returns false at the end. After a read,
 * the items are the key's elements and fields. A field that has both a value and a counter appears
 * only as the counter. After a change, the items are the map's counters that it has added to. */
SHOAL_MUST_CHECK bool shoal_typed_next(struct shoal_typed *typed, struct shoal_item *ret_item);

/* Works like shoal_page_next, but the entry has only the plain values. With `return_body`,
 * `ret_typed` has the key's items. A counter has one item for each time at which a part of it
 * expires. */
SHOAL_MUST_CHECK bool shoal_page_next_typed(struct shoal_page *page, struct shoal_entry *ret_entry,
                                            struct shoal_typed *ret_typed);
/* Returns the key_ttl_ms of the page's next entry, or 0 if it has none. The page must have been
 * requested with `return_body`. */
uint64_t shoal_page_key_ttl_ms(const struct shoal_page *page);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
