/* SPDX-License-Identifier: Apache-2.0
 *
 * The machines of a node that share one driver in the simulators: the control and the first loop,
 * or another loop alone. What the two tell each other arrives within the step; what is for other
 * loops stays among the effects. */
#pragma once

#include "node/base/loop_message.h"
#include "node/control/control.h"
#include "node/node.h"

struct whole {
    struct control *control; /* NULL: with another loop */
    struct node *node;       /* NULL: none runs */
    unsigned loop;
};

/* As node_new; `config->loop` says which. */
MUST_CHECK int whole_new(const struct node_config *config, struct whole *ret_whole,
                         char ret_error[static NODE_ERROR_SIZE]);
void whole_free(struct whole *whole);
/* EVENT_TOLD: `peer` says for which machine. */
void whole_step(struct whole *whole, const struct event *event, struct effects *effects);
uint64_t whole_wake_ms(const struct whole *whole);
