/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/refusals.h"

#include "proto/base/value_limit.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/redis/session.h"
#include "proto/metrics/exposition.h"

#include <ctype.h>
#include <stdio.h>

#define OTHER "other"

/* The log gets only `advice`, because the error itself may quote a key. */
static const struct {
    const char *label, *advice;
} causes[REDIS_CAUSES] = {
    [CAUSE_UNKNOWN_COMMAND] = {"unknown_command",
                               "the gateway has most commands for strings and keys, but none for "
                               "hashes, lists, sets or pub/sub"},
    [CAUSE_SERVER_COMMAND] = {"server_command", "the gateway does not have it, but libraries "
                                                "usually go on without it"},
    [CAUSE_UNKNOWN_SUBCOMMAND] = {"unknown_subcommand",
                                  "the gateway has only some of its subcommands"},
    [CAUSE_IN_SCRIPT] = {"in_script", "a script may call only the commands for strings"},
    [CAUSE_SCRIPT_KEYS] = {"script_keys", "a script may use only KEYS[1]"},
    [CAUSE_SCRIPT_LIBRARY] = {"script_library", "the script uses a part of Lua that the gateway "
                                                "lacks, such as cjson"},
    [CAUSE_NO_SCRIPTS] = {"no_scripts", "this gateway was started with --redis-no-scripts"},
    [CAUSE_SEVERAL_KEYS] = {"several_keys",
                            "it has more than 100 keys, or too many bytes, to be atomic. If your "
                            "application does not need that, start the gateway with "
                            "--redis-non-atomic"},
    [CAUSE_WATCHED_KEYS] = {"watched_keys",
                            "a connection may watch up to 100 keys, of one database"},
    [CAUSE_IN_TRANSACTION] = {"in_transaction", "a transaction cannot contain it"},
    [CAUSE_UNSUPPORTED] = {"unsupported", "the gateway cannot carry it out in this form"},
    [CAUSE_KEY_SIZE] = {"key_size", "the key is empty or too long"},
    [CAUSE_VALUE_SIZE] =
        {"value_size", "the value is too large, so the key keeps its old one; " VALUE_LIMIT_TEXT},
    [CAUSE_SCRIPT_LIMIT] =
        {"script_limit", "it exceeds one of the limits for scripts in the manual's use/redis.md"},
    [CAUSE_LIMIT] = {"limit", "it exceeds one of the limits in the manual's use/redis.md"},
    [CAUSE_GATEWAY_MEMORY] = {"gateway_memory",
                              "a request of its size needs a higher --max-memory-mib"},
};

void redis_refuse(struct redis_command *command, enum redis_cause cause, const char *format, ...)
{
    va_list arguments;

    command->cause = cause;
    va_start(arguments, format);
    resp_error_list(&command->answer, format, arguments);
    va_end(arguments);
}

/* Copies the name in lower case. Returns false unless it looks like a command, because a confused
 * client may have sent a value or a password in its place. */
static bool read_name(struct bytes text, char ret_name[static REFUSAL_NAME_SIZE])
{
    if (text.size == 0 || text.size >= REFUSAL_NAME_SIZE)
        return false;
    for (size_t i = 0; i < text.size; i++) {
        if (!isalpha(text.data[i]) && text.data[i] != '.' && text.data[i] != '_')
            return false;
        ret_name[i] =
            (char)(tolower)(text.data[i]); /* the function, because the macro nests deeply */
    }
    ret_name[text.size] = '\0';
    return true;
}

static const char *name_of(const struct redis_session *session, struct bytes text,
                           char room[static REFUSAL_NAME_SIZE])
{
    if (redis_lacks_token(session)) /* a stranger must not use up the rows */
        return OTHER;
    return read_name(text, room) ? room : OTHER;
}

static struct redis_refusal *find_row(struct redis_refusals *refusals, const char *name,
                                      enum redis_cause cause)
{
    for (struct redis_refusal *at = refusals->at; at < refusals->at + refusals->count; at++) {
        if (at->cause == cause && strcmp(at->command, name) == 0)
            return at;
    }
    return NULL;
}

static struct redis_refusal *add_row(struct gateway *gateway, const char *name,
                                     enum redis_cause cause)
{
    struct redis_refusal *row = &gateway->redis_refusals.at[gateway->redis_refusals.count++];
    char line[512];

    assert(gateway->redis_refusals.count <= ARRAY_SIZE(gateway->redis_refusals.at));
    (void)snprintf(row->command, sizeof(row->command), "%s", name);
    row->cause = cause;
    (void)snprintf(line, sizeof(line),
                   "warning: refused a Redis command (command=%s cause=%s): %s. Further such "
                   "refusals are only counted in the metrics",
                   name, causes[cause].label, causes[cause].advice);
    gateway->driver->log(line);
    return row;
}

static void note(const struct redis_session *session, enum redis_cause cause, struct bytes text)
{
    struct gateway *gateway = session->connection->gateway;
    char room[REFUSAL_NAME_SIZE];
    const char *name = name_of(session, text, room);
    struct redis_refusal *row;

    row = find_row(&gateway->redis_refusals, name, cause);
    if (!row && gateway->redis_refusals.count >= REFUSALS_NAMED_MAX) {
        name = OTHER;
        row = find_row(&gateway->redis_refusals, name, cause);
    }
    (row ? row : add_row(gateway, name, cause))->count++;
}

void redis_refusals_note(const struct redis_command *command)
{
    if (command->cause != CAUSE_NONE) {
        note(command->session, command->cause,
             command->count > 0 ? command->arguments[0] : bytes_of(NULL, 0));
    }
}

void redis_refusals_note_step(struct redis_step *step, enum redis_cause cause, struct bytes name)
{
    if (cause != CAUSE_NONE && !step->refused) {
        step->refused = true;
        note(step->command->session, cause, name);
    }
}

void redis_refusals_metrics(const struct redis_refusals *refusals, struct buffer *text)
{
    static const char name[] = "shoal_gateway_redis_refusals_total";

    exposition_family(text, name, EXPOSITION_COUNTER,
                      "Commands that were refused, although Redis would have carried them out.");
    for (const struct redis_refusal *at = refusals->at; at < refusals->at + refusals->count; at++) {
        const struct exposition_label labels[] = {{"command", at->command},
                                                  {"cause", causes[at->cause].label}};

        exposition_sample(text, name, labels, ARRAY_SIZE(labels), at->count, EXPOSITION_NUMBER);
    }
}
