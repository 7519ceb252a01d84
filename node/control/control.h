/* SPDX-License-Identifier: Apache-2.0
 *
 * The control of a node. This module owns gossip, the first formation, the agreement on epochs and
 * the file `cluster`. Only its driver calls it: node/io/loop/control_loop.c or the simulator. It
 * has a thread of its own, so liveness never waits for data. It exchanges notes with the loops
 * (node/base/loop_message.h).
 *
 * Life: EVENT_START; each loop says NOTE_HELLO; NOTE_BEGIN gives all of them the incarnation, which
 * each makes durable before gossip says it to anybody. EVENT_STOP: loops drain, then end, then
 * EFFECT_STOPPED. Besides it takes TICK, DATAGRAM, SEEDS, KEYS, SETTINGS and TOLD. Pure, like
 * node/node.h. */
#pragma once

#include "node/env/config.h"

struct metrics;

struct control;

/* As node_new; of `config` it copies what it needs. `states`: the file `state` of each loop. */
MUST_CHECK int control_new(const struct node_config *config, const struct bytes *states,
                           struct control **ret_control, char ret_error[static NODE_ERROR_SIZE]);
void control_free(struct control *control);
void control_step(struct control *control, const struct event *event, struct effects *effects);
uint64_t control_wake_ms(const struct control *control); /* monotonic; UINT64_MAX: never */

/* The incarnation in a file `cluster`; 0: none, or it is damaged, which control_new tells. */
uint64_t control_kept_incarnation(struct bytes cluster_file);
/* The id of this node's store when it became a member; 0: the file does not say. */
uint64_t control_kept_store_id(struct bytes cluster_file, uint64_t node_id);
/* Whether the store with this file `state` may hold values whose tombstones are purged. The driver
 * must set such a store aside before the node starts. */
bool control_store_is_outdated(struct bytes cluster_file, struct bytes state_file);

/* Whether the store is from before the node was given up, and the node is about to return. The
 * driver must then set it aside as the loop's old store (node/background/rescue.h). */
bool control_store_was_given_up(struct bytes cluster_file, struct bytes state_file);

/* Whether this node may switch to these keys without losing contact with a member. `ids` has the
 * primary first. False: `ret_why` names the members. Call it before EVENT_KEYS, which does not
 * check. */
MUST_CHECK bool control_allows_keys(const struct control *control, const uint32_t *ids,
                                    unsigned count, char ret_why[static NODE_ERROR_SIZE]);
/* Whether the data directory has a store that was set aside. The next step tells the members. */
void control_note_aside(struct control *control, bool has_aside);
/* Whether some loop has stood still for DISK_HUNG_MS, which it cannot report by itself. */
void control_note_hung_loop(struct control *control, bool hangs);
/* Its part of the node's numbers: gossip and members. */
void control_metrics(const struct control *control, struct metrics *metrics);
