/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures how far the time of each loop is from the right one. The other checkers allow for that
 * error, and not for the error of a machine's clock. With one wrong clock it must be small. */
#include "node/machine.h"
#include "proto/base/bits.h"
#include "tests/sim/world/cluster.h"

enum { ERROR_MS_MAX = 2000 }; /* a slow answer tells the time no better */

static int64_t error_ms_of(const struct sim_cluster *cluster, const struct env *env)
{
    const int64_t error_us =
        (int64_t)(env->wall_us - cluster->checker.epoch_ms * 1000 - cluster->heap.now_us);

    return (error_us + (error_us < 0 ? -999 : 999)) / 1000;
}

static void note_error(struct checker *checker, int64_t error_ms)
{
    checker->time_behind_ms = MIN(checker->time_behind_ms, error_ms);
    checker->time_ahead_ms = MAX(checker->time_ahead_ms, error_ms);
}

void clocks_answered_get(struct sim_cluster *cluster, unsigned index)
{
    const struct machine *machine = &cluster->driver.machines[index];

    for (unsigned loop = 0; machine->running && loop < machine->loops; loop++) {
        const struct node *node = machine->parts[MACHINE_LOOP + loop].node;

        if (excused(EXCUSE_GUESSED_TIME,
                    cluster->checker.wrong_clocks && node && !node->peers.time.known))
            note_error(&cluster->checker, error_ms_of(cluster, &node->env));
    }
}

void clocks_stepped(struct sim_cluster *cluster, const struct driver_part *part)
{
    struct checker *checker = &cluster->checker;
    const struct node *node = part->node;
    const unsigned machine = part->machine->index;
    int64_t error_ms;

    checker->wrong_clocks |= (unsigned)(part->machine->skew_ms != 0) << machine;
    /* Requests wait while a loop that has just started asks for the time. */
    if (!checker->wrong_clocks ||
        (!node->peers.time.known && cluster_time_is_awaited(&node->peers.time, &node->env)))
        return;
    error_ms = error_ms_of(cluster, &node->env);
    note_error(checker, error_ms);
    checker->ahead_ms[machine] =
        MAX(checker->ahead_ms[machine], MAX(error_ms, part->machine->skew_ms));
    cluster->ahead |= (unsigned)(error_ms > 0) << machine;
    if (BITS_COUNT(checker->wrong_clocks) == 1 && !checker->sole_member &&
        node->env.wall_is_known && node->env.wall_uncertainty_ms == 0 &&
        MAX(error_ms, -error_ms) > ERROR_MS_MAX)
        checker_broken(checker, 12, -1, "one wrong clock has moved the time of node %u by %lld ms",
                       machine, (long long)error_ms);
}
