/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges this node's fitness. */
#pragma once

#include "node/cluster/member_record.h"
#include "node/control/control.h"

/* Fills in `unfit`, `unreached` and `disk` of this node's record. */
void control_judge_fitness(const struct control *control, struct member_meta *meta);
/* Logs a change in a member's fitness. `before` has the reasons for which it was unfit until
 * now. */
void control_log_fitness(const struct control *control, const struct member_meta *meta,
                         unsigned before);
