/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "repair/repair_private.h"

enum {
    RETRY_MS = 300,
    PARTNER_MS = 50,   /* with many partners the interval is this much for each */
    MANY_CHANGES = 64, /* short digests may have missed one: the next pass follows at once */
    FRUITLESS_MS_MAX = 600000,
    QUESTIONS_PER_MS = 3,        /* of the round trip: so many more are under way */
    ANSWERS_BYTES_MAX = 4 << 20, /* that the questions under way are expected to bring */
};

struct repair *repair_new(const struct repair_config *config, uint64_t now_ms)
{
    struct repair *repair = mem_alloc(sizeof(*repair));

    assert(!config->copying || config->next);
    tree_unite(config->layout, config->next ? config->next : config->layout, &repair->owners);
    coverage_init(&repair->coverage, &repair->owners, config->self);
    repair->coverage.unsettled = config->unsettled;
    repair->coverage.appended = config->appended;
    if (config->former)
        coverage_inherit(&repair->coverage, &config->former->coverage, config->copying);
    if (config->copying)
        coverage_expect(&repair->coverage, config->layout);
    repair->exchange.view = (struct tree_view){
        .source = config->source, .layout = &repair->owners, .self = config->self};
    repair->budget = config->budget;
    repair->good_copies = config->good_copies;
    repair->prng.state = config->seed;
    repair->started_ms = now_ms;
    repair->wake_ms = UINT64_MAX;
    return repair;
}

void repair_free(struct repair *repair)
{
    if (!repair)
        return;
    coverage_fini(&repair->coverage);
    exchange_fini(&repair->exchange);
    buffer_fini(&repair->question);
    buffer_fini(&repair->first);
    mem_free(repair->owners.owners);
    mem_free(repair->partners);
    mem_free(repair);
}

/* --- partners --- */

static struct partner *find_partner(const struct repair *repair, struct tree_owner owner)
{
    for (unsigned i = 0; i < repair->partner_count; i++) {
        struct partner *partner = &repair->partners[i];

        if (partner->owner.member == owner.member && partner->owner.loop == owner.loop)
            return partner;
    }
    return NULL;
}

static bool shares_partitions(const struct repair *repair, struct tree_owner owner)
{
    struct tree_view view = repair->exchange.view;

    view.other = owner;
    for (unsigned p = 0; p < view.layout->parameters.partitions; p++) {
        if (tree_shared(&view, p))
            return true;
    }
    return false;
}

/* Fetching records that cannot be stored may stall a loop, which must not make it try again. */
static void hurry(struct partner *partner)
{
    partner->again = true;
    partner->due_ms = partner->demanded ? 0 : partner->rest_until_ms;
}

static void hurry_all(struct repair *repair)
{
    for (unsigned i = 0; i < repair->partner_count; i++)
        hurry(&repair->partners[i]);
}

static void doubt_all(struct repair *repair)
{
    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++)
        coverage_doubt(&repair->coverage, p);
    hurry_all(repair);
}

static void partner_up(struct repair *repair, struct tree_owner owner)
{
    struct partner *partner = find_partner(repair, owner);

    assert(owner.loop < owner.loops);
    if (!shares_partitions(repair, owner))
        return;
    if (!partner) {
        repair->partners =
            mem_resize(repair->partners, repair->partner_count + 1, sizeof(*partner));
        partner = &repair->partners[repair->partner_count++];
        *partner = (struct partner){0};
    }
    partner->owner = owner;
    partner->up = true;
    hurry(partner);
}

/* A node that reaches no partner may be the one that is cut off. */
static void partner_down(struct repair *repair, struct tree_owner owner)
{
    struct partner *partner = find_partner(repair, owner);

    if (!partner)
        return;
    partner->up = false;
    for (unsigned i = 0; i < repair->partner_count; i++) {
        if (repair->partners[i].up)
            return;
    }
    coverage_away(&repair->coverage);
}

/* --- turns --- */

