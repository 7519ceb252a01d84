/* SPDX-License-Identifier: Apache-2.0
 *
 * The node rig's queues, links and datagrams. Only node_rig.c uses them. */
#pragma once

#include "tests/unit/support/node_rig.h"

struct address rig_address_of(unsigned machine);

struct node_rig_item *rig_enqueue(struct node_rig_queue *queue, struct event event);
struct node_rig_item *rig_dequeue(struct node_rig_queue *queue);
void rig_item_free(struct node_rig_item *item);
void rig_queue_clear(struct node_rig_queue *queue);

void rig_link_close(struct node_rig *rig, struct node_rig_link *link, unsigned end);
void rig_dial(struct node_rig *rig, unsigned machine, const struct effect *effect);
void rig_check_dials(struct node_rig *rig);
void rig_send_frame(struct node_rig *rig, unsigned machine, const struct effect *effect,
                    struct bytes content);
void rig_send_datagram(struct node_rig *rig, unsigned from, const struct effect *effect,
                       struct bytes bytes);
void rig_links_release(struct node_rig *rig); /* delivers what is due and not cut off */
