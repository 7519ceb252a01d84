/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "repair/repair_private.h"

/* The record size that is assumed before any record has arrived, so that the first answer from
 * another region respects the rate limit. */
enum { GUESSED_BYTES = 4096 };

/* Notes each member's region, and whether this region can refill a partition alone. With one copy
 * it cannot, because a lost write may survive only elsewhere. */
static void learn_regions(struct coverage *coverage, const struct layout *from,
                          const struct layout *to)
{
    const unsigned own = from->members[coverage->self.member].region;

    coverage->region_suffices =
        from->regions[own].owner_count > 1 && to->regions[own].owner_count > 1;
    for (unsigned i = 0; i < from->member_count; i++) {
        coverage->region[i] = from->members[i].region;
        coverage->far[i] = from->members[i].region != own;
        coverage->region_suffices &= coverage->far[i] || !from->members[i].removed;
    }
}

struct repair *repair_new(const struct repair_config *config, uint64_t now_ms)
{
    struct repair *repair = mem_alloc(sizeof(*repair));
    const struct layout *next = config->next ? config->next : config->layout;

    assert(!config->copying || config->next);
    merkle_unite(config->layout, next, &repair->owners);
    coverage_init(&repair->coverage, &repair->owners, config->self);
    learn_regions(&repair->coverage, config->layout, next);
    repair->coverage.unsettled = config->unsettled;
    repair->coverage.appended = config->appended;
    if (config->former) /* after a cancelled move, the old owners still have their copies */
        coverage_inherit(&repair->coverage, &config->former->coverage,
                         config->copying || next == config->layout);
    if (config->copying) /* with fewer copies, the owners that stay may all lack a write */
        coverage_expect(&repair->coverage,
                        merkle_copies_fall(config->layout, next) ? NULL : config->layout);
    repair->near.exchange.view = (struct merkle_view){
        .source = config->source, .layout = &repair->owners, .self = config->self};
    repair->far = (struct turns){.far = true,
                                 .exchange.view = repair->near.exchange.view,
                                 .link.bytes_per_s = config->far_bytes_per_s};
    repair->far.exchange.wanted.fit =
        1 + (unsigned)(budget_bytes(&repair->far.link) / GUESSED_BYTES);
    repair->budget = config->budget;
    repair->good_copies = config->good_copies;
    repair->prng.state = config->seed;
    repair->started_ms = now_ms;
    repair->wake_ms = UINT64_MAX;
    return repair;
}

static void turns_fini(struct turns *turns)
{
    exchange_fini(&turns->exchange);
    buffer_fini(&turns->first);
    mem_free(turns->partners);
}

void repair_set_far_rate(struct repair *repair, uint64_t bytes_per_s)
{
    budget_set_limit(&repair->far.link, bytes_per_s);
}

void repair_free(struct repair *repair)
{
    if (!repair)
        return;
    coverage_fini(&repair->coverage);
    turns_fini(&repair->near);
    turns_fini(&repair->far);
    buffer_fini(&repair->question);
    mem_free(repair->owners.owners);
    mem_free(repair);
}

/* --- partners --- */

static struct turns *turns_of(struct repair *repair, struct merkle_owner owner)
{
    return repair->coverage.far[owner.member] ? &repair->far : &repair->near;
}

static struct partner *find_partner(const struct turns *turns, struct merkle_owner owner)
{
    for (unsigned i = 0; i < turns->partner_count; i++) {
        struct partner *partner = &turns->partners[i];

        if (partner->owner.member == owner.member && partner->owner.loop == owner.loop)
            return partner;
    }
    return NULL;
}

static bool shares_partitions(const struct repair *repair, struct merkle_owner owner)
{
    struct merkle_view view = repair->near.exchange.view;

    view.other = owner;
    for (unsigned p = 0; p < view.layout->parameters.partitions; p++) {
        if (merkle_shared(&view, p))
            return true;
    }
    return false;
}

static void for_partners(struct turns *turns, void (*act)(struct partner *))
{
    for (unsigned i = 0; i < turns->partner_count; i++)
        act(&turns->partners[i]);
}

static void for_all_partners(struct repair *repair, void (*act)(struct partner *))
{
    for_partners(&repair->near, act);
    for_partners(&repair->far, act);
}

static void hurry_all(struct repair *repair)
{
    for_all_partners(repair, partner_hurry);
    /* A pass that began in the same millisecond as an audit would not count for it. */
    if (repair->audit == AUDIT_RUNNING && repair->audit_ms == repair->now_ms) {
        repair->near.resume_ms = MAX(repair->near.resume_ms, repair->now_ms + 1);
        repair->far.resume_ms = MAX(repair->far.resume_ms, repair->now_ms + 1);
    }
}

