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

/* The copy is whole and synced: from now on it counts, and the original does not. */
MUST_CHECK int store_switch_commit(int store);
/* Finishes a switch that was committed; removes a copy that was not. */
MUST_CHECK int store_switch_recover(int store);
bool store_switch_unfinished(int store); /* committed, and still to be finished */

/* Nodes before 0.2 made the copy beside `store`, as `store.new`. Cleans up after one of them that
 * was interrupted. */
MUST_CHECK int store_switch_recover_beside(int data_directory);
