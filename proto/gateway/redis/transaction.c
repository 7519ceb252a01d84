/* SPDX-License-Identifier: Apache-2.0
 *
 * WATCH reads the register's version. EXEC queues the steps of all its commands at once, so that a
 * single turn of their key carries them out. After WATCH, a guard step goes before them and
 * compares the version.
 *
 * A command that cannot be part of the transaction gets an error in place of QUEUED, because that
 * is where all clients look for one. So a command is parsed as soon as it is queued. The one
 * exception is described at redis_transaction_refuse. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/session.h"

enum { TRANSACTION_SIZE_MAX = 32 << 20, REFUSED_MAX = 1 << 16 };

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
            redis_refuse(command, CAUSE_WATCHED_KEYS,
                         "UNSUPPORTED the Shoal gateway can watch only one key at a time");
            session->watch.broken = true;
            return;
        }
    }
    if (!is_first || session->watch.broken) {
        resp_status(&command->answer, "OK");
        return;
    }
    session->watch.broken = true; /* until the read has succeeded */
    redis_add_step(command, &(struct redis_action){.answer = ANSWER_OK}, &command->arguments[1]);
    if (command->step_count > 0)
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
    command->session->in_multi = command->session->multi_in_lockstep = true;
    resp_status(&command->answer, "OK");
}

/* Refuses a command that the transaction cannot take, even if it has an error already. */
static bool keep_out(struct redis_command *command, enum redis_cause cause, const char *error)
{
    buffer_clear(&command->answer);
    redis_refuse(command, cause, "%s", error);
    return false;
}

static bool check_keys(struct redis_command *command)
{
    struct redis_session *session = command->session;
    struct gateway *gateway = session->connection->gateway;

    for (unsigned i = 0; i < command->step_count; i++) {
        const struct bytes key = command->steps[i].key;

        if (key.size == 0)
            continue;
        if (session->queued_key.size == 0)
            session->queued_key = key;
        if (session->watch.key.size > 0 && !is_watched(session, key)) {
            return keep_out(command, CAUSE_WATCHED_KEYS,
                            "UNSUPPORTED after WATCH, a transaction may use only the watched key");
        }
        if (!bytes_equal(key, session->queued_key) && !gateway->settings->redis_non_atomic) {
            return keep_out(command, CAUSE_SEVERAL_KEYS,
                            "UNSUPPORTED a transaction over several keys would not be atomic; "
                            "`shoal gateway --redis-non-atomic` accepts it");
        }
    }
    return true;
}

/* Parses a command, and returns whether it may join the transaction. If it may not, its answer is
 * the refusal. */
static bool admit(struct redis_command *command)
{
    struct redis_session *session = command->session;

    if (redis_lacks_token(session))
        return keep_out(command, CAUSE_NONE, REDIS_NO_AUTH);
    command->spec->begin(command);
    if (redis_is_refusal(buffer_bytes(&command->answer)))
        return false;
    if (session->queued_size + command->size > TRANSACTION_SIZE_MAX) {
        return keep_out(command, CAUSE_LIMIT,
                        "LIMIT a transaction may take at most 32 MiB of memory");
    }
    return check_keys(command);
}

/* phpredis throws at once for our own refusals, so its caller never sends EXEC or DISCARD. The
 * connection would stay in the transaction, and later writes would only be queued. A client that
 * waits for each answer, as phpredis does, therefore learns of the refusal from its EXEC. */
void redis_transaction_refuse(struct redis_session *session, struct buffer *answer)
{
    assert(session->in_multi);
    if (!session->multi_in_lockstep || !redis_is_refusal(buffer_bytes(answer)) ||
        session->refused == REFUSED_MAX) {
        session->multi_failed = true;
        return;
    }
    if (session->refused++ == 0)
        buffer_append(&session->refusal, answer->data, answer->size);
    buffer_clear(answer);
    resp_status(answer, "QUEUED");
}

void redis_transaction_add(struct redis_command *command, struct buffer *answer)
{
    struct redis_session *session = command->session;
    const struct bytes queued_key = session->queued_key;
    const bool joins = admit(command);

    redis_refusals_note(command);
    if (!joins) {
        buffer_append(answer, command->answer.data, command->answer.size);
        redis_transaction_refuse(session, answer);
        session->queued_key = queued_key;
        redis_command_free(command);
        return;
    }
    session->queued_size += command->size;
    TAILQ_INSERT_TAIL(&session->queued, command, link);
    resp_status(answer, "QUEUED");
}

void redis_transaction_end(struct redis_session *session)
{
    redis_commands_free(&session->queued);
    session->in_multi = session->multi_failed = false;
    session->refused = 0;
    buffer_fini(&session->refusal);
    session->queued_size = 0;
    session->queued_key = bytes_of(NULL, 0);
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

/* Returns the plan that all steps of the transaction share. */
static enum redis_plan plan_of(const struct redis_command *exec)
{
    const struct redis_command *command;
    bool only_reads = exec->session->watch.key.size == 0;

    TAILQ_FOREACH(command, &exec->queued, link)
    {
        for (unsigned i = 0; i < command->step_count; i++)
            only_reads &= command->steps[i].plan == PLAN_READ;
    }
    return only_reads ? PLAN_READ : PLAN_MODIFY;
}

static void queue_guard(struct redis_command *exec)
{
    const struct redis_watch *watch = &exec->session->watch;
    struct redis_step *guard = mem_alloc(sizeof(*guard) + watch->key.size);
    uint8_t *room = (uint8_t *)(guard + 1);

    *guard = (struct redis_step){.key = bytes_copy_to(&room, buffer_bytes(&watch->key)),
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
    const enum redis_plan plan = plan_of(exec);
    struct redis_command *command;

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

/* Fails the EXEC and frees its commands. With no commands left, repeat_error_per_command leaves the
 * answer a single error, as in Redis. */
static void abort_transaction(struct redis_command *exec)
{
    resp_error(&exec->answer, "EXECABORT Transaction discarded because of previous errors.");
    exec->refused = 0;
    redis_commands_free(&exec->queued);
}

void redis_exec(struct redis_command *command)
{
    const struct redis_session *session = command->session;

    if (!command->session->in_multi) {
        resp_error(&command->answer, "ERR EXEC without MULTI");
        return;
    }
    TAILQ_CONCAT(&command->queued, &command->session->queued, link);
    command->refused = session->refused;
    if (session->multi_failed) {
        abort_transaction(command);
    } else if (session->refused > 0) {
        buffer_append(&command->answer, session->refusal.data, session->refusal.size);
    } else if (session->watch.key.size > 0 && session->watch.database != session->database) {
        resp_error(
            &command->answer,
            "EXECABORT Transaction discarded because the watched key is in another database");
    } else {
        run(command);
    }
    redis_transaction_end(command->session);
}
