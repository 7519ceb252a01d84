/* SPDX-License-Identifier: Apache-2.0
 *
 * How much background work one loop may do: hinted handoff and the exchange share one budget. An
 * idle loop works in large batches without pauses. A loop that serves requests works in small
 * batches, because a request may have to wait for one. Its rate is then a small share of the load,
 * with a guaranteed minimum. Pure. */
#pragma once

#include "proto/base.h"

enum budget_limits {
    BUDGET_IDLE_LOAD = 100,    /* operations per second up to which a loop counts as idle */
    BUDGET_RECORDS_MAX = 1024, /* in a batch when idle */
    BUDGET_RECORDS_MIN = 16,   /* in a batch under load */
    BUDGET_RECORD_SIZE = 1024, /* so many bytes count as one record */
    BUDGET_RATE_MIN = 1000,    /* records per second under any load */
    BUDGET_PAUSE_MS_MAX = 1000,
};

struct budget {                     /* all zeroes: idle */
    uint64_t operations, ticked_ms; /* at the last tick */
    uint64_t load;                  /* operations per second, smoothed */
    uint64_t booked_until_us;       /* the batches so far have used up the time until then */
};

/* `operations`: the loop's client requests and its peers' reads and writes since the start, without
 * repair traffic. */
void budget_tick(struct budget *budget, uint64_t now_ms, uint64_t operations);

bool budget_is_loaded(const struct budget *budget); /* a thousand operations a second, or more */

/* The size of one batch now; never 0. */
unsigned budget_records(const struct budget *budget);
uint64_t budget_bytes(const struct budget *budget);
uint64_t budget_rate(const struct budget *budget); /* records a second to expect; 0: no limit */

/* Books a batch. Returns the milliseconds to pause before the next one; 0 when idle. */
unsigned budget_spend(struct budget *budget, uint64_t now_ms, unsigned records, uint64_t bytes);
