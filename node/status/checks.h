/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks of the set-up: dangers that do no harm yet, such as a store on tmpfs. check_table.h has a
 * row for each. The status shows the few that lose data or clients, and `shoal doctor` collects all
 * rows from all members.
 *
 * A check only reads. It never makes a node unfit, so health checks and probes ignore it. */
#pragma once

#include "node/env/setup_facts.h"
#include "proto/base/bytes.h"

enum check_trait {
    /* With one of these two, the status shows a failure. Advice leaves the verdict Healthy. */
    CHECK_ADVICE = 1 << 0,
    CHECK_ALARM = 1 << 1,
    /* Every member can see it. So it is not sent as a finding, which makes all peers ping often. */
    CHECK_OF_CLUSTER = 1 << 2,
    CHECK_ONE_IS_ENOUGH = 1 << 3, /* the cluster passes if any member does */
    CHECK_COMPARES = 1 << 4,      /* the tool compares the members' `values` */
};

struct node;
struct loop_status;
struct metrics;

/* What a check may read. */
struct check_view {
    const struct node *node;
    const struct setup_facts *facts;
    /* These two are NULL for a check that the status shows, because they depend on its result. */
    const struct loop_status *sum;
    const char *verdict; /* its title */
};

/* NOLINTBEGIN(readability-redundant-declaration): some checks share a function. */
#define CHECK(name, function, ...) struct check_result function(const struct check_view *view);
#include "node/status/check_table.h"
#undef CHECK
/* NOLINTEND(readability-redundant-declaration) */

/* Returns the check's bit in `accepted` of struct setup_facts, or 0 if there is no such check. */
uint64_t checks_bit(const char *name);
bool checks_accepts(const struct node *node, const char *name);

/* Appends advice for the failed checks that the status shows, either those with CHECK_OF_CLUSTER or
 * the others. */
void checks_advise(const struct node *node, bool of_cluster, struct buffer *list);
void checks_observe(const struct node *node, struct metrics *metrics);
/* Appends the array `checks` of `status`. */
void checks_pack(const struct node *node, const struct loop_status *sum, const char *verdict,
                 struct buffer *buffer);
