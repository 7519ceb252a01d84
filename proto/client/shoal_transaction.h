/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions: several registers, of any buckets, change together or not at all. shoal.h explains
 * handles and replies, and shoal_register.h registers. This places an order, and takes its item
 * from the stock:
 *
 *     #include <shoal.h>
 *     #include <shoal_register.h>
 *     #include <shoal_transaction.h>
 *
 *     const struct shoal_op ops[] = {
 *         {.action = SHOAL_OP_PUT, .bucket = shoal_text("orders"), .key = id, .value = order,
 *          .condition = SHOAL_IF_ABSENT},
 *         {.action = SHOAL_OP_ADD, .bucket = shoal_text("stock"), .key = item, .amount = -1,
 *          .has_min = true, .min = 0}};
 *     const struct shoal_commit_request request = {
 *         .size = sizeof(request), .ops = ops, .op_count = 2, .op_size = sizeof(ops[0])};
 *
 *     if (shoal_commit_call(shoal, &request, &reply))
 *         ...
 *     if (!reply.failed)
 *         puts("ordered");
 *     else if (strcmp(reply.code, "conflict") == 0)
 *         puts(shoal_failed_index(&reply) == 0 ? "ordered before" : "sold out");
 *
 * Commits, snapshots and single requests for registers are strictly serializable together. The
 * nodes limit a transaction to 100 registers and 4 MiB, and the values of a snapshot to 16 MiB. A
 * larger one fails as `too_large`. Later releases may raise these limits. Naming a register twice
 * is a `bad_request`.
 *
 * Set `size`, `op_size` and `name_size` with sizeof, so that a later release can append members to
 * these structs. A library that is older than your program returns SHOAL_E_OPTIONS if you use a
 * member that it does not know. */
#pragma once

#include "shoal_register.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum shoal_op_action {
    SHOAL_OP_PUT = 1,
    SHOAL_OP_ADD, /* adds to decimal digits, or to 0 if the register is absent */
    SHOAL_OP_DELETE,
    SHOAL_OP_CHECK /* changes nothing, and needs a condition */
};

/* What a commit does with one register. The members mean the same as for a single write. */
struct shoal_op {
    enum shoal_op_action action;
    enum shoal_condition condition;
    struct shoal_bytes bucket, key;
    struct shoal_bytes value; /* put */
    int64_t amount;           /* add; may be negative */
    uint64_t version;         /* for SHOAL_IF_MATCH; 0: the register must be absent */
    uint64_t ttl_ms;          /* put, add; 0: never expires; a put also takes SHOAL_TTL_KEEP */
    bool has_min, has_max;    /* add: whether `min` and `max` are given */
    int64_t min, max;
    /* Many commits share this register, so it shall decide them, and not be locked. Without such an
     * op, the library takes the only add of a usual order for that register. A commit with `hot`,
     * or with such an add, goes only to nodes of 1.0. If there is none, it fails as
     * `refused`, with the reason `lacks_feature`. */
    bool hot;
};

/* COMMITS. If all conditions hold and all sums stay within their bounds, a commit makes all its
 * changes at one moment. Otherwise it fails as `conflict`, and changes nothing. It does not tell
 * the new versions. Waiting for another transaction never causes a conflict, but may end in
 * `timeout`.
 *
 * The handle repeats a commit at other nodes under its id, so that it takes effect once. */
struct shoal_commit_request {
    size_t size; /* sizeof(struct shoal_commit_request) */
    const struct shoal_op *ops;
    size_t op_count;     /* at least 1 */
    size_t op_size;      /* sizeof(struct shoal_op) */
    uint32_t timeout_ms; /* up to SHOAL_TIMEOUT_MS_MAX; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    bool once;           /* never repeat it */
    /* To repeat a commit that failed with `may_apply` 1, send the same ops again, and copy the
     * `request_id` of its reply here. Within a minute, the repeat gets the true outcome. */
    uint8_t retry_of[SHOAL_REQUEST_ID_SIZE];
    uint64_t tag; /* comes back in the reply */
};

