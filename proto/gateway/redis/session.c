/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/session.h"

#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/value_limit.h"

#include <stdio.h>

enum {
    /* A connection begins only as many commands as are likely to have answers of this size
     * together. */
    WINDOW_SIZE = 8 << 20,
    FIRST_TYPICAL_SIZE = 256 << 10,
    /* One turn of a connection copies about this much to its output. The memory of those answers
     * can then be used for the next piece, so many that are ready together do not count twice. */
    OUTPUT_PIECE_SIZE = 1 << 20,
    TOKENLESS_REQUEST_SIZE_MAX = 16 << 10, /* the limit before AUTH, if the nodes require tokens */
};

struct bytes redis_bucket(const struct redis_session *session, unsigned database,
                          char room[static SHOAL_BUCKET_SIZE_MAX + 1])
{
    const char *bucket = session->connection->gateway->settings->redis_bucket;

    if (database == 0)
        return bytes_of_string(bucket);
    (void)snprintf(room, SHOAL_BUCKET_SIZE_MAX + 1, "%s.%u", bucket, database);
    return bytes_of_string(room);
}

unsigned redis_database_count(const struct redis_session *session)
{
    const size_t size = strlen(session->connection->gateway->settings->redis_bucket);

    return size + strlen(".15") > SHOAL_BUCKET_SIZE_MAX ? 1 : REDIS_DATABASES;
}

bool redis_lacks_token(const struct redis_session *session)
{
    return session->token.size == 0 && session->connection->gateway->guarded;
}

/* --- commands --- */

void redis_hold_bytes(struct redis_command *command, size_t size)
{
    command->size += size;
    command->session->connection->held += size;
}

/* Allocates a command from a complete request. With a `count` of 0, the command has no arguments,
 * and only carries an answer. */
static struct redis_command *command_new(struct redis_session *session, struct bytes request,
                                         unsigned count)
{
    const size_t size = sizeof(struct redis_command) + count * sizeof(struct bytes) + request.size;
    struct redis_command *command = mem_alloc(size);

    command->session = session;
    command->count = count;
    TAILQ_INIT(&command->queued);
    redis_hold_bytes(command, size);
    if (count > 0) {
        resp_arguments(request, (uint8_t *)(command->arguments + count), command->arguments);
        command->spec = redis_find(command->arguments[0]);
    }
    return command;
}

struct redis_command *redis_command_new(struct redis_session *session,
                                        const struct bytes *arguments, unsigned count)
{
    struct redis_command *command = mem_alloc(sizeof(*command) + count * sizeof(*arguments));

    command->session = session;
    command->spec = redis_find(arguments[0]);
    command->count = count;
    memcpy(command->arguments, arguments, count * sizeof(*arguments));
    TAILQ_INIT(&command->queued);
    return command;
}

static void free_one(struct redis_command *command)
{
    for (unsigned i = 0; i < command->step_count; i++) {
        redis_keys_drop(&command->steps[i]);
        buffer_fini(&command->steps[i].answer);
    }
    command->session->connection->held -= command->size + command->answer_size + command->reserved;
    buffer_fini(&command->answer);
    mem_free(command->source);
    if (command->steps != &command->only_step)
        mem_free(command->steps);
    mem_free(command);
}

void redis_command_free(struct redis_command *command)
{
    for (struct redis_command *at = TAILQ_FIRST(&command->queued), *next; at; at = next) {
        next = TAILQ_NEXT(at, link);
        free_one(at);
    }
    free_one(command);
}

void redis_commands_free(struct redis_commands *commands)
{
    for (struct redis_command *at = TAILQ_FIRST(commands), *next; at; at = next) {
        next = TAILQ_NEXT(at, link);
        redis_command_free(at);
    }
    TAILQ_INIT(commands);
}

void redis_defer_answer(struct redis_command *command)
{
    if (command->waiting++ == 0)
        gateway_hold(command->session->connection);
}

