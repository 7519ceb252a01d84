/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a store has come with opening. */
#pragma once

struct store;

/* Returns the progress in thousandths. If there are checkpoints, they make up the first half and
 * the log the second, because only a checkpoint's end says how much of the log must be read. */
unsigned store_opening_progress(const struct store *store);
