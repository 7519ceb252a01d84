/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/refusals.h"

#include "proto/base/value_limit.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/redis/session.h"
#include "proto/metrics/exposition.h"

#include <ctype.h>
#include <stdio.h>

#define OTHER "other"

/* An error has a cause if it begins with `start`, and contains `phrase`. The first match counts.
 * The log gets only `advice`, because the error itself may quote a key. */
static const struct refusal_cause {
    const char *start, *phrase, *label, *advice;
    enum { NAME_OWN, NAME_QUOTED, NAME_MULTI } name; /* which command is blamed */
} causes[] = {
    {"-UNSUPPORTED unknown command '", "", "unknown_command",
     "the gateway has most commands for strings and keys, but none for hashes, lists, sets or "
     "pub/sub",
     NAME_QUOTED},
    {"-ERR unknown command '", "", "server_command",
     "the gateway does not have it, but libraries usually go on without it", NAME_QUOTED},
    {"-ERR unknown subcommand", "", "unknown_subcommand",
     "the gateway has only some of its subcommands", NAME_OWN},
    {"-UNSUPPORTED a script cannot call '", "", "in_script",
     "a script may call only the commands for strings", NAME_QUOTED},
    {"-UNSUPPORTED a script m", "KEYS[1]", "script_keys", "a script may use only KEYS[1]",
     NAME_OWN},
    {"-UNSUPPORTED Shoal's scripts have no", "", "script_library",
     "the script uses a part of Lua that the gateway lacks, such as cjson", NAME_OWN},
    {"-UNSUPPORTED ", "--redis-no-scripts", "no_scripts",
     "this gateway was started with --redis-no-scripts", NAME_OWN},
    {"-UNSUPPORTED ", "--redis-non-atomic", "several_keys",
     "a transaction over several keys would not be atomic. Libraries often send MULTI around "
     "independent writes; if yours does, start the gateway with --redis-non-atomic",
     NAME_MULTI},
    {"-UNSUPPORTED ", "watch", "watched_keys",
     "WATCH takes one key, and its transaction may use no other", NAME_MULTI},
    {"-UNSUPPORTED Command '", "", "in_transaction", "a transaction cannot contain it",
     NAME_QUOTED},
    {"-UNSUPPORTED ", "", "unsupported", "the gateway cannot carry it out in this form", NAME_OWN},
    {"-LIMIT a key ", "", "key_size", "the key is empty or too long", NAME_OWN},
    {"-LIMIT ", "value_bytes_max", "value_size",
     "the value is too large, so the key keeps its old one; " VALUE_LIMIT_TEXT, NAME_OWN},
    {"-LIMIT ", "script", "script_limit", "the script needs too much time or memory", NAME_OWN},
    {"-LIMIT ", "", "limit", "it exceeds one of the limits in the manual's use/redis.md", NAME_OWN},
    {"-OOM ", "--max-memory-mib", "gateway_memory",
     "a request of its size needs a higher --max-memory-mib", NAME_OWN},
};
static_assert(ARRAY_SIZE(causes) <= REFUSAL_CAUSES_MAX, "each cause has a row for other commands");

static const struct refusal_cause *find_cause(struct bytes error)
{
    for (const struct refusal_cause *at = causes; at < causes + ARRAY_SIZE(causes); at++) {
        if (error.size >= strlen(at->start) &&
            memcmp(error.data, at->start, strlen(at->start)) == 0 &&
            memmem(error.data, error.size, at->phrase, strlen(at->phrase)))
            return at;
    }
    return NULL;
}

/* Copies the name up to its closing quote, in lower case. Returns false unless it looks like a
 * command, because a confused client may have sent a value or a password in its place. */
