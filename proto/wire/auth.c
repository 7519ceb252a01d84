/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/auth.h"

#include "proto/base/bits.h"
#include "proto/base/hex.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/text_file.h"
#include "proto/crypto/identity.h"

#include <inttypes.h>
#include <stdio.h>

#include <sodium.h>

static_assert(AUTH_DIGEST_SIZE <= crypto_generichash_BYTES_MAX, "one BLAKE2b");

enum { WORDS_MAX = 3 + AUTH_RATES + AUTH_PREFIXES_MAX };

static const char *const roles[] = {[AUTH_READ] = "read",
                                    [AUTH_WRITE] = "write",
                                    [AUTH_ADMIN] = "admin",
                                    [AUTH_OPERATE] = "operate"};

const char *const auth_rate_names[AUTH_RATES] = {"requests_per_s", "bytes_per_s"};

const char *auth_role_text(enum auth_role role)
{
    assert(role >= AUTH_READ && role <= AUTH_OPERATE);
    return roles[role];
}

bool auth_role_of(struct bytes text, enum auth_role *ret_role)
{
    for (unsigned i = AUTH_READ; i <= AUTH_OPERATE; i++) {
        if (!bytes_equal(text, bytes_of_string(roles[i])))
            continue;
        *ret_role = (enum auth_role)i;
        return true;
    }
    return false;
}

bool auth_rate_of(struct bytes text, uint64_t *ret_rate)
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB"};
    const uint64_t max = UINT64_C(1) << 40;
    uint64_t number = 0;
    size_t at = 0;

    for (; at < text.size && text.data[at] >= '0' && text.data[at] <= '9' && number <= max; at++)
        number = number * 10 + text.data[at] - '0';
    at += at > 0 && at + 1 < text.size && text.data[at] == ' ';
    for (unsigned i = 0; i < ARRAY_SIZE(units) && number > 0; i++) {
        if (number <= max >> 10 * i &&
            bytes_equal(bytes_of(text.data + at, text.size - at), bytes_of_string(units[i]))) {
            *ret_rate = number << 10 * i;
            return true;
        }
    }
    return false;
}

void auth_digest(struct bytes token, uint8_t ret_digest[static AUTH_DIGEST_SIZE])
{
    static const char key[crypto_generichash_KEYBYTES] = "shoal client token";
    int r = crypto_generichash(ret_digest, AUTH_DIGEST_SIZE, token.data, token.size,
                               (const uint8_t *)key, sizeof(key));

    assert(r == 0);
}

void auth_token_text(const char *name, const uint8_t secret[static AUTH_SECRET_SIZE],
                     struct buffer *text)
{
    text_append(text, name);
    text_append(text, ".");
    hex_append(text, bytes_of(secret, AUTH_SECRET_SIZE));
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

/* Whether `text` has 1 to `size_max` printable ASCII characters, none of which is a space or occurs
 * in `without`. */
static bool is_word(struct bytes text, size_t size_max, const char *without)
{
    if (text.size < 1 || text.size > size_max)
        return false;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] >= 0x7f || strchr(without, text.data[i]))
            return false;
    }
    return true;
}

static bool is_name(struct bytes text)
{
    return is_word(text, AUTH_NAME_SIZE_MAX, "\"=,;#.");
}

static bool is_prefix(struct bytes text)
{
    return is_word(text, AUTH_PREFIX_SIZE_MAX, "");
}

static bool has_comment_mark(const char *word)
{
    return strpbrk(word, "#;") || strstr(word, "//");
}

/* Whether a word among the bucket prefixes is really a rate limit. If it were accepted as a prefix,
 * the limit would silently have no effect. */
static bool is_misplaced_limit(struct bytes word)
{
    for (unsigned i = 0; i < AUTH_RATES; i++) {
        const size_t size = strlen(auth_rate_names[i]);

        if (word.size > size && memcmp(word.data, auth_rate_names[i], size) == 0 &&
            word.data[size] == '=')
            return true;
    }
    return false;
}

/* Whether the prefix, written without quotes, may be part of a comment or of a list with commas.
 * Neither reading is safe: each word of a comment would allow more buckets, and a line whose only
 * prefix is taken for a comment would allow all. */
