/* SPDX-License-Identifier: Apache-2.0
 *
 * EVAL, EVALSHA and SCRIPT, and the cache of sources behind them. Each token sees only the scripts
 * that it has loaded. A full cache forgets the script that was used longest ago; clients answer
 * NOSCRIPT by sending the source again, as they must after a restart of Redis. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/script/private.h"

#include <openssl/sha.h>

enum { CACHE_SIZE_MAX = 2 << 20, CACHE_COUNT_MAX = 1024 };

struct cached_script {
    TAILQ_ENTRY(cached_script) link;
    uint8_t owner[AUTH_DIGEST_SIZE];
    char sha[SCRIPT_SHA_SIZE + 1];
    bool read_only; /* its first line has the flag no-writes */
    size_t size;
    uint8_t source[];
};

void script_sha(struct bytes text, char ret_sha[static SCRIPT_SHA_SIZE + 1])
{
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};

    (void)SHA1(text.data, text.size, digest);
    for (unsigned i = 0; i < SCRIPT_SHA_SIZE; i++)
        ret_sha[i] = "0123456789abcdef"[digest[i / 2] >> (i % 2 ? 0 : 4) & 15];
    ret_sha[SCRIPT_SHA_SIZE] = '\0';
}

/* --- the cache --- */

static const uint8_t *owner_of(const struct redis_session *session)
{
    static const uint8_t no_token[AUTH_DIGEST_SIZE];

    return session->token.size > 0 ? session->connection->tenant->digest : no_token;
}

static bool is_own(const struct redis_session *session, const struct cached_script *script)
{
    return memcmp(script->owner, owner_of(session), AUTH_DIGEST_SIZE) == 0;
}

static void forget(struct redis_scripts *scripts, struct cached_script *script)
{
    TAILQ_REMOVE(&scripts->cache, script, link);
    scripts->cache_size -= script->size;
    scripts->cache_count--;
    mem_free(script);
}

/* With a `session` of NULL, those of all tokens. */
static void forget_all(struct redis_scripts *scripts, const struct redis_session *session)
{
    for (struct cached_script *at = TAILQ_FIRST(&scripts->cache), *next; at; at = next) {
        next = TAILQ_NEXT(at, link);
        if (!session || is_own(session, at))
            forget(scripts, at);
    }
}

void script_cache_free(struct redis_scripts *scripts)
{
    forget_all(scripts, NULL);
}

static const struct cached_script *find(const struct redis_session *session, struct bytes sha)
{
    struct redis_scripts *scripts = scripts_of(session->connection->gateway);
    struct cached_script *script = TAILQ_FIRST(&scripts->cache);

    while (script && !(text_is(sha, script->sha) && is_own(session, script)))
        script = TAILQ_NEXT(script, link);
    if (script) {
        TAILQ_REMOVE(&scripts->cache, script, link);
        TAILQ_INSERT_HEAD(&scripts->cache, script, link);
    }
    return script;
}

/* Takes a first line such as "#!lua flags=no-writes" off the source, but leaves its line break, so
 * that errors name the right line. The other flags have no meaning here. */
static bool take_shebang(struct redis_command *command, struct bytes *source, bool *ret_read_only)
{
    const uint8_t *end = memchr(source->data, '\n', source->size);
    const size_t size = end ? (size_t)(end - source->data) : 0;

    if (source->size < 2 || memcmp(source->data, "#!", 2) != 0)
        return true;
    if (size < 5 || memcmp(source->data, "#!lua", 5) != 0 || source->data[5] > ' ') {
        resp_error(&command->answer, "ERR Invalid script shebang");
        return false;
    }
    *ret_read_only = memmem(source->data, size, "no-writes", strlen("no-writes")) != NULL;
    *source = bytes_of(end, source->size - size);
    return true;
}