static bool lacks_data(const struct repair *repair)
{
    return repair_any_behind(repair) || repair->coverage.uncopied > 0;
}

static struct tree_range sixteenth_of(unsigned index)
{
    return tree_part((struct tree_range){0}, TREE_LEVEL_BITS, index);
}

/* A difference may be one that no pass can mend, as with a full disk. Then passes become rare
 * enough to spend at most 1,000 records a second on it. */
static void end_partner_turn(struct repair *repair)
{
    struct partner *partner = &repair->partners[repair->turn];
    const uint64_t rest_ms =
        partner->changed == 0 ? MIN(partner->work, (uint64_t)FRUITLESS_MS_MAX) : 0;
    const uint64_t interval_ms =
        MAX((unsigned)REPAIR_INTERVAL_MS, PARTNER_MS * repair->partner_count);

    assert(repair->stage == STAGE_ROOT || repair->stage == STAGE_COMPARING);
    repair->stage = STAGE_IDLE;
    partner->due_ms = repair->now_ms;
    if (partner->differing)
        return;
    partner->rest_until_ms = partner->failed ? repair->now_ms + rest_ms : 0;
    if (partner->again || partner->changed >= MANY_CHANGES)
        hurry(partner);
    else
        partner->due_ms += MAX(interval_ms, rest_ms);
}

/* A partner that keeps this loop waiting gets a third of its time at most. */
static void give_up_turn(struct repair *repair, unsigned number)
{
    struct partner *partner = &repair->partners[repair->turn];
    const uint64_t waited_ms = repair->now_ms - repair->asked_ms[number];

    assert(repair->turn < repair->partner_count);
    repair->stage = STAGE_GIVING_UP;
    partner->demanded |= partner->exact;
    partner->due_ms = repair->now_ms + RETRY_MS + 2 * MIN(waited_ms, (uint64_t)REPAIR_INTERVAL_MS);
}

static void begin_comparing(struct repair *repair)
{
    const unsigned copies = priority_find(repair);
    const struct partner *partner = &repair->partners[repair->turn];
    const bool exact = partner->exact || repair->coverage.doubted > 0 ||
                       repair->coverage.uncopied > 0 || repair->audit == AUDIT_RUNNING;

    repair->stage = STAGE_COMPARING;
    repair->exchange.view.other = partner->owner;
    exchange_begin(&repair->exchange, exact ? 0 : (uint32_t)prng_next(&repair->prng));
    buffer_clear(&repair->first);
    if (copies != UINT8_MAX) {
        priority_add(repair, copies);
        return;
    }
    repair->sixteenth = (unsigned)__builtin_ctz(partner->differing);
    exchange_add(&repair->exchange, sixteenth_of(repair->sixteenth));
}

static void begin_turn(struct repair *repair)
{
    struct partner *partner = &repair->partners[repair->in_line];

    assert(repair->stage == STAGE_IDLE);
    assert(partner->up);
    repair->turn = repair->in_line;
    repair->begun_ms = MAX(repair->now_ms, UINT64_C(1));
    coverage_begin(&repair->coverage);
    if (partner->differing) {
        begin_comparing(repair);
        return;
    }
    *partner = (struct partner){.owner = partner->owner,
                                .up = true,
                                .exact = partner->demanded,
                                .round_trip_ms = REPAIR_INTERVAL_MS};
    repair->stage = STAGE_ROOT;
    repair->exchange.view.other = partner->owner;
    exchange_ask_root(&repair->exchange.view,
                      !lacks_data(repair) && !partner->exact && repair->coverage.doubted == 0,
                      &repair->question);
}

static void end_comparing(struct repair *repair)
{
    const struct tree_range *first = (const struct tree_range *)repair->first.data;
    const struct tree_owner other = repair->exchange.view.other;

    for (size_t i = 0; i < repair->first.size / sizeof(*first); i++)
        coverage_end(&repair->coverage, other, first[i], repair->begun_ms);
    if (repair->first.size == 0) {
        repair->partners[repair->turn].differing &= (uint16_t) ~(1U << repair->sixteenth);
        coverage_end(&repair->coverage, other, sixteenth_of(repair->sixteenth), repair->begun_ms);
    }
    end_partner_turn(repair);
}

