/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of commands, and the parsing of the arguments of those for strings and keys. Errors
 * have the same words as in Redis, because programs match them. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/script/script.h"

#include <stdckdint.h>

enum { LARGE_VALUE_SIZE = 64 << 10 };

bool redis_check_key(struct redis_command *command, struct bytes key)
{
    if (key.size > 0 && key.size <= SHOAL_KEY_SIZE_MAX)
        return true;
    redis_refuse(command, CAUSE_KEY_SIZE, "LIMIT a key must have 1 to %d bytes",
                 SHOAL_KEY_SIZE_MAX);
    return false;
}

static struct redis_step step_of(const struct redis_command *command, struct bytes key,
                                 const struct redis_action *action)
{
    /* A large value gets a turn of its own, so that the nodes can refuse it as too large even if
     * the next command would replace it. */
    const uint64_t offset = action->change == CHANGE_RANGE ? (uint64_t)action->number : 0;

    return (struct redis_step){.command = command,
                               .key = key,
                               .action = *action,
                               .plan = redis_plan_of(action),
                               .alone = offset + action->value.size > LARGE_VALUE_SIZE};
}

void redis_add_step(struct redis_command *command, const struct redis_action *action,
                    const struct bytes *key)
{
    if (key && !redis_check_key(command, *key))
        return;
    command->only_step = step_of(command, key ? *key : bytes_of_string(""), action);
    command->steps = &command->only_step;
    command->step_count = 1;
}

static void add_step(struct redis_command *command, const struct redis_action *action)
{
    redis_add_step(command, action, &command->arguments[1]);
}

/* The keys are arguments 1, 1 + stride, and so on. With a stride of 2, each is followed by its
 * value. With `tests_first`, all keys also get a step that tests whether they are absent. */
static void add_steps(struct redis_command *command, unsigned count, unsigned stride,
                      bool tests_first)
{
    static const struct redis_action test = {.answer = ANSWER_HELD, .conditions = IF_ABSENT};
    const unsigned tests = tests_first ? count : 0, total = tests + count;
    struct redis_action action = command->spec->action;

    for (unsigned i = 0; i < count; i++) {
        if (!redis_check_key(command, command->arguments[1 + i * stride]))
            return;
    }
    command->steps = total == 1 ? &command->only_step : mem_alloc(total * sizeof(*command->steps));
    command->step_count = total;
    redis_hold_bytes(command, (total - 1) * sizeof(*command->steps));
    for (unsigned i = 0; i < count; i++) {
        if (stride == 2)
            action.value = command->arguments[2 + i * stride];
        if (tests_first)
            command->steps[i] = step_of(command, command->arguments[1 + i * stride], &test);
        command->steps[tests + i] = step_of(command, command->arguments[1 + i * stride], &action);
    }
}

static bool read_integer(struct redis_command *command, struct bytes text, int64_t *ret_number)
{
    if (resp_to_integer(text, ret_number))
        return true;
    resp_error(&command->answer, RESP_NO_INTEGER);
    return false;
}

/* Reads a time, and stores it in action->number as milliseconds. Before the call, action->number
 * holds the milliseconds of one unit. */
static bool read_time(struct redis_command *command, struct bytes text, int64_t least,
                      struct redis_action *action)
{
    const uint64_t now_ms = shoal_unix_ms(gateway_handle(command->session->connection));
    int64_t units;

    if (!read_integer(command, text, &units))
        return false;
    if (units >= least && !ckd_mul(&action->number, units, action->number) &&
        (action->expiry == EXPIRY_AT || action->number <= INT64_MAX - (int64_t)now_ms))
        return true;
    resp_error(&command->answer, "ERR invalid expire time in '%s' command", command->spec->name);
    return false;
}

static void each_key(struct redis_command *command)
{
    add_steps(command, command->count - 1, 1, false);
}

