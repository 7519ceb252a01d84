/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a node from forming a new cluster while its old one exists. */
#pragma once

#include "node/control/control.h"
#include "ring/formation.h"

/* `on_probation` is saved in the file `cluster`. */
struct founding {
    /* This node has formed a cluster, and has served in it for less than a minute. */
    bool on_probation;
    /* The name of a node whose own cluster has a member with this node's name, or "". */
    char claimant[NODE_NAME_SIZE_MAX + 1];
    uint64_t ask_seeds_ms, serving_since_ms;
};

void control_ask_seeds(struct control *control);
/* Returns why this node must not form a cluster yet, or NULL if it may. The result may point into
 * `text`. */
const char *control_founding_objection(const struct control *control,
                                       char text[static FORMATION_WHY_SIZE]);
void control_check_claims(struct control *control);
/* Clears `on_probation` once the node has served for a minute. */
void control_end_probation(struct control *control);
