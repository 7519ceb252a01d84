/* SPDX-License-Identifier: Apache-2.0
 *
 * What becomes of a partition in which the follower has no majority of valid bookmarks: an error,
 * or a reset. The cause of each reset goes to the metrics, to the log and to the client. */
#include "node/listing/follow/follow.h"
#include "proto/base/bits.h"

/* Each cause is logged at most this often, because thousands of followers may share it. */
enum { LOG_EVERY_MS = 10000 };

/* Returns the cause to report for a partition's reset. A purge is named only if `keep_deletes`
 * would have prevented the reset. */
static enum reset_cause cause_of(const struct follow_round *round, unsigned row,
                                 const struct bookmark *bookmarks)
{
    const struct report *reports = follow_reports(round, row);
    unsigned owners[RESET_CAUSES] = {0};

    for (unsigned i = 0; i < round->cursor.owners; i++) {
        if (bookmarks[i].run != 0 && reports[i].state <= REPORTED_VOID)
            owners[reports[i].state == REPORTED_VOID ? reports[i].cause : RESET_OUTAGE] |= 1U << i;
    }
    if (follow_is_majority(round, follow_owners(round, row, REPORTED_CUT) | owners[RESET_PURGE]))
        return RESET_PURGE;
    if (owners[RESET_CRASH])
        return RESET_CRASH;
    if (owners[RESET_UNKNOWN])
        return RESET_UNKNOWN;
    return owners[RESET_OUTAGE] && !owners[RESET_OWNERS] ? RESET_OUTAGE : RESET_OWNERS;
}

/* A reset takes two pages. The first only notes in the cursor that it is due, so that a client
 * which crashes while it handles the reset gets the reset again. */
void resets_end_row(struct listing *listing, struct follow_round *round, unsigned row)
{
    const unsigned partition = follow_partition(listing, round, row);
    const struct report *reports = follow_reports(round, row);
    struct bookmark *bookmarks = cursor_bookmarks(&round->cursor, partition);
    bool *reset_due = &round->cursor.reset_due[partition - round->cursor.first];
    unsigned counted = follow_owners(round, row, REPORTED_CUT);

    assert(!follow_is_majority(round, counted) && !round->page.takes_news);
    round->page.is_behind = true;
    /* A reset sends all keys again, so it is the last resort. If slow owners could still complete
     * the majority, or too few have answered to start anew, the client gets an error and tries
     * again. */
    for (unsigned i = 0; i < round->cursor.owners; i++)
        counted |= (unsigned)(bookmarks[i].run != 0 && round->asks[reports[i].ask].may_answer_soon)
                   << i;
    if (follow_is_majority(round, counted) ||
        !follow_is_majority(round, follow_owners(round, row, REPORTED_VOID))) {
        questions_explain(listing, round, row);
        return;
    }
    *reset_due = !*reset_due;
    if (*reset_due) {
        round->page.causes |= 1U << cause_of(round, row, bookmarks);
        return;
    }
    for (unsigned i = 0; i < round->cursor.owners; i++) {
        const struct bookmark now = round->asks[reports[i].ask].now;

        assert(bookmarks[i].run ==
               0); /* The first page has dropped the old bookmarks from the cursor. */
        if (reports[i].state == REPORTED_VOID && round->cursor.from_now)
            bookmarks[i] = now;
        else if (reports[i].state == REPORTED_VOID)
            bookmarks[i] = (struct bookmark){.run = now.run, .reset = now.next};
    }
    pack_uint(&round->resets, partition);
    round->page.resets++;
}

static void log_reset(struct listing *listing, struct bytes bucket, enum reset_cause cause)
{
    CLEANUP(buffer_fini) struct buffer name = {0};

    if (cause == RESET_START || listing->env->now_ms < listing->reset_log_ms[cause])
        return;
    listing->reset_log_ms[cause] = listing->env->now_ms + LOG_EVERY_MS;
    effects_escape(&name, bucket);
    effects_log(listing->env->effects, LOG_WARNING, "follower-reset bucket=%.*s cause=%s%s",
                (int)name.size, (const char *)name.data, reset_cause_name(cause),
                cause == RESET_PURGE
                    ? " hint=\"a deleted or expired key was purged before the follower had seen "
                      "it; set keep_deletes for the bucket to more than its longest pause\""
                    : "");
}

void resets_report(struct listing *listing, const struct follow_round *round,
                   struct map_writer *answer)
{
    const unsigned causes = round->page.causes;

    for (unsigned cause = 0; cause < RESET_CAUSES; cause++) {
        if (!(causes >> cause & 1))
            continue;
        listing->env->counters.follow_resets[cause]++;
        log_reset(listing, round->request.bucket, cause);
    }
    if (causes != 0)
        pack_text(pack_key(answer, "reset_cause"), reset_cause_name(BITS_FIRST(causes)));
}