static bool has_pairs(struct redis_command *command)
{
    if (command->count % 2 == 0) {
        resp_error(&command->answer, "ERR wrong number of arguments for '%s' command",
                   command->spec->name);
    }
    return command->count % 2 == 1;
}

static void each_pair(struct redis_command *command)
{
    if (has_pairs(command))
        add_steps(command, command->count / 2, 2, false);
}

/* MSETNX. With a single key, however often that is named, it is a SETNX of the last value. */
static void set_if_all_absent(struct redis_command *command)
{
    struct redis_action action = command->spec->action;

    if (!has_pairs(command))
        return;
    for (unsigned i = 3; i < command->count; i += 2) {
        if (!bytes_equal(command->arguments[i], command->arguments[1])) {
            add_steps(command, command->count / 2, 2, true);
            return;
        }
    }
    action.conditions = IF_ABSENT;
    action.value = command->arguments[command->count - 1];
    add_step(command, &action);
}

static void delete_if_equal(struct redis_command *command)
{
    struct redis_action action = command->spec->action;

    action.expected = command->arguments[2];
    add_step(command, &action);
}

static void add_amount(struct redis_command *command)
{
    struct redis_action action = command->spec->action;
    int64_t amount;

    if (!read_integer(command, command->arguments[2], &amount))
        return;
    if (ckd_mul(&action.number, amount, action.number))
        resp_error(&command->answer, "ERR decrement would overflow");
    else
        add_step(command, &action);
}

static void set_expiring(struct redis_command *command)
{
    struct redis_action action = command->spec->action;

    action.value = command->arguments[3];
    if (read_time(command, command->arguments[2], 1, &action))
        add_step(command, &action);
}

static void get_range(struct redis_command *command)
{
    struct redis_action action = command->spec->action;

    if (read_integer(command, command->arguments[2], &action.number) &&
        read_integer(command, command->arguments[3], &action.last))
        add_step(command, &action);
}

static void set_range(struct redis_command *command)
{
    struct redis_action action = command->spec->action;

    if (!read_integer(command, command->arguments[2], &action.number))
        return;
    if (action.number < 0) {
        resp_error(&command->answer, "ERR offset is out of range");
        return;
    }
    action.value = command->arguments[3];
    if (action.value.size == 0) /* an empty SETRANGE does not even create the key */
        action.change = CHANGE_NONE;
    else /* a short request can make a long value */
        redis_hold_bytes(command, (size_t)MIN(action.number, SHOAL_VALUE_SIZE_MAX));
    add_step(command, &action);
}

static void without_key(struct redis_command *command)
{
    redis_add_step(command, &command->spec->action, NULL);
}

/* --- the options of SET and GETEX --- */

static const struct option {
    const char *name;
    bool for_set, for_getex;
    unsigned condition; /* 0: the option is about the expiry */
    enum redis_expiry expiry;
    int64_t unit_ms;
} options[] = {
    {"ex", true, true, 0, EXPIRY_AFTER, 1000},   {"px", true, true, 0, EXPIRY_AFTER, 1},
    {"exat", true, true, 0, EXPIRY_AT, 1000},    {"pxat", true, true, 0, EXPIRY_AT, 1},
    {"keepttl", true, false, 0, EXPIRY_KEEP, 0}, {"persist", false, true, 0, EXPIRY_NEVER, 0},
    {"nx", true, false, IF_ABSENT, 0, 0},        {"xx", true, false, IF_EXISTS, 0, 0},
    {"ifeq", true, false, IF_EQUAL, 0, 0},
};

static const struct option *find_option(struct bytes name, bool is_set)
{
    for (const struct option *at = options; at < options + ARRAY_SIZE(options); at++) {
        if ((is_set ? at->for_set : at->for_getex) && text_is(name, at->name))
            return at;
    }
    return NULL;
}

