/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/auth_file.h"

#include "node/io/clock.h"
#include "node/io/disk/data_dir.h"
#include "proto/base/text_file.h"

#include <stdio.h>
#include <string.h>

static const char *auth_error_text(int outcome)
{
    switch ((enum auth_outcome)outcome) {
    case AUTH_E_PRESENT:
        return "a name or a token is there for the second time";
    case AUTH_E_FULL:
        return "more than 1,024 tokens";
    case AUTH_E_EMPTY:
        return "it holds no token, so nobody could do anything";
    case AUTH_E_CUT:
        return "the last line has no newline (LF or CRLF), so the file may be cut off; "
               "if it is complete, add one";
    case AUTH_E_NOT_ASCII:
        return "a character is not ASCII: an accent, a no-break space or a typographic quote?";
    case AUTH_E_AMBIGUOUS:
        return "a comment or a comma follows the token: give comments a line of their own, "
               "separate buckets by spaces, or quote the bucket";
    case AUTH_E_LIMIT:
        return "limits stand between the permission and the digest: bucket=NAME up to 8 times, and "
               "requests_per_s=NUMBER and bytes_per_s=NUMBER once each, above 0";
    case AUTH_E_OPERATOR:
        return "a token for operate reads no data, and so takes no buckets";
    case AUTH_E_MALFORMED:
        break;
    }
    return "not a line as 'shoald --make-token NAME' prints on standard output; what it prints on "
           "standard error is for the client";
}

int auth_file_read(const char *path, struct buffer *text, char ret_error[static NODE_ERROR_SIZE])
{
    CLEANUP(auth_fini) struct auth auth = {0};
    char inner[NODE_ERROR_SIZE], where[32] = "";
    unsigned line = 0;
    int r = access_file_read(path, AUTH_FILE_SIZE_MAX, text, inner);

    if (r != 0)
        return node_refuse(ret_error, "client_auth_file: %.480s", inner);
    if (text_file_is_utf16(buffer_bytes(text)))
        return node_refuse(ret_error, "client_auth_file = %.300s " TEXT_FILE_UTF16, path);
    r = auth_decode(buffer_bytes(text), &auth, &line);
    if (r == 0)
        return 0;
    if (line > 0)
        (void)snprintf(where, sizeof(where), ":%u", line);
    return node_refuse(ret_error, "client_auth_file = %.300s%s: %s", path, where,
                       auth_error_text(r));
}

/* Copies the order's exact bucket names, or else its prefixes, into the token. Returns false if one
 * is too long. */
static bool take_buckets(const struct auth_file_order *order, bool exact, struct auth_token *token)
{
    for (unsigned i = 0; i < order->bucket_count; i++) {
        if (order->exact[i] != exact)
            continue;
        if (strlen(order->buckets[i]) > AUTH_PREFIX_SIZE_MAX)
            return false;
        token->exact |= (unsigned)exact << token->prefix_count;
        (void)snprintf(token->prefixes[token->prefix_count++], sizeof(token->prefixes[0]), "%s",
                       order->buckets[i]);
    }
    return true;
}

int auth_file_make_token(const struct auth_file_order *order, struct buffer *line,
                         struct buffer *token, char ret_error[static NODE_ERROR_SIZE])
{
    struct auth_token made = {0};
    const char *allow = order->allow ? order->allow : auth_role_text(AUTH_READ);
    uint8_t secret[AUTH_SECRET_SIZE];
    bool fits = strlen(order->name) <= AUTH_NAME_SIZE_MAX;

    if (!auth_role_of(bytes_of_string(allow), &made.role))
        return node_refuse(ret_error, "--allow %.100s: must be read, write or admin, or operate",
                           allow);
    (void)snprintf(made.name, sizeof(made.name), "%s", order->name);
    fits = fits && take_buckets(order, true, &made) && take_buckets(order, false, &made);
    if (made.role == AUTH_OPERATE && order->bucket_count > 0)
        return node_refuse(ret_error, "%s", auth_error_text(AUTH_E_OPERATOR));
    for (unsigned i = 0; i < AUTH_RATES; i++) {
        if (order->per_s[i] && !auth_rate_of(bytes_of_string(order->per_s[i]), &made.per_s[i])) {
            return node_refuse(ret_error,
                               "%s = %.100s: must be a whole number from 1 to 2^40, which may end "
                               "in KiB, MiB or GiB",
                               auth_rate_names[i], order->per_s[i]);
        }
    }
    random_fill(secret, sizeof(secret));
    auth_token_text(made.name, secret, token);
    explicit_bzero(secret, sizeof(secret));
    auth_digest(buffer_bytes(token), made.digest);
    if (fits && auth_line(&made, line))
        return 0;
    buffer_clear(token);
    return node_refuse(ret_error,
                       "--make-token %.100s: a name has 1 to 63 printable characters "
                       "without spaces or \" = , ; # and dots; a bucket or its beginning has 1 "
                       "to 63 without spaces",
                       order->name);
}
