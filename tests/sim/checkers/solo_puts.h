/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows each put that a node stores while it knows that it is cut off (proto/model/solo.h). The
 * ledger counts that copy as lost once the node is given up. But if the put was acknowledged, it
 * must reach another node by the end of the run, whatever other faults happen meanwhile. The only
 * excuses are those that the manual lists under "Writes that only the absent member has". */
#pragma once

#include "proto/model/object.h"
#include "tests/sim/driver/driver.h"

struct sim_cluster;

/* From the driver's hooks. The first is for plain keys, after checker_stored. */
void solo_puts_stored(struct sim_cluster *cluster, unsigned machine, const struct store_key *at,
                      const struct object *object);
void solo_puts_stepped(struct sim_cluster *cluster, const struct driver_part *part);
void solo_puts_lost(struct sim_cluster *cluster, unsigned machine, bool wiped, bool silent);
void solo_puts_damaged(struct sim_cluster *cluster, unsigned machine, unsigned keys); /* by bit */
void solo_puts_given_up(struct sim_cluster *cluster, unsigned machine);

void solo_puts_judge(struct sim_cluster *cluster); /* when the cluster is quiet */
