/* SPDX-License-Identifier: Apache-2.0
 *
 * Who may do what as a client: the tokens of client_auth_file.
 *
 * A token is a name, a dot and 64 hexadecimal digits, drawn at random. The file holds only its
 * digest, so that reading the file lets nobody in; a digest without salt is enough for 256 random
 * bits. Each line that is not empty and does not begin with '#' is
 *
 *     NAME read|write|admin|operate [LIMIT...] DIGEST [PREFIX...]
 *
 * with blanks between; DIGEST is 64 hexadecimal digits. A LIMIT is bucket=NAME, requests_per_s=N or
 * bytes_per_s=N, where N may end in KiB, MiB or GiB. Limits stand before the digest, because
 * any word behind it is a prefix. The token is for the named buckets
 * and for those that begin with a prefix; with neither it is for the whole cluster, as `operate`
 * must be. A prefix that looks like a comment stands in quotes.
 *
 * Every line ends with a newline: a line that was cut off would allow more buckets. No comment may
 * follow a token. One faulty line refuses the whole file. It holds at most 1,024 tokens with 8
 * buckets each. Names and prefixes have 1 to 63 printable characters. A name has no dot, quote,
 * comma, semicolon, '=' or '#'.
 *
 * DIGEST is the BLAKE2b-256 of the token, keyed with "shoal client token" and zeroes up to 32
 * bytes. For app.000102...1f it is
 * 182faa5e13424497c0856d30f017a54eb9769c14786831567aaaf43e3eb5c289. */
#pragma once

#include "proto/base/bytes.h"

enum {
    AUTH_TOKENS_MAX = 1024,
    AUTH_NAME_SIZE_MAX = 63,
    AUTH_PREFIXES_MAX = 8,
    AUTH_PREFIX_SIZE_MAX = 63,
    AUTH_SECRET_SIZE = 32,
    AUTH_DIGEST_SIZE = 32,
    AUTH_TOKEN_SIZE_MAX = 256,    /* what a client may present */
    AUTH_FILE_SIZE_MAX = 1 << 20, /* AUTH_TOKENS_MAX of the longest lines fit */
};

/* Up to AUTH_ADMIN, each role includes those before it. AUTH_OPERATE has the commands to the
 * cluster of AUTH_ADMIN, and no data. rpc_methods.h says which role a method needs; no token has
 * AUTH_ANY. */
enum auth_role { AUTH_ANY, AUTH_READ, AUTH_WRITE, AUTH_ADMIN, AUTH_OPERATE };

enum auth_rate { AUTH_REQUESTS, AUTH_BYTES, AUTH_RATES };

enum auth_outcome {
    AUTH_E_MALFORMED = 1, /* a line is not in this form */
    AUTH_E_PRESENT,       /* a name or a digest for the second time */
    AUTH_E_FULL,          /* more than AUTH_TOKENS_MAX */
    AUTH_E_EMPTY,         /* no token: nobody could do anything */
    AUTH_E_CUT,           /* the last line has no newline */
    AUTH_E_AMBIGUOUS,     /* a prefix without quotes that may be a comment */
    AUTH_E_NOT_ASCII,     /* outside a comment */
    AUTH_E_LIMIT,         /* an unknown or repeated one, or its value */
    AUTH_E_OPERATOR,      /* `operate` with buckets */
};

struct auth_token {
    char name[AUTH_NAME_SIZE_MAX + 1];
    enum auth_role role;
    uint8_t digest[AUTH_DIGEST_SIZE];
    unsigned prefix_count; /* 0: every bucket */
    char prefixes[AUTH_PREFIXES_MAX][AUTH_PREFIX_SIZE_MAX + 1];
    /* Bit i is set if prefixes[i] is a whole bucket name. Those entries come first. */
    unsigned exact;
    uint64_t per_s[AUTH_RATES]; /* on each node; 0: no limit */
};

/* All zeroes: no tokens. */
struct auth {
    unsigned count;
    struct auth_token *at;
};

/* Parses the text of a token file. The caller frees the result with auth_fini. On an error
 * `ret_auth` is untouched, and `ret_line` gets the faulty line, counted from 1, or 0 if the fault
 * concerns the whole file. */
MUST_CHECK int auth_decode(struct bytes text, struct auth *ret_auth, unsigned *ret_line);
void auth_fini(struct auth *auth);

/* Appends the token's line for the token file. Returns false if the format does not allow its name
 * or one of its prefixes. */
MUST_CHECK bool auth_line(const struct auth_token *token, struct buffer *text);

/* The token that is made of a name and a secret. */
void auth_token_text(const char *name, const uint8_t secret[static AUTH_SECRET_SIZE],
                     struct buffer *text);

/* Computes the keyed BLAKE2b-256 digest of a token. Nodes compare these digests, and never the
 * tokens themselves. */
void auth_digest(struct bytes token, uint8_t ret_digest[static AUTH_DIGEST_SIZE]);

/* Returns the index of the token with this digest, or -1. It takes constant time, because it
 * compares every digest in full. */
int auth_find(const struct auth *auth, const uint8_t digest[static AUTH_DIGEST_SIZE]);

/* Whether the token is for the keys of this bucket. */
bool auth_reaches(const struct auth_token *token, struct bytes bucket);
/* Whether the token may see the bucket's name, size and settings. `token` is NULL if the node
 * requires no token. */
bool auth_sees(const struct auth_token *token, struct bytes bucket);
bool auth_has_role(const struct auth_token *token, enum auth_role needed);
/* Whether the token is not restricted to certain buckets, as commands to the whole cluster
 * require. */
bool auth_is_for_cluster(const struct auth_token *token);

extern const char *const auth_rate_names[AUTH_RATES];
/* False: it is no number from 1 to 2^40. */
MUST_CHECK bool auth_rate_of(struct bytes text, uint64_t *ret_rate);

const char *auth_role_text(enum auth_role role);
MUST_CHECK bool auth_role_of(struct bytes text, enum auth_role *ret_role);
