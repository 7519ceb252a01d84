/* SPDX-License-Identifier: Apache-2.0
 *
 * How fast compaction works. Each turn gets a budget of bytes to read or copy, which grows with
 * what was put. Private to node/store. */
#pragma once

#include "proto/base/base.h"

struct store;
struct store_compaction;

/* Bytes that the log has grown by, and that compaction has yet to give back. */
uint64_t store_pace_debt(const struct store *store);
bool store_pace_may_copy(const struct store *store);
/* Returns whether compaction is throttled. It runs at full speed if the load is low, or the disk is
 * short of space. */
bool store_pace_applies(const struct store *store);
/* Returns the size of one step of compaction, which is the smallest budget that a turn can get. */
uint64_t store_pace_step(const struct store *store);
void store_pace_renew(struct store *store); /* Gives compaction its budget for this turn. */
void store_pace_spend(struct store_compaction *compaction, uint64_t bytes);
