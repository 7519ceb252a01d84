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

/* As node_new; of `config` it copies what it needs. `states`: the file `state` of each loop. */
MUST_CHECK int control_new(const struct node_config *config, const struct bytes *states,
                           struct control **ret_control, char ret_error[static NODE_ERROR_SIZE]);
void control_free(struct control *control);
void control_step(struct control *control, const struct event *event, struct effects *effects);
bool control_has_formed(const struct control *control);  /* whether its cluster has ever formed */
uint64_t control_wake_ms(const struct control *control); /* monotonic; UINT64_MAX: never */

/* Whether this node may switch to these keys without losing contact with a member. `ids` has the
 * primary first. False: `ret_why` names the members. Call it before EVENT_KEYS, which does not
 * check. */
MUST_CHECK bool control_allows_keys(const struct control *control, const uint32_t *ids,
                                    unsigned count, char ret_why[static NODE_ERROR_SIZE]);
/* Whether the data directory has a store that was set aside. The next step tells the members. */
void control_note_aside(struct control *control, bool has_aside);
/* Whether some loop has stood still for DISK_HUNG_MS, which it cannot report by itself. */
void control_note_hung_loop(struct control *control, bool hangs);
/* How far the driver has come with copying the store for another number of loops, or with syncing
 * it. A first call before EVENT_START makes this a run without loops, which only gossips. That run
 * must be read-only. */
void control_note_preparing(struct control *control, bool copies, unsigned thousandths);
/* Fills in the control's part of the node's metrics: gossip and members. */
void control_metrics(const struct control *control, struct metrics *metrics);
