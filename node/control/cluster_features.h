/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns on the features that all members have. */
#pragma once

#include "node/control/control.h"

/* Turns on the features that all members now support. Returns true if there are new ones, which the
 * caller must then save and publish. */
bool cluster_features_gain(uint32_t *features, const struct control *control);
