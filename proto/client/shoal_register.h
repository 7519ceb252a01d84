/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's registers and locks. shoal.h explains handles, replies and what is repeated.
 *
 *     #include <shoal.h>
 *     #include <shoal_register.h>
 */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

/* REGISTERS. A register is a key with one value and a version. Its operations are linearizable, and
 * need a majority of its owners. Registers are a key space of their own: a plain key may have the
 * same name. Each write gets a higher version than all before it, also after a delete.
 *
 *     struct shoal_register_options options = {.condition = SHOAL_IF_ABSENT};
 *     if (shoal_register_put(shoal, bucket, name, value, &options, &reply))
 *         ...
 *     if (!reply.failed)
 *         claimed(shoal_register_of(&reply).version);
 *     else if (strcmp(reply.code, "conflict") == 0)
 *         taken();
 *
 * The handle repeats a write at other nodes like a plain one. It takes effect once, and the reply
 * tells its true outcome; a `conflict` has changed nothing. A handle sends at most 64 writes of
 * one register at a time, and further ones wait. With more than 128 from all clients, a repeated
 * write can fail as `unknown`. After a failure with `may_apply` 1, read the key or use `retry_of`.
 */
enum shoal_condition { SHOAL_ALWAYS, SHOAL_IF_ABSENT, SHOAL_IF_EXISTS, SHOAL_IF_MATCH };

/* Pass this as the `ttl_ms` of a single put to keep the register's present expiry. */
#define SHOAL_TTL_KEEP (UINT64_C(1) << 63)

/* All zeros are the defaults. A node answers `bad_request` to an option that the method lacks. */
struct shoal_register_options {
    enum shoal_condition condition; /* a write fails as `conflict` unless this holds */
    uint64_t version;               /* for SHOAL_IF_MATCH; 0: the register must be absent */
    /* After a put or touch, the register expires in this time; 0 means never. An add uses it only
     * if it creates the register. */
    uint64_t ttl_ms;
    uint32_t timeout_ms;    /* up to SHOAL_TIMEOUT_MS_MAX; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    bool has_min, has_max;  /* add: whether `min` and `max` are given */
    int64_t min, max;       /* an add fails as `conflict` if its sum is outside these bounds */
    uint64_t after_version; /* put, delete: the new version exceeds this; at most 2^52 */
    bool force;             /* put: pass the cluster's size limit; needs an admin token */
    /* To repeat a write that failed with `may_apply` 1, copy the `request_id` of its reply here. If
     * the repeat comes within a minute, it gets the true outcome of the write. */
    uint8_t retry_of[SHOAL_REQUEST_ID_SIZE];
};

struct shoal_register_request {
    enum shoal_method method;              /* SHOAL_REGISTER_... */
    struct shoal_bytes bucket, key, value; /* only a put has a value */
    int64_t amount;                        /* add; may be negative */
    struct shoal_register_options options;
    uint64_t tag; /* comes back in the reply */
    bool once;    /* never repeat it */
};

/* What a reply says about a register. Members that the reply does not have are 0. */
struct shoal_register {
    bool exists;              /* get */
    struct shoal_bytes value; /* get; lives as long as the reply */
    /* After a get or a `conflict`, this is the current version, or 0 if the register is absent.
     * After a write, it is the new version. */
    uint64_t version;
    uint64_t expires_ms; /* get: Unix time; 0: never */
    int64_t sum;         /* add */
};

struct shoal_register shoal_register_of(const struct shoal_reply *reply);

/* These work like shoal_submit and shoal_call. They also return SHOAL_E_OPTIONS if `version` is set
 * without SHOAL_IF_MATCH, `min` without `has_min`, or `max` without `has_max`. */
