/* SPDX-License-Identifier: Apache-2.0
 *
 * Following: the keys of a bucket or a prefix that have changed since a cursor. shoal.h explains
 * handles, replies, options and pages. This loop keeps a copy in step:
 *
 *     #include <shoal.h>
 *     #include <shoal_follow.h>
 *
 *     struct shoal_follow_request request = {.bucket = bucket, .wait_ms = 30000};
 *     for (;;) {
 *         request.cursor = load_cursor();              // empty at first
 *         if (shoal_follow_call(shoal, &request, &reply) || !shoal_follow_open(&reply, &page))
 *             ...                                      // the same request may be sent again
 *         while (shoal_follow_next_reset(&page, &partition))
 *             remove_keys_of(partition);               // they will all come again
 *         while (shoal_follow_peek(&page, &change) && shoal_page_next(&page.keys, &entry))
 *             change.deleted ? remove(entry.key) : store(&entry, change.partition);
 *         save_cursor(page.cursor);
 *         shoal_reply_fini(&reply);
 *     }
 *
 * shoal_page_next_typed also gives the items of a counter, set or map, each with its expiry.
 *
 * REGISTERS are followed apart from plain keys. So a bucket that has only registers gives nothing,
 * unless you add SHOAL_OPTION_REGISTERS to `options.set`. That excludes
 * `consistency`. shoal_entry_version then gives the version of each change, or 0 for a delete. An
 * expiry comes as a delete too. A cursor works only for the kind of key that it was made for.
 *
 * A reset may leave you in doubt about a register that was not sent again. Settle that with
 * shoal_register_get, because shoal_get does not see registers, and would report it as absent.
 *
 * manual/use/following.md says what is guaranteed, and when resets happen. */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum { SHOAL_FOLLOW_CURSOR_SIZE_MAX = 4 << 20 };

/* With shoal_text(SHOAL_FOLLOW_NOW) as its first cursor, a follower gets only later changes. A
 * reset then does not send the keys again. It only says that the follower may have missed some
 * changes. */
#define SHOAL_FOLLOW_NOW "now"

struct shoal_follow_request {
    struct shoal_bytes bucket;
    struct shoal_bytes prefix; /* empty: the whole bucket */
    struct shoal_bytes cursor; /* of the last page; empty: begin with all keys */
    uint32_t limit;            /* the most keys in the page, up to 1,000; 0 means 1,000 */
    /* How long to wait for a change, up to 60,000. The timeout begins after this wait. */
    uint32_t wait_ms;
    struct shoal_options options; /* consistency or registers, return_body, timeout_ms */
    uint64_t tag;                 /* comes back in the reply */
};

/* As shoal_submit and shoal_call; the reply's method is SHOAL_FOLLOW. */
SHOAL_MUST_CHECK int shoal_follow_submit(struct shoal *shoal,
                                         const struct shoal_follow_request *request,
                                         uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_follow_call(struct shoal *shoal,
                                       const struct shoal_follow_request *request,
                                       struct shoal_reply *ret_reply);

/* One page of changes. Its views live as long as the reply. */
struct shoal_follow_page {
    struct shoal_page keys; /* for shoal_page_next; its own cursor is not used */
    struct shoal_bytes cursor;
    bool caught_up; /* after this page, the follower has all changes from before the request */
    bool reset_all; /* The reset names every partition that is followed. */
    struct shoal_bytes reset; /* private: for shoal_follow_next_reset */
};

struct shoal_follow_change {
    uint32_t partition; /* the number by which a reset names this key */
    bool deleted;
    uint64_t expires_ms; /* the Unix time at which all of the key is gone; 0: never */
};

/* Opens the reply to a follow request. Returns false, and leaves `ret_page` unchanged, if the reply
 * is a failure or has no page. */
SHOAL_MUST_CHECK bool shoal_follow_open(const struct shoal_reply *reply,
                                        struct shoal_follow_page *ret_page);
/* Why a reset is about to come, such as "purge". It is empty in most replies, and from nodes before
 * 0.7. The view lives as long as the reply. */
struct shoal_bytes shoal_follow_reset_cause(const struct shoal_reply *reply);
/* Returns whether the follower began with the cursor SHOAL_FOLLOW_NOW. */
bool shoal_follow_is_from_now(const struct shoal_reply *reply);
/* Takes the next partition whose keys will all be sent again. False: there is no further one. */
bool shoal_follow_next_reset(struct shoal_follow_page *page, uint32_t *ret_partition);
/* Describes the key that shoal_page_next will give next. False: there is none. */
bool shoal_follow_peek(const struct shoal_follow_page *page,
                       struct shoal_follow_change *ret_change);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
