/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS 1.3 and 1.2 for the client port, the admin port and libshoal. This folder is the only one
 * that knows OpenSSL's TLS. It does not read or write sockets: the caller passes the bytes that
 * arrived, and sends those that are appended to `wire`.
 *
 * Any thread may use a context. A stream is used by one thread at a time. */
#pragma once

#include "proto/base/bytes.h"

constexpr int TLS_ERROR_SIZE = 512;
constexpr int TLS_WORDS_SIZE = 96;
constexpr int TLS_NAME_SIZE = 256;
constexpr int TLS_NAMES_MAX = 32;
constexpr int TLS_RECORD_SIZE = 16 << 10; /* the most content in one record */

enum tls_outcome {
    TLS_E_MORE = 1, /* the handshake needs more bytes from the peer */
    TLS_E_CLOSED,   /* the peer sends no more */
    TLS_E_FAILED,
};

/* Whether the first bytes of a connection are TLS. Neither MessagePack-RPC nor HTTP begins so. */
static inline bool tls_begins(struct bytes first)
{
    return first.size > 0 && first.data[0] == 0x16;
}

/* Paths of PEM files; NULL or "": none. */
struct tls_files {
    const char *certificate; /* followed by its chain */
    const char *key;         /* if none, the key is in the certificate's file */
    /* The certificate authorities that peers are checked against. Without this file, a client
     * trusts the system's authorities, and a server asks for no client certificate. */
    const char *ca;
};

/* Returns a digest of the files' metadata, which changes when one of them does. It follows symbolic
 * links, because certbot and Kubernetes replace those. If a path is not a regular file, such as a
 * pipe, reading it could block. `ret_odd` gets such a path, or NULL if there is none. */
uint64_t tls_files_stamp(const struct tls_files *files, bool server, const char **ret_odd);

struct tls_context;

/* Loads the files. On failure it returns NULL, and writes the file's name and the cause to
 * `ret_error`. */
struct tls_context *tls_context_new(const struct tls_files *files, bool server,
                                    char ret_error[static TLS_ERROR_SIZE]);
/* Adds a reference. Each stream holds one too. */
struct tls_context *tls_context_keep(struct tls_context *context);
void tls_context_drop(struct tls_context *context); /* may be NULL */

/* The time in which one certificate is valid, in Unix seconds. It has expired at `until_s`. */
struct tls_period {
    int64_t from_s, until_s;
    char whose[TLS_WORDS_SIZE]; /* "the certificate", or "the authority 'NAME'" */
    /* True if this is the period of the last client authority to expire, and not of a certificate
     * in the server's own chain. */
    bool of_clients;
};

struct tls_verdict {
    /* Among all certificates of the chain, the validity periods that begin last and that end
     * first. */
    struct tls_period begins_last, ends_first;
    /* Why clients would refuse the chain whatever the date, or NULL if it has no such fault. */
    const char *fault;
    /* The certificate with that fault: "the certificate", or "the authority 'NAME'". */
    char faulty[TLS_WORDS_SIZE];
    /* True if the chain leads to a root certificate, either in the file or among the system's. */
    bool anchored;
};

/* Checks a server's own certificate and its chain as a client would. It does not check host names,
 * or whether the root is trusted. */
struct tls_verdict tls_context_judge(const struct tls_context *context);
/* Whether clients would accept the judged certificate at the time `now_s`. If not, `ret_error` says
 * why. */
bool tls_verdict_holds(const struct tls_verdict *verdict, const struct tls_files *files,
                       int64_t now_s, char ret_error[static TLS_ERROR_SIZE]);

struct tls_date {
    char text[32];
};
struct tls_date tls_date_of(int64_t seconds);

/* Whether the context's own certificate is made out to this host name or IP address. */
bool tls_context_covers(const struct tls_context *context, const char *host);
/* Whether the certificate has this host only as its common name. OpenSSL accepts such a
 * certificate, but Go does not. */
bool tls_context_needs_common_name(const struct tls_context *context, const char *host);
/* Whether the certificate has an IP address only as its common name or as a DNS name, where clients
 * do not look for one. If so, `ret_address` gets that address. */
bool tls_context_misnames(const struct tls_context *context,
                          char ret_address[static TLS_NAME_SIZE]);
#define TLS_ADDRESS_HINT "clients accept an IP address only as subjectAltName=IP:ADDRESS"

struct tls_stream;

/* The host names and IP addresses that clients have used to reach a server, and that its
 * certificate covers. A renewed certificate must cover them too. A zeroed struct is empty. Names
 * beyond TLS_NAMES_MAX are not recorded. */
struct tls_names {
    unsigned count;
    char at[TLS_NAMES_MAX][TLS_NAME_SIZE];
};

