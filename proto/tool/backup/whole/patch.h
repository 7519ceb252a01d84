/* SPDX-License-Identifier: Apache-2.0
 *
 * A *patch* adds a layer to a part, in which registers' former states replace what the pass has
 * read. */
#pragma once

#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/files/layer.h"

struct patch_register {
    struct bytes name;
    /* If the register is absent, this still has its version, which is 0 if it was never written. */
    struct shoal_register state;
};

/* The caller sets the members from `dir` to `part`, and zeroes the rest. The part must have room
 * for another layer. */
struct patch {
    struct backup_dir *dir;
    unsigned number;
    struct part part; /* the new part, once patch_finish has succeeded */

    uint64_t keys;                        /* how many registers it has changed */
    uint64_t added_weight, hidden_weight; /* as in item_weight */
    struct layer_writer writer;

    bool is_open;
    struct stack stack;
    const struct layer_item *ahead; /* the first old item that has not been passed */
};

/* Replaces the registers at one position. That is nearly always one, but keys may share a position.
 * The positions must ascend. If this or patch_finish fails, backup_dir_error says why. */
MUST_CHECK bool patch_replace(struct patch *patch, uint64_t position,
                              const struct patch_register *registers, size_t count);
MUST_CHECK bool patch_finish(struct patch *patch);
void patch_fini(struct patch *patch);
