/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a server's own certificate as its clients will. */
#include "proto/io/tls_private.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <time.h>

enum { DAY_S = 86400, NAME_SIZE = 65, PATH_STEPS_MAX = 10 };

static int64_t unix_seconds(const ASN1_TIME *moment)
{
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    int days = 0, seconds = 0;

    (void)ASN1_TIME_diff(&days, &seconds, epoch, moment);
    ASN1_TIME_free(epoch);
    return (int64_t)days * DAY_S + seconds;
}

struct tls_date tls_date_of(int64_t seconds)
{
    const time_t moment = (time_t)seconds;
    struct tls_date date = {"unknown"};
    struct tm parts;

    if (gmtime_r(&moment, &parts))
        (void)strftime(date.text, sizeof(date.text), "%Y-%m-%dT%H:%M:%SZ", &parts);
    return date;
}

/* The words go into the log, so only plain characters of the name are kept. */
static void describe_authority(const X509_NAME *authority, char ret_words[static TLS_WORDS_SIZE])
{
    char name[NAME_SIZE] = "";

    (void)X509_NAME_get_text_by_NID(authority, NID_commonName, name, sizeof(name));
    for (char *at = name; *at; at++) {
        if (*at < ' ' || *at > '~' || *at == '"' || *at == '\\')
            *at = '?';
    }
    (void)snprintf(ret_words, TLS_WORDS_SIZE, "the authority '%s'", name);
}

static void describe(X509 *certificate, bool own, char ret_words[static TLS_WORDS_SIZE])
{
    if (own)
        (void)snprintf(ret_words, TLS_WORDS_SIZE, "the certificate");
    else
        describe_authority(X509_get_subject_name(certificate), ret_words);
}

static bool is_root(X509 *certificate)
{
    return X509_get_extension_flags(certificate) & EXFLAG_SS;
}

static struct tls_period period_of(X509 *certificate, bool own)
{
    struct tls_period period = {.from_s = unix_seconds(X509_get0_notBefore(certificate)),
                                .until_s = unix_seconds(X509_get0_notAfter(certificate))};

    describe(certificate, own, period.whose);
    return period;
}

/* Notes the first fault, and lets OpenSSL go on. The server cannot know which authorities its
 * clients trust, and the caller compares the dates again as time passes. */
static int note_fault(int passed, X509_STORE_CTX *check)
{
    struct tls_verdict *verdict = X509_STORE_CTX_get_app_data(check);
    const int error = X509_STORE_CTX_get_error(check);

    if (passed || verdict->fault || tls_authority_is_unknown(error) ||
        error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID)
        return 1;
    verdict->fault = error == X509_V_ERR_INVALID_PURPOSE
                         ? "its key usage does not allow a TLS server (serverAuth)"
                         : X509_verify_cert_error_string(error);
    describe(X509_STORE_CTX_get_current_cert(check), X509_STORE_CTX_get_error_depth(check) == 0,
             verdict->faulty);
    return 1;
}

/* Judges only the certificates on the path from the server's own to a root. The path stops at the
 * first authority that the system trusts, because public chains often continue to an old root that
 * clients ignore. */
static void judge_chain(SSL_CTX *ssl, struct tls_verdict *verdict)
{
    X509 *own = SSL_CTX_get0_certificate(ssl);
    X509_STORE *system = X509_STORE_new();
    X509_LOOKUP *folder = system ? X509_STORE_add_lookup(system, X509_LOOKUP_hash_dir()) : NULL;
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *sent = NULL, *path = NULL;

    verdict->begins_last = verdict->ends_first = period_of(own, true);
    (void)SSL_CTX_get0_chain_certs(ssl, &sent);
    if (folder && check && X509_STORE_CTX_init(check, system, own, sent) == 1) {
        (void)X509_LOOKUP_add_dir(folder, NULL, X509_FILETYPE_DEFAULT);
        (void)X509_STORE_CTX_set_default(check, "ssl_server");
        (void)X509_STORE_CTX_set_app_data(check, verdict);
        X509_STORE_CTX_set_verify_cb(check, note_fault);
        (void)X509_verify_cert(check);
        path = X509_STORE_CTX_get0_chain(check);
    }
    verdict->anchored =
        sk_X509_num(path) > 0 && is_root(sk_X509_value(path, sk_X509_num(path) - 1));
    for (int i = 1; i < sk_X509_num(path); i++) {
        const struct tls_period period = period_of(sk_X509_value(path, i), false);

        if (period.from_s > verdict->begins_last.from_s)
            verdict->begins_last = period;
        if (period.until_s < verdict->ends_first.until_s)
            verdict->ends_first = period;
    }
    X509_STORE_CTX_free(check);
    X509_STORE_free(system);
}

