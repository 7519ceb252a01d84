/* SPDX-License-Identifier: Apache-2.0
 *
 * EVAL, EVALSHA and SCRIPT, and the cache of sources behind them. Each token sees only the scripts
 * that it has loaded. A full cache forgets the script that was used longest ago; clients answer
 * NOSCRIPT by sending the source again, as they must after a restart of Redis.
 *
 * A client that has used SCRIPT LOAD may not expect NOSCRIPT. So those scripts have a cache of
 * their own, and no number of EVALs pushes them out, as in Valkey. */
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/gateway/redis/script/private.h"

#include <openssl/sha.h>

#include <sodium.h>

enum { CACHE_SIZE_MAX = 2 << 20, CACHE_COUNT_MAX = 1024 };

struct cached_script {
    TAILQ_ENTRY(cached_script) link;
    struct script_cache *cache;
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
    (void)sodium_bin2hex(ret_sha, SCRIPT_SHA_SIZE + 1, digest, sizeof(digest));
}

/* --- the cache --- */

static const uint8_t *token_digest_of(const struct redis_session *session)
{
    static const uint8_t no_token[AUTH_DIGEST_SIZE];

    return session->token.size > 0 ? session->connection->tenant->digest : no_token;
}

static bool is_own(const struct redis_session *session, const struct cached_script *script)
{
    return memcmp(script->owner, token_digest_of(session), AUTH_DIGEST_SIZE) == 0;
}

static struct cached_script *take_out(struct cached_script *script)
{
    TAILQ_REMOVE(&script->cache->scripts, script, link);
    script->cache->size -= script->size;
    script->cache->count--;
    return script;
}

static const struct cached_script *put_first(struct script_cache *cache,
                                             struct cached_script *script)
{
    struct cached_script *last = TAILQ_LAST(&cache->scripts, cached_scripts), *before;

    for (; cache->count == CACHE_COUNT_MAX || cache->size + script->size > CACHE_SIZE_MAX;
         last = before) {
        before = TAILQ_PREV(last, cached_scripts, link);
        mem_free(take_out(last));
    }
    TAILQ_INSERT_HEAD(&cache->scripts, script, link);
    script->cache = cache;
    cache->size += script->size;
    cache->count++;
    return script;
}

/* Removes the scripts of the session's token from the caches, or all scripts if `session` is
 * NULL. */
static void forget_all(struct redis_scripts *scripts, const struct redis_session *session)
{
    for (unsigned i = 0; i < SCRIPT_CACHES; i++) {
        for (struct cached_script *at = TAILQ_FIRST(&scripts->caches[i].scripts), *next; at;
             at = next) {
            next = TAILQ_NEXT(at, link);
            if (!session || is_own(session, at))
                mem_free(take_out(at));
        }
    }
}

void script_cache_free(struct redis_scripts *scripts)
{
    forget_all(scripts, NULL);
}

static struct cached_script *find(const struct redis_session *session, struct bytes sha)
{
    struct redis_scripts *scripts = scripts_of(session->connection->gateway);
    struct cached_script *script = NULL;

    for (unsigned i = 0; i < SCRIPT_CACHES && !script; i++) {
        script = TAILQ_FIRST(&scripts->caches[i].scripts);
        while (script && !(text_is(sha, script->sha) && is_own(session, script)))
            script = TAILQ_NEXT(script, link);
    }
    return script;
}

/* --- loading --- */

/* Takes the next word off the text. It is empty if there is none. */
static struct bytes take_word(struct bytes *text, const char *separators)
{
    size_t start = 0, end;
    struct bytes word;

    while (start < text->size && strchr(separators, text->data[start]))
        start++;
    for (end = start; end < text->size && !strchr(separators, text->data[end]);)
        end++;
    word = bytes_of(text->data + start, end - start);
    *text = bytes_of(text->data + end, text->size - end);
    return word;
}

/* Reads one option of a script's shebang line. Only the flag no-writes has an effect. Unknown flags
 * are refused, so that a misspelt no-writes does not let the script write. */
static bool read_option(struct redis_command *command, struct bytes option, bool *ret_read_only)
{
    static const char *const known[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                        "allow-cross-slot-keys"};
    const size_t prefix = strlen("flags=");

    if (!bytes_begin_with_text(option, "flags=")) {
        resp_error(&command->answer, "ERR Unknown lua shebang option: %.*s", RESP_SHOWN(option));
        return false;
    }
    option = bytes_of(option.data + prefix, option.size - prefix);
    for (struct bytes flag; (flag = take_word(&option, ",\"'")).size > 0;) {
        size_t i = 0;

        while (i < ARRAY_SIZE(known) && !bytes_equal(flag, bytes_of_string(known[i])))
            i++;
        if (i == ARRAY_SIZE(known)) {
            resp_error(&command->answer, "ERR Unexpected flag in script shebang: %.*s",
                       RESP_SHOWN(flag));
            return false;
        }
        *ret_read_only |= i == 0;
    }
    return true;
}

