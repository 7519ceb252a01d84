/* SPDX-License-Identifier: Apache-2.0
 *
 * WATCH reads the register's version. EXEC queues the steps of all its commands at once, so one
 * turn of their key takes them all, behind a guard that compares the version. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/session.h"

enum { TRANSACTION_SIZE_MAX = 32 << 20 };

static void forget_watch(struct redis_session *session)
{
    buffer_fini(&session->watch.key);
    session->watch = (struct redis_watch){0};
}

static bool is_watched(const struct redis_session *session, struct bytes key)
{
    return session->watch.database == session->database &&
           bytes_equal(buffer_bytes(&session->watch.key), key);
}

void redis_watch(struct redis_command *command)
{
    struct redis_session *session = command->session;
    const bool is_first = session->watch.key.size == 0;

    for (unsigned i = 1; i < command->count; i++) {
        if (is_first ? !bytes_equal(command->arguments[1], command->arguments[i])
                     : !is_watched(session, command->arguments[i])) {
            resp_error(&command->answer, "ERR the Shoal gateway can watch only one key at a time");
            session->watch.broken = true;
            return;
        }
    }
    if (!is_first || session->watch.broken) {
        resp_status(&command->answer, "OK");
        return;
    }
    session->watch.broken = true; /* until the read has succeeded */
    if (redis_add_steps(command, &(struct redis_action){.answer = ANSWER_OK}, 1, 1))
        command->steps[0].plan = PLAN_WATCH;
}

void redis_watch_note(const struct redis_step *step, uint64_t version)
{
    struct redis_session *session = step->root->session;
    struct redis_watch *watch = &session->watch;

    if (step->plan == PLAN_WATCH) {
        *watch = (struct redis_watch){.database = session->database, .version = version};
        buffer_append(&watch->key, step->key.data, step->key.size);
    } else if (watch->version == 0 && step->saw_value && is_watched(session, step->key)) {
        watch->broken = true; /* after a delete, the version would be 0 again */
    }
}

void redis_unwatch(struct redis_command *command)
{
    if (!command->session->in_multi)
        forget_watch(command->session);
    resp_status(&command->answer, "OK");
}

void redis_multi(struct redis_command *command)
{
    command->session->in_multi = true;
    resp_status(&command->answer, "OK");
}

void redis_transaction_add(struct redis_command *command, struct buffer *answer)
{
    struct redis_session *session = command->session;
    const bool is_stranger = session->token.size == 0 && session->connection->gateway->guarded;
    const size_t size = command->size + command->count * sizeof(struct redis_step);

    if (is_stranger || session->queued_size + size > TRANSACTION_SIZE_MAX) {
        resp_error(answer, is_stranger ? "NOAUTH Authentication required."
                                       : "ERR a transaction may take at most 32 MiB of memory");
        session->multi_failed = true;
        redis_command_free(command);
        return;
    }
    session->queued_size += size;
    TAILQ_INSERT_TAIL(&session->queued, command, link);
    resp_status(answer, "QUEUED");
}

void redis_transaction_end(struct redis_session *session)
{
    redis_commands_free(&session->queued);
    session->in_multi = session->multi_failed = false;
    session->queued_size = 0;
    forget_watch(session);
}

void redis_discard(struct redis_command *command)
{
    if (!command->session->in_multi) {
        resp_error(&command->answer, "ERR DISCARD without MULTI");
        return;
    }
    redis_transaction_end(command->session);
    resp_status(&command->answer, "OK");
}

/* Why the transaction cannot run, or NULL. Sets `ret_plan` to the plan for all its steps. */
static const char *check_steps(const struct redis_command *exec, enum redis_plan *ret_plan)
{
    const struct redis_session *session = exec->session;
    const struct redis_step *first = NULL;
    const struct redis_command *command;

    *ret_plan = session->watch.key.size > 0 ? PLAN_MODIFY : PLAN_READ;
    if (session->watch.key.size > 0 && session->watch.database != session->database)
        return "the watched key is in another database";
    TAILQ_FOREACH(command, &exec->queued, link)
    {
        for (unsigned i = 0; i < command->step_count; i++) {
            const struct redis_step *step = &command->steps[i];

            first = first ? first : step;
            if (step->plan != PLAN_READ)
                *ret_plan = PLAN_MODIFY;
            if (session->watch.key.size > 0 && !is_watched(session, step->key))
                return "after WATCH, a transaction may use only the watched key";
            if (!bytes_equal(step->key, first->key) &&
                !session->connection->gateway->settings->redis_non_atomic)
                return "it has several keys, and would not be atomic; `shoal gateway "
                       "--redis-non-atomic` accepts that";
        }
    }
    return NULL;
}

static void queue_guard(struct redis_command *exec)
{
    const struct redis_watch *watch = &exec->session->watch;
    struct redis_step *guard = mem_alloc(sizeof(*guard) + watch->key.size);
    uint8_t *room = (uint8_t *)(guard + 1);

    *guard = (struct redis_step){.key = bytes_place(&room, buffer_bytes(&watch->key)),
                                 .action = {.number = (int64_t)watch->version},
                                 .plan = PLAN_MODIFY,
                                 .is_guard = true};
    exec->steps = guard;
    exec->step_count = 1;
    redis_keys_queue(exec, guard);
}

static void run(struct redis_command *exec)
{
    struct redis_session *session = exec->session;
    struct redis_command *command;
    enum redis_plan plan;
    const char *problem;

    TAILQ_FOREACH(command, &exec->queued, link)
    command->spec->begin(command);
    problem = check_steps(exec, &plan);
    if (problem) {
        resp_error(&exec->answer, "EXECABORT Transaction discarded because %s", problem);
        return;
    }
    exec->aborted = session->watch.broken;
    if (exec->aborted)
        return;
    if (session->watch.key.size > 0)
        queue_guard(exec);
    TAILQ_FOREACH(command, &exec->queued, link)
    {
        for (unsigned i = 0; i < command->step_count; i++) {
            command->steps[i].plan = plan;
            redis_keys_queue(exec, &command->steps[i]);
        }
    }
}

/* NOLINTNEXTLINE(readability-function-size): TAILQ_CONCAT nests deeply. */
void redis_exec(struct redis_command *command)
{
    if (!command->session->in_multi) {
        resp_error(&command->answer, "ERR EXEC without MULTI");
        return;
    }
    TAILQ_CONCAT(&command->queued, &command->session->queued, link);
    if (command->session->multi_failed)
        resp_error(&command->answer, "EXECABORT Transaction discarded because of previous errors.");
    else
        run(command);
    redis_transaction_end(command->session);
}