/* Both functions record a name if the server's current certificate, in `context`, covers it. Call
 * tls_names_note after a handshake on the socket `fd`. It records the host name that the client
 * asked for, or else the socket's local address. */
void tls_names_add(struct tls_names *names, const struct tls_context *context, const char *name);
void tls_names_note(struct tls_names *names, const struct tls_context *context,
                    const struct tls_stream *stream, int fd);

/* A server's certificate, reloaded when its files change. The old one stays in use if clients would
 * refuse the new one: for the dates or the purpose of its chain, for a missing intermediate
 * authority, or because it lacks a name that they have used.
 *
 * The owner sets `files` and zeroes the rest. One thread calls the functions. If other threads use
 * `context`, `verdict`, `names` or `error`, it holds their lock around tls_served_renew. */
struct tls_served {
    struct tls_files files;
    struct tls_context *context; /* NULL until a certificate is in use */
    struct tls_verdict verdict;  /* the result of tls_context_judge for `context` */
    struct tls_names names;
    char error[TLS_ERROR_SIZE]; /* why the files cannot be used; "": they can */
    /* The results of tls_files_stamp when the files were last read, and when they were last
     * checked. */
    uint64_t read_as, seen_as;
    int64_t judged_s; /* when the files were last read */
};

/* A certificate that was just read from the files, and is not in use yet. */
struct tls_offer {
    struct tls_context *context; /* NULL if the files could not be loaded */
    struct tls_verdict verdict;
};

enum tls_due {
    TLS_DUE_NOT,
    TLS_DUE_CHANGED, /* the files have changed, but not since the previous check */
    TLS_DUE_AGAIN,   /* the same files may be judged differently now, because time has passed */
};

/* Checks the files, and says whether to call tls_served_read and tls_served_renew. Call it once or
 * twice a second. */
enum tls_due tls_served_watch(struct tls_served *served, int64_t now_s);
/* Loads and judges the files. If the result has no context, `ret_error` says why. */
struct tls_offer tls_served_read(struct tls_served *served, char ret_error[static TLS_ERROR_SIZE]);
/* Starts serving the offered certificate if it is acceptable. Otherwise it frees the offer and
 * returns false, with the reason in `error`. Pass the same `error` buffer as to tls_served_read.
 * `*ret_is_news` is false if the previous renewal failed for the same reason. */
bool tls_served_renew(struct tls_served *served, struct tls_offer offer, int64_t now_s,
                      char error[static TLS_ERROR_SIZE], bool *ret_is_news);
/* Starts serving the offered certificate, even if clients will refuse it. The offer must have a
 * context. */
void tls_served_take(struct tls_served *served, struct tls_offer offer, int64_t now_s);
/* tls_verdict_holds for the certificate in use. */
bool tls_served_holds(const struct tls_served *served, int64_t now_s,
                      char ret_error[static TLS_ERROR_SIZE]);
void tls_served_fini(struct tls_served *served);

/* Both return NULL if there is no memory. With `anonymous`, the handshake also succeeds for a
 * client that shows no certificate. A client accepts only a certificate for `host`, a name or an IP
 * address. */
struct tls_stream *tls_accept(struct tls_context *context, bool anonymous);
struct tls_stream *tls_connect(struct tls_context *context, const char *host);
void tls_free(struct tls_stream *stream); /* may be NULL; sends nothing */

/* Continues the handshake, which can take milliseconds. Returns 0 once it is complete. The caller
 * then passes the bytes that are left in `*arrived` to tls_open. */
MUST_CHECK int tls_handshake(struct tls_stream *stream, struct bytes *arrived, struct buffer *wire);
/* Consumes all of `arrived`, and appends the decrypted content of each complete record to
 * `content`. */
MUST_CHECK int tls_open(struct tls_stream *stream, struct bytes arrived, struct buffer *content,
                        struct buffer *wire);
MUST_CHECK int tls_seal(struct tls_stream *stream, struct bytes content, struct buffer *wire);
/* Tells the peer that nothing follows. Does nothing a second time, or after a failure. */
void tls_close(struct tls_stream *stream, struct buffer *wire);

/* Returns the host name that the client asked for (SNI). It is NULL if the client sent none, as
 * when it dials an IP address. */
const char *tls_asked_name(const struct tls_stream *stream);
/* Whether the server asked for a client certificate, and the client sent none. */
bool tls_is_anonymous(const struct tls_stream *stream);
/* Describes the failure after TLS_E_FAILED. The text reads as if it followed the peer's name, as in
 * "has a certificate that has expired". */
const char *tls_failure(const struct tls_stream *stream);
/* Whether the failure was caused by a certificate, either ours or the peer's. */
bool tls_bad_certificate(const struct tls_stream *stream);
