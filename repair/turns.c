/* SPDX-License-Identifier: Apache-2.0
 *
 * Schedules the comparisons with the partners (the *turns* of repair.h), and handles their
 * questions and answers. */
#include "proto/base/bits.h"
#include "repair/repair_private.h"

enum {
    RETRY_MS = 300,
    PARTNER_MS = 50, /* the least time between passes grows by this for each partner */
    FAR_PARTNER_MS = 1000,
    /* After this many changed records another pass follows at once, because 2-byte digests may have
     * missed one. */
    MANY_CHANGES = 64,
    FRUITLESS_MS_MAX = 600000,
    QUESTIONS_PER_MS = 3,        /* more questions in flight for each ms of round trip */
    ANSWERS_BYTES_MAX = 4 << 20, /* the most bytes that all open questions are expected to bring */
    WINDOW_ANSWERS = 16,         /* the bytes allowed in flight make up this many answers, ... */
    ANSWER_BYTES_MIN = 4 << 10,  /* ... of at least this size */
    /* Fetching may run this far ahead of the rate limit. A pause after each answer would leave the
     * link idle. */
    LINK_CREDIT_MS = 250,
    /* The region's other owners count as done after passing no records on for this long, plus three
     * round trips. */
    PASSING_ON_MS = 200,
};

static struct merkle_range sixteenth_of(unsigned index)
{
    return merkle_part((struct merkle_range){0}, MERKLE_LEVEL_BITS, index);
}

static uint64_t interval_ms_of(const struct repair *repair, const struct turns *turns)
{
    if (turns->far && !repair_lacks_data(repair) && repair->coverage.untrusted == 0)
        return MAX(REPAIR_FAR_INTERVAL_MS, FAR_PARTNER_MS * turns->partner_count);
    return MAX(REPAIR_INTERVAL_MS, PARTNER_MS * turns->partner_count);
}

/* Ends the turn, and schedules the partner's next. A pass that changed nothing, as with a full
 * disk, is repeated slowly enough to cost at most 1,000 records a second. */
static void end_partner_turn(struct repair *repair, struct turns *turns)
{
    struct partner *partner = &turns->partners[turns->turn];
    const uint64_t rest_ms = partner->changed == 0 ? MIN(partner->work, FRUITLESS_MS_MAX) : 0;
    const uint64_t interval_ms = interval_ms_of(repair, turns);

    assert(turns->stage == STAGE_ROOT || turns->stage == STAGE_COMPARING);
    turns->stage = STAGE_IDLE;
    partner->due_ms = repair->now_ms;
    if (partner->differing)
        return;
    partner->waits = false;
    partner->rest_until_ms = partner->failed ? repair->now_ms + rest_ms : 0;
    if (partner->again || (!turns->far && partner->changed >= MANY_CHANGES))
        partner_hurry(partner);
    else
        partner->due_ms += MAX(interval_ms, rest_ms);
}

/* Abandons the turn. The longer the failed question took, the later the retry, so that a silent
 * partner cannot take up most of the time. */
static void give_up_turn(struct repair *repair, struct turns *turns, unsigned number)
{
    struct partner *partner = &turns->partners[turns->turn];
    const uint64_t waited_ms = repair->now_ms - turns->asked_ms[number];

    assert(turns->turn < turns->partner_count);
    turns->stage = STAGE_GIVING_UP;
    partner->demanded |= partner->exact;
    partner->due_ms = repair->now_ms + RETRY_MS + 2 * MIN(waited_ms, REPAIR_INTERVAL_MS);
}

/* Queues the differing sixteenths of the ring in random order, so that this region's owners seldom
 * fetch the same partition at once. */
static void add_all_sixteenths(struct repair *repair, struct turns *turns)
{
    for (unsigned left = turns->partners[turns->turn].differing; left;) {
        const unsigned index = (unsigned)(prng_next(&repair->prng) % MERKLE_FANOUT);
        const struct merkle_range range = sixteenth_of(index);

        if (!(left >> index & 1))
            continue;
        left &= ~(1U << index);
        exchange_add(&turns->exchange, range);
        buffer_append(&turns->first, &range, sizeof(range));
    }
}

