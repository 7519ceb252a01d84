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

#ifndef SHOAL_MUST_CHECK
#error "include <shoal.h> before <shoal_types.h>"
#endif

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

/* "counter", "set", "map" or "plain"; else "none". */
const char *shoal_type_name(enum shoal_type type);

enum shoal_action {
    SHOAL_EDIT_ADD = 1, /* set: adds the element; map: adds `amount` to the field's counter */
    SHOAL_EDIT_SET,     /* map: gives the field `value` */
    SHOAL_EDIT_REMOVE   /* the element or field, as far as the context has seen it */
};

/* All edits of a change are applied at once, the removes first. */
struct shoal_edit {
    enum shoal_action action;
    struct shoal_bytes name; /* the element or field: up to 1,024 bytes */
    struct shoal_bytes value;
    int64_t amount; /* may be negative; sums wrap at 64 bits */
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
    /* As for a put, but without lww, overwrite and return_body. With ttl_ms, an element or value
     * expires after that time, and an increment at the next multiple of it in Unix time. With
     * SHOAL_OPTION_KEY_TTL_MS, the whole key expires so long after its last change. */
    struct shoal_options options;
    bool has_expiry;     /* `expires_ms` holds, in place of any ttl_ms */
    uint64_t expires_ms; /* Unix time; 0: never */
    uint64_t tag;        /* comes back in the reply */
    bool once;           /* never repeat it */
};

/* As shoal_submit and shoal_call; the reply's method is SHOAL_CHANGE. SHOAL_E_ARGUMENT also: the
 * type does not have such an edit, or an amount. SHOAL_E_OPTIONS also: an increment has `retry`, or
 * `expires_ms` lacks `has_expiry`. Call shoal_step just before you submit an increment after a
 * pause, so that it is not sent on a connection that a node has closed. */
SHOAL_MUST_CHECK int shoal_change_submit(struct shoal *shoal,
                                         const struct shoal_change_request *request,
                                         uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_change_call(struct shoal *shoal,
                                       const struct shoal_change_request *request,
                                       struct shoal_reply *ret_reply);
/* shoal_change_call in short; `options` may be NULL. */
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

/* What a reply says of a key. What it does not tell is 0. The reply to a change shows one node's
 * copy, which may lack concurrent changes. */
struct shoal_typed {
    enum shoal_type type; /* read, list */
    /* read: 1 << enum shoal_type for each further type, after concurrent first writes */
    unsigned others;
    int64_t value;       /* read, change: of a counter */
    uint64_t expires_ms; /* read: when all of that counter has expired; change: the increment */
    uint64_t size;       /* read, change: how many elements or fields there are */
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

/* Opens the reply to a read or a change. False: it is a failure, or neither; `ret_typed` is
 * unchanged. */
SHOAL_MUST_CHECK bool shoal_typed_open(const struct shoal_reply *reply,
                                       struct shoal_typed *ret_typed);
/* Takes the next item, sorted by kind and name. False: there are no more. A read has the elements
 * and fields; if a field has both a value and a counter, only the counter. The reply to a change
 * has the map's counters that it added to. */
SHOAL_MUST_CHECK bool shoal_typed_next(struct shoal_typed *typed, struct shoal_item *ret_item);

/* As shoal_page_next, but the entry has only the plain values. With `return_body`, `ret_typed` has
 * the key's items: a counter has one for each expiry. */
SHOAL_MUST_CHECK bool shoal_page_next_typed(struct shoal_page *page, struct shoal_entry *ret_entry,
                                            struct shoal_typed *ret_typed);
/* With `return_body`: the key_ttl_ms of the page's next entry. 0: it has none. */
uint64_t shoal_page_key_ttl_ms(const struct shoal_page *page);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