static void end_rest(struct partner *partner)
{
    partner->rest_until_ms = 0;
    partner->failed = false; /* no back-off after the running pass */
}

static void demand_exact_pass(struct partner *partner)
{
    partner->demanded = partner->exact = true;
}

static void distrust_all(struct repair *repair)
{
    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++)
        coverage_distrust(&repair->coverage, p);
    hurry_all(repair);
}

static void partner_up(struct repair *repair, struct merkle_owner owner)
{
    struct turns *turns = turns_of(repair, owner);
    struct partner *partner = find_partner(turns, owner);

    assert(owner.loop < owner.loops);
    if (!shares_partitions(repair, owner))
        return;
    if (!partner) {
        turns->partners = mem_resize(turns->partners, turns->partner_count + 1, sizeof(*partner));
        partner = &turns->partners[turns->partner_count++];
        *partner = (struct partner){0};
    }
    partner->owner = owner;
    partner->up = true;
    partner_hurry(partner);
}

/* When the last partner in this region goes down, this node may be the one that is cut off, so its
 * partitions become stale. */
static void partner_down(struct repair *repair, struct merkle_owner owner)
{
    struct turns *turns = turns_of(repair, owner);
    struct partner *partner = find_partner(turns, owner);

    if (!partner)
        return;
    partner->up = false;
    if (turns->far) { /* its region may have writes that it has not sent here */
        for_partners(turns, partner_hurry);
        return;
    }
    for (unsigned i = 0; i < turns->partner_count; i++) {
        if (turns->partners[i].up)
            return;
    }
    coverage_away(&repair->coverage);
}

static void partner_wants(struct repair *repair, struct merkle_owner owner, uint64_t since_ms)
{
    const struct turns *turns = turns_of(repair, owner);
    struct partner *partner = find_partner(turns, owner);
    bool passing;

    if (!partner || repair_compared_ms(repair, owner) > since_ms)
        return;
    partner->waits = true;
    passing = partner->differing ||
              (turns->stage != STAGE_IDLE && partner == &turns->partners[turns->turn]);
    if (!passing || partner->pass_ms <= since_ms)
        partner_hurry(partner);
}

/* --- events --- */

static void fail_turn(struct turns *turns)
{
    if (turns->stage != STAGE_IDLE)
        turns->partners[turns->turn].failed = true;
}

static void lose_all(struct repair *repair)
{
    for (unsigned p = 0; p < repair->coverage.layout->parameters.partitions; p++)
        coverage_lose(&repair->coverage, p);
    hurry_all(repair);
}

static void fail_turns(struct repair *repair, unsigned partition)
{
    coverage_spoil(&repair->coverage, partition);
    fail_turn(&repair->near);
    fail_turn(&repair->far);
}

static void begin_audit(struct repair *repair)
{
    repair->audit = AUDIT_RUNNING;
    repair->audit_ms = repair->now_ms;
    repair->audited = 0;
}

static void demand_all(struct repair *repair)
{
    repair->demanded_ms = repair->now_ms;
    for_all_partners(repair, demand_exact_pass);
    hurry_all(repair);
}

static void take_event(struct repair *repair, const struct repair_event *event,
                       struct repair_effects *effects)
{
    struct turns *turns = repair_asks_far(event->number) ? &repair->far : &repair->near;