static bool needs_quotes(const struct auth_token *token, unsigned index)
{
    const char *word = token->prefixes[index];

    if (strchr("#;([<\"'", word[0]) || word[strlen(word) - 1] == ',' ||
        is_misplaced_limit(bytes_of_string(word)))
        return true;
    if (strspn(word, "/*-") >= 2 || word[strspn(word, "-=>:|%!")] == '\0')
        return true;
    /* "carts# for shops" ends in a comment; "user# order#" does not. */
    return index > 0 && !(token->exact >> (index - 1) & 1) &&
           has_comment_mark(token->prefixes[index - 1]) && !has_comment_mark(word);
}

static void append_limits(const struct auth_token *token, struct buffer *text)
{
    char word[AUTH_PREFIX_SIZE_MAX + 16];

    for (unsigned i = 0; token->exact >> i & 1; i++) {
        (void)snprintf(word, sizeof(word), " bucket=%s", token->prefixes[i]);
        text_append(text, word);
    }
    for (unsigned i = 0; i < AUTH_RATES; i++) {
        (void)snprintf(word, sizeof(word), " %s=%" PRIu64, auth_rate_names[i], token->per_s[i]);
        buffer_append(text, word, token->per_s[i] ? strlen(word) : 0);
    }
}

bool auth_line(const struct auth_token *token, struct buffer *text)
{
    const char *role = auth_role_text(token->role);
    bool fits = is_name(bytes_of_string(token->name)) && token->prefix_count <= AUTH_PREFIXES_MAX;

    for (unsigned i = 0; i < token->prefix_count && fits; i++)
        fits = is_prefix(bytes_of_string(token->prefixes[i]));
    if (!fits)
        return false;
    text_append(text, token->name);
    text_append(text, " ");
    text_append(text, role);
    append_limits(token, text);
    text_append(text, " ");
    hex_append(text, bytes_of(token->digest, AUTH_DIGEST_SIZE));
    for (unsigned i = BITS_COUNT(token->exact); i < token->prefix_count; i++) {
        const char *quote = needs_quotes(token, i) ? "\"" : "";

        text_append(text, " ");
        text_append(text, quote);
        text_append(text, token->prefixes[i]);
        text_append(text, quote);
    }
    text_append(text, "\n");
    return true;
}

/* Splits the line into `words`, and returns their number, or WORDS_MAX + 1 if there are too
 * many. */
static unsigned split(struct bytes line, struct bytes *words)
{
    unsigned count = 0;

    for (size_t at = 0; at < line.size;) {
        size_t start;

        while (at < line.size && is_blank(line.data[at]))
            at++;
        start = at;
        while (at < line.size && !is_blank(line.data[at]))
            at++;
        if (at == start)
            break;
        if (count == WORDS_MAX)
            return WORDS_MAX + 1;
        words[count++] = bytes_of(line.data + start, at - start);
    }
    return count;
}

static bool is_ascii(struct bytes line)
{
    for (size_t i = 0; i < line.size; i++) {
        if (line.data[i] >= 0x80)
            return false;
    }
    return true;
}

static int decode_prefix(struct bytes word, struct auth_token *token)
{
    const bool quoted = word.size >= 2 && (word.data[0] == '"' || word.data[0] == '\'') &&
                        word.data[word.size - 1] == word.data[0];
    const unsigned index = token->prefix_count++;

    if (quoted)
        word = bytes_of(word.data + 1, word.size - 2);
    if (!is_prefix(word))
        return AUTH_E_MALFORMED;
    if (!quoted && is_misplaced_limit(word))
        return AUTH_E_LIMIT;
    memcpy(token->prefixes[index], word.data, word.size);
    return !quoted && needs_quotes(token, index) ? AUTH_E_AMBIGUOUS : 0;
}

static bool decode_limit(struct bytes word, struct auth_token *token)
{
    const size_t size = (size_t)((const uint8_t *)memchr(word.data, '=', word.size) - word.data);
    const struct bytes name = bytes_of(word.data, size);
    const struct bytes value = bytes_of(word.data + size + 1, word.size - size - 1);

    for (unsigned i = 0; i < AUTH_RATES; i++) {
        if (bytes_equal(name, bytes_of_string(auth_rate_names[i])))
            return token->per_s[i] == 0 && auth_rate_of(value, &token->per_s[i]);
    }
    if (!bytes_equal(name, bytes_of_string("bucket")) || !is_prefix(value) ||
        token->prefix_count == AUTH_PREFIXES_MAX)
        return false;
    token->exact |= 1U << token->prefix_count;
    memcpy(token->prefixes[token->prefix_count++], value.data, value.size);
    return true;
}