void redis_continue(struct redis_command *command)
{
    if (--command->waiting == 0)
        gateway_release(command->session->connection, command->answer.size == 0);
}

/* --- answers --- */

/* The code ERR is only for what Redis would refuse too. phpredis turns such an error into `false`,
 * which applications take for a missing key. Where Redis would have done the work, we answer with
 * LIMIT, UNSUPPORTED or another code of our own. Clients repeat whole pipelines after TRYAGAIN,
 * LOADING and the like, so those are not used either. */
const char *redis_error_code(const char *code, bool has_token)
{
    if (strcmp(code, "unauthorized") == 0)
        return has_token ? "NOPERM" : "NOAUTH";
    if (strcmp(code, "too_large") == 0 || strcmp(code, "bad_request") == 0)
        return strcmp(code, "too_large") == 0 ? "LIMIT" : "UNSUPPORTED";
    return strcmp(code, "disk_full") == 0 || strcmp(code, "memory_full") == 0 ? "OOM"
                                                                              : "UNAVAILABLE";
}

bool redis_is_refusal(struct bytes answer)
{
    return bytes_begin_with_text(answer, "-LIMIT ") ||
           bytes_begin_with_text(answer, "-UNSUPPORTED ");
}

/* A request for a key can only be too large because of its value. A listing has no steps. */
static enum redis_cause cause_of(const struct redis_command *command, const char *code)
{
    const bool has_keys = command->step_count > 0 || !TAILQ_EMPTY(&command->queued);

    if (strcmp(code, "too_large") == 0)
        return has_keys ? CAUSE_VALUE_SIZE : CAUSE_LIMIT;
    return strcmp(code, "bad_request") == 0 ? CAUSE_UNSUPPORTED : CAUSE_NONE;
}

void redis_fail(struct redis_command *command, const char *code, const char *message)
{
    const char *word = redis_error_code(code, command->session->token.size > 0);

    if (command->answer.size > 0)
        return;
    command->cluster_failed = strcmp(word, "UNAVAILABLE") == 0 || strcmp(word, "OOM") == 0;
    redis_refuse(command, cause_of(command, code), "%s %s", word,
                 strcmp(word, "NOAUTH") == 0 ? "Authentication required." : message);
}

void redis_fail_expired(struct redis_command *command)
{
    if (command->answer.size > 0)
        return;
    redis_fail(command, "timeout", "the cluster has not answered earlier commands");
    gateway_note_expired(command->session->connection);
}

/* Combines the answers of the command's steps. Returns false if one of them was dropped, because
 * all together were too large. */
static bool write_steps(const struct redis_command *command, struct buffer *output)
{
    const enum redis_shape shape = command->spec->shape;
    const unsigned count = shape == SHAPE_FIRST ? 1 : command->step_count;
    int64_t held = 0;

    if (shape == SHAPE_ABSENT && count > 1) {
        resp_integer(output, redis_found_all_absent(command));
        return true;
    }
    if (shape == SHAPE_ARRAY)
        resp_array(output, count);
    for (const struct redis_step *step = command->steps; step < command->steps + count; step++) {
        if (step->answer.size == 0)
            return false;
        held += step->held;
        if (shape != SHAPE_COUNT)
            buffer_append(output, step->answer.data, step->answer.size);
    }
    if (shape == SHAPE_COUNT)
        resp_integer(output, held);
    return true;
}

static size_t count_queued(const struct redis_command *exec)
{
    const struct redis_command *command;
    size_t count = exec->refused;

    TAILQ_FOREACH(command, &exec->queued, link)
    count++;
    return count;
}

static bool write_transaction(const struct redis_command *exec, struct buffer *output)
{
    const struct redis_command *command;

    resp_array(output, count_queued(exec));
    TAILQ_FOREACH(command, &exec->queued, link)
    {
        buffer_append(output, command->answer.data, command->answer.size);
        if (command->answer.size == 0 && !write_steps(command, output))
            return false;
    }
    return true;
}