static bool read_name(struct bytes text, char ret_name[static REFUSAL_NAME_SIZE])
{
    for (size_t i = 0; i < MIN(text.size, (size_t)REFUSAL_NAME_SIZE); i++) {
        if (text.data[i] == '\'') {
            ret_name[i] = '\0';
            return i > 0;
        }
        if (!isalpha(text.data[i]) && text.data[i] != '.' && text.data[i] != '_')
            return false;
        ret_name[i] =
            (char)(tolower)(text.data[i]); /* the function, because the macro nests deeply */
    }
    return false;
}

static const char *name_of(const struct redis_command *command, struct bytes error,
                           const struct refusal_cause *cause, char room[static REFUSAL_NAME_SIZE])
{
    const size_t start = strlen(cause->start);

    if (redis_lacks_token(command->session)) /* a stranger must not use up the rows */
        return OTHER;
    if (cause->name == NAME_QUOTED)
        return read_name(bytes_of(error.data + start, error.size - start), room) ? room : OTHER;
    if (cause->name == NAME_MULTI)
        return "multi";
    return command->spec ? command->spec->name : OTHER;
}

static struct redis_refusal *find_row(struct redis_refusals *refusals, const char *name,
                                      const struct refusal_cause *cause)
{
    for (struct redis_refusal *at = refusals->at; at < refusals->at + refusals->count; at++) {
        if (at->cause == cause && strcmp(at->command, name) == 0)
            return at;
    }
    return NULL;
}

static struct redis_refusal *add_row(struct gateway *gateway, const char *name,
                                     const struct refusal_cause *cause)
{
    struct redis_refusal *row = &gateway->redis_refusals.at[gateway->redis_refusals.count++];
    char line[512];

    assert(gateway->redis_refusals.count <= ARRAY_SIZE(gateway->redis_refusals.at));
    (void)snprintf(row->command, sizeof(row->command), "%s", name);
    row->cause = cause;
    (void)snprintf(line, sizeof(line),
                   "warning: refused a Redis command (command=%s cause=%s): %s. Further such "
                   "refusals are only counted in the metrics",
                   name, cause->label, cause->advice);
    gateway->driver->log(line);
    return row;
}

static void note_one(const struct redis_command *command, struct bytes answer)
{
    struct gateway *gateway = command->session->connection->gateway;
    /* A command that has changed some of its keys answers UNKNOWN, but has kept the first error. */
    const struct bytes error = command->answer.size > 0 ? buffer_bytes(&command->answer) : answer;
    const struct refusal_cause *cause = find_cause(error);
    char room[REFUSAL_NAME_SIZE];
    struct redis_refusal *row;
    const char *name;

    if (!cause)
        return;
    name = name_of(command, error, cause, room);
    row = find_row(&gateway->redis_refusals, name, cause);
    if (!row && gateway->redis_refusals.count >= REFUSALS_NAMED_MAX) {
        name = OTHER;
        row = find_row(&gateway->redis_refusals, name, cause);
    }
    (row ? row : add_row(gateway, name, cause))->count++;
}

void redis_refusals_note(const struct redis_command *command, struct bytes answer)
{
    note_one(command, answer);
    if (answer.data[0] == '-')
        return;
    /* A transaction succeeds even if one of its scripts is refused. */
    for (const struct redis_command *queued = TAILQ_FIRST(&command->queued); queued;
         queued = TAILQ_NEXT(queued, link)) {
        if (queued->step_count > 0)
            note_one(queued, buffer_bytes(&queued->steps[0].answer));
    }
}

void redis_refusals_metrics(const struct redis_refusals *refusals, struct buffer *text)
{
    static const char name[] = "shoal_gateway_redis_refusals_total";

    exposition_family(text, name, EXPOSITION_COUNTER,
                      "Commands that were refused, although Redis would have carried them out.");
    for (const struct redis_refusal *at = refusals->at; at < refusals->at + refusals->count; at++) {
        const struct exposition_label labels[] = {{"command", at->command},
                                                  {"cause", at->cause->label}};

        exposition_sample(text, name, labels, ARRAY_SIZE(labels), at->count, EXPOSITION_NUMBER);
    }
}
