/* SPDX-License-Identifier: Apache-2.0
 *
 * CRC32C (Castagnoli), the checksum of the log: by the processor's instruction where there is
 * one, else by table. */
#pragma once

#include "proto/base/bytes.h"

/* Continues `crc`, which is 0 at the beginning, over `bytes`. */
uint32_t crc32c(uint32_t crc, struct bytes bytes);

/* The same by table only: what machines without the instruction run, for the tests. */
uint32_t crc32c_table(uint32_t crc, struct bytes bytes);