/* An option may be repeated, but excludes the others of its kind. */
static bool read_options(const struct redis_command *command, struct redis_action *action,
                         struct bytes *ret_time)
{
    const bool is_set = action->change == CHANGE_SET;
    const struct option *chosen[2] = {NULL, NULL};

    for (unsigned i = is_set ? 3 : 2; i < command->count; i++) {
        const struct option *option = find_option(command->arguments[i], is_set);

        if (is_set && text_is(command->arguments[i], "get")) {
            action->answer = ANSWER_OLD_VALUE;
            continue;
        }
        if (!option || (chosen[!option->condition] && chosen[!option->condition] != option))
            return false;
        chosen[!option->condition] = option;
        if (option->unit_ms || option->condition == IF_EQUAL) {
            if (++i == command->count || (action->conditions & option->condition))
                return false;
            *(option->unit_ms ? ret_time : &action->expected) = command->arguments[i];
        }
        action->conditions |= option->condition;
        if (!option->condition) {
            action->expiry = option->expiry;
            action->number = option->unit_ms;
        }
    }
    return true;
}

static void set_or_getex(struct redis_command *command)
{
    struct redis_action action = command->spec->action;
    struct bytes time = {0};

    if (!read_options(command, &action, &time)) {
        resp_error(&command->answer, RESP_SYNTAX_ERROR);
        return;
    }
    if (action.change == CHANGE_SET)
        action.value = command->arguments[2];
    else if (action.expiry == EXPIRY_KEEP)
        action.change = CHANGE_NONE;
    else if (action.expiry == EXPIRY_NEVER)
        action.conditions |= IF_EXPIRING;
    if (action.number == 0 || read_time(command, time, 1, &action))
        add_step(command, &action);
}

static void expire(struct redis_command *command)
{
    static const char *const names[] = {"nx", "xx", "gt", "lt"};
    struct redis_action action = command->spec->action;

    for (unsigned i = 3; i < command->count; i++) {
        unsigned k = 0;

        while (k < ARRAY_SIZE(names) && !text_is(command->arguments[i], names[k]))
            k++;
        if (k == ARRAY_SIZE(names)) {
            resp_error(&command->answer, "ERR Unsupported option %.*s",
                       RESP_SHOWN(command->arguments[i]));
            return;
        }
        action.conditions |= (unsigned[]){IF_PERSISTENT, IF_EXPIRING, IF_LATER, IF_SOONER}[k];
    }
    if ((action.conditions & IF_PERSISTENT) &&
        (action.conditions & (IF_EXPIRING | IF_LATER | IF_SOONER))) {
        resp_error(&command->answer,
                   "ERR NX and XX, GT or LT options at the same time are not compatible");
    } else if ((action.conditions & IF_LATER) && (action.conditions & IF_SOONER)) {
        resp_error(&command->answer, "ERR GT and LT options at the same time are not compatible");
    } else if (read_time(command, command->arguments[2], INT64_MIN, &action)) {
        add_step(command, &action);
    }
}

/* --- the table --- */

