/* SPDX-License-Identifier: Apache-2.0
 *
 * AES-256-GCM from OpenSSL, without associated data. For each byte it is four times as fast as
 * libsodium 1.0.18, but each call must expand the key. So it is for large records only. Private to
 * proto/crypto. */
#pragma once

#include "proto/base/bytes.h"

enum { AES_GCM_TAG_SIZE = 16, AES_GCM_LARGE_SIZE = 8 << 10 };

/* The key has 32 bytes and the nonce 12. In the sealed bytes, the tag follows the ciphertext. Both
 * functions return false if OpenSSL fails, and aes_gcm_open also if `sealed` is damaged. The output
 * is then undefined. */
MUST_CHECK bool aes_gcm_seal(const uint8_t *key, const uint8_t *nonce, struct bytes plaintext,
                             uint8_t *ret_sealed);
MUST_CHECK bool aes_gcm_open(const uint8_t *key, const uint8_t *nonce, struct bytes sealed,
                             uint8_t *ret_plaintext);
