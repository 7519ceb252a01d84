/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/aes_gcm.h"

#include <openssl/err.h>
#include <openssl/evp.h>

static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
static EVP_CIPHER *cipher; /* for the life of the process */

static void fetch_cipher(void)
{
    cipher = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
}

/* NULL: OpenSSL has failed. */
static EVP_CIPHER_CTX *begin(const uint8_t *key, const uint8_t *nonce, bool sealing)
{
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();

    if (context && CRYPTO_THREAD_run_once(&once, fetch_cipher) == 1 && cipher &&
        EVP_CipherInit_ex2(context, cipher, key, nonce, sealing, NULL) == 1)
        return context;
    EVP_CIPHER_CTX_free(context);
    return NULL;
}

static bool transform(EVP_CIPHER_CTX *context, struct bytes from, uint8_t *to)
{
    int size = 0;

    return EVP_CipherUpdate(context, to, &size, from.data, (int)from.size) == 1 &&
           EVP_CipherFinal_ex(context, to + size, &size) == 1;
}

/* Frees the context, which wipes the expanded key. After a failure it clears OpenSSL's error queue,
 * so that TLS code on the same thread does not take those errors for its own. */
static bool end(EVP_CIPHER_CTX *context, bool done)
{
    EVP_CIPHER_CTX_free(context);
    if (!done)
        ERR_clear_error();
    return done;
}

bool aes_gcm_seal(const uint8_t *key, const uint8_t *nonce, struct bytes plaintext,
                  uint8_t *ret_sealed)
{
    EVP_CIPHER_CTX *context = begin(key, nonce, true);

    return end(context, context && transform(context, plaintext, ret_sealed) &&
                            EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, AES_GCM_TAG_SIZE,
                                                ret_sealed + plaintext.size) == 1);
}

bool aes_gcm_open(const uint8_t *key, const uint8_t *nonce, struct bytes sealed,
                  uint8_t *ret_plaintext)
{
    EVP_CIPHER_CTX *context = begin(key, nonce, false);
    const size_t size = sealed.size - AES_GCM_TAG_SIZE;

    assert(sealed.size >= AES_GCM_TAG_SIZE);
    return end(context, context &&
                            EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, AES_GCM_TAG_SIZE,
                                                (void *)(sealed.data + size)) == 1 &&
                            transform(context, bytes_of(sealed.data, size), ret_plaintext));
}
