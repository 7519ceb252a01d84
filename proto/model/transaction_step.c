/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/transaction_step.h"

static const struct register_outcome blocked = {.verdict = REGISTER_BLOCKED};

/* --- bytes --- */

void step_encode(const struct step *step, struct buffer *buffer)
{
    buffer_append_u8(buffer, (uint8_t)step->kind);
    buffer_append(buffer, step->attempt.bytes, REQUEST_ID_SIZE);
    buffer_append_u64(buffer, step->age);
    buffer_append_u64(buffer, step->epoch);
    buffer_append_u32(buffer, step->patience_ms);
    buffer_append_u64(buffer, step->version);
    buffer_append_u8(buffer, step->index);
    buffer_append_u8(buffer, step->loser);
    buffer_append_u8(buffer, (uint8_t)step->refusal);
    buffer_append_u32(buffer, (uint32_t)step->names.size);
    buffer_append(buffer, step->names.data, step->names.size);
    buffer_append(buffer, step->write.id.bytes, REQUEST_ID_SIZE);
    buffer_append_u8(buffer, (uint8_t)step->write.action);
    buffer_append_u8(buffer, (uint8_t)step->write.condition);
    buffer_append_u8(buffer, step->write.keep_ttl);
    buffer_append_u64(buffer, step->write.match);
    buffer_append_u64(buffer, step->write.ttl_ms);
    buffer_append_u64(buffer, (uint64_t)step->write.amount);
    buffer_append_u64(buffer, (uint64_t)step->write.min);
    buffer_append_u64(buffer, (uint64_t)step->write.max);
    buffer_append(buffer, step->write.value.data, step->write.value.size);
}

bool step_decode(struct bytes bytes, struct step *ret_step)
{
    struct reader reader = {.rest = bytes};
    struct register_request *write = &ret_step->write;

    *ret_step = (struct step){.kind = reader_u8(&reader)};
    ret_step->attempt = request_id_read(&reader);
    ret_step->age = reader_u64(&reader);
    ret_step->epoch = reader_u64(&reader);
    ret_step->patience_ms = reader_u32(&reader);
    ret_step->version = reader_u64(&reader);
    ret_step->index = reader_u8(&reader);
    ret_step->loser = reader_u8(&reader);
    ret_step->refusal = reader_u8(&reader);
    ret_step->names = reader_bytes(&reader, reader_u32(&reader));
    write->id = request_id_read(&reader);
    write->action = reader_u8(&reader);
    write->condition = reader_u8(&reader);
    write->keep_ttl = reader_u8(&reader);
    write->match = reader_u64(&reader);
    write->ttl_ms = reader_u64(&reader);
    write->amount = (int64_t)reader_u64(&reader);
    write->min = (int64_t)reader_u64(&reader);
    write->max = (int64_t)reader_u64(&reader);
    write->value = reader.rest;
    return !reader.failed && ret_step->kind < STEP_KINDS &&
           ret_step->refusal <= REGISTER_NO_VERSION && write->action <= REGISTER_CHECK &&
           write->action != REGISTER_TOUCH && write->condition <= REGISTER_IF_MATCH;
}

/* Checks the step's condition, and applies its change. Each `ttl_ms` counts from the transaction's
 * age, so that values with the same `ttl_ms` get the same time of expiry. */
static struct register_outcome try_step(struct register_state *state, const struct step *step,
                                        struct register_rules rules)
{
    rules.wall_ms = step->age / 1000;
    return register_state_try(state, &step->write, &rules);
}

/* --- at a guest --- */

static bool has_intent_of(const struct register_state *state, const struct step *step,
                          struct intent *ret_intent)
{
    return intent_decode(state->intent, ret_intent) &&
           request_id_compare(&ret_intent->attempt, &step->attempt) == 0;
}

