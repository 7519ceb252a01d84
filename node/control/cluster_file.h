/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads and saves the file `cluster`. */
#pragma once

#include "node/control/control.h"

int control_load(struct control *control, const struct bytes *states, char *ret_error);
/* Returns NODE_E_CONFIG if this node's setting `region` differs from its region in the layout. The
 * node must be a member. */
int control_check_region(const struct control *control, char *ret_error);
void control_persist(struct control *control);
