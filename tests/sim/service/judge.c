/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether a run has served as well as it could, and whether a series of seeds has passed. */
#include "tests/sim/service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    LOST_MAX = 3, /* calls in a span, besides 1 % */
    BYSTANDER_DELAY_MS =
        500, /* by so much, its calls may on average exceed twice their time alone */
    /* Beyond capacity, the onset lasts until the windows have had time to find their size. The
     * calls of the last second are left out, because they meet no later ones. */
    ONSET_US = 4 * SECOND_US,
    STEADY_UNTIL_US = 7 * SECOND_US,
    ONSET_PERCENT_MIN = 25,
    GOODPUT_PERCENT_MIN = 50,
};

/* The shares that usually fail in a series of new seeds, in per cent. They were measured from seed
 * 2901010000 on, and are rounded up. node/overload/README.md says why some seeds fail. */
static const struct usual_shares {
    unsigned seeds, bystanders;
} below_capacity = {3, 7}, beyond_capacity = {15, 35};
enum { GOODPUT_MEDIAN_MIN = 90 };

enum span { BEFORE, DURING, AFTER, SPANS };
enum verdict { KEPT, LOSES_CALLS, STARVES, WAITS };
static const char *const verdicts[] = {"kept", "LOSES CALLS", "STARVES", "WAITS TOO LONG"};

/* Sums the slots that lie wholly in this time. */
static struct tally sum(const struct tally slots[static SLOTS], uint64_t from_us, uint64_t until_us)
{
    struct tally all = {0};

    for (uint64_t i = (from_us + SLOT_US - 1) / SLOT_US; i < until_us / SLOT_US; i++) {
        all.made += slots[i].made;
        all.good += slots[i].good;
        all.slow += slots[i].slow;
        all.work += slots[i].work;
        all.took_ms += slots[i].took_ms;
    }
    return all;
}

/* Beyond capacity the first span is the onset, and the second is empty. */
static struct tally sum_span(const struct plan *plan, const struct tally slots[static SLOTS],
                             enum span span)
{
    /* A call that is made shortly before the disturbance may still be under way when it begins. */
    const uint64_t ahead_ms = plan->disturbance == UNDISTURBED ? 0 : MIN(plan->timeout_ms, 2000U);
    const uint64_t below[] = {0, DISTURBED_US - ahead_ms * MS_US, plan_settled_us(plan),
                              plan_length_us(plan)};
    const uint64_t beyond[] = {0, ONSET_US, ONSET_US, STEADY_UNTIL_US};
    const uint64_t *edges = plan->beyond_capacity ? beyond : below;

    return sum(slots, edges[span], edges[span + 1]);
}

/* Where the other play has trouble too, chance decides which calls fail, and how many. So each call
 * that it has lost excuses two, and each slow one excuses one. */
static bool loses_calls(struct tally shipped, struct tally other)
{
    return shipped.made - shipped.good >
           LOST_MAX + shipped.made / 100 + 2 * (other.made - other.good) + other.slow;
}

/* A pool that is held back loses no call, but makes fewer. */
static enum verdict judge_workload(const struct plan *plan, const struct outcomes *outcomes,
                                   enum span span)
{
    const struct tally shipped = sum_span(plan, outcomes->shipped.slots, span);
    const struct tally witness = sum_span(plan, outcomes->witness.slots, span);

    if (loses_calls(shipped, witness))
        return LOSES_CALLS;
    return plan->workers > 0 && shipped.good + LOST_MAX < witness.good * 3 / 4 ? STARVES : KEPT;
}

/* The bystander must be served nearly as if it were alone. But the backlog of a disturbance delays
 * every client under any rules, so the witness is the measure then. */
static enum verdict judge_bystander(const struct plan *plan, const struct outcomes *outcomes,
                                    enum span span)
{
    const struct outcome *measure = span == DURING ? &outcomes->witness : &outcomes->alone;
    const struct tally shipped = sum_span(plan, outcomes->shipped.bystander, span);
    const struct tally other = sum_span(plan, measure->bystander, span);

    if (loses_calls(shipped, other))
        return LOSES_CALLS;
    if (shipped.good == 0 || other.good == 0)
        return KEPT;
    return shipped.took_ms / shipped.good > 2 * other.took_ms / other.good + BYSTANDER_DELAY_MS
               ? WAITS
               : KEPT;
}

/* In per cent of what the witness gets done. Calls count by the work that they need. Otherwise the
 * figure would mostly say whether the cheap or the dear ones have got through. */
static unsigned goodput(const struct plan *plan, const struct outcomes *outcomes, enum span span)
{
    /* The first second does not count, because the workers of the pool all begin in it. */
    const uint64_t capacity = sum(outcomes->witness.slots, SECOND_US, STEADY_UNTIL_US).work /
                              (STEADY_UNTIL_US / SECOND_US - 1);
    const uint64_t seconds = (span == BEFORE ? ONSET_US : STEADY_UNTIL_US - ONSET_US) / SECOND_US;
    const uint64_t work = sum_span(plan, outcomes->shipped.slots, span).work;

    return (unsigned)(100 * work / seconds / MAX(capacity, UINT64_C(1)));
}

static void print_calls(const char *name, const struct plan *plan,
                        const struct tally slots[static SLOTS])
{
    const struct tally all = sum(slots, 0, plan_length_us(plan));

    if (all.made == 0)
        return;
    printf("  %s, good calls in each second:", name);
    for (uint64_t us = 0; us < plan_length_us(plan); us += SECOND_US) {
        const struct tally second = sum(slots, us, us + SECOND_US);

        printf(" %u/%u", second.good, second.made);
    }
    printf("; mean %u ms\n", all.took_ms / MAX(all.good, 1U));
}

