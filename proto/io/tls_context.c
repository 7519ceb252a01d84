/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads certificates and keys, and chooses versions and ciphers. */
#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/base/text_file.h"
#include "proto/io/tls_private.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

enum { FILE_SIZE_MAX = 1 << 20, CLIENT_CHAIN_SIZE_MAX = 32 << 10 };

#define IS_PKCS7 "is PKCS #7 (.p7b): convert it with 'openssl pkcs7 -print_certs'"

typedef STACK_OF(X509) certificate_list;

__attribute__((format(printf, 2, 3))) static bool refuse(char *ret_error, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(ret_error, TLS_ERROR_SIZE, format, arguments);
    va_end(arguments);
    return false;
}

const char *tls_take_reason(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());

    ERR_clear_error();
    return reason ? reason : "OpenSSL gives no reason";
}

static bool is_given(const char *path)
{
    return path && *path;
}

static void close_bio(BIO **bio)
{
    BIO_free(*bio);
}

static void free_list(certificate_list **list)
{
    sk_X509_pop_free(*list, X509_free);
}

/* Recognises a PKCS #7 bundle by its content type. The PEM label is no guide, because Windows
 * labels such a bundle CERTIFICATE. */
static bool is_pkcs7(struct bytes der)
{
    static const char signed_data[] = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";

    return memmem(der.data, MIN(der.size, 17), signed_data, sizeof(signed_data) - 1);
}

/* Copies PEM text, and repairs three common accidents: a byte order mark from an editor,
 * indentation from pasting, and a missing newline between two concatenated files. */
static void copy_clean(struct bytes text, BIO *to)
{
    static const char begin[] = "-----BEGIN ";

    while (text.size > 0) {
        struct bytes line = text_file_next_line(&text);
        const uint8_t *block = memmem(line.data, line.size, begin, sizeof(begin) - 1);

        while (line.size > 0 && (line.data[0] == ' ' || line.data[0] == '\t'))
            line = bytes_of(line.data + 1, line.size - 1);
        if (block && block > line.data) {
            const size_t before = (size_t)(block - line.data);
            const uint8_t *mark = memchr(line.data, 0xef, before);

            (void)BIO_write(to, line.data, (int)(mark ? (size_t)(mark - line.data) : before));
            (void)BIO_write(to, "\n", 1);
            line = bytes_of(block, line.size - before);
        }
        (void)BIO_write(to, line.data, (int)line.size);
        (void)BIO_write(to, "\n", 1);
    }
}

/* The file's text, in memory that is wiped when it is freed. */
static BIO *read_pem(const char *path, char *ret_error)
{
    CLEANUP(close_bio) BIO *file = BIO_new_file(path, "re");
    const int open_error = errno;
    CLEANUP(buffer_fini) struct buffer text = {0};
    BIO *clean = NULL;
    int got = 1;

    if (!file) {
        refuse(ret_error, "%s cannot be opened: %s", path, strerror(open_error));
        return NULL;
    }
    buffer_reserve(&text, FILE_SIZE_MAX + 1);
    errno = 0;
    while (got > 0 && text.size <= FILE_SIZE_MAX) {
        got = BIO_read(file, text.data + text.size, (int)(FILE_SIZE_MAX + 1 - text.size));
        text.size += (size_t)MAX(got, 0);
    }
    if (text.size == 0) {
        refuse(ret_error, "%s %s%s", path, errno ? "cannot be read: " : "is empty",
               errno ? strerror(errno) : "");
    } else if (text.size > FILE_SIZE_MAX) {
        refuse(ret_error, "%s is larger than 1 MiB", path);
    } else if (text_file_is_utf16(buffer_bytes(&text))) {
        refuse(ret_error, "%s " TEXT_FILE_UTF16, path);
    } else if (is_pkcs7(buffer_bytes(&text))) {
        refuse(ret_error, "%s " IS_PKCS7 " and '-inform DER'", path);
    } else if (text.size > 1 && text.data[0] == 0x30 && text.data[1] >= 0x80) {
        refuse(ret_error, "%s is binary (DER or PKCS #12): convert it to PEM", path);
    } else if ((clean = BIO_new(BIO_s_secmem()))) {
        for (size_t i = 0; i + 1 < text.size; i++) {
            if (text.data[i] == '\r' && text.data[i + 1] != '\n')
                text.data[i] = '\n';
        }
        copy_clean(buffer_bytes(&text), clean);
    } else {
        refuse(ret_error, "%s cannot be read: out of memory", path);
    }
    explicit_bzero(text.data, text.size);
    return clean;
}

