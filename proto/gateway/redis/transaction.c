/* SPDX-License-Identifier: Apache-2.0
 *
 * WATCH reads the versions of its registers. EXEC sends the steps of all its commands at once, so
 * that a single turn carries them out: that of their key, or a joint one. After WATCH, a guard step
 * for each watched key goes before them and compares the version.
 *
 * A command that cannot be part of the transaction gets an error in place of QUEUED, because that
 * is where all clients look for one. So a command is parsed as soon as it is queued. The one
 * exception is described at redis_transaction_refuse. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/session.h"

enum { TRANSACTION_SIZE_MAX = 32 << 20, REFUSED_MAX = 1 << 16 };

static size_t size_of(const struct redis_watched *watched)
{
    return sizeof(*watched) + watched->key.size;
}

static void forget_watch(struct redis_session *session)
{
    for (unsigned i = 0; i < session->watch.count; i++) {
        session->connection->held -= size_of(&session->watch.keys[i]);
        buffer_fini(&session->watch.keys[i].key);
    }
    mem_free(session->watch.keys);
    session->watch = (struct redis_watch){0};
}

static struct redis_watched *find_watched(const struct redis_session *session, struct bytes key)
{
    const struct redis_watch *watch = &session->watch;

    for (unsigned i = 0; i < watch->count && watch->database == session->database; i++) {
        if (bytes_equal(buffer_bytes(&watch->keys[i].key), key))
            return &watch->keys[i];
    }
    return NULL;
}

static bool add_watched(struct redis_command *command, struct bytes key)
{
    struct redis_session *session = command->session;
    struct redis_watch *watch = &session->watch;

    if (find_watched(session, key))
        return true;
    if (watch->count > 0 && watch->database != session->database) {
        redis_refuse(command, CAUSE_WATCHED_KEYS,
                     "UNSUPPORTED all watched keys must be in one database");
        return false;
    }
    if (watch->count == REDIS_JOINT_KEYS_MAX) {
        redis_refuse(command, CAUSE_WATCHED_KEYS, "LIMIT a connection may watch at most %d keys",
                     REDIS_JOINT_KEYS_MAX);
        return false;
    }
    watch->database = session->database;
    watch->keys = mem_resize(watch->keys, watch->count + 1, sizeof(*watch->keys));
    watch->keys[watch->count] = (struct redis_watched){0};
    buffer_append(&watch->keys[watch->count].key, key.data, key.size);
    session->connection->held += size_of(&watch->keys[watch->count++]);
    return true;
}

/* Gives the command one step for each watched key from `first` on. The steps have their own copies
 * of the keys, because the watch may end before them. */
static void add_steps(struct redis_command *command, unsigned first, enum redis_plan plan)
{
    const struct redis_watch *watch = &command->session->watch;
    size_t size = (watch->count - first) * sizeof(*command->steps);
    uint8_t *room;

    for (unsigned i = first; i < watch->count; i++)
        size += watch->keys[i].key.size;
    command->steps = mem_alloc(size);
    command->step_count = watch->count - first;
    redis_hold_bytes(command, size);
    room = (uint8_t *)(command->steps + command->step_count);
    for (unsigned i = first; i < watch->count; i++) {
        command->steps[i - first] =
            (struct redis_step){.command = command,
                                .key = bytes_copy_to(&room, buffer_bytes(&watch->keys[i].key)),
                                .action = {.number = (int64_t)watch->keys[i].version},
                                .plan = plan,
                                .is_guard = plan != PLAN_WATCH};
    }
}

/* The keys need not be read at one moment, because EXEC checks that none has changed since. */
void redis_watch(struct redis_command *command)
{
    struct redis_watch *watch = &command->session->watch;
    const unsigned first = watch->count;

    for (unsigned i = 1; i < command->count; i++) {
        if (!redis_check_key(command, command->arguments[i]) ||
            !add_watched(command, command->arguments[i])) {
            watch->broken = true;
            return;
        }
    }
    command->by_key = true;
    if (watch->count == first || watch->broken)
        resp_status(&command->answer, "OK");
    else
        add_steps(command, first, PLAN_WATCH);
}

void redis_watch_note(const struct redis_step *step, uint64_t version)
{
    struct redis_session *session = step->root->session;
    struct redis_watched *watched = find_watched(session, step->key);

    if (watched && step->plan == PLAN_WATCH) {
        watched->version = version;
        watched->is_read = true;
    } else if (watched && watched->version == 0 && step->saw_value) {
        session->watch.broken = true; /* after a delete, the version would be 0 again */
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
    return true;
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
    const bool joins = admit(command);

    redis_refusals_note(command);
    if (!joins) {
        buffer_append(answer, command->answer.data, command->answer.size);
        redis_transaction_refuse(session, answer);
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
    bool only_reads = exec->session->watch.count == 0;

    TAILQ_FOREACH(command, &exec->queued, link)
    {
        for (unsigned i = 0; i < command->step_count; i++)
            only_reads &= command->steps[i].plan == PLAN_READ;
    }
    return only_reads ? PLAN_READ : PLAN_MODIFY;
}

static void run(struct redis_command *exec)
{
    struct redis_session *session = exec->session;
    const enum redis_plan plan = plan_of(exec);
    struct redis_command *command;

    exec->aborted = session->watch.broken;
    for (unsigned i = 0; i < session->watch.count; i++)
        exec->aborted |= !session->watch.keys[i].is_read;
    if (exec->aborted)
        return;
    if (session->watch.count > 0)
        add_steps(exec, 0, PLAN_MODIFY);
    for (unsigned i = 0; i < exec->step_count; i++)
        redis_order_add(exec, &exec->steps[i]);
    TAILQ_FOREACH(command, &exec->queued, link)
    {
        for (unsigned i = 0; i < command->step_count; i++) {
            command->steps[i].plan = plan;
            redis_order_add(exec, &command->steps[i]);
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
    } else if (session->watch.count > 0 && session->watch.database != session->database) {
        resp_error(
            &command->answer,
            "EXECABORT Transaction discarded because the watched key is in another database");
    } else {
        run(command);
    }
    redis_transaction_end(command->session);
}