static struct register_outcome lock(struct register_state *state, const struct step *step,
                                    const struct register_rules *rules)
{
    const enum register_action action = step->write.action;
    struct register_state trial = *state;
    struct register_outcome outcome;
    struct intent intent;

    if (has_intent_of(state, step, &intent)) {
        if (intent.action == REGISTER_GET) /* the answer's version must be that of its value */
            return try_step(&trial, step, *rules);
        return (struct register_outcome){.version = intent.version};
    }
    if (state->intent.size > 0)
        return blocked;
    outcome = try_step(&trial, step, *rules);
    if (outcome.verdict != REGISTER_DONE)
        return outcome;
    intent = (struct intent){.attempt = step->attempt,
                             .age = step->age,
                             .due_ms = rules->wall_ms + step->patience_ms +
                                       PATIENCE_TRIPS * rules->far_ms,
                             .action = action == REGISTER_ADD ? REGISTER_PUT : action,
                             .version = outcome.version,
                             .expires_ms = trial.expires_ms,
                             .region = rules->region,
                             .home = step->names};
    if (register_action_writes(action))
        intent.value = trial.value;
    buffer_clear(&state->new_intent);
    intent_encode(&intent, &state->new_intent);
    state->intent = buffer_bytes(&state->new_intent);
    state->changed = outcome.changed = true;
    return outcome;
}

/* A late copy of `lock` may have left an intent of the same attempt, after the first was applied.
 * That one has a higher version than the commit names, and so is not applied again. */
static struct register_outcome unlock(struct register_state *state, const struct step *step,
                                      const struct register_rules *rules)
{
    struct intent intent;

    if (!has_intent_of(state, step, &intent))
        return (struct register_outcome){0};
    if (register_action_writes(intent.action) && intent.version == step->version) {
        state->has_value = intent.action == REGISTER_PUT;
        state->value = intent.value;
        state->expires_ms = intent.expires_ms;
        register_state_set_version(state, intent.version, rules);
        register_state_expire(state, rules->wall_ms);
    }
    state->intent = bytes_of(NULL, 0);
    state->changed = true;
    return (struct register_outcome){.changed = true};
}

static struct register_outcome peek(const struct register_state *state)
{
    if (!intent_allows_gets(state))
        return blocked;
    return (struct register_outcome){.version = state->has_value ? state->version : 0,
                                     .stored_version = state->version};
}

/* --- at the home --- */

/* Returns the bytes of the attempt's decision, which are empty if it has none. */
static struct bytes find_decision(const struct register_state *state, const struct step *step,
                                  struct decision *ret_decision)
{
    struct reader reader = {.rest = buffer_bytes(&state->decisions)};

    for (const uint8_t *at = reader.rest.data; decision_next(&reader, ret_decision);
         at = reader.rest.data) {
        if (request_id_compare(&ret_decision->attempt, &step->attempt) == 0)
            return bytes_of(at, (size_t)(reader.rest.data - at));
    }
    return bytes_of(NULL, 0);
}

/* Makes sure that the attempt can never commit, and returns `outcome`. It always writes, because a
 * register without a state refuses an old attempt only by its proposer's clock. */
static struct register_outcome fence(struct register_state *state, const struct step *step,
                                     struct register_outcome outcome)
{
    if (!register_state_refuses(state, &step->attempt)) {
        register_state_leave_receipt(state, &step->attempt,
                                     (struct register_outcome){.verdict = REGISTER_CONFLICT});
    }
    state->changed = outcome.changed = true;
    return outcome;
}

/* A purge may remove a fence, but takes three epochs. So an attempt that is two epochs old counts
 * as fenced. */
static bool is_fenced(const struct register_state *state, const struct step *step,
                      const struct register_rules *rules)
{
    return register_state_refuses(state, &step->attempt) || rules->epoch >= step->epoch + 2;
}

static struct register_outcome again(const struct register_state *state)
{
    return (struct register_outcome){.verdict = REGISTER_AGAIN, .after_ms = state->forgotten_ms};
}

/* Whether the answer depends on the home's own item. It does not if an earlier item has failed. */
static bool judges_home(const struct step *step)
{
    return step->refusal == REGISTER_DONE || step->index < step->loser;
}

