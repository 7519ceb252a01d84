/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "node/store/index/unchanged.h"
#include "proto/base/hash.h"
#include "proto/model/register.h"
#include "proto/model/register_state.h"

/* Returns a digest of what a register's record shows to followers, as a `state` for unchanged.h.
 * The ballot is a part of it, because a failed write may have had the same version under another.
 */
static inline uint64_t shown_state_of(const struct register_record *record)
{
    const struct ballot ballot = record->ballot;
    struct register_view view;

    if (!register_view_of(record->state, &view) || view.version == 0)
        return STATE_UNWRITTEN;
    const uint64_t parts[] = {ballot.epoch, ballot.round,    ballot.run,
                              view.version, view.expires_ms, view.has_value};

    return digest64(bytes_of(parts, sizeof(parts))) | 1;
}
