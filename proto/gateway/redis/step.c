/* SPDX-License-Identifier: Apache-2.0
 *
 * What happens to a step, whether its key's turn carries it out (turn.c) or a joint turn of several
 * keys (joint.c). */
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/redis/keys.h"
#include "proto/gateway/redis/script/script.h"
#include "proto/wire/rpc.h"

bool redis_step_needs_clock(const struct redis_step *step)
{
    return step->action.expiry == EXPIRY_AT || step->action.answer == ANSWER_EXPIRY ||
           step->action.answer == ANSWER_SCRIPT;
}

bool redis_step_overwrites(const struct redis_step *step)
{
    return redis_plan_of(&step->action) == PLAN_PUT && step->command->spec->shape != SHAPE_ABSENT;
}

bool redis_found_all_absent(const struct redis_command *command)
{
    for (unsigned i = 0; i < command->step_count / 2; i++) {
        if (!command->steps[i].held)
            return false;
    }
    return true;
}

bool redis_step_is_vetoed(const struct redis_step *step)
{
    const struct redis_command *command = step->command;

    if (command->spec->shape != SHAPE_ABSENT || step->action.change == CHANGE_NONE ||
        command->step_count == 1)
        return false;
    if (step == &command->steps[command->step_count / 2])
        step->root->vetoed = !redis_found_all_absent(command);
    return step->root->vetoed;
}

void redis_step_apply(struct redis_step *step, struct redis_state *state, uint64_t version,
                      uint64_t *script_us)
{
    struct redis_command *root = step->root;
    struct gateway_connection *connection = root->session->connection;
    const size_t answer_max = gateway_answer_max(connection->gateway);

    root->answer_size -= step->answer.size;
    connection->held -= step->answer.size;
    buffer_clear(&step->answer);
    step->saw_value = state->exists;
    step->held = false;
    if (step->is_guard) { /* The first guard of each attempt forgets the verdict of the last. */
        root->aborted = (root->aborted && step != root->steps) || state->changed ||
                        version != (uint64_t)step->action.number;
    }
    if ((root->aborted && step->key.size > 0) || redis_step_is_vetoed(step))
        return;
    /* An MGET can name one large key many thousand times. An answer beyond the limit would be
     * dropped anyway, so it is not built. */
    if (step->action.change == CHANGE_NONE && step->action.answer == ANSWER_OLD_VALUE &&
        root->answer_size + state->value.size > answer_max)
        return;
    if (step->action.answer == ANSWER_SCRIPT) {
        step->held = script_apply(step, state, script_us);
    } else {
        step->held = redis_apply(&step->action, state, root->session->resp3, &step->answer);
        if (state->cause != CAUSE_NONE)
            redis_refusals_note_step(step, state->cause, step->command->arguments[0]);
    }
    step->saw_value |= state->exists;
    if (root->answer_size + step->answer.size > answer_max || connection->gone)
        buffer_fini(&step->answer);
    root->answer_size += step->answer.size;
    redis_use_room(root, step->answer.size);
}

bool redis_script_must_wait(struct redis_command *root)
{
    const struct redis_session *session = root->session;

    return script_must_wait(session) || (session->script_size > SHORT_VALUE_SIZE &&
                                         !redis_answer_fits(root, session->script_size));
}

uint64_t redis_ttl_to_store(const struct redis_state *state)
{
    if (state->expires_ms && !state->expiry_set)
        return SHOAL_TTL_KEEP;
    return MIN(MAX(state->expires_ms, state->now_ms) - state->now_ms, TTL_MS_MAX);
}

void redis_step_succeed(struct redis_step *step, uint64_t version)
{
    step->root->wrote |= step->action.change != CHANGE_NONE && step->held && !step->root->aborted;
    redis_watch_note(step, version);
}

bool redis_step_tries_again(struct redis_step *step)
{
    const struct gateway *gateway = step->root->session->connection->gateway;

    if (step->give_up_us == 0)
        step->give_up_us = gateway->now_us + gateway_timeout_us(gateway);
    if (gateway->now_us < step->give_up_us)
        return true;
    redis_fail(step->root, "conflict",
               "other writers kept changing the key; send the commands for such a busy key to "
               "one gateway");
    return false;
}

/* --- requests --- */

void redis_attempts_begin(struct redis_attempts *attempts, const struct gateway *gateway)
{
    attempts->in_doubt = false;
    memset(attempts->id, 0, sizeof(attempts->id));
    attempts->deadline_us = gateway->now_us + gateway_timeout_us(gateway);
}

uint32_t redis_attempts_ms_left(const struct redis_attempts *attempts,
                                const struct gateway *gateway)
{
    return (uint32_t)((attempts->deadline_us - gateway->now_us + 999) / 1000);
}

/* A write that may have been applied is repeated under its id until its timeout has passed. A
 * repeat may reveal its outcome. If none does, no attempt can begin any more after the timeout, so
 * none can overtake later commands. */
bool redis_attempts_go_on(struct redis_attempts *attempts, struct gateway_call *call, bool writes,
                          struct shoal_reply *reply)
{
    const struct gateway *gateway = call->connection->gateway;
    /* An `overloaded` in the first half of the timeout comes from a limit that may soon be lifted,
     * so it is retried. A later one means that the request has timed out in a queue. */
    const bool may_pass =
        strcmp(reply->code, "overloaded") == 0 &&
        gateway->now_us + gateway_timeout_us(gateway) / 2 < attempts->deadline_us &&
        !gateway_call_is_unwanted((uintptr_t)call);

    if (writes && reply->may_apply != 0 && !attempts->in_doubt) {
        attempts->in_doubt = true;
        memcpy(attempts->id, reply->request_id, SHOAL_REQUEST_ID_SIZE);
    }
    shoal_reply_fini(&attempts->failure);
    attempts->failure = *reply;
    *reply = (struct shoal_reply){0};
    if (!attempts->in_doubt && !may_pass)
        return false;
    gateway_pause(call);
    return true;
}

void redis_step_fail(struct redis_step *step, const struct redis_attempts *attempts)
{
    step->root->may_have_written |= step->action.change != CHANGE_NONE && attempts->in_doubt;
    redis_fail(step->root, attempts->failure.code, attempts->failure.message);
}
