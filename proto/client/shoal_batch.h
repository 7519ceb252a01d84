/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's calls for many keys. shoal.h explains handles, replies and options.
 *
 *     #include <shoal.h>
 *     #include <shoal_batch.h>
 *
 *     const struct shoal_bytes keys[] = {shoal_text("ann"), shoal_text("bob")};
 *     struct shoal_reply replies[2];
 *     if (shoal_get_many(shoal, bucket, (struct shoal_keys){keys, 2}, NULL, replies))
 *         ...
 *     for (size_t i = 0; i < 2; i++) {
 *         use(&replies[i]);                // each may have failed
 *         shoal_reply_fini(&replies[i]);
 *     }
 *
 * Each key is a request of its own, with its own quorum, timeout and reply, and is repeated by the
 * rules in shoal.h. Nothing is atomic. The handle only sends the requests together: as one batch
 * for each node. A call that gets at most 16 keys sends them all to one node, unless its level lets
 * one replica answer (manual/use/batches.md). */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

/* As shoal_submit, for a get, put or delete. Those that are submitted before the next shoal_step
 * share batches, if they follow each other with the same method and bucket and about the same
 * timeout. Their replies then come when the slowest key of the batch is done. */
SHOAL_MUST_CHECK int shoal_batch_submit(struct shoal *shoal, const struct shoal_request *request,
                                        uint64_t *ret_id);

/* Submits any number of gets, puts and deletes, a thousand at a time, and waits for all of them.
 * `ret_replies` must have room for `count` replies. On success it returns 0, and the replies are in
 * the order of the requests. A positive result means that a request is invalid, and that none was
 * sent. A negative one is an errno, as for shoal_call.
 *
 * A put with `lww`, or with `overwrite` and no context, wins over the earlier puts of its key:
 * those are not sent, and get a copy of its reply. So does a put in a bucket whose default is
 * `lww`. But an earlier overwrite with other options keeps its turn, as do deletes (ORDER in
 * shoal.h). A put whose size or `ttl_ms` exceeds the nodes' limit is sent too, and gets their
 * error. Other requests for one key run concurrently.
 *
 * If a thousand fail in a row, or the handle has no room, the rest fails with the code `not_sent`.
 */
SHOAL_MUST_CHECK int shoal_call_many(struct shoal *shoal, const struct shoal_request *requests,
                                     size_t count, struct shoal_reply *ret_replies);

struct shoal_keys {
    const struct shoal_bytes *at;
    size_t count;
};

struct shoal_pair {
    struct shoal_bytes key, value;
};

struct shoal_pairs {
    const struct shoal_pair *at;
    size_t count;
};

/* These are shorthands for shoal_call_many. `options` apply to all keys, and may be NULL. They are
 * refused with SHOAL_E_OPTIONS if they have a context or a request id, because those belong to a
 * single key. */
SHOAL_MUST_CHECK int shoal_get_many(struct shoal *shoal, struct shoal_bytes bucket,
                                    struct shoal_keys keys, const struct shoal_options *options,
                                    struct shoal_reply *ret_replies);
SHOAL_MUST_CHECK int shoal_put_many(struct shoal *shoal, struct shoal_bytes bucket,
                                    struct shoal_pairs pairs, const struct shoal_options *options,
                                    struct shoal_reply *ret_replies);
SHOAL_MUST_CHECK int shoal_delete_many(struct shoal *shoal, struct shoal_bytes bucket,
                                       struct shoal_keys keys, const struct shoal_options *options,
                                       struct shoal_reply *ret_replies);

/* REGISTERS. These two structs are defined in shoal_register.h. */
struct shoal_register_request;
struct shoal_register_options;

/* As shoal_batch_submit, for a get, put or delete of a register. Requests that are under way
 * together take effect in any order. */
SHOAL_MUST_CHECK int shoal_register_batch_submit(struct shoal *shoal,
                                                 const struct shoal_register_request *request,
                                                 uint64_t *ret_id);

/* As shoal_call_many. Each request has its own condition, and a `conflict` does not count toward
 * the thousand failures. The requests for one register take effect in order. After a write that
 * fails with `may_apply`, the later writes of that register fail with `not_sent`. */
SHOAL_MUST_CHECK int shoal_register_call_many(struct shoal *shoal,
                                              const struct shoal_register_request *requests,
                                              size_t count, struct shoal_reply *ret_replies);

/* These are shorthands for shoal_register_call_many. `options` apply to all keys, and may be NULL.
 * They are refused with SHOAL_E_OPTIONS if they have SHOAL_IF_MATCH or `retry_of`, because those
 * belong to a single key. */
SHOAL_MUST_CHECK int shoal_register_get_many(struct shoal *shoal, struct shoal_bytes bucket,
                                             struct shoal_keys keys,
                                             const struct shoal_register_options *options,
                                             struct shoal_reply *ret_replies);
SHOAL_MUST_CHECK int shoal_register_put_many(struct shoal *shoal, struct shoal_bytes bucket,
                                             struct shoal_pairs pairs,
                                             const struct shoal_register_options *options,
                                             struct shoal_reply *ret_replies);
SHOAL_MUST_CHECK int shoal_register_delete_many(struct shoal *shoal, struct shoal_bytes bucket,
                                                struct shoal_keys keys,
                                                const struct shoal_register_options *options,
                                                struct shoal_reply *ret_replies);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
