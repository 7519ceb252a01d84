/* SPDX-License-Identifier: Apache-2.0
 *
 * Files for segments to come, `spare-<n>` in the store directory: those that finished segments
 * left, to be written again (their blocks are there and have been written: a sync has less to do),
 * and new ones, allocated before anybody waits for them. They are the reserve of a full disk, too:
 * with them it still takes deletes, and what compaction copies. STORE.md says why what they hold is
 * no danger.
 *
 * spares_keep and spares_make block and are called on a helper thread, between a slot's reservation
 * and its spares_done, both on the loop. */
#pragma once

#include "proto/base.h"

enum {
    SPARES_MAX = 6,   /* what is given up beyond that is removed */
    SPARES_READY = 4, /* made in advance: the next segment and a reserve of three */
    SPARE_NAME_SIZE = 16,
};

struct spares {    /* private */
    int directory; /* descriptor of the store directory, the caller's */
    uint64_t size; /* of a segment; 0: there are no spares */
    enum spare_state { SPARE_NONE, SPARE_RESERVED, SPARE_READY } at[SPARES_MAX];
};

/* Takes over those that there are, and empties them: a power loss may have undone the renaming of
 * one whose content lived on, and the number it was written under comes again. One of another size
 * is removed. */
void spares_init(struct spares *spares, int directory, uint64_t size);
unsigned spares_count(struct spares *spares); /* ready or about to be; forgets those dropped */

/* A slot for one more, or -1. */
int spares_reserve(struct spares *spares);
void spares_done(struct spares *spares, int slot, bool ready);

/* Renames a file to the slot's and syncs the directory. 0; -errno; SPARES_E_UNFIT: it is not of the
 * usual size. */
enum spares_outcome { SPARES_E_UNFIT = 1 };
MUST_CHECK int spares_keep(const struct spares *spares, int slot, const char *name);
/* Allocates a new file for the slot: 0 or -errno. */
MUST_CHECK int spares_make(const struct spares *spares, int slot);

/* Renames one that is ready to this name: 0; -ENOENT: there is none; -errno. */
MUST_CHECK int spares_take(struct spares *spares, const char *name);
/* Of all loops of a node, but only on the file system of `directory`. `store` is a descriptor of
 * the directory `store`. Any thread may call these, at any time. */
uint64_t spares_node_bytes(int store, int directory);
MUST_CHECK bool spares_node_drop(int store, int directory); /* removes one; false: there is none */
/* Removes one of a store's to make room on the disk; false: there is none. Any thread may, at any
 * time. */
MUST_CHECK bool spares_drop(int directory);
