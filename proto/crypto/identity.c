/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/identity.h"

#include "proto/base/hash.h"
#include "proto/base/hex.h"
#include "proto/base/text.h"
#include "proto/base/text_file.h"

#include <sodium.h>

static const char head_label[] = "shoal identity 1\nname = ";
static const char secret_label[] = "secret = ";
static const char id_label[] = "id = ";
static const char check_label[] = "check = ";

static bool derive(struct identity *identity)
{
    static_assert(IDENTITY_KEY_SIZE == crypto_scalarmult_BYTES, "X25519 public key");
    static_assert(IDENTITY_KEY_SIZE == crypto_scalarmult_SCALARBYTES, "X25519 secret key");
    if (crypto_scalarmult_base(identity->public_key, identity->secret_key) != 0)
        return false;
    identity->node_id = digest64(bytes_of(identity->public_key, IDENTITY_KEY_SIZE));
    return identity->node_id != 0;
}

int identity_init(struct identity *identity, const char *name,
                  const uint8_t secret_key[static IDENTITY_KEY_SIZE])
{
    size_t size = strlen(name);

    assert(size > 0);
    assert(size <= IDENTITY_NAME_SIZE_MAX);
    *identity = (struct identity){0};
    memcpy(identity->name, name, size);
    memcpy(identity->secret_key, secret_key, IDENTITY_KEY_SIZE);
    return derive(identity) ? 0 : IDENTITY_E_INVALID;
}

void identity_adopt(struct identity *identity, uint64_t node_id)
{
    assert(node_id != 0);
    identity->node_id = node_id;
    identity->adopted = true;
}

static void append_number(struct buffer *buffer, const char *label, uint64_t number)
{
    uint8_t bytes[8];

    bytes_store_big64(bytes, number);
    text_append(buffer, label);
    hex_append(buffer, bytes_of(bytes, sizeof(bytes)));
    text_append(buffer, "\n");
}

void identity_encode(const struct identity *identity, struct buffer *buffer)
{
    struct buffer text = {0};

    text_append(&text, head_label);
    text_append(&text, identity->name);
    text_append(&text, "\n");
    text_append(&text, secret_label);
    hex_append(&text, bytes_of(identity->secret_key, IDENTITY_KEY_SIZE));
    text_append(&text, "\n");
    if (identity->adopted)
        append_number(&text, id_label, identity->node_id);
    append_number(&text, check_label, digest64(buffer_bytes(&text)));
    buffer_append(buffer, text.data, text.size);
    sodium_memzero(text.data, text.size);
    buffer_fini(&text);
}

static bool skip(struct reader *reader, const char *string)
{
    return bytes_equal(reader_bytes(reader, strlen(string)), bytes_of_string(string));
}

/* Reads the optional `id` line. A malformed one is ignored here, and identity_decode then refuses
 * the file, because it does not encode to the same bytes. */
static void read_adopted_id(struct reader reader, struct identity *identity)
{
    uint8_t bytes[8];
    uint64_t id = 0;

    if (!skip(&reader, id_label) ||
        !hex_decode(text_file_next_line(&reader.rest), bytes, sizeof(bytes)))
        return;
    for (size_t i = 0; i < sizeof(bytes); i++)
        id = id << 8 | bytes[i];
    if (id != 0)
        identity_adopt(identity, id);
}

/* The text is accepted only if encoding the result gives the same bytes again. That verifies the
 * checksum, and allows only one spelling of each identity. */
int identity_decode(struct bytes text, struct identity *ret_identity)
{
    struct reader reader = {.rest = text};
    struct identity identity = {0};
    struct buffer again = {0};
    struct bytes name, secret;
    bool same;

    if (!skip(&reader, head_label))
        return IDENTITY_E_INVALID;
    name = text_file_next_line(&reader.rest);
    if (name.size == 0 || name.size > IDENTITY_NAME_SIZE_MAX || !skip(&reader, secret_label))
        return IDENTITY_E_INVALID;
    memcpy(identity.name, name.data, name.size);
    secret = text_file_next_line(&reader.rest);
    if (!hex_decode(secret, identity.secret_key, IDENTITY_KEY_SIZE) || !derive(&identity))
        return IDENTITY_E_INVALID;
    read_adopted_id(reader, &identity);
    identity_encode(&identity, &again);
    same = bytes_equal(buffer_bytes(&again), text);
    sodium_memzero(again.data, again.size);
    buffer_fini(&again);
    if (!same)
        return IDENTITY_E_INVALID;
    *ret_identity = identity;
    return 0;
}