void redis_write_answer(struct redis_command *command, struct buffer *output)
{
    const struct buffer *answer = &command->answer;
    const size_t start = output->size;

    if (answer->size > 0 && (command->wrote || command->may_have_written)) {
        const char *cause = memchr(answer->data, ' ', answer->size);

        resp_error(output, "UNKNOWN the command may have taken effect%s:%.*s",
                   command->wrote ? " in part" : "",
                   (int)((const char *)answer->data + answer->size - 2 - cause), cause);
    } else if (answer->size > 0) {
        buffer_append(output, answer->data, answer->size);
    } else if (command->aborted) {
        resp_null_array(output, command->session->resp3);
    } else if (!(command->spec->begin == redis_exec ? write_transaction : write_steps)(command,
                                                                                       output)) {
        output->size = start;
        command->cause = command->wrote ? CAUSE_NONE : CAUSE_LIMIT;
        resp_error(output, "%s the answer would exceed %zu MiB",
                   command->wrote ? "UNKNOWN the command has taken effect, but" : "LIMIT",
                   gateway_answer_max(command->session->connection->gateway) >> 20);
    }
}

/* Turns an error of EXEC into an array with that error for each queued command, if the client looks
 * like phpredis. phpredis does not expect a single error, and would wait for the other answers
 * until its timeout. ioredis needs the single error, because it rejects its promise only for that.
 * The two can be told apart because phpredis waits for each QUEUED before it sends more. */
static void repeat_error_per_command(const struct redis_command *exec, struct buffer *output,
                                     size_t start)
{
    CLEANUP(buffer_fini) struct buffer error = {0};
    const size_t count = count_queued(exec);

    if (!exec->in_lockstep || count == 0)
        return;
    buffer_append(&error, output->data + start, output->size - start);
    output->size = start;
    resp_array(output, count);
    for (size_t i = 0; i < count; i++)
        buffer_append(output, error.data, error.size);
}

static void answer_ready(struct redis_session *session)
{
    struct gateway_connection *connection = session->connection;
    struct redis_command *command = TAILQ_FIRST(&session->commands), *next;

    for (; command && command->waiting == 0; command = next) {
        const size_t start = connection->output.size;
        enum gateway_result result = GATEWAY_DONE;

        if (start >= OUTPUT_PIECE_SIZE) {
            gateway_touch(connection);
            break;
        }
        redis_write_answer(command, &connection->output);
        redis_refusals_note(command);
        if (connection->output.data[start] == '-') {
            result = command->cluster_failed ? GATEWAY_SERVER_ERROR : GATEWAY_CLIENT_ERROR;
            repeat_error_per_command(command, &connection->output, start);
        }
        gateway_request_ended(connection, result, command->began_us);
        session->typical_size =
            MAX((connection->output.size - start) / MAX(command->step_count, 1U),
                session->typical_size - session->typical_size / 16);
        next = TAILQ_NEXT(command, link);
        TAILQ_REMOVE(&session->commands, command, link);
        session->load--;
        redis_command_free(command);
    }
    session->blocked &= command != NULL;
}

/* --- requests --- */

static struct redis_command *expect_answer(struct redis_command *command)
{
    TAILQ_INSERT_TAIL(&command->session->commands, command, link);
    command->session->load++;
    command->began_us = command->session->connection->gateway->now_us;
    return command;
}

/* Returns a command that only carries an answer. */
static struct redis_command *new_answer(struct redis_session *session)
{
    return expect_answer(command_new(session, bytes_of(NULL, 0), 0));
}

bool redis_has_arity(const struct redis_command *command)
{
    const int arity = command->spec->arity, count = (int)command->count;

    return arity > 0 ? count == arity : count >= -arity;
}