/* clang-format off */
#define KEYS(name_, arity_, begin_, shape_, change_, answer_, expiry_, conditions_, number_)       \
    {.name = (name_), .arity = (arity_), .traits = REDIS_QUEUED | REDIS_SCRIPTED,                  \
     .begin = (begin_), .shape = SHAPE_##shape_,                                                   \
     .action = {.change = CHANGE_##change_, .answer = ANSWER_##answer_,                            \
                .expiry = EXPIRY_##expiry_, .conditions = (conditions_), .number = (number_)}}
#define SCRIPT(name_, begin_, change_)                                                             \
    {.name = (name_), .arity = -3, .traits = REDIS_QUEUED, .begin = (begin_),                      \
     .action = {.change = CHANGE_##change_, .answer = ANSWER_SCRIPT}}
#define OTHER(name_, arity_, begin_, traits_)                                                      \
    {.name = (name_), .arity = (arity_), .traits = (traits_), .begin = (begin_)}

static const struct redis_spec specs[] = {
    KEYS("get",          2, each_key,        FIRST, NONE,      OLD_VALUE, KEEP,  0,           0),
    KEYS("set",         -3, set_or_getex,    FIRST, SET,       OK,        NEVER, 0,           0),
    KEYS("incr",         2, each_key,        FIRST, ADD,       SUM,       KEEP,  0,           1),
    KEYS("del",         -2, each_key,        COUNT, DELETE,    HELD,      KEEP,  IF_EXISTS,   0),
    KEYS("exists",      -2, each_key,        COUNT, NONE,      HELD,      KEEP,  IF_EXISTS,   0),
    KEYS("setex",        4, set_expiring,    FIRST, SET,       OK,        AFTER, 0,           1000),
    KEYS("psetex",       4, set_expiring,    FIRST, SET,       OK,        AFTER, 0,           1),
    KEYS("setnx",        3, each_pair,       FIRST, SET,       HELD,      NEVER, IF_ABSENT,   0),
    KEYS("getset",       3, each_pair,       FIRST, SET,       OLD_VALUE, NEVER, 0,           0),
    KEYS("mset",        -3, each_pair,       FIRST, SET,       OK,        NEVER, 0,           0),
    KEYS("msetnx",      -3, set_if_all_absent, ABSENT, SET,    HELD,      NEVER, 0,           0),
    KEYS("mget",        -2, each_key,        ARRAY, NONE,      OLD_VALUE, KEEP,  0,           0),
    KEYS("getex",       -2, set_or_getex,    FIRST, EXPIRY,    OLD_VALUE, KEEP,  IF_EXISTS,   0),
    KEYS("getdel",       2, each_key,        FIRST, DELETE,    OLD_VALUE, KEEP,  IF_EXISTS,   0),
    KEYS("delifeq",      3, delete_if_equal, FIRST, DELETE,    HELD,      KEEP,  IF_EQUAL,    0),
    KEYS("unlink",      -2, each_key,        COUNT, DELETE,    HELD,      KEEP,  IF_EXISTS,   0),
    KEYS("append",       3, each_pair,       FIRST, APPEND,    LENGTH,    KEEP,  0,           0),
    KEYS("strlen",       2, each_key,        FIRST, NONE,      LENGTH,    KEEP,  0,           0),
    KEYS("type",         2, each_key,        FIRST, NONE,      TYPE,      KEEP,  0,           0),
    KEYS("decr",         2, each_key,        FIRST, ADD,       SUM,       KEEP,  0,           -1),
    KEYS("incrby",       3, add_amount,      FIRST, ADD,       SUM,       KEEP,  0,           1),
    KEYS("decrby",       3, add_amount,      FIRST, ADD,       SUM,       KEEP,  0,           -1),
    KEYS("incrbyfloat",  3, each_pair,       FIRST, ADD_FLOAT, SUM,       KEEP,  0,           0),
    KEYS("expire",      -3, expire,          FIRST, EXPIRY,    HELD,      AFTER, IF_EXISTS,   1000),
    KEYS("pexpire",     -3, expire,          FIRST, EXPIRY,    HELD,      AFTER, IF_EXISTS,   1),
    KEYS("expireat",    -3, expire,          FIRST, EXPIRY,    HELD,      AT,    IF_EXISTS,   1000),
    KEYS("pexpireat",   -3, expire,          FIRST, EXPIRY,    HELD,      AT,    IF_EXISTS,   1),
    KEYS("persist",      2, each_key,        FIRST, EXPIRY,    HELD,      NEVER, IF_EXPIRING, 0),
    KEYS("ttl",          2, each_key,        FIRST, NONE,      TTL,       KEEP,  0,           1000),
    KEYS("pttl",         2, each_key,        FIRST, NONE,      TTL,       KEEP,  0,           1),
    KEYS("expiretime",   2, each_key,        FIRST, NONE,      EXPIRY,    KEEP,  0,           1000),
    KEYS("pexpiretime",  2, each_key,        FIRST, NONE,      EXPIRY,    KEEP,  0,           1),
    KEYS("getrange",     4, get_range,       FIRST, NONE,      RANGE,     KEEP,  0,           0),
    KEYS("setrange",     4, set_range,       FIRST, RANGE,     LENGTH,    KEEP,  0,           0),
    KEYS("time",         1, without_key,     FIRST, NONE,      CLOCK,     KEEP,  0,           0),
    SCRIPT("evalsha",    redis_evalsha, SCRIPT),
    SCRIPT("eval",       redis_eval,    SCRIPT),
    SCRIPT("evalsha_ro", redis_evalsha, NONE),
    SCRIPT("eval_ro",    redis_eval,    NONE),
    OTHER("script",  -2, redis_script,    REDIS_QUEUED),
    OTHER("watch",   -2, redis_watch,     REDIS_BARRIER),
    OTHER("unwatch",  1, redis_unwatch,   REDIS_QUEUED),
    OTHER("multi",    1, redis_multi,     0),
    OTHER("exec",     1, redis_exec,      REDIS_NOT_QUEUED),
    OTHER("discard",  1, redis_discard,   REDIS_NOT_QUEUED),
    OTHER("scan",    -2, redis_scan,      REDIS_BARRIER),
    OTHER("keys",     2, redis_list_keys, REDIS_BARRIER),
    OTHER("dbsize",   1, redis_dbsize,    REDIS_BARRIER),
    OTHER("flushdb", -1, redis_flushdb,   REDIS_BARRIER),
    OTHER("flushall", -1, redis_flushall, REDIS_BARRIER),
    OTHER("ping",    -1, redis_ping,      REDIS_QUEUED | REDIS_SCRIPTED),
    OTHER("echo",     2, redis_echo,      REDIS_QUEUED | REDIS_SCRIPTED),
    OTHER("info",    -1, redis_info,      REDIS_QUEUED),
    OTHER("client",  -2, redis_client,    0),
    OTHER("auth",    -2, redis_greet,     REDIS_BARRIER),
    OTHER("hello",   -1, redis_greet,     REDIS_BARRIER),
    OTHER("select",   2, redis_select,    REDIS_BARRIER),
    OTHER("reset",    1, redis_reset,     REDIS_BARRIER | REDIS_NOT_QUEUED),
    OTHER("quit",    -1, redis_quit,      REDIS_NOT_QUEUED),
};
/* clang-format on */

const struct redis_spec *redis_find(struct bytes name)
{
    for (size_t i = 0; i < ARRAY_SIZE(specs); i++) {
        if (text_is(name, specs[i].name))
            return &specs[i];
    }
    return NULL;
}

/* Answers an unknown command. Libraries and tools try the commands in `probes` to learn about the
 * server, and go on without them. Those get the code ERR, as from hosted Redis services, which
 * disable them too. Any other command would have done work that the application relies on, so it
 * gets the code UNSUPPORTED, which no client hides. */
void redis_refuse_unknown(struct redis_command *command)
{
    static const char *const probes[] = {"acl",     "cluster",  "command", "config",
                                         "latency", "memory",   "module",  "readonly",
                                         "role",    "sentinel", "slowlog"};
    bool is_probe = false;

    for (size_t i = 0; i < ARRAY_SIZE(probes); i++)
        is_probe |= text_is(command->arguments[0], probes[i]);
    redis_refuse(command, is_probe ? CAUSE_SERVER_COMMAND : CAUSE_UNKNOWN_COMMAND,
                 "%s unknown command '%.*s': the Shoal gateway has most commands for strings and "
                 "keys, but none for hashes, lists, sets or pub/sub",
                 is_probe ? "ERR" : "UNSUPPORTED", RESP_SHOWN(command->arguments[0]));
}
