/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a node from serving if it was removed, or runs on an old copy of its data. */
#pragma once

#include "node/control/control.h"

void control_stay_out(struct control *control);
