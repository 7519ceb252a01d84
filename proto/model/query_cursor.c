/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/query_cursor.h"

#include "proto/model/terms.h"
#include "proto/wire/rpc.h"

#include <sodium.h>

enum {
    VARIANT = sodium_base64_VARIANT_URLSAFE_NO_PADDING,
    CHECKSUM_SIZE = sizeof(uint64_t),
    HEAD_SIZE = CHECKSUM_SIZE + sizeof(uint32_t),
    PLAIN_SIZE_MAX = HEAD_SIZE + TERM_ENTRY_SIZE_MAX + 1, /* a range may end just behind an entry */
};

static_assert(1 + (PLAIN_SIZE_MAX + 2) / 3 * 4 <= RPC_QUERY_CURSOR_SIZE_MAX, "it fits");

static struct cursor_scope scope_of_bucket(struct bytes bucket)
{
    struct cursor_scope scope = {0};

    bytes_store64(scope.bucket_key, digest64(bucket));
    return scope;
}

struct cursor_scope query_cursor_scope(struct bytes bucket, bool registers, struct bytes fields,
                                       struct bytes equalities)
{
    struct cursor_scope scope = scope_of_bucket(bucket);
    CLEANUP(buffer_fini) struct buffer query = {0};

    buffer_append_u8(&query, registers);
    buffer_append_u8(&query, (uint8_t)fields.size);
    buffer_append(&query, fields.data, fields.size);
    buffer_append(&query, equalities.data, equalities.size);
    scope.query = (uint32_t)hash64(scope.bucket_key, buffer_bytes(&query));
    return scope;
}

static uint64_t checksum_of(const struct cursor_scope *scope, struct bytes plain)
{
    return hash64(scope->bucket_key,
                  bytes_of(plain.data + CHECKSUM_SIZE, plain.size - CHECKSUM_SIZE));
}

void query_cursor_encode(const struct cursor_scope *scope, struct bytes entry,
                         struct buffer *ret_cursor)
{
    const size_t size = HEAD_SIZE + entry.size, room = sodium_base64_encoded_len(size, VARIANT);
    const uint32_t query = htole32(scope->query);
    uint8_t plain[PLAIN_SIZE_MAX];

    assert(entry.size > 0 && size <= sizeof(plain));
    memcpy(plain + CHECKSUM_SIZE, &query, sizeof(query));
    memcpy(plain + HEAD_SIZE, entry.data, entry.size);
    bytes_store64(plain, checksum_of(scope, bytes_of(plain, size)));
    buffer_append_u8(ret_cursor, 'q');
    buffer_reserve(ret_cursor, room);
    sodium_bin2base64((char *)ret_cursor->data + ret_cursor->size, room, plain, size, VARIANT);
    ret_cursor->size += room - 1; /* without the terminator */
}

/* Returns the decoded cursor, or nothing if its checksum is wrong. */
static struct bytes open_cursor(const struct cursor_scope *scope, struct bytes cursor,
                                uint8_t room[static PLAIN_SIZE_MAX])
{
    size_t size = 0;

    if (cursor.size == 0 || cursor.data[0] != 'q' ||
        sodium_base642bin(room, PLAIN_SIZE_MAX, (const char *)cursor.data + 1, cursor.size - 1,
                          NULL, &size, NULL, VARIANT) != 0 ||
        size <= HEAD_SIZE || bytes_load64(room) != checksum_of(scope, bytes_of(room, size)))
        return bytes_of(NULL, 0);
    return bytes_of(room, size);
}

bool query_cursor_decode(const struct cursor_scope *scope, struct bytes cursor,
                         struct buffer *ret_entry)
{
    uint8_t room[PLAIN_SIZE_MAX];
    const struct bytes plain = open_cursor(scope, cursor, room);

    if (plain.size == 0 || bytes_load32(plain.data + CHECKSUM_SIZE) != scope->query)
        return false;
    buffer_append(ret_entry, plain.data + HEAD_SIZE, plain.size - HEAD_SIZE);
    return true;
}

bool query_cursor_is_of(struct bytes bucket, struct bytes cursor)
{
    uint8_t room[PLAIN_SIZE_MAX];
    struct cursor_scope scope;

    if (cursor.size <= HEAD_SIZE || cursor.data[0] != 'q') /* spares most scans the digest */
        return false;
    scope = scope_of_bucket(bucket);
    return open_cursor(&scope, cursor, room).size > 0;
}
