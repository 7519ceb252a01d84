/* SPDX-License-Identifier: Apache-2.0
 *
 * How a copy of the store (node/io/disk/reshard.h) replaces the original. Everything happens inside
 * the directory `store`, which may be a mount point or a symbolic link. The name of the copy's
 * directory says how far the switch has come:
 *
 *   copy.partial    the original counts; a start removes the copy
 *   copy.complete   the copy is synced, and counts; the original's files are being removed
 *   copy.moving     the original is gone; the copy's files are being moved up into `store`
 *
 * The data directory must be locked. Results are 0 or -errno. */
#pragma once

#include "proto/base/base.h"

#define STORE_SWITCH_PARTIAL "copy.partial"

/* Makes the copy the valid store, in place of the original. The copy must be complete and
 * synced. */
MUST_CHECK int store_switch_commit(int store);
/* Finishes a switch that was committed, or removes a copy that was not committed. */
MUST_CHECK int store_switch_recover(int store);
/* Returns true if a switch was committed, but is not finished yet. */
bool store_switch_unfinished(int store);

/* Cleans up after a switch that was interrupted in a release before 0.2. Those releases made the
 * copy in `store.new`, beside the directory `store`. */
MUST_CHECK int store_switch_recover_beside(int data_directory);
