/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS 1.3 and 1.2 for the client port, the admin port and libshoal. This folder is the only one
 * that knows OpenSSL's TLS. It does not read or write sockets: the caller passes the bytes that
 * arrived, and sends those that are appended to `wire`.
 *
 * Any thread may use a context. A stream is used by one thread at a time. */
#pragma once

#include "proto/base/bytes.h"

enum {
    TLS_ERROR_SIZE = 512,
    TLS_WORDS_SIZE = 96,
    TLS_NAME_SIZE = 256,
    TLS_NAMES_MAX = 32,
    TLS_RECORD_SIZE = 16 << 10, /* the most content in one record */
};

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
    const char *key;         /* none: it is in the certificate's file */
    /* The authorities of the peers. Without it, a client trusts those of the system, and a server
     * asks for no certificate. */
    const char *ca;
};

/* A digest that changes when one of the files does. It follows links, because certbot and
 * Kubernetes replace those. `ret_odd` gets NULL, or a path that is no regular file, such as a pipe,
 * whose reading could block. */
uint64_t tls_files_stamp(const struct tls_files *files, bool server, const char **ret_odd);

struct tls_context;

/* Reads the files. NULL: `ret_error` has a sentence that names the file and the cause. */
struct tls_context *tls_context_new(const struct tls_files *files, bool server,
                                    char ret_error[static TLS_ERROR_SIZE]);
/* Adds a reference. Each stream holds one too. */
struct tls_context *tls_context_keep(struct tls_context *context);
void tls_context_drop(struct tls_context *context); /* may be NULL */

/* The time in which one certificate is valid, in Unix seconds. It has expired at `until_s`. */
struct tls_period {
    int64_t from_s, until_s;
    char whose[TLS_WORDS_SIZE]; /* "the certificate", or "the authority 'NAME'" */
    bool of_clients;            /* it is the last of the clients' authorities to expire */
};

struct tls_verdict {
    struct tls_period begins_last, ends_first; /* of the whole chain */
    const char *fault;           /* why clients refuse it at any time; NULL: they do not */
    char faulty[TLS_WORDS_SIZE]; /* which certificate has that fault, as in `whose` */
    bool anchored; /* the chain ends in a root, which it includes or the system knows */
};

/* Checks a server's own certificate and its chain as a client does, but for names and trust. */
struct tls_verdict tls_context_judge(const struct tls_context *context);
/* Whether clients accept it at this time. If not, `ret_error` is a sentence. */
bool tls_verdict_holds(const struct tls_verdict *verdict, const struct tls_files *files,
                       int64_t now_s, char ret_error[static TLS_ERROR_SIZE]);

struct tls_date {
    char text[32];
};
struct tls_date tls_date_of(int64_t seconds);

/* Whether the context's own certificate is made out to this host name or IP address. */
bool tls_context_covers(const struct tls_context *context, const char *host);
/* Whether it has this host only as its common name, which OpenSSL accepts and Go does not. */
bool tls_context_needs_common_name(const struct tls_context *context, const char *host);
/* Whether it has an IP address only as its common name or as a DNS name, where no client looks. */
bool tls_context_misnames(const struct tls_context *context,
                          char ret_address[static TLS_NAME_SIZE]);
#define TLS_ADDRESS_HINT "clients accept an IP address only as subjectAltName=IP:ADDRESS"

struct tls_stream;

/* The names and addresses under which clients reach a server, as far as its certificate has had
 * them. A renewal must keep them. All zeroes is empty; further ones are not noted. */
struct tls_names {
    unsigned count;
    char at[TLS_NAMES_MAX][TLS_NAME_SIZE];
};

/* `context` is the one in use. The second is for a complete handshake on the socket `fd`: it adds
 * the name that the client has asked for, or else the address that it has reached. */
void tls_names_add(struct tls_names *names, const struct tls_context *context, const char *name);
void tls_names_note(struct tls_names *names, const struct tls_context *context,
                    const struct tls_stream *stream, int fd);

/* The certificate of a server, which follows its files. The old one stays in use if clients would
 * refuse the new one: for the dates or the purpose of its chain, for a missing intermediate
 * authority, or because it lacks a name that they have used.
 *
 * The owner sets `files` and zeroes the rest. One thread calls the functions. If other threads use
 * `context`, `verdict`, `names` or `error`, it holds their lock around tls_served_renew. */
struct tls_served {
    struct tls_files files;
    struct tls_context *context; /* NULL: none has been taken yet */
    struct tls_verdict verdict;  /* on `context` */
    struct tls_names names;
    char error[TLS_ERROR_SIZE]; /* why the files cannot be used; "": they can */
    uint64_t read_as, seen_as;  /* results of tls_files_stamp */
    int64_t judged_s;           /* when the files were last read */
};

/* What the files hold now. */
struct tls_offer {
    struct tls_context *context; /* NULL: they cannot be read */
    struct tls_verdict verdict;
};

enum tls_due {
    TLS_DUE_NOT,
    TLS_DUE_CHANGED, /* the files have changed, and are at rest */
    TLS_DUE_AGAIN,   /* the same files may be judged differently now, because time has passed */
};

/* Call it once or twice a second. It says whether to read the files and renew. */
enum tls_due tls_served_watch(struct tls_served *served, int64_t now_s);
/* Without a context in the result, `ret_error` is a sentence. */
struct tls_offer tls_served_read(struct tls_served *served, char ret_error[static TLS_ERROR_SIZE]);
/* Takes the offer into use, or drops it and returns false. `error` is that of tls_served_read, and
 * then says why. `*ret_is_news` is false if the last renewal failed for the same reason. */
bool tls_served_renew(struct tls_served *served, struct tls_offer offer, int64_t now_s,
                      char error[static TLS_ERROR_SIZE], bool *ret_is_news);
/* Takes an offer that has a context, even if clients will refuse it. */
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

/* Continues the handshake, which can take milliseconds. 0: it is complete, and the rest of
 * *arrived is for tls_open. */
MUST_CHECK int tls_handshake(struct tls_stream *stream, struct bytes *arrived, struct buffer *wire);
/* Takes all that arrived, and appends the content of the records that are complete. */
MUST_CHECK int tls_open(struct tls_stream *stream, struct bytes arrived, struct buffer *content,
                        struct buffer *wire);
MUST_CHECK int tls_seal(struct tls_stream *stream, struct bytes content, struct buffer *wire);
/* Tells the peer that nothing follows. Does nothing a second time, or after a failure. */
void tls_close(struct tls_stream *stream, struct buffer *wire);

/* Whether the context names authorities, and the client has shown no certificate. */
bool tls_is_anonymous(const struct tls_stream *stream);
/* After TLS_E_FAILED: a phrase whose subject is the peer, as "has a certificate that has expired".
 */
const char *tls_failure(const struct tls_stream *stream);
bool tls_bad_certificate(const struct tls_stream *stream); /* that failure is a certificate's */
