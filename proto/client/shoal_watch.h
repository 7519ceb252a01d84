/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's waiting for a change of a key or a register. shoal.h explains handles, replies and
 * options.
 *
 *     #include <shoal.h>
 *     #include <shoal_watch.h>
 *
 *     const struct shoal_watch_request request = {.bucket = bucket, .key = key};
 *     if (shoal_watch_open(shoal, &request, &watch))
 *         ...
 *     while (shoal_watch_next(watch, -1, &reply, &changed) == 0 && !reply.failed) {
 *         use(reply.values, reply.value_count);
 *         shoal_reply_fini(&reply);
 *     }
 *     shoal_reply_fini(&reply);
 *     shoal_watch_close(watch);
 *
 * A watch compares states, so several quick changes may appear as one, and a change that is undone
 * may not appear at all. */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum { SHOAL_WAIT_MS_MAX = 60000 };

struct shoal_watch_request {
    struct shoal_bytes bucket, key;
    /* A watch takes the options of a get. With SHOAL_OPTION_TYPED, read its replies with
     * shoal_typed_open. With SHOAL_OPTION_REGISTERS, read them with shoal_register_of; the only
     * other option allowed then is `timeout_ms`. */
    struct shoal_options options;
    /* Only shoal_watch_submit uses the remaining members. */
    uint64_t version; /* the version that the caller knows; 0: the key has no value */
    uint32_t wait_ms; /* up to SHOAL_WAIT_MS_MAX; the timeout begins after it */
    uint64_t tag;
};

struct shoal_watch;

/* Copies the request, and sends nothing yet. Close the watch before its handle. */
SHOAL_MUST_CHECK int shoal_watch_open(struct shoal *shoal,
                                      const struct shoal_watch_request *request,
                                      struct shoal_watch **ret_watch);
/* The first call reads the key. Each later call waits until the key differs from the last reply,
 * and sets `*ret_changed` if it does. It waits at most `wait_ms`, or without limit if that is
 * negative. Once a read has succeeded, the watch retries after temporary failures. The reply is
 * then a failure only if the time is over, or if retrying cannot help. That is so if most nodes
 * belong to another cluster (the reason `other_cluster`). The watch stays usable after a failure.
 */
SHOAL_MUST_CHECK int shoal_watch_next(struct shoal_watch *watch, int64_t wait_ms,
                                      struct shoal_reply *ret_reply, bool *ret_changed);
void shoal_watch_close(struct shoal_watch *watch); /* never blocks; `watch` may be NULL */

/* shoal_watch_next calls `report` with the first failure of an outage, and with NULL when a read
 * has succeeded again. `report` must not use the watch. */
void shoal_watch_on_cut_off(struct shoal_watch *watch,
                            void (*report)(void *context, const struct shoal_reply *failure),
                            void *context);
/* Makes shoal_watch_next return -ECANCELED, without a reply, as soon as poll reports `events`, an
 * error or a hang-up for `fd`. So another thread or a signal handler can end the wait by writing to
 * a pipe. The watch stays usable. An `fd` of -1 turns this off. */
void shoal_watch_cancel_on(struct shoal_watch *watch, int fd, short events);

/* For event loops: submits one get, which is answered when the key's version differs from
 * `version`, or else after `wait_ms`. It delays no other request. */
SHOAL_MUST_CHECK int shoal_watch_submit(struct shoal *shoal,
                                        const struct shoal_watch_request *request,
                                        uint64_t *ret_id);
/* Reads the key's version from the reply to shoal_watch_submit. Returns false if the reply is a
 * failure. In that case, pause before you ask again. */
SHOAL_MUST_CHECK bool shoal_watch_version(const struct shoal_reply *reply, uint64_t *ret_version);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