static int decode_token(const struct bytes *words, unsigned count, struct auth_token *ret_token)
{
    unsigned at = 2;

    *ret_token = (struct auth_token){0};
    if (count < 3 || !is_name(words[0]) || !auth_role_of(words[1], &ret_token->role))
        return AUTH_E_MALFORMED;
    memcpy(ret_token->name, words[0].data, words[0].size);
    for (; at < MIN(count, WORDS_MAX) && memchr(words[at].data, '=', words[at].size); at++) {
        if (!decode_limit(words[at], ret_token))
            return AUTH_E_LIMIT;
    }
    if (at == MIN(count, WORDS_MAX) ||
        !hex_decode(words[at], ret_token->digest, sizeof(ret_token->digest)))
        return AUTH_E_MALFORMED;
    while (++at < count) {
        const bool fits = at < WORDS_MAX && ret_token->prefix_count < AUTH_PREFIXES_MAX;
        const int r = fits ? decode_prefix(words[at], ret_token) : AUTH_E_MALFORMED;

        if (r != 0)
            return r;
    }
    return ret_token->role == AUTH_OPERATE && ret_token->prefix_count > 0 ? AUTH_E_OPERATOR : 0;
}

static int add(struct auth *auth, const struct auth_token *token)
{
    for (unsigned i = 0; i < auth->count; i++) {
        if (strcmp(auth->at[i].name, token->name) == 0 ||
            memcmp(auth->at[i].digest, token->digest, AUTH_DIGEST_SIZE) == 0)
            return AUTH_E_PRESENT;
    }
    if (auth->count == AUTH_TOKENS_MAX)
        return AUTH_E_FULL;
    auth->at = mem_resize(auth->at, auth->count + 1, sizeof(*auth->at));
    auth->at[auth->count++] = *token;
    return 0;
}

int auth_decode(struct bytes text, struct auth *ret_auth, unsigned *ret_line)
{
    CLEANUP(auth_fini) struct auth auth = {0};
    struct bytes words[WORDS_MAX];
    int r = 0;

    *ret_line = 0;
    while (text.size > 0) {
        const bool ended = memchr(text.data, '\n', text.size);
        /* Any line may begin with a byte order mark, because files get concatenated. */
        struct bytes line = text_file_without_bom(text_file_next_line(&text));
        unsigned count = split(line, words);
        struct auth_token token;

        ++*ret_line;
        if (count > 0 && !ended)
            return AUTH_E_CUT;
        if (count == 0 || words[0].data[0] == '#')
            continue;
        r = is_ascii(line) ? decode_token(words, count, &token) : AUTH_E_NOT_ASCII;
        if (r == 0)
            r = add(&auth, &token);
        if (r != 0)
            return r;
    }
    *ret_line = 0;
    if (auth.count == 0)
        return AUTH_E_EMPTY;
    *ret_auth = auth;
    auth = (struct auth){0};
    return 0;
}

void auth_fini(struct auth *auth)
{
    mem_free(auth->at);
    *auth = (struct auth){0};
}

int auth_find(const struct auth *auth, const uint8_t digest[static AUTH_DIGEST_SIZE])
{
    int found = -1;

    for (unsigned i = 0; i < auth->count; i++) {
        if (sodium_memcmp(auth->at[i].digest, digest, AUTH_DIGEST_SIZE) == 0)
            found = (int)i;
    }
    return found;
}

bool auth_reaches(const struct auth_token *token, struct bytes bucket)
{
    for (unsigned i = 0; i < token->prefix_count; i++) {
        size_t size = strlen(token->prefixes[i]);

        if ((token->exact >> i & 1 ? bucket.size == size : bucket.size >= size) &&
            memcmp(bucket.data, token->prefixes[i], size) == 0)
            return true;
    }
    return token->prefix_count == 0 && token->role != AUTH_OPERATE;
}

bool auth_sees(const struct auth_token *token, struct bytes bucket)
{
    return !token || token->role == AUTH_OPERATE || auth_reaches(token, bucket);
}

bool auth_has_role(const struct auth_token *token, enum auth_role needed)
{
    if (token->role == AUTH_OPERATE)
        return needed == AUTH_ANY || needed == AUTH_OPERATE;
    return token->role >= MIN(needed, (enum auth_role)AUTH_ADMIN);
}

/* In 0.3 and before, shoal-secrets gave its operator's token a bucket to keep it from data. */
bool auth_is_for_cluster(const struct auth_token *token)
{
    return token->prefix_count == 0 ||
           (token->prefix_count == 1 && !token->exact && strcmp(token->name, "compose-keys") == 0 &&
            strcmp(token->prefixes[0], token->name) == 0);
}
