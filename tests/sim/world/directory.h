/* SPDX-License-Identifier: Apache-2.0
 *
 * Directories in memory, which implement node/io/disk/directory.h for the simulator. Every change
 * is durable at once. The death of a process is simulated by letting all further changes fail. */
#pragma once

#include "node/io/disk/directory.h"
#include "tests/sim/world/disk.h"

int sim_directory_new(void); /* Makes a root, whose descriptor is never 0. */
void sim_directory_free(int root);

/* The process dies instead of making its `count`-th change from now on. With 0 it lives. */
void sim_directory_die_at(unsigned count);
bool sim_directory_died(void);

/* These move the files of a store from a synced disk into a directory, and back. */
void sim_directory_load(int directory, struct disk *disk, bool state_is_copy);
void sim_directory_unload(int directory, struct disk *disk);