/* NULL: the command has its answer. */
static const struct cached_script *load(struct redis_command *command, struct bytes source)
{
    struct redis_scripts *scripts = scripts_of(command->session->connection->gateway);
    const struct cached_script *known;
    struct cached_script head = {0}, *script;

    if (source.size > SCRIPT_SOURCE_SIZE_MAX) {
        resp_error(&command->answer, "LIMIT a script may have at most %d KiB",
                   SCRIPT_SOURCE_SIZE_MAX >> 10);
        return NULL;
    }
    script_sha(source, head.sha);
    known = find(command->session, bytes_of_string(head.sha));
    if (known)
        return known;
    if (!take_shebang(command, &source, &head.read_only) || !script_compiles(command, source))
        return NULL;
    while (scripts->cache_count == CACHE_COUNT_MAX ||
           scripts->cache_size + source.size > CACHE_SIZE_MAX)
        forget(scripts, TAILQ_LAST(&scripts->cache, script_cache));
    script = mem_alloc(sizeof(*script) + source.size);
    *script = head;
    script->size = source.size;
    memcpy(script->owner, owner_of(command->session), AUTH_DIGEST_SIZE);
    memcpy(script->source, source.data, source.size);
    TAILQ_INSERT_HEAD(&scripts->cache, script, link);
    scripts->cache_size += source.size;
    scripts->cache_count++;
    return script;
}

/* --- the commands --- */

/* Compiling and caching ask no node, so the gateway itself must turn strangers away. */
static bool check_token(struct redis_command *command)
{
    if (redis_is_stranger(command->session))
        resp_error(&command->answer, REDIS_NO_AUTH);
    return command->answer.size == 0;
}

static bool read_key_count(struct redis_command *command, int64_t *ret_count)
{
    if (!resp_to_integer(command->arguments[2], ret_count))
        resp_error(&command->answer, RESP_NO_INTEGER);
    else if (*ret_count < 0)
        resp_error(&command->answer, "ERR Number of keys can't be negative");
    else if (*ret_count > command->count - 3)
        resp_error(&command->answer, "ERR Number of keys can't be greater than number of args");
    return command->answer.size == 0;
}

/* The command gets a copy of the source, because the cache may forget it before the key's turn. */
static void add_step(struct redis_command *command, const struct cached_script *script,
                     int64_t key_count)
{
    struct redis_action action = command->spec->action;

    command->source = mem_copy(script->source, script->size);
    redis_hold_bytes(command, script->size);
    action.value = bytes_of(command->source, script->size);
    action.number = key_count;
    if (script->read_only)
        action.change = CHANGE_NONE;
    redis_add_step(command, &action, key_count > 0 ? &command->arguments[3] : NULL);
}

void redis_eval(struct redis_command *command)
{
    const struct cached_script *script;
    int64_t key_count;

    if (!check_token(command) || !read_key_count(command, &key_count))
        return;
    script = load(command, command->arguments[1]);
    if (script)
        add_step(command, script, key_count);
}

void redis_evalsha(struct redis_command *command)
{
    const struct cached_script *script;
    int64_t key_count;

    if (!check_token(command) || !read_key_count(command, &key_count))
        return;
    script = find(command->session, command->arguments[1]);
    if (script)
        add_step(command, script, key_count);
    else
        resp_error(&command->answer, "NOSCRIPT No matching script. Please use EVAL.");
}

static void answer_exists(struct redis_command *command)
{
    if (command->count - 2 > CACHE_COUNT_MAX) {
        resp_error(&command->answer, "LIMIT SCRIPT EXISTS takes at most %d hashes",
                   CACHE_COUNT_MAX);
        return;
    }
    resp_array(&command->answer, command->count - 2);
    for (unsigned i = 2; i < command->count; i++)
        resp_integer(&command->answer, find(command->session, command->arguments[i]) != NULL);
}

void redis_script(struct redis_command *command)
{
    const struct bytes what = command->arguments[1];

    if (!check_token(command))
        return;
    if (text_is(what, "load") && command->count == 3) {
        const struct cached_script *script = load(command, command->arguments[2]);

        if (script)
            resp_text(&command->answer, script->sha);
    } else if (text_is(what, "exists") && command->count > 2) {
        answer_exists(command);
    } else if (text_is(what, "flush") && redis_has_flush_options(command, 2)) {
        forget_all(scripts_of(command->session->connection->gateway), command->session);
        resp_status(&command->answer, "OK");
    } else if (text_is(what, "kill") && command->count == 2) {
        resp_error(&command->answer, "NOTBUSY No scripts in execution right now.");
    } else {
        resp_error(&command->answer,
                   "ERR unknown subcommand or wrong number of arguments for '%.*s': the Shoal "
                   "gateway has SCRIPT LOAD, EXISTS and FLUSH",
                   RESP_SHOWN(what));
    }
}
