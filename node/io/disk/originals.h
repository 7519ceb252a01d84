/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the files that a node wrote from copies of them, such as a restored backup. It uses their
 * inode numbers and timestamps. A snapshot of the whole file system keeps both, so it cannot be
 * detected. */
#pragma once

#include "node/store/store.h"

/* Marks a new file as an original. Call it after the last write to the file. The mark is a hash of
 * the file's inode number and creation time, which no copy shares. It is stored in the microseconds
 * of the modification time, or in the seconds if the file system has only those. If marking fails,
 * the file later counts as a copy. */
void originals_mark(int fd);

/* Returns true if the file `state` in this store directory is a copy, or cannot be opened. */
bool originals_state_copied(int directory);

/* Returns true if another program has set the timestamps of a segment since `state` was written.
 * `cp -a` and rsync do that, and they may have put back an older log while leaving `state` as it
 * was. A chown also makes this return true. */
bool originals_log_copied(int directory, const struct store_segment *segments, unsigned count);