/* No client gets in once the last of their authorities has expired. */
static void judge_authorities(SSL_CTX *ssl, struct tls_verdict *verdict)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(ssl));
    struct tls_period last = {.until_s = INT64_MIN};

    for (int i = 0; i < sk_X509_num(all); i++) {
        const struct tls_period period = period_of(sk_X509_value(all, i), false);

        if (period.until_s > last.until_s)
            last = period;
    }
    if (sk_X509_num(all) > 0 && last.until_s < verdict->ends_first.until_s) {
        verdict->ends_first = last;
        verdict->ends_first.of_clients = true;
    }
    sk_X509_pop_free(all, X509_free);
}

struct tls_verdict tls_context_judge(const struct tls_context *context)
{
    struct tls_verdict verdict = {0};

    judge_chain(context->ssl, &verdict);
    judge_authorities(context->ssl, &verdict);
    ERR_clear_error();
    return verdict;
}

/* The last certificate that a client reaches by following those that the server sends. */
static X509 *top_of(SSL_CTX *ssl)
{
    X509 *top = SSL_CTX_get0_certificate(ssl);
    STACK_OF(X509) *sent = NULL;

    (void)SSL_CTX_get0_chain_certs(ssl, &sent);
    /* The file may be in any order. A path has at most as many steps as there are certificates. */
    for (int step = 0; step < MIN(sk_X509_num(sent), PATH_STEPS_MAX); step++) {
        for (int i = 0; i < sk_X509_num(sent); i++) {
            if (X509_check_issued(sk_X509_value(sent, i), top) == X509_V_OK)
                top = sk_X509_value(sent, i);
        }
    }
    return top;
}

/* The server cannot know which authorities its clients trust, but the old chain shows what they
 * have needed. The new chain is suspect if it ends below an intermediate that was sent so far. A
 * certificate without any chain is also suspect if its issuer is unknown, because public
 * authorities alternate between several intermediates. */
bool tls_chain_kept(const struct tls_context *old, const struct tls_offer *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE])
{
    X509 *top = top_of(renewed->context->ssl);
    const X509_NAME *issuer = X509_get_issuer_name(top);
    const bool bare = top == SSL_CTX_get0_certificate(renewed->context->ssl);
    bool was_sent = false, was_trusted = false, had_intermediate = false;
    STACK_OF(X509) *sent = NULL;
    char words[TLS_WORDS_SIZE];

    (void)SSL_CTX_get0_chain_certs(old->ssl, &sent);
    for (int i = 0; i < sk_X509_num(sent); i++) {
        X509 *each = sk_X509_value(sent, i);

        had_intermediate |= !is_root(each);
        was_sent |= !is_root(each) && X509_NAME_cmp(X509_get_subject_name(each), issuer) == 0;
        was_trusted |= X509_NAME_cmp(X509_get_issuer_name(each), issuer) == 0;
    }
    ERR_clear_error();
    if (renewed->verdict.anchored || !(was_sent || (bare && had_intermediate && !was_trusted)))
        return true;
    describe_authority(issuer, words);
    (void)snprintf(ret_error, TLS_ERROR_SIZE,
                   "the chain in %.200s lacks %s, so clients could not verify it: append that "
                   "authority's certificate (with certbot, use fullchain.pem), or restart to do "
                   "without it",
                   files->certificate, words);
    return false;
}

bool tls_verdict_holds(const struct tls_verdict *verdict, const struct tls_files *files,
                       int64_t now_s, char ret_error[static TLS_ERROR_SIZE])
{
    const bool early = now_s < verdict->begins_last.from_s;
    const struct tls_period *period = early ? &verdict->begins_last : &verdict->ends_first;

    if (verdict->fault) {
        (void)snprintf(ret_error, TLS_ERROR_SIZE, "%s in %.300s is unusable: %s", verdict->faulty,
                       files->certificate, verdict->fault);
        return false;
    }
    if (!early && now_s < period->until_s)
        return true;
    (void)snprintf(ret_error, TLS_ERROR_SIZE, "%s in %.300s %s %s", period->whose,
                   period->of_clients ? files->ca : files->certificate,
                   early ? "is not valid before" : "expired at",
                   tls_date_of(early ? period->from_s : period->until_s).text);
    return false;
}
