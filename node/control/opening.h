/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows how far the node has come with opening its store. */
#pragma once

#include "node/control/control.h"

/* Updates the node's progress with opening its store. Call it when a loop has sent NOTE_FACTS. */
void control_follow_opening(struct control *control);
void control_log_opening(struct control *control);
