/* SPDX-License-Identifier: Apache-2.0
 *
 * The stages of a removal and a return, at which further faults are injected. */
#pragma once

struct sim_cluster;

enum stage {
    REMOVAL_WANTED,
    REMOVAL_COPYING,
    REMOVAL_SWITCHING,
    REMOVAL_DONE,
    RETURN_WANTED,
    RETURN_COPYING,
    RETURN_SWITCHING,
    RETURN_DONE,
};

/* second_failure.c. Runs one event at a time, and stops at the first one that reaches the stage. */
bool stages_run_to(struct sim_cluster *cluster, unsigned victim, enum stage stage);

/* full_nodes.c. The victim has just fallen ill, and the cluster is quiet again afterwards. */
bool full_nodes_are_drawn(const struct sim_cluster *cluster);
bool full_nodes_run(struct sim_cluster *cluster, unsigned victim);

/* cancels.c. The victim is well so far. `expected`: without any change, it would be given up. */
bool cancels_run(struct sim_cluster *cluster, unsigned victim, bool expected);

/* cancels.c and restarts.c. The victim is well so far, and the others can restore its replicas. */
bool additions_run(struct sim_cluster *cluster, unsigned victim);
bool restarts_run(struct sim_cluster *cluster, unsigned victim);
