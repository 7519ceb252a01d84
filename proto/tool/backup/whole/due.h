/* SPDX-License-Identifier: Apache-2.0
 *
 * The registers that a backup must get again, because they were reported since its last get. A long
 * pass may collect millions, so only the last megabyte stays in memory. The others wait in a layer
 * that no manifest names, and so are encrypted like the backup. */
#pragma once

#include "proto/tool/backup/files/layer.h"

/* The caller sets `spilled.dir`, and zeroes the rest. */
struct due {
    uint64_t count;              /* a register may count once in each batch */
    struct buffer batch;         /* as the guests of proto/model/transaction_state.h */
    struct map offsets;          /* by the digest of a name: where its entry in `batch` ends */
    struct layer_writer spilled; /* has an item for each earlier batch */
};

/* The registers that were due when a round began. */
struct due_round {
    struct backup_dir *dir;
    struct layer layer;
    struct stack stack;
    struct buffer batch, last_batch;
};

/* If one of these fails, backup_dir_error says why. */
MUST_CHECK bool due_add(struct due *due, struct bytes name, uint64_t version);
/* Moves all registers into the round, which the caller has zeroed, and must end with
 * due_round_fini. */
MUST_CHECK bool due_begin_round(struct due *due, struct due_round *round);
/* Returns the next batch, in the form of `due.batch`. It is empty at the end. */
MUST_CHECK bool due_round_next(struct due_round *round, struct bytes *ret_batch);
void due_round_fini(struct due_round *round);
void due_clear(struct due *due);
