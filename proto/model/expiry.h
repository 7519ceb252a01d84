/* SPDX-License-Identifier: Apache-2.0
 *
 * For those who must look at an object again when it changes without a write. */
#pragma once

#include "proto/model/object.h"

/* The first Unix time after `wall_ms` at which something in the object expires. 0: there is none.
 */
uint64_t object_next_expiry_ms(const struct object *object, uint64_t wall_ms);