/* Answers arrive together, and requests wait behind them. So only a long round trip, which requests
 * have as well, allows many questions. One is asked until the size of answers is known. */
static bool may_ask(const struct repair *repair)
{
    const unsigned open = repair->exchange.under_way + repair->merging;

    if (repair->stage != STAGE_COMPARING || !exchange_has_question(&repair->exchange))
        return false;
    if (open == 0 || repair->answer_bytes == 0)
        return open == 0;
    return open < EXCHANGE_QUESTIONS_MAX &&
           (open + 1) * repair->answer_bytes <= ANSWERS_BYTES_MAX &&
           open < budget_batches(repair->budget) +
                      QUESTIONS_PER_MS * repair->partners[repair->turn].round_trip_ms;
}

static void ask_next(struct repair *repair, struct repair_effects *effects)
{
    const bool quiet = repair->exchange.under_way == 0 && repair->merging == 0;

    assert(repair->question.size == 0);
    if (quiet && repair->stage == STAGE_GIVING_UP)
        repair->stage = STAGE_IDLE;
    if (quiet && repair->stage == STAGE_COMPARING && !exchange_has_question(&repair->exchange))
        end_comparing(repair);
    if (repair->now_ms < repair->resume_ms)
        return;
    for (unsigned i = 0; i < repair->partner_count && repair->stage == STAGE_IDLE; i++) {
        repair->in_line = (repair->in_line + 1) % repair->partner_count;
        if (partner_is_due(repair, &repair->partners[repair->in_line]))
            begin_turn(repair);
    }
    if (may_ask(repair)) {
        effects->number =
            exchange_ask(&repair->exchange, budget_records(repair->budget), &repair->question);
    }
    if (repair->question.size > 0)
        repair->asked_ms[effects->number] = repair->now_ms;
}

static bool take_root(struct repair *repair, struct bytes answer)
{
    struct partner *partner = &repair->partners[repair->turn];
    struct exchange_root root;

    assert(partner->differing == 0);
    if (!exchange_take_root(&repair->exchange.view, answer, &root))
        return false;
    for (unsigned i = 0; i < TREE_FANOUT; i++) {
        if (!(root.differing >> i & 1)) {
            coverage_end(&repair->coverage, repair->exchange.view.other, sixteenth_of(i),
                         repair->begun_ms);
        }
    }
    partner->differing = root.differing;
    partner->bytes_more = root.bytes_more / (unsigned)MAX(__builtin_popcount(root.differing), 1);
    end_partner_turn(repair);
    return true;
}

static bool take_answer(struct repair *repair, const struct repair_event *event,
                        struct repair_effects *effects)
{
    struct partner *partner = &repair->partners[repair->turn];
    const struct bytes answer = event->kind == REPAIR_ANSWER ? event->bytes : bytes_of(NULL, 0);
    struct bytes records;
    unsigned pause_ms;

    assert(repair->stage != STAGE_IDLE);
    if (event->kind == REPAIR_ANSWER) {
        partner->round_trip_ms =
            MIN(partner->round_trip_ms, repair->now_ms - repair->asked_ms[event->number]);
    }
    if (repair->stage == STAGE_ROOT)
        return event->kind == REPAIR_ANSWER && take_root(repair, answer);
    if (!exchange_take(&repair->exchange, event->number, answer, budget_bytes(repair->budget),
                       &records))
        return false;
    pause_ms =
        budget_spend(repair->budget, repair->now_ms, (unsigned)repair->exchange.work, records.size);
    repair->resume_ms = MAX(repair->resume_ms, repair->now_ms + MAX(pause_ms, event->pause_ms));
    partner->work += repair->exchange.work + records.size / 1024;
    if (records.size > 0) {
        repair->answer_bytes = MAX((uint64_t)records.size, repair->answer_bytes * 7 / 8);
        repair->merging++;
    }
    effects->records = records;
    return true;
}

