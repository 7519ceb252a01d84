/* SPDX-License-Identifier: Apache-2.0
 *
 * Errors as strings, for clients that accept nothing else:
 * deploy/manual/reference/client-protocol.md, "Errors". */
#include "proto/base/text.h"
#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>
#include <stdio.h>

static void append(struct buffer *text, const char *separator, struct bytes bytes)
{
    text_append(text, separator);
    buffer_append(text, bytes.data, bytes.size);
}

/* Stops at a nested value. Those come last. */
static void append_details(struct buffer *text, struct bytes details)
{
    struct reader reader = {.rest = details};
    const char *separator = "";
    struct packed map, value;
    struct bytes name;

    if (!packed_next(&reader, &map) || map.type != PACKED_MAP)
        return;
    while (packed_bytes(&reader, &name) && packed_next(&reader, &value) &&
           value.type != PACKED_ARRAY && value.type != PACKED_MAP) {
        char digits[24];

        if (value.type == PACKED_UINT) {
            (void)snprintf(digits, sizeof(digits), "%" PRIu64, value.number);
            value.bytes = bytes_of_string(digits);
        } else if (value.type == PACKED_BOOL) {
            value.bytes = bytes_of_string(value.number ? "true" : "false");
        } else if (value.type != PACKED_STR) {
            continue;
        }
        append(text, separator, name);
        append(text, "=", value.bytes);
        separator = " ";
    }
}

struct bytes rpc_with_string_error(struct bytes answer, struct buffer *scratch)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    struct rpc_response response;

    if (rpc_response_decode(answer, &response) != 0 || !response.failed)
        return answer;
    append(&text, "", response.code);
    append(&text, ": ", response.message);
    text_append(&text, " [");
    append_details(&text, response.result);
    buffer_append_u8(&text, ']');

    buffer_clear(scratch);
    pack_array(scratch, 4);
    pack_uint(scratch, 1); /* an answer */
    pack_uint(scratch, response.id);
    pack_str_bytes(scratch, buffer_bytes(&text));
    pack_nil(scratch);
    return buffer_bytes(scratch);
}