static void begin_comparing(struct repair *repair, struct turns *turns)
{
    const unsigned copies = turns->far ? UINT8_MAX : priority_find(repair);
    const struct partner *partner = &turns->partners[turns->turn];
    const bool exact = turns->far || partner->exact || repair->coverage.untrusted > 0 ||
                       repair->coverage.uncopied > 0 || repair->audit == AUDIT_RUNNING;

    turns->stage = STAGE_COMPARING;
    turns->exchange.view.other = partner->owner;
    exchange_begin(&turns->exchange, exact ? 0 : (uint32_t)prng_next(&repair->prng));
    buffer_clear(&turns->first);
    if (turns->far) {
        /* Once another owner in the partner's region has been compared, little is left to fetch,
         * and a second round would only cost round trips. */
        const bool one_round =
            coverage_has_region(&repair->coverage, partner->owner, partner->pass_ms);

        turns->exchange.far = one_round ? NULL : repair->coverage.far;
        turns->exchange.skipped = false;
        add_all_sixteenths(repair, turns);
        return;
    }
    if (copies != UINT8_MAX) {
        priority_add(repair, copies);
        return;
    }
    turns->sixteenth = BITS_FIRST(partner->differing);
    exchange_add(&turns->exchange, sixteenth_of(turns->sixteenth));
}

static void begin_turn(struct repair *repair, struct turns *turns)
{
    struct partner *partner = &turns->partners[turns->in_line];

    assert(turns->stage == STAGE_IDLE);
    assert(partner->up);
    turns->turn = turns->in_line;
    turns->begun_ms = MAX(repair->now_ms, UINT64_C(1));
    coverage_begin(&repair->coverage, turns->far);
    if (partner->differing) {
        begin_comparing(repair, turns);
        return;
    }
    *partner = (struct partner){.owner = partner->owner,
                                .up = true,
                                .waits = partner->waits,
                                .pass_ms = turns->begun_ms,
                                .exact = partner->demanded,
                                .round_trip_ms = REPAIR_INTERVAL_MS};
    turns->stage = STAGE_ROOT;
    turns->exchange.view.other = partner->owner;
    exchange_ask_root(&turns->exchange.view,
                      !repair_lacks_data(repair) && !partner->exact &&
                          repair->coverage.untrusted == 0,
                      &repair->question);
}

static void begin_second_round(struct repair *repair, struct turns *turns)
{
    turns->exchange.far = NULL;
    turns->exchange.skipped = false;
    turns->yields_until_ms = 2 * repair->now_ms - turns->begun_ms + REPAIR_FAR_INTERVAL_MS;
    buffer_clear(&turns->first);
    add_all_sixteenths(repair, turns);
}

/* The earliest time for the next question. The second round with another region waits while this
 * region's other owners still pass records on. */
static uint64_t resume_ms_of(const struct repair *repair, const struct turns *turns)
{
    uint64_t done_ms;

    if (turns->yields_until_ms == 0 || repair->passed_on_ms == 0)
        return turns->resume_ms;
    done_ms = repair->passed_on_ms + PASSING_ON_MS + 3 * turns->partners[turns->turn].round_trip_ms;
    return MAX(turns->resume_ms, MIN(done_ms, turns->yields_until_ms));
}

static void end_comparing(struct repair *repair, struct turns *turns)
{
    const struct merkle_range *first = (const struct merkle_range *)turns->first.data;
    const struct merkle_owner other = turns->exchange.view.other;

    for (size_t i = 0; i < turns->first.size / sizeof(*first); i++)
        coverage_end(&repair->coverage, other, first[i], turns->begun_ms);
    if (turns->far)
        turns->partners[turns->turn].differing = 0;
    if (turns->first.size == 0) {
        turns->partners[turns->turn].differing &= (uint16_t)~(1U << turns->sixteenth);
        coverage_end(&repair->coverage, other, sixteenth_of(turns->sixteenth), turns->begun_ms);
    }
    end_partner_turn(repair, turns);
}

/* The answer size to ask for, or 0 if the link has no window (limit of bytes in flight). Small
 * answers fill a window more exactly. */
static uint64_t answer_bytes_for(const struct turns *turns)
{
    const uint64_t window = turns->partners[turns->turn].window;

    return window ? MIN(MAX(window / WINDOW_ANSWERS, ANSWER_BYTES_MIN), budget_bytes(&turns->link))
                  : 0;
}

static uint64_t window_of(const struct turns *turns)
{
    const uint64_t window = turns->partners[turns->turn].window;
    const uint64_t half_second = turns->link.bytes_per_s ? turns->link.bytes_per_s / 2 : UINT64_MAX;

    return MIN(MIN(half_second, ANSWERS_BYTES_MAX), window ? window : UINT64_MAX);
}