static bool is_refused(struct redis_command *command)
{
    const struct redis_spec *spec = command->spec;

    if (!spec) {
        redis_refuse_unknown(command);
    } else if (!redis_has_arity(command)) {
        resp_error(&command->answer, "ERR wrong number of arguments for '%s' command", spec->name);
    } else if (command->session->in_multi && !(spec->traits & (REDIS_QUEUED | REDIS_NOT_QUEUED))) {
        const bool redis_too = spec->begin == redis_multi || spec->begin == redis_watch;

        redis_refuse(command, redis_too ? CAUSE_NONE : CAUSE_IN_TRANSACTION,
                     "%s Command '%s' not allowed inside a transaction",
                     redis_too ? "ERR" : "UNSUPPORTED", spec->name);
    }
    return command->answer.size > 0;
}

static bool is_barrier(const struct redis_command *command)
{
    const struct redis_spec *spec = command->spec;

    /* EXEC after WATCH is a barrier, because earlier commands may still show that a watched key
     * has changed. */
    return spec && ((spec->traits & REDIS_BARRIER) ||
                    (spec->begin == redis_exec && command->session->watch.count > 0));
}

static void begin(struct redis_command *command)
{
    struct redis_session *session = command->session;

    session->blocked = is_barrier(command);
    session->multi_in_lockstep &= command->in_lockstep;
    if (is_refused(command)) {
        if (session->in_multi)
            redis_transaction_refuse(session, &command->answer);
        (void)expect_answer(command);
    } else if (session->in_multi && !(command->spec->traits & REDIS_NOT_QUEUED)) {
        redis_transaction_add(command, &new_answer(session)->answer);
    } else {
        command->spec->begin(expect_answer(command));
        for (unsigned i = 0; i < command->step_count && command->spec->begin != redis_exec; i++)
            redis_order_add(command, &command->steps[i]);
    }
}

struct problem {
    const char *error; /* NULL: there is none */
    enum redis_cause cause;
};

/* Why a request of this size is not received. */
static struct problem size_problem(const struct redis_session *session, size_t size)
{
    if (size > TOKENLESS_REQUEST_SIZE_MAX && redis_lacks_token(session))
        return (struct problem){REDIS_NO_AUTH, CAUSE_NONE};
    if (size > GATEWAY_REQUEST_SIZE_MAX) {
        return (struct problem){
            "LIMIT Protocol error: a request may have at most 16 MiB, and " VALUE_LIMIT_TEXT,
            CAUSE_VALUE_SIZE};
    }
    if (redis_request_memory(&session->scanner) > gateway_room_max(session->connection->gateway)) {
        return (struct problem){
            "OOM a request of this size needs a gateway with a higher --max-memory-mib",
            CAUSE_GATEWAY_MEMORY};
    }
    return (struct problem){NULL, CAUSE_NONE};
}

enum parsed { PARSED_WHOLE, PARSED_PART, PARSED_NO_ROOM };

/* Sets session->next, if there is a whole request and it is not empty. */
static enum parsed parse(struct redis_session *session, struct reader *input)
{
    struct resp_scanner *scanner = &session->scanner;
    const int r = resp_scan(scanner, input->rest);
    const char *code = scanner->is_too_long ? "LIMIT" : "ERR";
    struct problem problem = size_problem(session, MAX(scanner->needed, scanner->size));

    if (r != RESP_E_MALFORMED && !problem.error &&
        !redis_reserve_request(session, redis_request_memory(scanner))) {
        if (session->load > 0 || !gateway_has_waited_too_long(session->connection))
            return PARSED_NO_ROOM;
        problem.error = "OOM other large requests and answers fill the gateway's memory";
    }
    if (r == RESP_E_MALFORMED) {
        redis_refuse(new_answer(session), scanner->is_too_long ? CAUSE_LIMIT : CAUSE_NONE,
                     "%s Protocol error: %s", code, scanner->problem);
    } else if (problem.error) {
        redis_refuse(new_answer(session), problem.cause, "%s", problem.error);
    }
    session->closing = r == RESP_E_MALFORMED || problem.error;
    if (r || problem.error)
        return PARSED_PART;
    const struct bytes request = reader_bytes(input, scanner->size);

