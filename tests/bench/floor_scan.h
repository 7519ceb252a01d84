/* SPDX-License-Identifier: Apache-2.0
 *
 * As much of MessagePack as the requests of libshoal need. */
#pragma once

#include "proto/base/bytes.h"

/* Cuts one value off *rest. False: it is not whole. Strings and wide numbers give their bytes. */
bool floor_scan(struct bytes *rest, struct bytes *ret_bytes);
/* Whether a map of fewer than 16 pairs has this key. */
bool floor_has(struct bytes map, const char *key);
/* A number from its bytes, big-endian. */
uint32_t floor_number(struct bytes bytes);
