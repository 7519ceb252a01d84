/* SPDX-License-Identifier: Apache-2.0
 *
 * What the control does when a disk is full, has recovered, or has used up its segment numbers. */
#pragma once

#include "node/control/control.h"

void control_restart_if_mended(struct control *control);
void control_restart_if_segments_spent(struct control *control);
/* Begins a read-only run. Returns false if the node cannot even serve reads, and only waits for
 * disk space. */
bool control_begin_read_only(struct control *control);
void control_end_read_only(struct control *control);
