/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices when another process has this node's identity. */
#pragma once

#include "gossip/gate.h"
#include "node/control/control.h"
#include "ring/formation.h"

/* `served_at` and `banned` are saved in the file `cluster`. */
struct identity_checks {
    struct address served_at;     /* this node's last saved address; port 0: unknown */
    struct gate_addresses banned; /* seeds that belong to another copy of this cluster */
    /* Another process had this identity first, so this one sends nothing. */
    bool has_duplicate;
    uint64_t duplicates;                /* how often such a process was seen */
    char objection[FORMATION_WHY_SIZE]; /* why a seed was last refused */
    uint64_t objection_until_ms, gossip_started_ms, duplicate_log_ms, gate_log_ms;
};

/* Whether this node runs at another address than the one that it has saved. */
bool control_has_moved(const struct control *control);
/* Saves this node's new address, once the node can no longer turn out to be a copy. */
void control_save_new_address(struct control *control);
/* Returns why this process must not serve yet because it could be a copy of another node, or NULL
 * if it may serve. */
const char *control_identity_objection(const struct control *control);
void control_meet_duplicate(struct control *control, const struct address *duplicate,
                            bool may_give_way);
void control_gate_refused(void *context, const struct gate_refusal *refusal);
