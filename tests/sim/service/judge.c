/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether a run has served as well as it could, and whether a series of seeds has passed. */
#include "tests/sim/service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    LOST_MAX = 3, /* calls in a span, besides 1 % */
    GOODPUT_PERCENT_MIN = 50,
    GOODPUT_MEDIAN_MIN = 60,
    /* Goodput counts the calls that are made in this time, once the windows have found their size.
     */
    GOODPUT_FROM_S = 2,
    GOODPUT_UNTIL_S = 5,
};

enum span { BEFORE, DURING, AFTER, SPANS };
enum verdict { NOT_JUDGED, KEPT, LOSES_CALLS, STARVES };

/* Sums the slots that lie wholly in this time. */
static struct tally sum(const struct outcome *outcome, uint64_t from_us, uint64_t until_us)
{
    struct tally all = {0};

    for (uint64_t i = (from_us + SLOT_US - 1) / SLOT_US; i < until_us / SLOT_US; i++) {
        all.made += outcome->slots[i].made;
        all.good += outcome->slots[i].good;
        all.slow += outcome->slots[i].slow;
        all.work += outcome->slots[i].work;
    }
    return all;
}

/* A span is judged only if the witness has lost nothing and had time to spare. Otherwise chance
 * decides which calls fail, and two runs of the witness would differ too. A pool that is held back
 * loses no call but makes fewer, so that counts as well. */
static enum verdict judge_span(struct tally shipped, struct tally witness)
{
    if (witness.made == 0 || witness.good < witness.made || witness.slow > witness.made / 100)
        return NOT_JUDGED;
    if (shipped.made - shipped.good > LOST_MAX + shipped.made / 100)
        return LOSES_CALLS;
    return shipped.good + LOST_MAX < witness.good * 3 / 4 ? STARVES : KEPT;
}

static void print_good_calls(const char *name, const struct plan *plan,
                             const struct outcome *outcome)
{
    printf("  %s, good calls in each second:", name);
    for (uint64_t us = 0; us < plan_length_us(plan); us += SECOND_US) {
        const struct tally second = sum(outcome, us, us + SECOND_US);

        printf(" %u/%u", second.good, second.made);
    }
    printf("\n");
}

static void count_seed(struct totals *totals, bool kept, bool has_room)
{
    totals->seeds++;
    totals->failed += !kept;
    totals->failed_with_room += !kept && has_room;
}

bool judge_below_capacity(const struct plan *plan, const struct outcome *shipped,
                          const struct outcome *witness, bool logs, struct totals *totals)
{
    static const char *const verdicts[] = {"not judged", "kept", "LOSES CALLS", "STARVES"};
    /* A call that is made shortly before the disturbance may still be under way when it begins. */
    const uint64_t calm_us = DISTURBED_US - MIN(plan->timeout_ms, 2000U) * (uint64_t)MS_US;
    const uint64_t edges[SPANS + 1] = {0, calm_us, plan_settled_us(plan), plan_length_us(plan)};
    const bool broken = shipped->broken || witness->broken;
    enum verdict found[SPANS];
    bool kept = !broken;

    for (enum span span = 0; span < SPANS; span++) {
        found[span] = judge_span(sum(shipped, edges[span], edges[span + 1]),
                                 sum(witness, edges[span], edges[span + 1]));
        kept &= found[span] <= KEPT;
        totals->calm_spans += span != DURING;
        totals->judged_spans += span != DURING && found[span] != NOT_JUDGED;
    }
    count_seed(totals, kept, broken || (plan->workers == 0 && 2 * plan->per_s < plan->capacity));
    if (kept && !logs)
        return true;
    printf("seed %" PRIu64 ": before the disturbance %s, during it %s, after it %s\n", plan->seed,
           verdicts[found[BEFORE]], verdicts[found[DURING]], verdicts[found[AFTER]]);
    plan_print(plan);
    print_good_calls("shipped", plan, shipped);
    print_good_calls("witness", plan, witness);
    return kept;
}

/* Calls count by the work that they need. Otherwise the figure would mostly say whether the cheap
 * or the dear ones have got through. */
bool judge_beyond_capacity(const struct plan *plan, const struct outcome *shipped, bool logs,
                           struct totals *totals)
{
    const struct tally tally =
        sum(shipped, GOODPUT_FROM_S * (uint64_t)SECOND_US, GOODPUT_UNTIL_S * (uint64_t)SECOND_US);
    const unsigned percent = tally.work / (GOODPUT_UNTIL_S - GOODPUT_FROM_S) / plan->capacity;
    const bool kept = !shipped->broken && percent >= GOODPUT_PERCENT_MIN;

    buffer_append(&totals->goodputs, &percent, sizeof(percent));
    count_seed(totals, kept, shipped->broken);
    if (kept && !logs)
        return true;
    printf("seed %" PRIu64 ": goodput is %u %% at %u times the capacity\n", plan->seed, percent,
           plan->per_s / plan->capacity);
    plan_print(plan);
    print_good_calls("shipped", plan, shipped);
    return kept;
}

static int compare_numbers(const void *left, const void *right)
{
    const unsigned *a = left, *b = right;

    return (*a > *b) - (*a < *b);
}

/* Near its capacity, a cluster may be unlucky. So one seed in a hundred may fail there. */
bool judge_series(struct totals *totals)
{
    unsigned *goodputs = (unsigned *)(void *)totals->goodputs.data;
    const size_t count = totals->goodputs.size / sizeof(*goodputs);
    const unsigned allowed = totals->seeds > 1 ? (totals->seeds + 99) / 100 : 0;

    printf("%u of %u seeds failed", totals->failed, totals->seeds);
    if (count > 0) {
        qsort(goodputs, count, sizeof(*goodputs), compare_numbers);
        printf("; goodput: median %u %%, lowest tenth %u %%, least %u %%\n", goodputs[count / 2],
               goodputs[count / 10], goodputs[0]);
        if (count > 1 && goodputs[count / 2] < GOODPUT_MEDIAN_MIN)
            return false;
    } else {
        printf(", %u of them below half of the capacity; the witness judged %u of %u calm spans\n",
               totals->failed_with_room, totals->judged_spans, totals->calm_spans);
    }
    return totals->failed_with_room == 0 && totals->failed <= allowed;
}
