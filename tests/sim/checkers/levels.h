/* SPDX-License-Identifier: Apache-2.0
 *
 * Consistency levels, which a request names or takes from the cluster's default. If the levels of a
 * write and of a later read overlap, as `quorum` does with `quorum`, then
 *
 *   - the read shows the write, or what has replaced it;
 *   - the read inside an overwrite or a delete without a context finds the write, and removes it.
 *
 * Reads are monotonic, too. What a get at a majority level has shown counts as a write at that
 * level, so a later get must know all its values, and must not show one that it had seen removed.
 *
 * This checker goes by the names of the levels alone, and ignores whom an answer says it has
 * counted. It excuses a write only if a node has lost it unawares, or if all owners that took it
 * have lost their stores. With regions, one lost store leaves the write to answers.c, which knows
 * in which regions it is still due. An earlier get is excused only by owners of its key: one has
 * lost data unawares, a majority of them in some region have lost their stores, or one has refused
 * a copy for lack of room while the get ran.
 *
 * A power loss counts as such a loss only for a request whose `dw` is 0, and for a get with both
 * `head` and `notfound_ok`. All others must outlive it, even if it hits all nodes at once. */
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

/* How many of a region's `copies` a quorum counts, which may be a word. */
unsigned levels_count(int32_t asked, unsigned copies);
bool levels_is_wide(enum consistency level); /* it asks other regions too */

/* Fills in the level, the quorums and the `dw` that must apply to a request, from its own level and
 * the cluster's defaults. They are for the checkers, and are not sent, because `set` stays. */
void levels_complete(const struct checker *checker, struct rpc_options *options);
/* The level whose promises hold for these completed options; CONSISTENCY_NONE: there is none. */
enum consistency levels_of(const struct rpc_options *options, bool reads);

void levels_name(struct rpc_options *options, enum consistency level); /* in place of its quorums */
/* Gives some requests a level, and leaves more of others to the defaults. Then it completes them.
 */
void levels_draw(struct level_draws *draws, const struct checker *checker,
                 struct level_limits limits, struct rpc_options *options);

/* A get with a level has succeeded. */
void levels_check_read(struct checker *checker, struct op *read);
