/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a move that has run out of room. */
#pragma once

#include "node/control/control.h"

/* Takes back a move that cannot end. Call it while a loop reports NOTE_STUCK. */
void control_end_stuck_move(struct control *control);
