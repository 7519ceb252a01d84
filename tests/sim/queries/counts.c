/* SPDX-License-Identifier: Apache-2.0
 *
 * What the queries of a run, or of a series, were worth. */
#include "tests/sim/queries/queries.h"

#include <stdio.h>

/* A series must reach these averages for each run. They are far below the usual ones, because a
 * single run may have no faults, or no quorum for most of its time. */
enum { RUNS_MIN = 4, PAGES_MIN = 100, STAYED_MIN = 50, DISPUTED_MIN = 4 };

void query_counts_add(struct query_counts *sum, const struct query_counts *counts)
{
    sum->pages += counts->pages;
    sum->failures += counts->failures;
    sum->entries += counts->entries;
    sum->disputed += counts->disputed;
    sum->stayed += counts->stayed;
    sum->busy += counts->busy;
    sum->declared += counts->declared;
    sum->dropped += counts->dropped;
    sum->compared += counts->compared;
}

void query_counts_print(const struct query_counts *counts)
{
    printf(
        "  queries: %llu pages with %llu entries, %llu failed, %llu disputed; %llu values stayed, "
        "%llu keys were busy; %llu indexes declared, %llu dropped, %llu compared\n",
        counts->pages, counts->entries, counts->failures, counts->disputed, counts->stayed,
        counts->busy, counts->declared, counts->dropped, counts->compared);
}

bool query_counts_suffice(const struct query_counts *sum, unsigned long long runs)
{
    const bool enough =
        runs < RUNS_MIN || (sum->pages >= PAGES_MIN * runs && sum->stayed >= STAYED_MIN * runs &&
                            sum->disputed >= DISPUTED_MIN * runs && sum->busy > 0);

    if (runs > 1)
        query_counts_print(sum);
    if (!enough)
        printf("FAILED: too few queries have succeeded, or met owners that disagree\n");
    return enough;
}