/* Applies the home's change if all items hold. Otherwise it names the first that fails. */
static struct register_outcome judge_items(struct register_state *state, const struct step *step,
                                           const struct register_rules *rules)
{
    struct register_state trial = *state;
    struct register_outcome outcome = {0};

    if (judges_home(step))
        outcome = try_step(step->refusal == REGISTER_DONE ? state : &trial, step, *rules);
    register_state_expire(state, rules->wall_ms);
    outcome.index = step->index;
    if (outcome.verdict != REGISTER_DONE) {
        outcome.index |= (uint64_t)RANK_HOME << RANK_SHIFT;
    } else if (step->refusal != REGISTER_DONE) {
        const uint64_t rank = step->names.size == 1 ? step->names.data[0] : RANK_NONE;

        outcome = (struct register_outcome){.verdict = step->refusal,
                                            .version = step->version,
                                            .index = step->loser | rank << RANK_SHIFT};
    }
    return outcome;
}

static struct register_outcome decide(struct register_state *state, const struct step *step,
                                      const struct register_rules *rules)
{
    struct register_outcome outcome;
    struct decision decision;

    if (find_decision(state, step, &decision).size > 0)
        return (struct register_outcome){.version = decision.version, .committed = true};
    if (register_state_recall(state, &step->write.id, rules, &outcome))
        return fence(state, step, outcome);
    if (is_fenced(state, step, rules))
        return fence(state, step, again(state));
    if (judges_home(step) &&
        (state->intent.size > 0 || state->decisions.size > DECISIONS_BYTES_MAX))
        return blocked;
    outcome = judge_items(state, step, rules);
    register_state_leave_receipt(state, &step->write.id, outcome);
    if (outcome.verdict != REGISTER_DONE)
        return fence(state, step, outcome);
    if (step->names.size > 0) {
        decision_append(&state->decisions,
                        &(struct decision){.attempt = step->attempt,
                                           .due_ms = rules->wall_ms + DECISION_PATIENCE_MS,
                                           .version = outcome.version,
                                           .guests = step->names});
    }
    outcome.changed = outcome.committed = true;
    return outcome;
}

static struct register_outcome ask(struct register_state *state, const struct step *step)
{
    struct decision decision;
    struct bytes name;
    uint64_t version;

    if (find_decision(state, step, &decision).size == 0)
        return fence(state, step, (struct register_outcome){0});
    for (struct reader guests = {.rest = decision.guests}; guest_next(&guests, &name, &version);) {
        if (bytes_equal(name, step->names))
            return (struct register_outcome){.version = version};
    }
    return (struct register_outcome){0};
}

static struct register_outcome forget(struct register_state *state, const struct step *step)
{
    struct buffer *all = &state->decisions;
    struct decision decision;
    const struct bytes found = find_decision(state, step, &decision);
    size_t at;

    if (found.size == 0)
        return (struct register_outcome){0};
    at = (size_t)(found.data - all->data);
    all->size -= found.size;
    memmove(all->data + at, found.data + found.size, all->size - at);
    state->changed = true;
    return (struct register_outcome){.changed = true};
}

struct register_outcome step_apply(struct register_state *state, const struct step *step,
                                   const struct register_rules *rules)
{
    /* The home's own intent has no change, and has only kept its place in the queue. */
    if (step->kind == STEP_DECIDE || step->kind == STEP_CONFIRM)
        (void)unlock(state, step, rules);
    switch (step->kind) {
    case STEP_LOCK:
        return lock(state, step, rules);
    case STEP_UNLOCK:
        return unlock(state, step, rules);
    case STEP_DECIDE:
        return decide(state, step, rules);
    case STEP_ASK:
        return ask(state, step);
    case STEP_FORGET:
        return forget(state, step);
    case STEP_CONFIRM:
        return is_fenced(state, step, rules) ? again(state) : peek(state);
    case STEP_PEEK:
    case STEP_KINDS:
        break;
    }
    return peek(state);
}
