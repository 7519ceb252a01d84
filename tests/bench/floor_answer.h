/* SPDX-License-Identifier: Apache-2.0
 *
 * What the floor answers to clients: as long as what shoald says. */
#pragma once

#include "proto/base/bytes.h"

void floor_answer_empty(struct buffer *out, uint32_t id); /* an empty map */
void floor_answer_put(struct buffer *out, uint32_t id);
void floor_answer_get(struct buffer *out, uint32_t id, struct bytes value);
