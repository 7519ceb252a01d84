/* SPDX-License-Identifier: Apache-2.0
 *
 * A *patch* has the results of the gets that follow a backup's pass. Applying it to a part adds a
 * layer, in which they replace what the pass has read. */
#pragma once

#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/files/layer.h"

struct patch {
    struct buffer registers; /* pointers to the results */
    uint64_t bytes;          /* the memory that they take */
};

/* What patch_apply has changed. */
struct patched {
    struct layer layer; /* its weight is 0 if the part had all these values */
    uint64_t keys;
    uint64_t added_weight, hidden_weight; /* as in item_weight */
};

/* A get does not return the version of an absent register, so that is saved with `known_version`.
 * A later result for the same register replaces this one. */
void patch_add(struct patch *patch, const struct backup_info *info, struct bytes name,
               struct shoal_register found, uint64_t known_version);
/* The part must have room for another layer. If it fails, backup_dir_error says why. */
MUST_CHECK bool patch_apply(struct patch *patch, struct backup_dir *dir, unsigned number,
                            struct part *part, struct patched *ret_patched);
void patch_clear(struct patch *patch);
