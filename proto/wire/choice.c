/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/choice.h"

#include "proto/model/register.h"

void choice_append(struct buffer *choice, struct bytes name, bool is_prefix)
{
    assert(name.size > 0 && name.size <= UINT8_MAX);
    buffer_append_u8(choice, is_prefix);
    buffer_append_u8(choice, (uint8_t)name.size);
    buffer_append(choice, name.data, name.size);
}

void choice_append_token(struct buffer *choice, const struct auth_token *token)
{
    for (unsigned i = 0; i < token->prefix_count; i++)
        choice_append(choice, bytes_of_string(token->prefixes[i]), !(token->exact >> i & 1));
}

bool choice_next(struct reader *choice, struct bytes *ret_name, bool *ret_is_prefix)
{
    if (choice->rest.size == 0)
        return false;
    *ret_is_prefix = reader_u8(choice) != 0;
    *ret_name = reader_bytes(choice, reader_u8(choice));
    return !choice->failed;
}

bool choice_has(struct bytes choice, struct bytes bucket)
{
    struct reader reader = {.rest = choice};
    struct bytes name;
    bool is_prefix;

    while (choice_next(&reader, &name, &is_prefix)) {
        const size_t size = is_prefix ? MIN(bucket.size, name.size) : bucket.size;

        if (bytes_equal(name, bytes_of(bucket.data, size)))
            return true;
    }
    return choice.size == 0;
}

bool choice_has_register(struct bytes choice, struct bytes name)
{
    struct bytes bucket, key;

    return register_name_split(name, &bucket, &key) && choice_has(choice, bucket);
}