/* The expected size of the next answer. With a window, an answer of Merkle sums is bounded,
 * whatever the size of the records. */
static uint64_t expected_bytes(const struct repair *repair, const struct turns *turns)
{
    const uint64_t bounded = answer_bytes_for(turns) / 2;

    if (bounded > 0 && !exchange_asks_records(&turns->exchange, budget_records(repair->budget)))
        return bounded;
    return MAX(turns->answer_bytes, bounded);
}

/* Whether another question may be sent. Bursts of answers delay clients' requests, so only a long
 * round trip allows many in flight. Until the size of records is known, only one question asks for
 * them. */
static bool may_ask(const struct repair *repair, const struct turns *turns)
{
    const unsigned open = turns->exchange.under_way + turns->merging;

    if (turns->stage != STAGE_COMPARING || !exchange_has_question(&turns->exchange))
        return false;
    if (open == 0 || (turns->answer_bytes == 0 &&
                      (answer_bytes_for(turns) == 0 || turns->exchange.wanted.waiting.size > 0)))
        return open == 0;
    return open < EXCHANGE_QUESTIONS_MAX &&
           (open + 1) * expected_bytes(repair, turns) <= window_of(turns) &&
           open < budget_portions(repair->budget) +
                      QUESTIONS_PER_MS * turns->partners[turns->turn].round_trip_ms;
}

/* While data is missing, partners in this region go first, because fetching from them is
 * cheaper. */
static bool may_begin_turn(const struct repair *repair, const struct turns *turns)
{
    if (turns->stage != STAGE_IDLE || !turns->far || !repair_lacks_data(repair))
        return turns->stage == STAGE_IDLE;
    for (unsigned i = 0; i < repair->near.partner_count; i++) {
        if (partner_is_due(repair, &repair->near.partners[i]))
            return false;
    }
    return true;
}

/* Whether `partner` yields its turn to one that has dropped writes for this loop and awaits a
 * comparison. It yields only once a pass, so that a bad link cannot block all other comparisons. */
static bool stands_back(const struct repair *repair, const struct turns *turns,
                        const struct partner *partner)
{
    if (partner->waits || partner->stood_back || !partner->differing)
        return false;
    for (unsigned i = 0; i < turns->partner_count; i++) {
        if (turns->partners[i].waits && partner_is_due(repair, &turns->partners[i]))
            return true;
    }
    return false;
}

static void begin_next_turn(struct repair *repair, struct turns *turns)
{
    for (unsigned i = 0; i < turns->partner_count && may_begin_turn(repair, turns); i++) {
        struct partner *partner;

        turns->in_line = (turns->in_line + 1) % turns->partner_count;
        partner = &turns->partners[turns->in_line];
        if (!partner_is_due(repair, partner))
            continue;
        if (stands_back(repair, turns, partner))
            partner->stood_back = true;
        else
            begin_turn(repair, turns);
    }
}

/* Spreads the questions for records over the round trip, so that no burst overflows a queue. */
static void pace(const struct repair *repair, struct turns *turns, unsigned number)
{
    const struct partner *partner = &turns->partners[turns->turn];

    if (partner->window && turns->exchange.asked[number].from == &turns->exchange.wanted) {
        const uint64_t window = window_of(turns) + 1, bytes = MIN(turns->answer_bytes, window);

        turns->resume_ms = repair->now_ms + bytes * partner->round_trip_ms * 3 / 4 / window;
    }
}

void turns_ask(struct repair *repair, struct turns *turns, struct repair_effects *effects)
{
    const bool quiet = turns->exchange.under_way == 0 && turns->merging == 0;
    unsigned number = 0;

    assert(repair->question.size == 0);
    if (quiet && turns->stage == STAGE_GIVING_UP)
        turns->stage = STAGE_IDLE;
    if (quiet && turns->stage == STAGE_COMPARING && !exchange_has_question(&turns->exchange)) {
        if (turns->exchange.skipped)
            begin_second_round(repair, turns);
        else
            end_comparing(repair, turns);
    }
    if (repair->now_ms < resume_ms_of(repair, turns))
        return;
    turns->yields_until_ms = 0;
    begin_next_turn(repair, turns);
    if (may_ask(repair, turns)) {
        number = exchange_ask(&turns->exchange, budget_records(repair->budget), &repair->question);
        pace(repair, turns, number);
    }
    if (repair->question.size == 0)
        return;
    turns->asked_ms[number] = repair->now_ms;
    effects->number = number + (turns->far ? EXCHANGE_QUESTIONS_MAX : 0);
    effects->partner = turns->exchange.view.other;
    effects->answer_bytes = (uint32_t)answer_bytes_for(turns);
}

