/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup may *hold* the commits of its buckets for a moment, so that it can catch up with them
 * (proto/tool/backup/whole/README.md). This file decides how long and how often. A hold only helps
 * the backup to finish, and no proof relies on it. */
#pragma once

#include "proto/base/bytes.h"

enum { HOLD_SHARE = 10 }; /* a hold lasts for at most a tenth of the time until the next one */

/* Each kind of token has its own hold, so that one team's token cannot use up or end the holds that
 * a backup of the whole cluster needs. */
enum holder { HOLDER_OF_ALL, HOLDER_OF_SOME, HOLDERS };

struct hold {
    uint64_t from_ms, until_ms;
    bool granted;         /* if not, it holds nothing, and only counts for the rest */
    uint64_t rested_ms;   /* when the rest after all earlier holds ends */
    struct buffer choice; /* its buckets (proto/wire/touched.h) */
};

/* Returns whether a hold begins. While one lasts, the call changes nothing. */
bool hold_begin(struct hold *hold, uint64_t now_ms, uint32_t length_ms, struct bytes choice);
void hold_end(struct hold *hold, uint64_t now_ms);
/* How long it takes until another hold is granted. */
uint64_t hold_rest_ms(const struct hold *hold, uint64_t now_ms);

bool holds_cover(const struct hold holds[static HOLDERS], uint64_t now_ms, struct bytes bucket);
void holds_fini(struct hold holds[static HOLDERS]);