SHOAL_MUST_CHECK int shoal_register_submit(struct shoal *shoal,
                                           const struct shoal_register_request *request,
                                           uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_register_call(struct shoal *shoal,
                                         const struct shoal_register_request *request,
                                         struct shoal_reply *ret_reply);
/* These are shorthands for shoal_register_call. `options` may be NULL. */
SHOAL_MUST_CHECK int shoal_register_get(struct shoal *shoal, struct shoal_bytes bucket,
                                        struct shoal_bytes key,
                                        const struct shoal_register_options *options,
                                        struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_register_put(struct shoal *shoal, struct shoal_bytes bucket,
                                        struct shoal_bytes key, struct shoal_bytes value,
                                        const struct shoal_register_options *options,
                                        struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_register_delete(struct shoal *shoal, struct shoal_bytes bucket,
                                           struct shoal_bytes key,
                                           const struct shoal_register_options *options,
                                           struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_register_touch(struct shoal *shoal, struct shoal_bytes bucket,
                                          struct shoal_bytes key,
                                          const struct shoal_register_options *options,
                                          struct shoal_reply *ret_reply);
SHOAL_MUST_CHECK int shoal_register_add(struct shoal *shoal, struct shoal_bytes bucket,
                                        struct shoal_bytes key, int64_t amount,
                                        const struct shoal_register_options *options,
                                        struct shoal_reply *ret_reply);

enum shoal_change { SHOAL_CHANGE_NONE, SHOAL_CHANGE_PUT, SHOAL_CHANGE_DELETE };

/* Pass this as the `ttl_ms` of a shoal_modifier to remove the register's expiry. */
#define SHOAL_TTL_NEVER (UINT64_C(1) << 62)

struct shoal_modifier {
    /* Decides what becomes of the register, and may be called several times. For a put it sets
     * `ret_value`, whose bytes must live until its next call or the end of shoal_register_modify.
     * If it does not, the call returns SHOAL_E_ARGUMENT. A write of this register that it makes
     * through the same handle returns SHOAL_E_OWN_WRITE. If it leaves by a C++
     * exception or longjmp, such writes stay refused for `timeout_ms`, and `old` is never freed. */
    enum shoal_change (*decide)(void *context, const struct shoal_register *old,
                                struct shoal_bytes *ret_value);
    void *context;
    /* The put's ttl, SHOAL_TTL_KEEP or SHOAL_TTL_NEVER. With 0, the put may replace only a value
     * that never expires. Otherwise the call returns SHOAL_E_EXPIRY, and changes nothing. */
    uint64_t ttl_ms;
    uint32_t timeout_ms; /* 0: SHOAL_TIMEOUT_MS_DEFAULT */
};

/* Gets the register, calls `decide`, and writes the change with SHOAL_IF_MATCH, so that it takes
 * effect once. After a conflict it pauses and begins again, until `timeout_ms` is over; each
 * request has that timeout, too. The reply is that of the last request: the write, the get if there
 * was nothing to write, or a failure, which is `conflict` if the time ran out. */
SHOAL_MUST_CHECK int shoal_register_modify(struct shoal *shoal, struct shoal_bytes bucket,
                                           struct shoal_bytes key,
                                           const struct shoal_modifier *modifier,
                                           struct shoal_reply *ret_reply);

/* LOCKS. A lock is a register that names its holder, and expires unless it is renewed.
 *
 *     if (shoal_lock_open(shoal, bucket, key, NULL, -1, &lock) || shoal_lock_wait(lock))
 *         ...
 *     while (shoal_lock_state(lock) == SHOAL_LOCK_HELD && work_is_left()) {
 *         work_briefly(shoal_lock_token(lock));
 *         if (shoal_step(shoal, 0))
 *             ...
 *     }
 *     shoal_lock_release(lock);
 *     if (shoal_lock_wait(lock) || shoal_lock_state(lock) != SHOAL_LOCK_RELEASED)
 *         ...
 *     shoal_lock_close(lock);
 *
 * There is no thread: shoal_step, and so every blocking call, acquires, renews and releases the
 * locks of its handle. Call it several times in each third of the ttl, or as shoal_fd and
 * shoal_wait_ms ask. For long work that blocks, give the lock a handle and a thread of its own.
 * Requests of locks count in shoal_under_way, but shoal_next never gives their replies. They
 * overtake the handle's other requests, and get a connection of their own if the others are busy.
 * Locks of one handle that wait for the same register take turns, the oldest first.
 *
 * A lock is lost when a renewal finds it gone, or when nine tenths of the ttl have passed since the
 * last successful renewal was sent. No lock can stop a holder that was paused: let the protected
 * resource refuse a fencing token below the highest that it has seen. */
struct shoal_lock;

enum { SHOAL_LOCK_TTL_MS_DEFAULT = 10000, SHOAL_LOCK_TTL_MS_MIN = 100 };

struct shoal_lock_options {
    uint64_t ttl_ms;     /* SHOAL_LOCK_TTL_MS_MIN to a day; 0: SHOAL_LOCK_TTL_MS_DEFAULT */
    uint32_t timeout_ms; /* of each request; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    /* Names the holder, in up to 255 bytes. The register's value is this name, followed by random
     * characters. If it is empty, the host's name and the process id are used. */
    struct shoal_bytes holder;
};

enum shoal_lock_state {
    SHOAL_LOCK_WAITING,
    SHOAL_LOCK_HELD,
    SHOAL_LOCK_RELEASING,
    /* The others are final. */
    SHOAL_LOCK_RELEASED,
    SHOAL_LOCK_BUSY,  /* another holder had it until the wait was over */
    SHOAL_LOCK_LOST,  /* another client may have taken it before shoal_lock_release */
    SHOAL_LOCK_FAILED /* it could not be acquired, or not be released and is left to expire */
};

/* Begins to acquire the lock, and keeps trying for `wait_ms`. With 0 it tries once, and with a
 * negative value without limit. Once a node has answered, temporary failures do not end the wait.
 * `options` may be NULL. */
SHOAL_MUST_CHECK int shoal_lock_open(struct shoal *shoal, struct shoal_bytes bucket,
                                     struct shoal_bytes key,
                                     const struct shoal_lock_options *options, int64_t wait_ms,
                                     struct shoal_lock **ret_lock);
/* Calls shoal_step while the lock is SHOAL_LOCK_WAITING or SHOAL_LOCK_RELEASING. */
SHOAL_MUST_CHECK int shoal_lock_wait(struct shoal_lock *lock);
/* Returns the lock's state. It reads the clock, so it reports a lost lock even if shoal_step was
 * not called. */
enum shoal_lock_state shoal_lock_state(struct shoal_lock *lock);
/* The fencing token: higher than that of every earlier holder. 0: the lock was never held. */
uint64_t shoal_lock_token(const struct shoal_lock *lock);
/* Returns the value that the lock's register has while this lock holds it: the holder's name and
 * random characters. With it, a commit can depend on the lock (shoal_transaction.h). The view lives
 * as long as the lock. */
struct shoal_bytes shoal_lock_holder(const struct shoal_lock *lock);
/* Returns the time, on the clock of shoal_now_us, at which the lock is lost unless it is renewed.
 * Returns 0 if the lock is not held. */
uint64_t shoal_lock_until_us(const struct shoal_lock *lock);
/* The lock's last reply if that was a failure, else NULL. It lives until the next call with this
 * handle. */
const struct shoal_reply *shoal_lock_failure(const struct shoal_lock *lock);
/* Begins to release the lock, or ends the wait for it. It never removes another holder's lock. */
void shoal_lock_release(struct shoal_lock *lock);
/* Frees the lock; if it is still held, it is left to expire. shoal_close does this for the locks of
 * its handle. `lock` may be NULL. */
void shoal_lock_close(struct shoal_lock *lock);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
