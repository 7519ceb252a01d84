/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands that clients send to connect. Only AUTH asks the cluster. */
#include "proto/gateway/redis/session.h"

#include <stdio.h>

enum { NAME_SIZE_MAX = 256 };

void redis_echo(struct redis_command *command)
{
    resp_bulk(&command->answer, command->arguments[1]);
    redis_hold_bytes(command, command->answer.size);
}

void redis_ping(struct redis_command *command)
{
    if (command->count > 2)
        resp_error(&command->answer, "ERR wrong number of arguments for 'ping' command");
    else if (command->count == 2)
        redis_echo(command);
    else
        resp_status(&command->answer, "PONG");
}

void redis_quit(struct redis_command *command)
{
    command->session->closing = true;
    resp_status(&command->answer, "OK");
}

void redis_select(struct redis_command *command)
{
    int64_t database;

    if (!resp_to_integer(command->arguments[1], &database)) {
        resp_error(&command->answer, RESP_NO_INTEGER);
    } else if (database < 0 || database >= REDIS_DATABASES) {
        resp_error(&command->answer, "ERR DB index is out of range");
    } else if (database >= redis_database_count(command->session)) {
        redis_refuse(command, CAUSE_LIMIT,
                     "LIMIT the name in --redis-bucket is too long for databases");
    } else {
        command->session->database = (unsigned)database;
        resp_status(&command->answer, "OK");
    }
}

void redis_info(struct redis_command *command)
{
    char text[384];

    (void)snprintf(text, sizeof(text),
                   "# Server\r\nredis_version:" REDIS_VERSION "\r\nserver_name:shoal\r\n"
                   "shoal_version:%s\r\nredis_mode:standalone\r\narch_bits:%zu\r\n\r\n# Clients\r\n"
                   "connected_clients:%u\r\n\r\n# Persistence\r\nloading:0\r\n\r\n"
                   "# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n",
                   shoal_version(), 8 * sizeof(void *),
                   (unsigned)command->session->connection->counters->connections);
    resp_text(&command->answer, text);
}

/* --- names --- */

static void replace(struct buffer *buffer, struct bytes bytes)
{
    buffer_fini(buffer);
    buffer_append(buffer, bytes.data, bytes.size);
}

static bool check_name(struct redis_command *command, struct bytes name)
{
    for (size_t i = 0; i < name.size && command->answer.size == 0; i++) {
        if (name.data[i] < '!' || name.data[i] > '~') {
            resp_error(&command->answer,
                       "ERR Client names cannot contain spaces, newlines or special characters.");
        } else if (i == NAME_SIZE_MAX) {
            redis_refuse(command, CAUSE_LIMIT, "LIMIT a client's name may have %d bytes",
                         NAME_SIZE_MAX);
        }
    }
    return command->answer.size == 0;
}

void redis_client(struct redis_command *command)
{
    struct redis_session *session = command->session;
    const struct bytes what = command->arguments[1];

    if (text_is(what, "setname") && command->count == 3) {
        if (!check_name(command, command->arguments[2]))
            return;
        replace(&session->name, command->arguments[2]);
        resp_status(&command->answer, "OK");
    } else if (text_is(what, "getname") && command->count == 2) {
        if (session->name.size > 0)
            resp_bulk(&command->answer, buffer_bytes(&session->name));
        else
            resp_null(&command->answer, session->resp3);
    } else if (text_is(what, "id") && command->count == 2) {
        resp_integer(&command->answer, (int64_t)session->id);
    } else if (text_is(what, "setinfo") && command->count == 4) {
        resp_status(&command->answer, "OK");
    } else {
        /* Libraries offer this on each new connection, and go on without it. */
        const bool is_offer = text_is(what, "maint_notifications");

        redis_refuse(command, is_offer ? CAUSE_NONE : CAUSE_UNKNOWN_SUBCOMMAND,
                     "ERR unknown subcommand or wrong number of arguments for '%.*s': the Shoal "
                     "gateway has CLIENT SETNAME, GETNAME, ID and SETINFO",
                     RESP_SHOWN(what));
    }
}

/* --- AUTH and HELLO --- */

struct greeting {
    int64_t protocol;
    const struct bytes *token, *name; /* NULL: not given */
};

