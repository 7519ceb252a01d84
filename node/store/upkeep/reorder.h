/* SPDX-License-Identifier: Apache-2.0
 *
 * Reordering: when compaction has nothing else to do, it rewrites the segments that are scattered
 * (scatter.h), because its copies come out in ring order. This file decides when it does so, and
 * how fast. The passes themselves are ordinary ones. node/store/README.md has the reasons. Private
 * to node/store. */
#pragma once

#include "node/store/upkeep/victims.h"

struct store_reorder {
    bool in_batch; /* Reordering has begun, and goes on until no closed segment is scattered. */
    uint64_t total_bytes; /* the live bytes of all segments that reordering has taken on */

    /* `rate` is how fast the log grows by *fresh* bytes, which are those that compaction did not
     * write, in bytes a second. The other two fields have the time and the total of its last
     * measurement. */
    uint64_t rate, rate_ms, rate_fresh_bytes;
    /* After a pass that was too slow, no other begins while `rate` is above `rate_max`. That limit
     * ends at `rate_max_until_ms`. */
    uint64_t rate_max, rate_max_until_ms;

    /* The pass that is under way, and the figures at its beginning. */
    bool runs;
    uint64_t begun_ms, fresh_bytes, spent_bytes, live_bytes;
    unsigned round, rounds; /* see store_reorder_round_covers */
    uint64_t lead;          /* the bytes that the pass must read or copy for each fresh byte */
};

void store_reorder_tick(struct store *store);
/* Chooses scattered segments as the victims of the next pass, if compaction has found no others and
 * reordering is due. */
void store_reorder_choose(struct store *store, struct store_victims *victims);
/* Returns whether the present round of the pass copies the records at this position. A pass that
 * cannot hold its victims in memory reads them in several rounds, and copies one part of the ring
 * in each. That makes the sorted runs in the log no longer, but a reader meets fewer of them at a
 * time, and needs less cache. Any other pass has one round, which covers all positions. */
bool store_reorder_round_covers(const struct store_reorder *reorder, uint64_t position);
bool store_reorder_is_last_round(const struct store_reorder *reorder);
/* Whether the pass must hurry, because too many puts would otherwise land between its copies. */
bool store_reorder_is_behind(const struct store *store);
/* Call this at the end of every pass of compaction, even one that did not reorder. */
void store_reorder_end_pass(struct store *store);
