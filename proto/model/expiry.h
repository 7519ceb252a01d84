/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds when an object's next value expires. */
#pragma once

#include "proto/model/object.h"

/* The first Unix time after `wall_ms` at which a version expires, or 0 if none does. */
uint64_t object_next_expiry_ms(const struct object *object, uint64_t wall_ms);
