/* SPDX-License-Identifier: Apache-2.0
 *
 * The control of a node. This module owns gossip, the first formation, the agreement on epochs and
 * the file `cluster`. Only its driver calls it: node/io/loop/control_loop.c or the simulator. It
 * has a thread of its own, so liveness never waits for data. It exchanges notes with the loops
 * (node/base/loop_message.h).
 *
 * Life: EVENT_START; each loop says NOTE_HELLO; NOTE_BEGIN gives all of them the incarnation, which
 * each makes durable before gossip says it to anybody. EVENT_STOP: loops drain, then end, then
 * EFFECT_STOPPED. Besides it takes TICK, DATAGRAM, SEEDS, KEYS, SETTINGS, DISK_SPACE and TOLD.
 * Pure, like node/node.h. */
#pragma once

#include "node/env/config.h"

struct metrics;

struct control;

/* Creates the control, as node_new creates a loop. It copies what it needs from `config`. `states`
 * has the content of each loop's file `state`. */
MUST_CHECK int control_new(const struct node_config *config, const struct bytes *states,
                           struct control **ret_control, char ret_error[static NODE_ERROR_SIZE]);
void control_free(struct control *control);
void control_step(struct control *control, const struct event *event, struct effects *effects);
bool control_has_formed(const struct control *control); /* whether its cluster has ever formed */
/* Returns the monotonic time of the next EVENT_TICK, or UINT64_MAX if none is needed. */
uint64_t control_wake_ms(const struct control *control);

/* Whether this node may switch to the cluster keys with these `ids`, the primary first, without
 * losing contact with a member. If not, `ret_why` names the members. Call it before feeding
 * EVENT_KEYS, because that event is not checked. */
MUST_CHECK bool control_allows_keys(const struct control *control, const uint32_t *ids,
                                    unsigned count, char ret_why[static NODE_ERROR_SIZE]);
/* Tells the control whether the data directory has a store that was set aside. Its next step passes
 * that on to the members. */
void control_note_aside(struct control *control, bool has_aside);
/* Tells the control whether some loop has been stuck for DISK_HUNG_MS. Such a loop cannot report
 * that itself. */
void control_note_hung_loop(struct control *control, bool hangs);
/* Reports the driver's progress with copying the store for another number of loops (`copies`), or
 * with syncing it. If it is first called before EVENT_START, this run starts no loops and only
 * gossips. Such a run must be read-only. */
void control_note_preparing(struct control *control, bool copies, unsigned thousandths);
/* Fills in the control's part of the node's metrics: gossip and members. */
void control_metrics(const struct control *control, struct metrics *metrics);