static void print_seed(const struct plan *plan, const struct outcomes *outcomes,
                       const enum verdict workload[static SPANS],
                       const enum verdict bystander[static SPANS])
{
    printf("seed %" PRIu64 ": ", plan->seed);
    if (plan->beyond_capacity) {
        printf("goodput is %u %% at the onset and then %u %%, at %u times the capacity; "
               "the bystander: at the onset %s, then %s\n",
               goodput(plan, outcomes, BEFORE), goodput(plan, outcomes, AFTER),
               plan->per_s / plan->capacity, verdicts[bystander[BEFORE]],
               verdicts[bystander[AFTER]]);
    } else {
        printf("before the disturbance %s, during it %s, after it %s; the bystander: %s, %s, %s\n",
               verdicts[workload[BEFORE]], verdicts[workload[DURING]], verdicts[workload[AFTER]],
               verdicts[bystander[BEFORE]], verdicts[bystander[DURING]],
               verdicts[bystander[AFTER]]);
    }
    plan_print(plan);
    print_calls("shipped", plan, outcomes->shipped.slots);
    print_calls("witness", plan, outcomes->witness.slots);
    print_calls("bystander", plan, outcomes->shipped.bystander);
    print_calls("bystander in the witness", plan, outcomes->witness.bystander);
    print_calls("bystander alone", plan, outcomes->alone.bystander);
}

static bool keeps_goodput(const struct plan *plan, const struct outcomes *outcomes,
                          struct totals *totals)
{
    const unsigned onset = goodput(plan, outcomes, BEFORE), steady = goodput(plan, outcomes, AFTER);

    buffer_append(&totals->onsets, &onset, sizeof(onset));
    buffer_append(&totals->goodputs, &steady, sizeof(steady));
    return onset >= ONSET_PERCENT_MIN && steady >= GOODPUT_PERCENT_MIN;
}

bool judge_seed(const struct plan *plan, const struct outcomes *outcomes, bool logs,
                struct totals *totals)
{
    const bool broken =
        outcomes->shipped.broken || outcomes->witness.broken || outcomes->alone.broken;
    enum verdict workload[SPANS] = {KEPT}, bystander[SPANS];
    bool failed = plan->beyond_capacity && !keeps_goodput(plan, outcomes, totals), harmed = false;

    for (enum span span = 0; span < SPANS; span++) {
        if (!plan->beyond_capacity)
            workload[span] = judge_workload(plan, outcomes, span);
        bystander[span] = judge_bystander(plan, outcomes, span);
        failed |= workload[span] != KEPT;
        harmed |= bystander[span] != KEPT;
    }
    totals->seeds++;
    totals->failed += failed;
    totals->failed_with_room += failed && plan->workers == 0 && 2 * plan->per_s < plan->capacity;
    totals->bystanders += plan->bystander.per_s > 0;
    totals->harmed += harmed;
    totals->broken += broken;
    if (failed || harmed || broken || logs)
        print_seed(plan, outcomes, workload, bystander);
    return !failed && !harmed && !broken;
}

static unsigned percent_good(const struct plan *plan, const struct tally shipped[static SLOTS],
                             const struct tally other[static SLOTS])
{
    const unsigned possible = sum(other, 0, plan_length_us(plan)).good;

    return possible == 0 ? 100 : 100 * sum(shipped, 0, plan_length_us(plan)).good / possible;
}

struct served judge_served(const struct plan *plan, const struct outcomes *outcomes)
{
    return (struct served){
        .workload = plan->beyond_capacity
                        ? goodput(plan, outcomes, AFTER)
                        : percent_good(plan, outcomes->shipped.slots, outcomes->witness.slots),
        .bystander = percent_good(plan, outcomes->shipped.bystander, outcomes->alone.bystander)};
}

static int compare_numbers(const void *left, const void *right)
{
    const unsigned *a = left, *b = right;

    return (*a > *b) - (*a < *b);
}

/* Returns the median. */
static unsigned print_goodputs(const char *name, struct buffer *buffer)
{
    unsigned *goodputs = (unsigned *)(void *)buffer->data;
    const size_t count = buffer->size / sizeof(*goodputs);

    qsort(goodputs, count, sizeof(*goodputs), compare_numbers);
    printf("goodput %s: median %u %%, lowest tenth %u %%, least %u %%\n", name, goodputs[count / 2],
           goodputs[count / 10], goodputs[0]);
    return goodputs[count / 2];
}

/* Whether chance explains so many failures among `count`, if `percent` of all seeds fail. It allows
 * three standard deviations, so an unchanged tree passes on about 199 of 200 nights. */
static bool is_usual(unsigned failures, unsigned count, unsigned percent)
{
    const double expected = count * percent / 100.0, excess = failures - expected;

    return excess <= 0 || excess * excess <= 9 * expected;
}

bool judge_series(struct totals *totals)
{
    const bool beyond = totals->goodputs.size > 0;
    const struct usual_shares *usual = beyond ? &beyond_capacity : &below_capacity;
    bool kept = is_usual(totals->failed, totals->seeds, usual->seeds) &&
                is_usual(totals->harmed, totals->bystanders, usual->bystanders);

    if (beyond) {
        (void)print_goodputs("at the onset", &totals->onsets);
        kept &= print_goodputs("afterwards", &totals->goodputs) >= GOODPUT_MEDIAN_MIN;
    }
    printf("the workload failed in %u of %u seeds (%u below half of the capacity), and the "
           "bystander in %u of %u; %u broke another promise\n",
           totals->failed, totals->seeds, totals->failed_with_room, totals->harmed,
           totals->bystanders, totals->broken);
    return kept;
}