static void take_event(struct repair *repair, const struct repair_event *event,
                       struct repair_effects *effects)
{
    switch (event->kind) {
    case REPAIR_TICK:
        break;
    case REPAIR_ANSWER:
    case REPAIR_NO_ANSWER:
        if (!take_answer(repair, event, effects))
            give_up_turn(repair, event->number);
        break;
    case REPAIR_MERGED:
        assert(repair->merging > 0);
        repair->partners[repair->turn].changed += event->changed;
        repair->merging--;
        break;
    case REPAIR_NOT_MERGED:
        repair->coverage.partitions[event->partition].spoiled = true;
        repair->partners[repair->turn].failed = true;
        break;
    case REPAIR_UP:
        partner_up(repair, event->partner);
        break;
    case REPAIR_DOWN:
        partner_down(repair, event->partner);
        break;
    case REPAIR_LOST:
        coverage_lose(&repair->coverage, event->partition);
        hurry_all(repair);
        break;
    case REPAIR_LOST_ALL:
        for (unsigned p = 0; p < repair->coverage.layout->parameters.partitions; p++)
            coverage_lose(&repair->coverage, p);
        hurry_all(repair);
        break;
    case REPAIR_DOUBT:
        doubt_all(repair);
        break;
    case REPAIR_AWAY:
        coverage_away(&repair->coverage);
        hurry_all(repair);
        break;
    case REPAIR_SETTLED:
        if (coverage_settle(&repair->coverage))
            hurry_all(repair);
        break;
    case REPAIR_ROOM:
        for (unsigned i = 0; i < repair->partner_count; i++) {
            repair->partners[i].rest_until_ms = 0;
            repair->partners[i].failed = false; /* no rest follows the pass under way */
        }
        hurry_all(repair);
        break;
    case REPAIR_AUDIT:
        repair->audit = AUDIT_RUNNING;
        repair->audit_ms = repair->now_ms;
        repair->audited = 0;
        break;
    case REPAIR_HURRY:
        hurry_all(repair);
        break;
    case REPAIR_DEMAND:
        repair->demanded_ms = repair->now_ms;
        for (unsigned i = 0; i < repair->partner_count; i++)
            repair->partners[i].demanded = repair->partners[i].exact = true;
        hurry_all(repair);
        break;
    }
}

static void follow_audit(struct repair *repair, enum repair_event_kind kind)
{
    if (kind == REPAIR_UP || kind == REPAIR_LOST || kind == REPAIR_LOST_ALL)
        repair->audit = AUDIT_NONE;
    while (repair->audit == AUDIT_RUNNING &&
           coverage_oldest_ms(&repair->coverage, repair->audited) > repair->audit_ms) {
        if (++repair->audited == repair->owners.parameters.partitions)
            repair->audit = AUDIT_DONE;
    }
}

static uint64_t next_wake_ms(const struct repair *repair)
{
    uint64_t due_ms = may_ask(repair) ? 0 : UINT64_MAX;

    assert(repair->stage == STAGE_IDLE || repair->partner_count > 0);
    for (unsigned i = 0; repair->stage == STAGE_IDLE && i < repair->partner_count; i++) {
        if (repair->partners[i].up)
            due_ms = MIN(due_ms, repair->partners[i].due_ms);
    }
    return MAX(due_ms, MAX(repair->resume_ms, repair->now_ms));
}

void repair_step(struct repair *repair, const struct repair_event *event,
                 struct repair_effects *ret_effects)
{
    *ret_effects = (struct repair_effects){0};
    repair->now_ms = event->now_ms;
    buffer_clear(&repair->question);
    take_event(repair, event, ret_effects);
    if (event->kind <= REPAIR_MERGED && ret_effects->records.size == 0)
        ask_next(repair, ret_effects);
    follow_audit(repair, event->kind);
    ret_effects->question = buffer_bytes(&repair->question);
    ret_effects->partner = repair->exchange.view.other;
    repair->wake_ms = next_wake_ms(repair);
    if (!repair_any_behind(repair))
        repair->behind_since_ms = 0;
    else if (repair->behind_since_ms == 0)
        repair->behind_since_ms = repair->now_ms;
    assert(ret_effects->question.size == 0 || ret_effects->records.size == 0);
}

