/* SPDX-License-Identifier: Apache-2.0
 *
 * The stage in which a write changes the coordinator's copy and sends it to a quorum. */
#pragma once

#include "node/requests/private.h"

enum request_next writing_start(struct requests *requests, struct request *request);
void writing_drop_expired(const struct requests *requests, struct object *object);
/* Makes room in a key that is at a limit, by dropping all expired values, however recent. */
void writing_reclaim(const struct requests *requests, struct object *object);
void writing_plan_read(struct requests *requests, struct request *request,
                       struct read_options *options);
enum request_next writing_after_read(struct requests *requests, struct request *request);
enum request_next writing_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record);
enum request_next writing_step(struct requests *requests, struct request *request,
                               struct write_event *event);
/* If a read or the wait for the key has taken the first half of the timeout, halves the rest. */
void writing_renew_half(struct requests *requests, struct request *request);
/* Locks and reads this node's copy. */
enum request_next writing_lock(struct requests *requests, struct request *request);
/* Prepares request->write_quorum, with the nodes that are believed down at this moment. */
void writing_plan(struct requests *requests, struct request *request);
/* Sends request->object to the other nodes. Call it after writing_plan, once this node's copy is
 * changed. */
enum request_next writing_spread(struct requests *requests, struct request *request);
/* Answers the client if the outcome is now known. Call it when a quorum has made progress or
 * failed. */
enum request_next writing_go_on(struct requests *requests, struct request *request);
enum request_next writing_wake(struct requests *requests, struct request *request, bool over,
                               bool half);
/* Answers a write with the outcome of `leader`'s quorum. `leader` is the request itself, except for
 * combined increments. */
void writing_answer(struct requests *requests, struct request *request,
                    const struct request *leader);

/* change.c */
void change_name(struct requests *requests, struct request *request); /* sets writing.name */
/* Whether the client or a forwarding node gave the write a request id. */
bool change_is_named(const struct request *request);
/* Whether the object shows that another attempt of this write was applied. */
bool change_was_applied(const struct request *request, const struct object *object);
/* Fails a write whose preceding read has missed its quorum. `what` names the write in the error. */
void change_fail_read(struct requests *requests, struct request *request, enum rpc_error error,
                      const char *what);
/* Whether a delete or remove has nothing to store, and so must read instead. The replies to that
 * read count as its acknowledgements. */
bool change_must_read_for_acks(const struct request *request, const struct object *object);
/* Makes the write replace all that its read has found. */
void change_take_read_context(struct requests *requests, struct request *request);
/* Returns whether another attempt of this write was applied, and sets writing.was_applied. If so,
 * or with `lww`, it also merges the result of the write's read into the object. */
bool change_find_attempt(struct requests *requests, struct request *request,
                         struct object_change *change);
/* Adds `version`, and removes the values that the request's context covers. The caller sets its
 * value, type, expiry and VERSION_DELETED. */
void change_add_version(struct requests *requests, struct request *request,
                        struct object_change *change, struct version *version);

/* write_lines.c. Returns whether the write may begin. If not, it is started again in its turn. */
MUST_CHECK bool write_lines_enter(struct requests *requests, struct request *request);
/* Like writing_lock, for a write that has read. If it has a place, it first waits for its turn. */
enum request_next write_lines_lock(struct requests *requests, struct request *request);
/* Gives up the request's place, if it has one, and resumes the writes whose turn has come. */
void write_lines_leave(struct requests *requests, struct request *request);
enum request_next write_lines_fail_late(struct requests *requests, struct request *request);
void write_lines_fini(struct requests *requests);

/* write_answers.c: answers a write to a key that has no record and gets none. */
void writing_answer_nothing_stored(struct requests *requests, struct request *request);
/* Fails a write that is not stored, because its quorum is out of reach. Returns REQUEST_ENDS. */
enum request_next writing_refuse(struct requests *requests, struct request *request);

/* solo_writes.c: whether this node alone can make the write's quorum. */
static inline bool solo_is_enough(const struct request *request)
{
    return request->w <= 1 && request->pw <= 1 && request->dw <= 1 &&
           !rpc_quorum_is_wide(request->options.w);
}

enum request_next solo_refuse(struct requests *requests, struct request *request);
/* Marks a change that this node has made while cut off, so that the owners can still get it if the
 * node is removed meanwhile. */
void solo_mark(struct requests *requests, struct object_change *change);
