/* SPDX-License-Identifier: Apache-2.0
 *
 * The number of replicas: what `shoal replicas` and `shoal region copies` have in common. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Describes what the region loses by going down to `wanted` replicas. Returns a JSON string of
 * several lines without a final newline, which the caller owns. Returns NULL if `wanted` is not
 * lower than the number in `status`. */
json_t *replicas_describe_loss(const json_t *status, struct bytes region, long long wanted);
