/* SPDX-License-Identifier: Apache-2.0
 *
 * Reordering: when compaction has nothing else to do, it rewrites the segments that are scattered
 * (scatter.h), because its copies come out in ring order. This file decides when it does so, and
 * how fast. The passes themselves are ordinary ones. node/store/README.md has the reasons. Private
 * to node/store. */
#pragma once

#include "node/store/upkeep/victims.h"

struct store_reorder {
    bool in_batch;        /* it goes on until no closed segment is scattered */
    uint64_t total_bytes; /* live bytes of the victims of all passes */

    /* The rate at which the log grows by other writes than compaction's, in bytes a second. */
    uint64_t rate, rate_ms, rate_fresh_bytes;
    uint64_t rate_max, rate_max_until_ms; /* the last pass could not keep ahead of a higher one */

    /* The pass that is under way, and the figures at its beginning. */
    bool runs;
    uint64_t begun_ms, fresh_bytes, spent_bytes, live_bytes;
    unsigned round, rounds; /* see store_reorder_holds */
    uint64_t lead;          /* bytes that it must read or copy for each fresh byte */
};

void store_reorder_tick(struct store *store);
/* Chooses victims if compaction has found no others, and a pass should begin. */
void store_reorder_choose(struct store *store, struct store_victims *victims);
/* A pass that cannot hold its victims in memory reads them in several rounds, and copies one part
 * of the ring in each. Its runs are no longer for that, but a reader meets fewer of them at a time,
 * and needs less cache. Any other pass has one round, which holds all positions. */
bool store_reorder_holds(const struct store_reorder *reorder, uint64_t position);
bool store_reorder_is_last_round(const struct store_reorder *reorder);
/* Whether the pass must hurry, because too many puts would otherwise land between its copies. */
bool store_reorder_is_behind(const struct store *store);
void store_reorder_end_pass(struct store *store); /* any pass of compaction */
