/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when to take back a move that has run out of room. */
#pragma once

#include "node/control/control.h"
#include "node/control/decision.h"

/* Proposes to take back a move that cannot end. Call it while a loop reports NOTE_STUCK. */
struct decision stuck_move_step(uint64_t *check_ms, const struct control *control);
