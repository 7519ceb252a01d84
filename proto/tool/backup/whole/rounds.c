/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a watch. A round gets the registers that are due, and then asks for more. Each round has
 * only what was touched during the one before, so they shrink. When they no longer do, the last
 * ones run while the nodes hold commits back. */
#include "proto/tool/backup/run.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/wait.h"

enum {
    FEW = 32, /* so few registers are not worth another round before the hold */
    HOLDS_MAX = 5,
    STUCK_SECONDS = 60, /* the rounds end if they have not shrunk for so long */
    PAUSE_US = 50 * 1000,
};

struct rounds {
    uint64_t shrunk_to, shrunk_us; /* the size and end of the last round that was much smaller */
    uint64_t failing_us;           /* since when gets fail or no quorum answers; 0: all is well */
    uint64_t held_us;              /* when the present hold began; 0: there is none */
    unsigned holds;
};

static void end_hold(struct watch *watch, struct rounds *rounds)
{
    const uint64_t held_ms = (shoal_now_us() - rounds->held_us) / 1000;

    watch->counts.longest_hold_ms =
        MAX(watch->counts.longest_hold_ms, MIN(held_ms, watch->hold_ms));
    rounds->held_us = 0;
}

/* Returns whether another round without a hold is likely to be much smaller. */
static bool note_size(struct rounds *rounds, uint64_t count)
{
    if (count <= FEW || count >= rounds->shrunk_to - rounds->shrunk_to / 4)
        return false;
    rounds->shrunk_to = count;
    rounds->failing_us = 0; /* gets that fail now and then, as under a rate limit, do no harm */
    return true;
}

/* Returns why to give up, or NULL. */
static const char *find_doubt(const struct run *run, const struct rounds *rounds)
{
    const char *limited =
        run->watch.was_limited ? "the rate limit of its token has slowed it down" : NULL;
    const uint64_t now_us = shoal_now_us();

    if (run->watch.state == TOUCHED_LOST)
        return "too many nodes have restarted, or partitions have moved";
    if (rounds->held_us)
        return NULL;
    if (rounds->failing_us &&
        now_us >= rounds->failing_us + run->tool->arguments.retry_seconds * 1000000)
        return limited ? limited : "some registers or their owners could not be reached";
    if (rounds->holds == HOLDS_MAX ||
        now_us >= rounds->shrunk_us + STUCK_SECONDS * UINT64_C(1000000))
        return limited ? limited : "transactions kept changing its registers";
    return NULL;
}

/* Gets what is due, and decides whether the next question asks for a hold. */
static bool get_round(struct run *run, struct rounds *rounds, enum touched_hold *ret_hold)
{
    struct watch *watch = &run->watch;
    const bool shrinks = note_size(rounds, watch->due.count);
    bool failed = watch->state == TOUCHED_UNREACHED;

    *ret_hold = TOUCHED_NO_HOLD;
    if (!failed && !watch_get_due(run, &failed))
        return false;
    if (shrinks) /* after a long pass, such a round may itself take more than STUCK_SECONDS */
        rounds->shrunk_us = shoal_now_us();
    if (!failed)
        rounds->failing_us = 0;
    else if (rounds->failing_us == 0)
        rounds->failing_us = shoal_now_us();
    if (rounds->held_us && shoal_now_us() >= rounds->held_us + watch->hold_ms * 1000)
        end_hold(watch, rounds);
    if (rounds->held_us || (shrinks && !failed))
        return true;
    if (failed || watch->rest_ms > 0) {
        wait_readable(-1, PAUSE_US);
    } else if (watch->state == TOUCHED_BUSY && rounds->holds < HOLDS_MAX) {
        *ret_hold = TOUCHED_HOLD;
        rounds->held_us = shoal_now_us();
        rounds->holds++;
        watch->counts.holds++;
    }
    return true;
}

/* The backup is whole once a question that followed the last get has a quiet answer. */
static bool run_rounds(struct run *run, struct rounds *rounds)
{
    struct watch *watch = &run->watch;

    while (!(watch->doubt = find_doubt(run, rounds))) {
        enum touched_hold hold;
        bool has_all;

        if (interrupted())
            return dir_fail(run->dir, "interrupted");
        if (!get_round(run, rounds, &hold))
            return false;
        has_all = watch->due.count == 0;
        if (!watch_ask(run, hold))
            return false;
        if (has_all && watch->state == TOUCHED_QUIET)
            break;
    }
    return true;
}

bool watch_end(struct run *run)
{
    struct rounds rounds = {.shrunk_to = UINT64_MAX, .shrunk_us = shoal_now_us()};
    struct watch *watch = &run->watch;
    enum touched_state state;
    bool good;

    /* Even a lost watch must learn whether the first transactions have come during the pass. */
    if (!watch_ask_patiently(run))
        return false;
    if (!watch->used || watch->doubt)
        return true;
    good = run_rounds(run, &rounds);
    if (rounds.held_us == 0)
        return good;
    state = watch->state;
    end_hold(watch, &rounds);
    good = watch_ask(run, TOUCHED_RELEASE) && good;
    watch->state = state;
    return good;
}
