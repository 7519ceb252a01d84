/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/io/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sslerr.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

/* Writes a key, and a certificate for the name "node" that the key has signed. */
static void write_certificate(FILE *file)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    X509 *certificate = X509_new();
    X509_NAME *name = X509_NAME_new();

    assert_true(
        X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)"node", -1, -1, 0));
    assert_true(X509_set_subject_name(certificate, name));
    assert_true(X509_set_issuer_name(certificate, name) && X509_set_pubkey(certificate, key));
    assert_non_null(X509_gmtime_adj(X509_getm_notBefore(certificate), -3600));
    assert_non_null(X509_gmtime_adj(X509_getm_notAfter(certificate), 3600));
    assert_true(X509_sign(certificate, key, NULL) && PEM_write_X509(file, certificate));
    assert_true(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL));
    assert_int_equal(fclose(file), 0);
    X509_NAME_free(name);
    X509_free(certificate);
    EVP_PKEY_free(key);
}

/* As another library of the program may. */
static void leave_error(void)
{
    ERR_raise(ERR_LIB_SSL, SSL_R_TLSV1_ALERT_UNKNOWN_CA);
}

static int shake(struct tls_stream *stream, struct buffer *from, struct buffer *to)
{
    struct bytes arrived = buffer_bytes(from);
    int r;

    leave_error();
    r = tls_handshake(stream, &arrived, to);
    buffer_clear(from);
    return r;
}

static void test_errors_that_others_left_do_not_fail_a_stream(void **)
{
    char path[] = "/tmp/shoal-tls-XXXXXX", error[TLS_ERROR_SIZE];
    CLEANUP(buffer_fini) struct buffer up = {0}, down = {0}, content = {0};
    struct tls_context *serving, *asking;
    struct tls_stream *server, *client;

    write_certificate(fdopen(mkstemp(path), "w"));
    serving = tls_context_new(&(struct tls_files){.certificate = path}, true, error);
    asking = tls_context_new(&(struct tls_files){.ca = path}, false, error);
    assert_int_equal(unlink(path), 0);
    server = tls_accept(serving, false);
    client = tls_connect(asking, "node");
    assert_int_equal(shake(client, &down, &up), TLS_E_MORE);
    assert_int_equal(shake(server, &up, &down), TLS_E_MORE);
    assert_int_equal(shake(client, &down, &up), 0);
    assert_int_equal(shake(server, &up, &down), 0);

    leave_error();
    assert_int_equal(tls_seal(client, bytes_of_string("last"), &up), 0);
    tls_close(client, &up);
    leave_error();
    assert_int_equal(tls_open(server, buffer_bytes(&up), &content, &down), TLS_E_CLOSED);
    assert_true(bytes_equal(buffer_bytes(&content), bytes_of_string("last")));
    tls_free(server);
    tls_free(client);
    tls_context_drop(serving);
    tls_context_drop(asking);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_errors_that_others_left_do_not_fail_a_stream),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