    redis_release_request(session);
    if (scanner->count > 0) {
        gateway_request_began(session->connection);
        session->next = command_new(session, request, scanner->count);
        session->next->in_lockstep = session->load == 0 && session->connection->output.size == 0;
    }
    *scanner = (struct resp_scanner){0};
    return PARSED_WHOLE;
}

static bool is_busy(const struct redis_session *session)
{
    if (session->load == 0)
        return false;
    /* Most commands count twice in `load`: as themselves, and as their step. */
    return session->blocked || session->postponed > 0 ||
           (session->next && is_barrier(session->next)) ||
           session->load / 2 >= GATEWAY_PIPELINE_MAX ||
           session->load / 2 * session->typical_size >= WINDOW_SIZE ||
           session->connection->held >= session->queued_size + 2 * (size_t)WINDOW_SIZE;
}

static void send_steps(struct redis_session *session)
{
    redis_resume(session);
    redis_order_send(session);
    redis_keys_run(session->connection->gateway);
}

static unsigned advance(struct gateway_connection *connection)
{
    struct redis_session *session = connection->state;
    struct reader input = {.rest = buffer_bytes(&connection->input)};
    enum parsed parsed = PARSED_WHOLE;

    if (!session->connection) {
        session->connection = session->call.connection = connection;
        session->id = 1 + prng_next(&connection->gateway->prng) % INT32_MAX;
        session->typical_size = FIRST_TYPICAL_SIZE;
        TAILQ_INIT(&session->commands);
        TAILQ_INIT(&session->queued);
        redis_order_open(session);
        redis_keys_open(connection->gateway);
    }
    for (answer_ready(session); !session->closing && parsed == PARSED_WHOLE;
         answer_ready(session)) {
        if (connection->output.size + connection->unsent >= REDIS_OUTPUT_MAX || is_busy(session))
            break;
        if (session->next)
            begin(TAKE(session->next));
        else
            parsed = parse(session, &input);
    }
    buffer_consume(&connection->input, connection->input.size - input.rest.size);
    send_steps(session);
    if (session->closing && session->load == 0)
        return GATEWAY_CLOSE;
    if (session->closing || parsed != PARSED_PART)
        return GATEWAY_WORKING | GATEWAY_PAUSED;
    return (session->load > 0 ? GATEWAY_WORKING : 0) | (input.rest.size > 0 ? GATEWAY_PARTIAL : 0);
}

/* Runs after the client has left. Commands that have begun are still finished, so their waiting
 * steps must be sent. */
static void orphaned(struct gateway_connection *connection)
{
    struct redis_session *session = connection->state;
    struct redis_command *command = TAILQ_FIRST(&session->commands), *next;

    if (session->postponed == 0 && TAILQ_EMPTY(&session->backlog))
        return;
    for (; command->waiting == 0; command = next) { /* frees the memory of finished commands */
        next = TAILQ_NEXT(command, link);
        TAILQ_REMOVE(&session->commands, command, link);
        session->load--;
        redis_command_free(command);
    }
    send_steps(session);
}

static void end(struct gateway_connection *connection)
{
    struct redis_session *session = connection->state;

    if (!session->connection)
        return;
    if (session->next)
        redis_command_free(session->next);
    redis_order_close(session);
    redis_commands_free(&session->commands);
    redis_transaction_end(session);
    redis_listing_end(session);
    buffer_fini(&session->name);
    buffer_fini(&session->token);
    redis_keys_close(connection->gateway);
}

const struct gateway_protocol redis_protocol = {
    .name = "redis",
    .state_size = sizeof(struct redis_session),
    .refusal = "-ERR max number of clients reached\r\n",
    .needs_tls = "-UNSUPPORTED this gateway requires TLS\r\n",
    .output_max = REDIS_OUTPUT_MAX,
    .finishes_input = true,
    .advance = advance,
    .orphaned = orphaned,
    .end = end,
};
