/* SPDX-License-Identifier: Apache-2.0
 *
 * What `change` and `delete` share for counters, sets and maps, and the joining of increments
 * (node/TYPES.md). */
#pragma once

#include "node/requests/private.h"

/* typed_write.c. Plans a read that searches for the items that the request's context covers. */
void typed_plan_read(struct requests *requests, struct request *request,
                     struct read_options *options);
void typed_after_read(struct request *request);
/* Merges all that the request has read into the coordinator's copy. */
void typed_join_read(struct requests *requests, struct request *request, struct object *object);
/* Returns the version flags for the request's new items (`flags` of struct edit_rules). */
uint8_t typed_item_flags(const struct request *request);
/* Ensures that the object has all items that the request's context covers, by reading other owners
 * if necessary. Returns as operation.apply does. */
enum request_next typed_cover(struct requests *requests, struct request *request,
                              struct object_change *change);
/* Whether the request writes elements or values that expire. Such a change reads first. */
bool typed_adds_expiring(const struct request *request);
/* Reads other owners if the coordinator's copy may be outdated. Returns as operation.apply does. */
enum request_next typed_catch_up(struct requests *requests, struct request *request,
                                 struct object_change *change);
/* Call these around each edit of requests->editor. typed_begin drops expired items and old removed
 * counters, and typed_end returns as operation.apply does. */
void typed_begin(struct requests *requests, struct request *request, struct object_change *change,
                 struct edit_rules *ret_rules);
enum request_next typed_end(struct requests *requests, struct request *request,
                            struct object_change *change, const struct edit_rules *rules);

/* limits.c */
unsigned typed_items_max(const struct requests *requests);
/* A cheap test, before an edit, of whether the key could exceed a limit. Most keys cannot, and need
 * not be measured. */
bool typed_may_pass_limits(const struct requests *requests, const struct request *request,
                           const struct object *object);
enum request_next typed_check_limits(struct requests *requests, struct request *request,
                                     const struct object *object, struct typed_usage before);

/* increments.c. Attaches the increment, as a *rider*, to an earlier one that waits for the same
 * counter, its *leader*. Returns false if it cannot. */
bool increments_ride(struct requests *requests, struct request *request);
/* Sums up the leader's and the riders' amounts, after failing the riders that are late, or would
 * overflow the counter in `object`. Returns false after failing the leader for an overflow. An
 * increment without riders is not checked, because the edit finds its overflow at less cost. */
MUST_CHECK bool increments_sum(struct requests *requests, struct request *leader,
                               const struct object *object, int64_t *ret_sum);
/* `field` is the name of the counter, if it is in a map. */
enum request_next increments_fail_overflow(struct requests *requests, struct request *request,
                                           struct bytes field);
/* Implements `describe`. `value` is the counter's value after all joined increments. */
void increments_describe(struct request *leader, int64_t value, struct map_writer *map);
/* Answers the leader and its riders. */
void increments_answer(struct requests *requests, struct request *leader);
/* Lets each rider write on its own, because the leader has given up without writing. */
void increments_disband(struct requests *requests, struct request *leader);
enum request_next increments_fail_late(struct requests *requests, struct request *rider);
void increments_leave(struct requests *requests, struct request *rider);
