/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node says about itself: the answers to hello, status, layout and locate, and the numbers
 * for the metrics. This module reads all others, and changes only what the loops have told each
 * other (node->loops). The files at the top of node/ and the admin port call it. */
#pragma once

#include "node/machine.h"

/* status.c: each appends one packed value. */
void status_pack_hello(const struct node *node, const struct client *client, struct buffer *buffer);
/* Names only the buckets that the client's token is for. NULL: all buckets, and no keys. */
void status_pack(const struct node *node, const struct client *client, struct buffer *buffer);
void status_pack_layout(const struct node *node, struct buffer *buffer);
void status_pack_locate(const struct node *node, struct bytes bucket, struct bytes key,
                        struct buffer *buffer);
/* An entry of a map: "keys" and the ids, the primary first. */
void status_pack_keys(const uint32_t *ids, unsigned count, struct buffer *buffer);

/* damaged_keys.c */
void damaged_keys_observe(const struct node *node, struct loop_status *status);
/* An entry of a map. `own`: the status of this loop. */
void damaged_keys_pack(const struct node *node, const struct loop_status *own,
                       const struct client *client, struct buffer *buffer);

/* epoch.c */
void status_pack_epoch(const struct node *node, struct buffer *buffer);

/* loops.c */
void loops_own_status(const struct node *node, struct loop_status *status);
void loops_sum(const struct node *node, struct loop_status *ret_sum);
uint64_t loops_purge_waiting_ms(const struct node *node, const struct loop_status *status);
void loops_tick(struct node *node);
void loops_take_status(struct node *node, unsigned loop, struct bytes told);

/* observe.c. Whether the last refusal of a link or datagram is recent enough to be shown. */
bool observe_refused(const struct node *node);
const char *observe_state(const struct node *node);
/* What the node waits for, though it may serve; "": nothing. */
void observe_waiting(const struct node *node, char ret_for[static NODE_ERROR_SIZE]);