static bool read_greeting(struct redis_command *command, struct greeting *ret_greeting)
{
    const struct bytes *at = command->arguments, *end = at + command->count;

    *ret_greeting = (struct greeting){.protocol = command->session->resp3 ? 3 : 2};
    if (text_is(command->arguments[0], "auth")) {
        ret_greeting->token = end - 1; /* a token includes its name, so the user is ignored */
        if (command->count > 3)
            resp_error(&command->answer, RESP_SYNTAX_ERROR);
        return command->answer.size == 0;
    }
    if (++at < end && !resp_to_integer(*at++, &ret_greeting->protocol))
        resp_error(&command->answer, "ERR Protocol version is not an integer or out of range");
    else if (ret_greeting->protocol != 2 && ret_greeting->protocol != 3)
        resp_error(&command->answer, "NOPROTO unsupported protocol version");
    for (; at < end && command->answer.size == 0; at++) {
        if (text_is(*at, "auth") && end - at > 2) {
            at += 2;
            ret_greeting->token = at;
        } else if (text_is(*at, "setname") && end - at > 1) {
            ret_greeting->name = ++at;
            (void)check_name(command, *at);
        } else {
            resp_error(&command->answer, "ERR Syntax error in HELLO option '%.*s'",
                       RESP_SHOWN(*at));
        }
    }
    return command->answer.size == 0;
}

static void welcome(struct redis_command *command, const struct greeting *greeting)
{
    struct redis_session *session = command->session;
    struct buffer *answer = &command->answer;

    if (greeting->token)
        replace(&session->token, *greeting->token);
    if (greeting->name)
        replace(&session->name, *greeting->name);
    session->resp3 = greeting->protocol == 3;
    if (text_is(command->arguments[0], "auth")) {
        resp_status(answer, "OK");
        return;
    }
    resp_map(answer, 7, session->resp3);
    resp_text(answer, "server");
    resp_text(answer, "shoal");
    resp_text(answer, "version");
    resp_text(answer, REDIS_VERSION);
    resp_text(answer, "proto");
    resp_integer(answer, greeting->protocol);
    resp_text(answer, "id");
    resp_integer(answer, (int64_t)session->id);
    resp_text(answer, "mode");
    resp_text(answer, "standalone");
    resp_text(answer, "role");
    resp_text(answer, "master");
    resp_text(answer, "modules");
    resp_array(answer, 0);
}

/* Answers AUTH or HELLO with an error. As in Redis, the connection keeps its earlier token. */
static void refuse_token(struct redis_command *command, const char *code, const char *message)
{
    struct redis_session *session = command->session;

    if (strcmp(code, "unauthorized") == 0)
        resp_error(&command->answer, "WRONGPASS the password must be a token of the cluster");
    else
        redis_fail(command, code, message);
    if (gateway_login(session->connection, buffer_bytes(&session->token)) != GATEWAY_LOGIN_OK)
        buffer_fini(&session->token);
}

static void token_tested(struct gateway_call *call, struct shoal_reply *reply)
{
    struct redis_session *session = CONTAINER_OF(call, struct redis_session, call);
    struct redis_command *command = TAILQ_FIRST(&session->commands);
    struct greeting greeting;

    if (reply->failed)
        refuse_token(command, reply->code, reply->message);
    else if (read_greeting(command, &greeting))
        welcome(command, &greeting);
    redis_continue(command);
}

void redis_greet(struct redis_command *command)
{
    struct redis_session *session = command->session;
    struct shoal_request ping = {.method = SHOAL_PING};
    struct greeting greeting;
    enum gateway_login login;

    if (!read_greeting(command, &greeting))
        return;
    if (!greeting.token) {
        welcome(command, &greeting);
        return;
    }
    login = gateway_login(session->connection, *greeting.token);
    if (login != GATEWAY_LOGIN_OK) {
        refuse_token(command, login == GATEWAY_LOGIN_FULL ? "overloaded" : "unauthorized",
                     "the gateway has too many tokens in use");
        return;
    }
    redis_defer_answer(command);
    session->call.done = token_tested;
    GATEWAY_SUBMIT(&session->call, shoal_submit, &ping);
}

void redis_reset(struct redis_command *command)
{
    struct redis_session *session = command->session;
    const enum gateway_login login = gateway_login(session->connection, bytes_of(NULL, 0));

    assert(login == GATEWAY_LOGIN_OK);
    redis_transaction_end(session);
    buffer_fini(&session->token);
    buffer_fini(&session->name);
    session->database = 0;
    session->resp3 = false;
    resp_status(&command->answer, "RESET");
}