/* Refuses to supply a passphrase. Without this callback, OpenSSL would ask for one on the
 * terminal. */
/* NOLINTNEXTLINE(readability-non-const-parameter): OpenSSL's signature */
static int no_password(char *, int, int, void *ret_asked)
{
    *(bool *)ret_asked = true;
    return -1;
}

static bool holds_pkcs7(BIO *text)
{
    char *label, *header;
    uint8_t *der;
    bool found = false;
    long size;

    (void)BIO_reset(text);
    while (!found && PEM_read_bio(text, &label, &header, &der, &size) == 1) {
        found = is_pkcs7(bytes_of(der, (size_t)size));
        OPENSSL_free(label);
        OPENSSL_free(header);
        OPENSSL_clear_free(der, (size_t)size);
    }
    return found;
}

static certificate_list *read_certificates(const char *path, char *ret_error)
{
    CLEANUP(close_bio) BIO *text = read_pem(path, ret_error);
    CLEANUP(free_list) certificate_list *list = sk_X509_new_null();
    bool asked = false, whole;
    const char *reason;
    X509 *each;

    if (!text)
        return NULL;
    BIO_set_flags(text, BIO_FLAGS_NONCLEAR_RST);
    while ((each = PEM_read_bio_X509_AUX(text, NULL, no_password, &asked))) {
        if (sk_X509_push(list, each) <= 0)
            X509_free(each);
    }
    whole = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    reason = tls_take_reason();
    if (whole && sk_X509_num(list) > 0)
        return TAKE(list);
    if (holds_pkcs7(text))
        refuse(ret_error, "%s " IS_PKCS7, path);
    else if (whole)
        refuse(ret_error, "%s holds no certificate (-----BEGIN CERTIFICATE-----)", path);
    else
        refuse(ret_error, "%s has a certificate or key that is damaged or cut off: %s", path,
               reason);
    return NULL;
}

static EVP_PKEY *read_key(const char *path, char *ret_error)
{
    CLEANUP(close_bio) BIO *text = read_pem(path, ret_error);
    bool encrypted = false;
    EVP_PKEY *key = text ? PEM_read_bio_PrivateKey(text, NULL, no_password, &encrypted) : NULL;

    if (text && !key) {
        refuse(ret_error, "%s %s", path,
               encrypted ? "holds a key with a passphrase: remove that with 'openssl pkey'"
                         : "holds no complete private key (-----BEGIN PRIVATE KEY-----)");
    }
    return key;
}

static bool use_certificate(SSL_CTX *ssl, const struct tls_files *files, char *ret_error)
{
    const char *key_path = is_given(files->key) ? files->key : files->certificate;
    CLEANUP(free_list) certificate_list *chain = read_certificates(files->certificate, ret_error);
    EVP_PKEY *key = chain ? read_key(key_path, ret_error) : NULL;
    X509 *own;
    bool used = true;

    if (!key)
        return false;
    own = sk_X509_shift(chain);
    if (X509_check_private_key(own, key) != 1) {
        used = refuse(ret_error, "the key in %s does not match the %scertificate in %s", key_path,
                      sk_X509_num(chain) > 0 ? "first " : "", files->certificate);
    } else if (SSL_CTX_use_cert_and_key(ssl, own, key, chain, 1) != 1) {
        used = refuse(ret_error, "%s cannot be used: %s", files->certificate, tls_take_reason());
    }
    X509_free(own);
    EVP_PKEY_free(key);
    return used;
}

