/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks into a machine's store as a process would find it that started now: recovers it from its
 * disk, reads, and writes nothing. */
#pragma once

#include "node/store/store.h"
#include "tests/sim/world/disk.h"

struct inspection { /* only `store` is public */
    const struct disk *disk;
    struct store *store;
    struct effects effects;
};

/* False: recovery does not come to an end. */
MUST_CHECK bool inspection_open(struct inspection *inspection, const struct disk *disk,
                                const struct store_options *options);
/* The same without the checkpoints, so that it reads the whole log. */
MUST_CHECK bool inspection_open_log(struct inspection *inspection, const struct disk *disk,
                                    const struct store_options *options);
void inspection_close(struct inspection *inspection);

/* 0: the object's bytes are appended; else enum store_outcome. */
MUST_CHECK int inspection_read(struct inspection *inspection, const struct store_key *key,
                               struct buffer *object);
