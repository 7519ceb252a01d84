/* SPDX-License-Identifier: Apache-2.0
 *
 * A *choice* is a list of whole names and prefixes of buckets. An empty one has all buckets.
 *
 *     entry   is_prefix u8 | u8 size, name */
#pragma once

#include "proto/wire/auth.h"

void choice_append(struct buffer *choice, struct bytes name, bool is_prefix);
void choice_append_token(struct buffer *choice, const struct auth_token *token);
/* Returns false at the end, or if the choice is malformed, which sets `choice->failed`. */
bool choice_next(struct reader *choice, struct bytes *ret_name, bool *ret_is_prefix);
bool choice_has(struct bytes choice, struct bytes bucket);
bool choice_has_register(struct bytes choice, struct bytes name); /* as register_name builds it */
