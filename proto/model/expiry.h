/* SPDX-License-Identifier: Apache-2.0
 *
 * Expiry changes an object without a write. This says when that happens next. */
#pragma once

#include "proto/model/object.h"

/* The first Unix time after `wall_ms` at which a version expires, or 0 if none does. */
uint64_t object_next_expiry_ms(const struct object *object, uint64_t wall_ms);