/* --- what can be seen of it --- */

uint64_t repair_wake_ms(const struct repair *repair)
{
    return repair->wake_ms;
}

int repair_answer(const struct repair *repair, struct bytes question,
                  struct exchange_answer *ret_answer)
{
    const struct exchange_batch batch = {budget_records(repair->budget),
                                         budget_bytes(repair->budget)};
    bool busy = repair->stage != STAGE_IDLE || repair->wake_ms <= repair->resume_ms ||
                repair->partner_count == 0;

    return exchange_answer(repair->exchange.view, question, batch, busy && lacks_data(repair),
                           ret_answer);
}

bool repair_votes(const struct repair *repair, unsigned partition)
{
    return !repair->coverage.partitions[partition].recovering;
}

bool repair_trusts(const struct repair *repair, unsigned partition, uint64_t synced)
{
    const struct coverage_partition *own = &repair->coverage.partitions[partition];

    return !own->doubted && synced >= own->fetched;
}

bool repair_trusts_all(const struct repair *repair, uint64_t synced)
{
    const struct coverage *coverage = &repair->coverage;

    if (coverage->doubted > 0 || coverage->uncopied > 0 || coverage->owned == 0)
        return false;
    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++) {
        if (!repair_trusts(repair, p, synced))
            return false;
    }
    return true;
}

unsigned repair_doubted(const struct repair *repair)
{
    return repair->coverage.doubted;
}

enum repair_audit repair_audit(const struct repair *repair)
{
    return repair->audit;
}

bool repair_all_vote(const struct repair *repair)
{
    return repair->coverage.recovering == 0;
}

/* A partition that has no other owner never votes again, and must not stop the change. */
bool repair_copied(const struct repair *repair)
{
    const struct coverage *coverage = &repair->coverage;

    assert(coverage->uncopied <= coverage->incoming);
    if (coverage->unsettled || coverage->uncopied > 0)
        return false;
    for (unsigned p = 0; coverage->recovering > 0 && p < repair->owners.parameters.partitions; p++)
        if (!repair_votes(repair, p) && coverage_oldest_ms(coverage, p) != UINT64_MAX)
            return false;
    return true;
}

bool repair_behind(const struct repair *repair, unsigned partition)
{
    return !repair_votes(repair, partition) || repair->coverage.partitions[partition].stale;
}

bool repair_any_behind(const struct repair *repair)
{
    return repair->coverage.recovering > 0 || repair->coverage.stale > 0;
}

void repair_status(const struct repair *repair, struct repair_status *ret_status)
{
    const struct coverage *coverage = &repair->coverage;
    struct repair_status status = {.partitions = coverage->owned,
                                   .recovering = coverage->recovering,
                                   .incoming = coverage->incoming,
                                   .uncopied = coverage->uncopied,
                                   .behind_since_ms = repair->behind_since_ms,
                                   .compared_ms = UINT64_MAX};

    for (unsigned p = 0; p < coverage->layout->parameters.partitions; p++) {
        const uint64_t oldest_ms = coverage_oldest_ms(coverage, p);

        status.behind += repair_behind(repair, p);
        status.demanded += oldest_ms < repair->demanded_ms;
        status.compared_ms = MIN(status.compared_ms, MAX(oldest_ms, repair->started_ms));
    }
    for (unsigned i = 0; lacks_data(repair) && i < repair->partner_count; i++) {
        const struct partner *partner = &repair->partners[i];

        status.behind_bytes += partner->bytes_more *
                               (unsigned)__builtin_popcount(partner->differing) /
                               (coverage->layout->owner_count - 1);
    }
    assert(status.recovering <= status.behind);
    *ret_status = status;
}
