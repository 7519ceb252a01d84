/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts real objects into the store of a rig, for the tests of purging and of expiry. */
#pragma once

#include "tests/unit/support/store_rig.h"

/* The object's version vector has one or two `actors`. The first wrote all versions. */
static inline void rig_put_versions(struct rig *rig, enum store_space space, unsigned key,
                                    unsigned actors, unsigned count, struct version *versions)
{
    struct dot dots[] = {{{1, 1}, 9}, {{1, 2}, 9}};
    const struct object object = {
        .clock = {.count = actors, .at = dots}, .version_count = count, .versions = versions};
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    char name[16];
    struct store_record record = {
        .key = rig_key(rig, space, key, name), .target_count = space == STORE_HINT, .targets = {7}};
    uint64_t write;
    int r;

    for (unsigned i = 0; i < count; i++)
        versions[i].dot = (struct dot){dots[0].actor, i + 1};
    object_encode(&object, &bytes);
    record.object = buffer_bytes(&bytes);
    r = store_put(rig->store, &record, &write);
    assert(r == 0);
}
