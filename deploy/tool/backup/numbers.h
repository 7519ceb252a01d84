/* SPDX-License-Identifier: Apache-2.0
 *
 * A table from random keys of 64 bits, such as layer_key, to numbers. */
#pragma once

#include "proto/base/base.h"

struct number_table { /* all zeroes: empty */
    size_t count, capacity;
    uint64_t *keys;
    uint32_t *numbers; /* 0: a free slot */
};

uint32_t number_table_get(const struct number_table *table, uint64_t key); /* 0: it has none */
void number_table_set(struct number_table *table, uint64_t key, uint32_t number); /* not 0 */
void number_table_fini(struct number_table *table);