/* Takes a first line such as "#!lua flags=no-writes" off the source, but leaves its line break, so
 * that errors name the right line. */
static bool take_shebang(struct redis_command *command, struct bytes *source, bool *ret_read_only)
{
    static const char spaces[] = " \t\r";
    const uint8_t *end = memchr(source->data, '\n', source->size);
    const size_t size = end ? (size_t)(end - source->data) : 0;
    struct bytes line = bytes_of(source->data, size);

    if (source->size < 2 || memcmp(source->data, "#!", 2) != 0)
        return true;
    if (!end || !bytes_equal(take_word(&line, spaces), bytes_of_string("#!lua"))) {
        resp_error(&command->answer, "ERR Invalid script shebang");
        return false;
    }
    for (struct bytes option; (option = take_word(&line, spaces)).size > 0;)
        if (!read_option(command, option, ret_read_only))
            return false;
    *source = bytes_of(end, source->size - size);
    return true;
}

/* Returns the cached script with this source, and compiles and caches it first if it is new. On
 * failure it sets the command's answer, and returns NULL. */
static const struct cached_script *load(struct redis_command *command, struct bytes source,
                                        unsigned cache)
{
    struct redis_scripts *scripts = scripts_of(command->session->connection->gateway);
    struct cached_script head = {0}, *script;

    if (source.size > SCRIPT_SOURCE_SIZE_MAX) {
        redis_refuse(command, CAUSE_SCRIPT_LIMIT, "LIMIT a script may have at most %d KiB",
                     SCRIPT_SOURCE_SIZE_MAX >> 10);
        return NULL;
    }
    script_sha(source, head.sha);
    script = find(command->session, bytes_of_string(head.sha));
    if (script)
        return put_first(cache == CACHE_OF_LOAD ? &scripts->caches[cache] : script->cache,
                         take_out(script));
    if (!take_shebang(command, &source, &head.read_only) || !script_compiles(command, source))
        return NULL;
    script = mem_alloc(sizeof(*script) + source.size);
    *script = head;
    script->size = source.size;
    memcpy(script->owner, token_digest_of(command->session), AUTH_DIGEST_SIZE);
    memcpy(script->source, source.data, source.size);
    return put_first(&scripts->caches[cache], script);
}

/* --- the commands --- */

/* Compiling and caching involve no node, so the gateway itself must refuse clients that lack a
 * token. */
static bool check_access(struct redis_command *command)
{
    if (redis_lacks_token(command->session))
        resp_error(&command->answer, REDIS_NO_AUTH);
    else if (command->session->connection->gateway->settings->redis_no_scripts)
        redis_refuse(command, CAUSE_NO_SCRIPTS,
                     "UNSUPPORTED this gateway was started with --redis-no-scripts");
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

    if (!check_access(command) || !read_key_count(command, &key_count))
        return;
    script = load(command, command->arguments[1], CACHE_OF_EVAL);
    if (script)
        add_step(command, script, key_count);
}

void redis_evalsha(struct redis_command *command)
{
    struct cached_script *script;
    int64_t key_count;

    if (!check_access(command) || !read_key_count(command, &key_count))
        return;
    script = find(command->session, command->arguments[1]);
    if (script)
        add_step(command, put_first(script->cache, take_out(script)), key_count);
    else
        resp_error(&command->answer, "NOSCRIPT No matching script. Please use EVAL.");
}

static void answer_exists(struct redis_command *command)
{
    if (command->count - 2 > CACHE_COUNT_MAX) {
        redis_refuse(command, CAUSE_LIMIT, "LIMIT SCRIPT EXISTS takes at most %d hashes",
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

    if (!check_access(command))
        return;
    if (text_is(what, "load") && command->count == 3) {
        const struct cached_script *script = load(command, command->arguments[2], CACHE_OF_LOAD);

        if (script)
            resp_text(&command->answer, script->sha);
    } else if (text_is(what, "exists") && command->count > 2) {
        answer_exists(command);
    } else if (text_is(what, "flush") && command->session->in_multi) {
        /* It would take effect now, even if the transaction is discarded. */
        redis_refuse(command, CAUSE_IN_TRANSACTION,
                     "UNSUPPORTED a transaction cannot contain SCRIPT FLUSH");
    } else if (text_is(what, "flush") && redis_has_flush_options(command, 2)) {
        forget_all(scripts_of(command->session->connection->gateway), command->session);
        resp_status(&command->answer, "OK");
    } else if (text_is(what, "kill") && command->count == 2) {
        resp_error(&command->answer, "NOTBUSY No scripts in execution right now.");
    } else {
        redis_refuse(command, CAUSE_UNKNOWN_SUBCOMMAND,
                     "ERR unknown subcommand or wrong number of arguments for '%.*s': the Shoal "
                     "gateway has SCRIPT LOAD, EXISTS and FLUSH",
                     RESP_SHOWN(what));
    }
}
