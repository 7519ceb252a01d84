/* SPDX-License-Identifier: Apache-2.0
 *
 * Consistency levels, in runs with --levels. If the levels of a write and of a later read overlap,
 * as `quorum` does with `quorum`, then
 *
 *   - the read shows the write, or what has replaced it;
 *   - the read inside an overwrite or a delete without a context finds the write, and removes it.
 *
 * Reads are monotonic, too. What a get at a majority level has shown counts as a write at that
 * level, so a later get must know all its values, and must not show one that it had seen removed.
 *
 * This checker goes by the names of the levels alone, and ignores whom an answer says it has
 * counted. It excuses a write only if a node has lost it unawares, as in a power loss, or if all
 * owners that took it have lost their stores. With regions, one lost store leaves the write to
 * answers.c, which knows in which regions it is still due. An earlier get is excused only by
 * owners of its key: one has lost data unawares, a majority of them in some region have lost their
 * stores, or one has refused a copy for lack of room while the get ran. */
#pragma once

#include "tests/sim/checkers/checker.h"

struct level_draws {
    struct prng prng; /* Its own, so that the other draws of a seed stay as they are. */
    uint32_t per_million;
};

/* The levels that suit a request. */
struct level_limits {
    unsigned count_max; /* `two` and `three` are refused if the key has fewer owners. */
    bool local;         /* The request cannot span regions, or its answer has no counts of them. */
};

/* How many of a region's `copies` the level counts. */
unsigned levels_owners(enum consistency level, unsigned copies);
bool levels_is_wide(enum consistency level); /* it asks other regions too */

/* Gives some requests a level in place of their quorums. The values of `r`, `w`, `pr` and `pw` are
 * not sent then, but hold what the level must come to, for the checkers of the counts. */
void levels_draw(struct level_draws *draws, const struct checker *checker,
                 struct level_limits limits, struct rpc_options *options);

/* A get with a level has succeeded. */
void levels_check_read(struct checker *checker, struct op *read);