static bool use_authorities(SSL_CTX *ssl, const char *path, bool server, char *ret_error)
{
    CLEANUP(free_list) certificate_list *list = read_certificates(path, ret_error);

    for (int i = 0; list && i < sk_X509_num(list); i++) {
        X509 *authority = sk_X509_value(list, i);

        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(ssl), authority) != 1 ||
            (server && SSL_CTX_add_client_CA(ssl, authority) != 1))
            return refuse(ret_error, "%s cannot be used: %s", path, tls_take_reason());
    }
    /* An intermediate authority in the file is trusted without its root. */
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ssl), X509_V_FLAG_PARTIAL_CHAIN);
    return list != NULL;
}

/* Connections live long, so sessions are not resumed: each handshake sees today's certificates. */
static bool choose_protocol(SSL_CTX *ssl)
{
    const long least = MAX(SSL_CTX_get_min_proto_version(ssl), TLS1_2_VERSION);

    (void)SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET |
                                       SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    (void)SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    (void)SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_security_level(ssl, MAX(SSL_CTX_get_security_level(ssl), 2));
    return SSL_CTX_set_num_tickets(ssl, 0) == 1 && SSL_CTX_set_min_proto_version(ssl, least) == 1 &&
           SSL_CTX_set_cipher_list(ssl, "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20") == 1 &&
           SSL_CTX_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                                         "TLS_CHACHA20_POLY1305_SHA256") == 1;
}

static bool configure(struct tls_context *context, const struct tls_files *files, bool server,
                      char *ret_error)
{
    SSL_CTX *ssl = context->ssl;

    if (!ssl || !context->buffers || !choose_protocol(ssl))
        return refuse(ret_error, "OpenSSL cannot start: %s", tls_take_reason());
    if (is_given(files->key) && !is_given(files->certificate))
        return refuse(ret_error, "the key %s is given without its certificate", files->key);
    if (is_given(files->certificate) && !use_certificate(ssl, files, ret_error))
        return false;
    if (server)
        (void)SSL_CTX_set_max_cert_list(ssl, CLIENT_CHAIN_SIZE_MAX);
    if (!server || is_given(files->ca))
        SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    if (is_given(files->ca))
        return use_authorities(ssl, files->ca, server, ret_error);
    return server || SSL_CTX_set_default_verify_paths(ssl) == 1 ||
           refuse(ret_error, "the system's authorities cannot be read: %s", tls_take_reason());
}

struct tls_context *tls_context_new(const struct tls_files *files, bool server,
                                    char ret_error[static TLS_ERROR_SIZE])
{
    struct tls_context *context = mem_alloc(sizeof(*context));

    ERR_clear_error();
    context->references = 1;
    context->ssl = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    context->buffers = tls_buffers_new();
    if (!configure(context, files, server, ret_error))
        tls_context_drop(TAKE(context));
    ERR_clear_error();
    return context;
}

struct tls_context *tls_context_keep(struct tls_context *context)
{
    (void)__atomic_add_fetch(&context->references, 1, __ATOMIC_RELAXED);
    return context;
}

void tls_context_drop(struct tls_context *context)
{
    if (!context || __atomic_sub_fetch(&context->references, 1, __ATOMIC_ACQ_REL) > 0)
        return;
    SSL_CTX_free(context->ssl);
    BIO_meth_free(context->buffers);
    mem_free(context);
}

uint64_t tls_files_stamp(const struct tls_files *files, bool server, const char **ret_odd)
{
    const char *paths[] = {files->certificate, files->key, files->ca};
    uint64_t facts[ARRAY_SIZE(paths)][4] = {0};

    if (!server && !is_given(files->ca)) {
        const char *chosen = secure_getenv(X509_get_default_cert_file_env());

        paths[2] = chosen ? chosen : X509_get_default_cert_file();
    }
    *ret_odd = NULL;
    for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
        struct stat status;

        if (!is_given(paths[i]) || stat(paths[i], &status) < 0)
            continue;
        if (!S_ISREG(status.st_mode))
            *ret_odd = paths[i];
        facts[i][0] = status.st_ino;
        facts[i][1] = (uint64_t)status.st_size;
        facts[i][2] = (uint64_t)status.st_ctim.tv_sec;
        facts[i][3] = (uint64_t)status.st_ctim.tv_nsec;
    }
    return digest64(bytes_of(facts, sizeof(facts)));
}
