/* SPDX-License-Identifier: Apache-2.0
 *
 * A node's control and its only loop, stepped as one. Their notes to each other arrive within the
 * step. */
#pragma once

#include "node/base/loop_message.h"
#include "node/control/control.h"
#include "node/node.h"

struct whole {
    struct control *control;
    struct node *node; /* NULL: none runs */
};

/* As node_new. */
MUST_CHECK int whole_new(const struct node_config *config, struct whole *ret_whole,
                         char ret_error[static NODE_ERROR_SIZE]);
void whole_free(struct whole *whole);
void whole_step(struct whole *whole, const struct event *event, struct effects *effects);
uint64_t whole_wake_ms(const struct whole *whole);
