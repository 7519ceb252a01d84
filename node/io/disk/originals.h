/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the files that a node wrote from copies of them, by their inodes and times. A snapshot of
 * the whole file system keeps both, and passes for the original. */
#pragma once

#include "node/store/store.h"

/* Call it after the last write to a new file. Its time of modification then holds a hash of its
 * inode number and time of birth, which no copy shares. The hash lies in the microseconds, or in
 * the seconds if the file system keeps no more. If that fails, it counts as a copy. */
void originals_mark(int fd);

/* Whether `state` in this store directory lacks its mark. */
bool originals_state_copied(int directory);

/* Whether another program has set the times of a segment since `state` was written, as `cp -a` and
 * rsync do. They may put back an older log and leave `state` as it was. A chown has that effect
 * too. */
bool originals_log_copied(int directory, const struct store_segment *segments, unsigned count);
