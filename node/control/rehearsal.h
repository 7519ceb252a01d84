/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks in advance that the other members have room for a lost one. */
#pragma once

#include "node/control/control.h"

void control_rehearse_loss(struct control *control);
