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
 * A watch compares states: several quick changes may show as one, and one that is undone as none.
 */
#pragma once

#ifndef SHOAL_MUST_CHECK
#error "include <shoal.h> before <shoal_watch.h>"
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum { SHOAL_WAIT_MS_MAX = 60000 };

struct shoal_watch_request {
    struct shoal_bytes bucket, key;
    /* Those of a get. With SHOAL_OPTION_TYPED the replies are for shoal_typed_open. With
     * SHOAL_OPTION_REGISTERS they are for shoal_register_of, and only `timeout_ms` may be added. */
    struct shoal_options options;
    /* The others are for shoal_watch_submit. */
    uint64_t version; /* that the caller has; 0: the key has no value */
    uint32_t wait_ms; /* up to SHOAL_WAIT_MS_MAX; the timeout begins after it */
    uint64_t tag;
};

struct shoal_watch;

/* Copies the request, and sends nothing yet. Close the watch before its handle. */
SHOAL_MUST_CHECK int shoal_watch_open(struct shoal *shoal,
                                      const struct shoal_watch_request *request,
                                      struct shoal_watch **ret_watch);
/* The first call reads the key. Each further one waits until the key differs from the last reply
 * (`*ret_changed`), but at most `wait_ms`; negative: without limit. Once a read has succeeded, it
 * outlasts temporary failures: its reply is then a failure only if waiting cannot help, or if the
 * time is over. Waiting cannot help if most nodes belong to another cluster: the reason is then
 * `other_cluster`. The watch stays usable after a failure. Nodes before 0.3 are polled. */
SHOAL_MUST_CHECK int shoal_watch_next(struct shoal_watch *watch, int64_t wait_ms,
                                      struct shoal_reply *ret_reply, bool *ret_changed);
void shoal_watch_close(struct shoal_watch *watch); /* never blocks; `watch` may be NULL */

/* shoal_watch_next calls `report` with the first failure of an outage, and with NULL when a read
 * has succeeded again. `report` must not use the watch. */
void shoal_watch_on_cut_off(struct shoal_watch *watch,
                            void (*report)(void *context, const struct shoal_reply *failure),
                            void *context);
/* shoal_watch_next returns -ECANCELED, without a reply, as soon as poll reports `events`, an error
 * or a hang-up for `fd`; -1: none. So another thread or a signal handler can end it, by a write to
 * a pipe. The watch stays usable. */
void shoal_watch_cancel_on(struct shoal_watch *watch, int fd, short events);

/* For event loops: submits one get, which is answered when the key's version differs from
 * `version`, or else after `wait_ms`. It delays no other request. */
SHOAL_MUST_CHECK int shoal_watch_submit(struct shoal *shoal,
                                        const struct shoal_watch_request *request,
                                        uint64_t *ret_id);
/* The version in the reply to such a get. False: the reply is a failure, or comes from a node
 * before 0.3, which answers at once. Pause before you ask again. */
SHOAL_MUST_CHECK bool shoal_watch_version(const struct shoal_reply *reply, uint64_t *ret_version);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
