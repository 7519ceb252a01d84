/* SPDX-License-Identifier: Apache-2.0
 *
 * CRC32C (Castagnoli), the checksum of the log. It is computed by the processor's instruction if
 * there is one, and otherwise with tables. */
#pragma once

#include "proto/base/bytes.h"

/* Continues `crc`, which is 0 at the beginning, over `bytes`. */
uint32_t crc32c(uint32_t crc, struct bytes bytes);

/* Computes the same checksum with tables, as machines without the instruction do. It is exported
 * for the tests. */
uint32_t crc32c_table(uint32_t crc, struct bytes bytes);
