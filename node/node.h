/* SPDX-License-Identifier: Apache-2.0
 *
 * The data machine of one loop: coordinators, replica and store for the partitions p with p modulo
 * `loops` equal to `loop`. It hands other requests to the local loop that has their partition. The
 * control (node/control/control.h) tells it the members and the epoch. Pure; driven by node/io and
 * by tests/sim through node/base/effect.h.
 *
 * Life cycle: node_new reads what the driver found on disk, EVENT_START says so to the control,
 * whose NOTE_BEGIN begins recovery; the machine answers clients from EVENT_START on, with
 * `not_ready` until it may serve; NOTE_DRAIN drains, NOTE_END ends with EFFECT_STOPPED. */
#pragma once

#include "node/base/effect.h"
#include "node/cluster/member_stores.h"
#include "node/env/buffer_limits.h"

struct node;
struct metrics; /* node/metrics/metrics.h */

/* Creates the machine, and copies what it keeps of `config`. If the files on disk do not fit the
 * configuration, it returns NODE_E_CONFIG, and `ret_error` says what is wrong, with which file, and
 * what to do. */
MUST_CHECK int node_new(const struct node_config *config, struct node **ret_node,
                        char ret_error[static NODE_ERROR_SIZE]);
void node_free(struct node *node);

void node_step(struct node *node, const struct event *event, struct effects *effects);
/* Returns the monotonic time of the next tick, or UINT64_MAX if nothing is due. */
uint64_t node_wake_ms(const struct node *node);
/* Whether the loop has work for its next turn, so that the driver should not wait for events. */
bool node_has_work(const struct node *node);
/* Whether the loop has just refused requests as overloaded. The driver then reads less from
 * clients, which leaves more time for the requests under way. */
bool node_refuses(const struct node *node);
/* Returns how many bytes of large requests the driver should read now. The rest waits in the
 * sockets. */
uint64_t node_intake_bytes(const struct node *node);
/* Returns the memory limits for buffers, which the driver's own buffers obey too. They change
 * slowly, with the number of keys. */
const struct buffer_limits *node_buffer_limits(const struct node *node);

/* What the driver is to do next with the loop's old store, if config.old_store_bytes said that
 * there is one (node/background/rescue.h). It asks every few milliseconds until nothing is left. */
enum old_store_work node_old_store_work(const struct node *node);
/* Calls member_stores_compare with this loop's view of the cluster. The driver asks this before it
 * carries out OLD_STORE_DELETE. If it keeps the store instead, its EVENT_OLD_STORE has the error
 * EEXIST. */
enum member_stores_verdict node_compare_stores(const struct node *node, struct bytes list,
                                               struct bytes layout);

/* For the admin port (node/status/observe.c): metrics, readiness, and the packed `status`. */
void node_metrics(const struct node *node, struct metrics *ret_metrics);
bool node_ready(const struct node *node, char ret_why[static NODE_ERROR_SIZE]);
/* Returns a constant text that says why this loop has not caught up, or NULL if it has. */
const char *node_lacks(const struct node *node);
/* Whether the cluster is restoring the replicas of a member that was lost, replaced or wiped. */
bool node_sees_restoration(const struct node *node);
/* Whether one more member may be stopped. That is false while a member is away or unfit, because
 * requests would then fail. */
bool node_can_spare_member(const struct node *node, char ret_why[static NODE_ERROR_SIZE]);
void node_status(const struct node *node, struct buffer *packed);
void node_top_samples(const struct node *node, struct buffer *samples); /* node/clients/top.h */
/* For the dashboard (node/status/dashboard.c, which describes the bytes). */
void node_ring(const struct node *node, struct buffer *packed);
void node_figures(const struct node *node, struct buffer *figures);

/* For the simulator's checkers and the tests. */
uint64_t node_hint_count(const struct node *node);
