/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns on the features that all members have. */
#pragma once

#include "node/control/control.h"

/* Turns on the features that all members now support. Returns true if there are new ones, which the
 * caller must then save and publish. */
bool control_gain_features(struct control *control);
/* Like control_gain_features, but also saves and publishes new features. */
void control_check_features(struct control *control);
