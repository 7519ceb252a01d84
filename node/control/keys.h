/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes new cluster keys. */
#pragma once

#include "node/control/control.h"

void control_take_keys(struct control *control, struct bytes secrets);
