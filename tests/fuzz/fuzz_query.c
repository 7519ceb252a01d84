/* SPDX-License-Identifier: Apache-2.0
 *
 * What a client sends for a query. The input's first line is the cursor, and the rest is the option
 * `query`. It is refused with a readable message, or gives a range that lies before the remarks. */
#include "node/listing/query.h"
#include "proto/base/utf8.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static struct declared_index index_of(const char *first, const char *second, const char *third)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct declared_index index = {.bucket_size = 1, .bucket = "b"};

    must(!index_fields_add(&fields, bytes_of_string(first)) &&
         !index_fields_add(&fields, bytes_of_string(second)) &&
         !index_fields_add(&fields, bytes_of_string(third)));
    index.fields_size = (uint8_t)fields.size;
    memcpy(index.fields, fields.data, fields.size);
    return index;
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct declared_index at[] = {index_of("a", "b", "c"), index_of("t[]", "a", "d.e")};
    const struct indexes indexes = {.count = ARRAY_SIZE(at), .at = at};
    const uint8_t *end = memchr(data, '\n', size);
    struct rpc_options options = {0};
    CLEANUP(buffer_fini) struct buffer needed = {0};
    struct rpc_refusal refusal;
    struct query *query;

    if (!end)
        return 0;
    options.cursor = bytes_of(data, (size_t)(end - data));
    options.query = bytes_of(end + 1, size - options.cursor.size - 1);
    query = query_plan(&indexes, bytes_of_string("b"), &options, &needed, &refusal);
    if (query)
        must(query->high.size > 0 && query->high.data[0] <= TERM_TAGS_END);
    else
        must(refusal.error == RPC_BAD_REQUEST && text_is_readable(refusal.message));
    query_free(query);
    return 0;
}