    switch (event->kind) {
    case REPAIR_TICK:
        break;
    case REPAIR_ANSWER:
    case REPAIR_NO_ANSWER:
        turns_answer(repair, turns, event, effects);
        break;
    case REPAIR_MERGED:
        assert(turns->merging > 0);
        turns->partners[turns->turn].changed += event->changed;
        turns->merging--;
        break;
    case REPAIR_NOT_MERGED:
        fail_turns(repair, event->partition);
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
        lose_all(repair);
        break;
    case REPAIR_DISTRUST:
        distrust_all(repair);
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
        for_all_partners(repair, end_rest);
        hurry_all(repair);
        break;
    case REPAIR_AUDIT:
        begin_audit(repair);
        break;
    case REPAIR_HURRY:
        hurry_all(repair);
        break;
    case REPAIR_DEMAND:
        demand_all(repair);
        break;
    case REPAIR_RESUME:
        repair->near.resume_ms = repair->far.resume_ms = 0;
        break;
    case REPAIR_PASSED_ON:
        repair->passed_on_ms = repair->now_ms;
        break;
    case REPAIR_WANTED:
        partner_wants(repair, event->partner, event->since_ms);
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

void repair_step(struct repair *repair, const struct repair_event *event,
                 struct repair_effects *ret_effects)
{
    *ret_effects = (struct repair_effects){0};
    repair->now_ms = event->now_ms;
    buffer_clear(&repair->question);
    take_event(repair, event, ret_effects);
    if (event->kind <= REPAIR_MERGED && ret_effects->records.size == 0) {
        turns_ask(repair, &repair->near, ret_effects);
        if (repair->question.size == 0)
            turns_ask(repair, &repair->far, ret_effects);
    }
    follow_audit(repair, event->kind);
    ret_effects->question = buffer_bytes(&repair->question);
    repair->wake_ms =
        MIN(turns_wake_ms(repair, &repair->near), turns_wake_ms(repair, &repair->far));
    if (!repair_any_behind(repair))
        repair->behind_since_ms = 0;
    else if (repair->behind_since_ms == 0)
        repair->behind_since_ms = repair->now_ms;
    assert(ret_effects->question.size == 0 || ret_effects->records.size == 0);
}

/* --- queries --- */

uint64_t repair_wake_ms(const struct repair *repair)
{
    return repair->wake_ms;
}

int repair_answer(const struct repair *repair, struct bytes question, uint32_t bytes,
                  struct exchange_answer *ret_answer)
{
    const struct exchange_portion portion = {
        budget_records(repair->budget),
        MIN(budget_bytes(repair->budget), bytes ? bytes : UINT64_MAX)};
    const struct turns *near = &repair->near;
    bool busy = near->stage != STAGE_IDLE || repair->wake_ms <= near->resume_ms ||
                near->partner_count + repair->far.partner_count == 0;

    return exchange_answer(near->exchange.view, question, portion,
                           busy && repair_lacks_data(repair), ret_answer);
}

bool repair_votes(const struct repair *repair, unsigned partition)
{
    return !repair->coverage.partitions[partition].recovering;
}

bool repair_must_fetch(const struct repair *repair, unsigned partition)
{
    return !repair_votes(repair, partition) || repair->coverage.partitions[partition].uncopied;
}

bool repair_trusts(const struct repair *repair, unsigned partition, uint64_t synced)
{
    const struct coverage_partition *own = &repair->coverage.partitions[partition];

    return !own->untrusted && synced >= own->fetched;
}

bool repair_trusts_all(const struct repair *repair, uint64_t synced)
{
    const struct coverage *coverage = &repair->coverage;

    if (coverage->untrusted > 0 || coverage->uncopied > 0 || coverage->owned == 0)
        return false;
    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++) {
        if (!repair_trusts(repair, p, synced))
            return false;
    }
    return true;
}

unsigned repair_untrusted_count(const struct repair *repair)
{
    return repair->coverage.untrusted;
}

uint64_t repair_compared_ms(const struct repair *repair, struct merkle_owner partner)
{
    return coverage_oldest_with_ms(&repair->coverage, partner);
}

enum repair_audit repair_audit(const struct repair *repair)
{
    return repair->audit;
}

bool repair_all_vote(const struct repair *repair)
{
    return repair->coverage.recovering == 0;
}

/* A partition that has no other owner never votes again, and must not block a change of members. */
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

void repair_note_root(struct repair *repair, const struct merkle_view *view, uint64_t bytes_more)
{
    uint64_t shared = 0, bytes;

    if (repair->coverage.recovering + repair->coverage.uncopied == 0)
        repair->partition_bytes = 0;
    if (repair->coverage.recovering + repair->coverage.uncopied == 0 || bytes_more == 0)
        return;
    for (unsigned p = 0; p < view->layout->parameters.partitions; p++)
        shared += merkle_shared(view, p);
    bytes = merkle_sum(view, (struct merkle_range){0}).bytes + bytes_more;
    repair->partition_bytes = MAX(repair->partition_bytes, bytes / MAX(shared, UINT64_C(1)));
}

/* Keys are spread evenly, so each partition is expected to grow to the same size. */
static uint64_t bytes_to_fetch(const struct repair *repair)
{
    const struct merkle_source *source = &repair->near.exchange.view.source;
    uint64_t expected = 0, held = 0;

    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++) {
        if (!repair_must_fetch(repair, p))
            continue;
        expected += repair->partition_bytes;
        held += source->sum(source->context, merkle_partition(&repair->owners, p)).bytes;
    }
    return expected - MIN(expected, held);
}

static uint64_t bytes_behind(const struct repair *repair, const struct turns *turns)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < turns->partner_count; i++) {
        const struct partner *partner = &turns->partners[i];

        bytes +=
            partner->bytes_more * BITS_COUNT(partner->differing) / (repair->owners.owner_count - 1);
    }
    return bytes;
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
    if (coverage->recovering + coverage->uncopied > 0)
        status.behind_bytes = bytes_to_fetch(repair);
    else if (repair_lacks_data(repair))
        status.behind_bytes =
            bytes_behind(repair, &repair->near) + bytes_behind(repair, &repair->far);
    assert(status.recovering <= status.behind);
    *ret_status = status;
}
