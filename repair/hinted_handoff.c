/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/hinted_handoff.h"

static void pause_until(struct handoff_sender *sender, uint64_t until_ms)
{
    sender->not_before_ms = MAX(sender->not_before_ms, until_ms);
}

static unsigned window(const struct handoff_sender *sender, unsigned nodes, uint64_t now_ms)
{
    assert(nodes > 0 && nodes <= HANDOFF_SHARED_MAX);
    if (sender->credit > 0 && now_ms < sender->credit_until_ms)
        return sender->credit;
    return MIN(HANDOFF_FIRST_MAX, HANDOFF_SHARED_MAX / nodes);
}

bool handoff_may_send(const struct handoff_sender *sender, const struct budget *budget,
                      unsigned nodes, uint64_t now_ms)
{
    assert(sender->credit <= HANDOFF_CREDIT_MAX);
    if (sender->portion >= budget_records(budget) || sender->portion_bytes >= budget_bytes(budget))
        return false;
    return sender->under_way < window(sender, nodes, now_ms) && sender->bytes < HANDOFF_BYTES_MAX &&
           now_ms >= sender->not_before_ms;
}

void handoff_sent(struct handoff_sender *sender, uint64_t bytes)
{
    assert(sender->under_way < HANDOFF_CREDIT_MAX);
    sender->under_way++;
    sender->bytes += bytes;
    sender->portion++;
    sender->portion_bytes += bytes;
}

void handoff_portion_end(struct handoff_sender *sender, struct budget *budget, bool last,
                         uint64_t now_ms)
{
    assert(sender->portion > 0 || sender->portion_bytes == 0);
    if (sender->portion > 0) {
        unsigned pause_ms =
            budget_spend(budget, now_ms, HANDOFF_RECORDS * sender->portion, sender->portion_bytes);

        /* The pause is never 0, so that clients' requests get a turn between two batches of
         * hints. */
        pause_until(sender, now_ms + MAX(pause_ms, 1U));
    }
    if (last)
        pause_until(sender, now_ms + HANDOFF_PASS_MS);
    sender->portion = 0;
    sender->portion_bytes = 0;
}

void handoff_acked(struct handoff_sender *sender, struct handoff_credit credit, uint64_t now_ms)
{
    pause_until(sender, now_ms + credit.pause_ms);
    sender->credit = MIN(credit.hints, HANDOFF_CREDIT_MAX);
    sender->credit_until_ms = sender->not_before_ms + HANDOFF_CREDIT_MS;
}

void handoff_done(struct handoff_sender *sender, uint64_t bytes, bool failed, uint64_t now_ms)
{
    assert(sender->under_way > 0 && sender->bytes >= bytes);
    sender->under_way--;
    sender->bytes -= bytes;
    assert(sender->under_way > 0 || sender->bytes == 0);
    if (!failed)
        return;
    sender->credit = 0;
    pause_until(sender, now_ms + HANDOFF_REFUSED_MS);
}

/* Notes that this sender is active, and returns the number of active senders. */
static unsigned count_sender(struct handoff_receiver *receiver, uint64_t *sender_period,
                             uint64_t now_ms)
{
    uint64_t period = now_ms / HANDOFF_CREDIT_MS + 1;

    if (period != receiver->period) {
        receiver->senders_before = period == receiver->period + 1 ? receiver->senders : 0;
        receiver->senders = 0;
        receiver->period = period;
    }
    receiver->senders += *sender_period != period;
    *sender_period = period;
    assert(receiver->senders > 0);
    return MAX(receiver->senders, receiver->senders_before);
}

struct handoff_credit handoff_grant(struct handoff_receiver *receiver, uint64_t *sender_period,
                                    struct budget *budget, uint64_t bytes, uint64_t now_ms)
{
    unsigned senders = count_sender(receiver, sender_period, now_ms);
    uint64_t by_count = MIN(HANDOFF_PORTIONS * budget_records(budget), HANDOFF_CREDIT_MAX);
    uint64_t all_bytes = MIN(HANDOFF_PORTIONS * budget_bytes(budget), HANDOFF_BYTES_MAX);
    uint64_t all = MIN(by_count, all_bytes / MAX(bytes, UINT64_C(1)));

    return (struct handoff_credit){.hints = MAX((uint32_t)(all / senders), 1U),
                                   .pause_ms =
                                       budget_spend(budget, now_ms, HANDOFF_RECORDS, bytes)};
}
