/* SPDX-License-Identifier: Apache-2.0
 *
 * After a failed write-back, Linux keeps the pages in its cache and marks them as clean. A later
 * sync then succeeds without writing them, and their contents are gone after the next mount. This
 * file finds such pages, and writes them again. */
#pragma once

#include "node/io/disk/read_meter.h"

/* Compares what the page cache has of a synced file with what the disk has, and writes and syncs
 * the parts that differ. It leaves out the part of a segment that the segment's own chunks show to
 * be synced. `fd` is the store's file with the id `file`, open for reading. 0 or -errno. */
MUST_CHECK int unsaved_pages_save(int directory, uint64_t store_id, uint64_t file, int fd,
                                  struct read_meter *meter);
