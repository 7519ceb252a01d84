/* SPDX-License-Identifier: Apache-2.0
 *
 * Who a node is: an X25519 key pair and the name it was made under. The node's id is the digest
 * of its public key. Kept in a text file of its own, beside the store, readable by its owner only:
 *
 *     shoal identity 1
 *     name = NAME
 *     secret = 64 hexadecimal digits
 *     check = 16 hexadecimal digits: digest64 of all bytes before this line
 *
 * A node that stands in for a lost machine has a new key pair, but *adopts* the old id, and says so
 * in its handshakes. Its file has the line `id = 16 hexadecimal digits` before `check`. Releases
 * before 0.5 refuse both that file and those handshakes. */
#pragma once

#include "proto/base/bytes.h"

enum { IDENTITY_NAME_SIZE_MAX = 63, IDENTITY_KEY_SIZE = 32 };

struct identity {
    uint64_t node_id; /* never 0 */
    bool adopted;     /* the id is not the digest of the public key */
    char name[IDENTITY_NAME_SIZE_MAX + 1];
    uint8_t public_key[IDENTITY_KEY_SIZE];
    uint8_t secret_key[IDENTITY_KEY_SIZE];
};

enum identity_outcome { IDENTITY_E_INVALID = 1 };

/* Makes an identity from `secret_key`, which the caller fills with random bytes. `name` must have 1
 * to IDENTITY_NAME_SIZE_MAX bytes and no control characters. Returns IDENTITY_E_INVALID if the
 * secret is unusable, in which case the caller tries another. */
MUST_CHECK int identity_init(struct identity *identity, const char *name,
                             const uint8_t secret_key[static IDENTITY_KEY_SIZE]);

void identity_adopt(struct identity *identity, uint64_t node_id);

/* Appends the text of the identity file. */
void identity_encode(const struct identity *identity, struct buffer *buffer);

/* Parses the text of an identity file. Returns IDENTITY_E_INVALID if the text is damaged or has
 * another format. */
MUST_CHECK int identity_decode(struct bytes text, struct identity *ret_identity);