static bool take_root(struct repair *repair, struct turns *turns, struct bytes answer)
{
    struct partner *partner = &turns->partners[turns->turn];
    struct exchange_root root;

    assert(partner->differing == 0);
    if (!exchange_take_root(&turns->exchange.view, answer, &root))
        return false;
    for (unsigned i = 0; i < MERKLE_FANOUT; i++) {
        if (!(root.differing >> i & 1)) {
            coverage_end(&repair->coverage, turns->exchange.view.other, sixteenth_of(i),
                         turns->begun_ms);
        }
    }
    repair_note_root(repair, &turns->exchange.view, root.bytes_more);
    partner->differing = root.differing;
    partner->bytes_more = root.bytes_more / MAX(BITS_COUNT(root.differing), 1U);
    end_partner_turn(repair, turns);
    return true;
}

static bool take_answer(struct repair *repair, struct turns *turns,
                        const struct repair_event *event, struct repair_effects *effects)
{
    struct partner *partner = &turns->partners[turns->turn];
    const struct bytes answer = event->kind == REPAIR_ANSWER ? event->bytes : bytes_of(NULL, 0);
    const bool of_records = turns->exchange.asked[event->number].from == &turns->exchange.wanted;
    struct bytes records;
    unsigned pause_ms, link_ms;
    uint64_t bytes_max;

    assert(turns->stage != STAGE_IDLE);
    if (event->kind == REPAIR_ANSWER) {
        partner->window = event->window;
        partner->round_trip_ms =
            MIN(partner->round_trip_ms, repair->now_ms - turns->asked_ms[event->number]);
    }
    if (turns->stage == STAGE_ROOT)
        return event->kind == REPAIR_ANSWER && take_root(repair, turns, answer);
    bytes_max = partner->window ? answer_bytes_for(turns) : budget_bytes(&turns->link);
    if (!exchange_take(&turns->exchange, event->number, answer,
                       MIN(budget_bytes(repair->budget), bytes_max), &records))
        return false;
    pause_ms =
        budget_spend(repair->budget, repair->now_ms, (unsigned)turns->exchange.work, records.size);
    link_ms = budget_spend(&turns->link, repair->now_ms, 0, answer.size);
    pause_ms = MAX(pause_ms, link_ms - MIN(link_ms, LINK_CREDIT_MS));
    turns->resume_ms = MAX(turns->resume_ms, repair->now_ms + MAX(pause_ms, event->pause_ms));
    partner->work += turns->exchange.work + records.size / 1024;
    /* Between regions, answers without records also lower the estimate. They are common, because
     * most differences there are writes in flight. */
    if (records.size > 0 || (of_records && partner->window && turns->answer_bytes > 0))
        turns->answer_bytes = MAX((uint64_t)answer.size, turns->answer_bytes * 7 / 8);
    turns->merging += records.size > 0;
    effects->records = records;
    return true;
}

void turns_answer(struct repair *repair, struct turns *turns, const struct repair_event *event,
                  struct repair_effects *effects)
{
    struct repair_event own = *event;

    own.number %= EXCHANGE_QUESTIONS_MAX;
    effects->number = event->number;
    repair->coverage.loss_is_shared |= event->recovering && !turns->far;
    if (!take_answer(repair, turns, &own, effects))
        give_up_turn(repair, turns, own.number);
}

uint64_t turns_wake_ms(const struct repair *repair, const struct turns *turns)
{
    const bool begins = may_begin_turn(repair, turns);
    uint64_t due_ms = may_ask(repair, turns) ? 0 : UINT64_MAX;

    assert(turns->stage == STAGE_IDLE || turns->partner_count > 0);
    for (unsigned i = 0; begins && i < turns->partner_count; i++) {
        if (turns->partners[i].up)
            due_ms = MIN(due_ms, turns->partners[i].due_ms);
    }
    return MAX(due_ms, MAX(resume_ms_of(repair, turns), repair->now_ms));
}