/* These work like shoal_submit and shoal_call. They return SHOAL_E_ARGUMENT if a size, the count or
 * an action is not set. They return SHOAL_E_OPTIONS if an op has a member that would be ignored:
 * `version` without SHOAL_IF_MATCH, `min` without `has_min`, `max` without `has_max`, `value`
 * outside a put, or `amount` outside an add. They return SHOAL_E_SIZE for a name or value that a
 * single write could not have, and for ops beyond SHOAL_REQUEST_BYTES_MAX. The node checks all
 * else. */
SHOAL_MUST_CHECK int shoal_commit_submit(struct shoal *shoal,
                                         const struct shoal_commit_request *request,
                                         uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_commit_call(struct shoal *shoal,
                                       const struct shoal_commit_request *request,
                                       struct shoal_reply *ret_reply);

/* Returns the index of the op or name that has caused a transaction's failure, or -1 if no single
 * one has. A `conflict` names the first failing op in your order, and shoal_register_of gives the
 * version of its register. So if one op tells whether the work was done before, put it first. */
int shoal_failed_index(const struct shoal_reply *reply);

/* SNAPSHOTS. A snapshot reads several registers at one moment.
 *
 *     const struct shoal_name names[] = {{accounts, ann}, {accounts, bob}};
 *     const struct shoal_snapshot_request request = {
 *         .size = sizeof(request), .names = names, .name_count = 2, .name_size = sizeof(names[0])};
 *     struct shoal_snapshot snapshot;
 *     struct shoal_register found;
 *
 *     if (shoal_snapshot_call(shoal, &request, &reply) || !shoal_snapshot_open(&reply, &snapshot))
 *         ...
 *     while (shoal_snapshot_next(&snapshot, &found))
 *         use(found.value, found.version);
 *
 * To change what you have read, commit an op for each of these registers, with SHOAL_IF_MATCH and
 * its version. After a `conflict`, begin again with a new snapshot.
 *
 * To commit only while you hold a lock, name its register in the snapshot too, and give up unless
 * its value equals shoal_lock_holder. Then add a check of the version that you have read. Do not
 * check shoal_lock_token instead, because each renewal raises the register's version. */
struct shoal_name {
    struct shoal_bytes bucket, key;
};

struct shoal_snapshot_request {
    size_t size; /* sizeof(struct shoal_snapshot_request) */
    const struct shoal_name *names;
    size_t name_count;   /* at least 1 */
    size_t name_size;    /* sizeof(struct shoal_name) */
    uint32_t timeout_ms; /* up to SHOAL_TIMEOUT_MS_MAX; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    bool once;           /* never repeat it */
    uint64_t tag;        /* comes back in the reply */
};

/* These work like shoal_submit and shoal_call. They return SHOAL_E_ARGUMENT if a size or the count
 * is not set. */
SHOAL_MUST_CHECK int shoal_snapshot_submit(struct shoal *shoal,
                                           const struct shoal_snapshot_request *request,
                                           uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_snapshot_call(struct shoal *shoal,
                                         const struct shoal_snapshot_request *request,
                                         struct shoal_reply *ret_reply);

struct shoal_snapshot {
    struct shoal_bytes rest; /* private */
};

/* Returns false, and leaves `ret_snapshot` unchanged, if the reply is a failure or no snapshot. */
SHOAL_MUST_CHECK bool shoal_snapshot_open(const struct shoal_reply *reply,
                                          struct shoal_snapshot *ret_snapshot);
/* Gives one register for each name, in the order of the names, and then returns false. Their values
 * live as long as the reply. */
SHOAL_MUST_CHECK bool shoal_snapshot_next(struct shoal_snapshot *snapshot,
                                          struct shoal_register *ret_register);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
