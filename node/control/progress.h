/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the loops how far a change of members has come. */
#pragma once

#include "node/control/announcements.h"
#include "node/control/control.h"

void control_tell_progress(struct control *control, const struct announcement *own);
