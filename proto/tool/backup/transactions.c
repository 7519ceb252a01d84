/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/transactions.h"

#include "proto/client/lib/answers/wanted.h"

/* Nodes of 0.15 know the method `touched` too. With a cursor that no node has made, it begins
 * nothing there. */
bool may_use_transactions(struct patience *patience, const struct tool *tool)
{
    const struct shoal_options *given = &tool->arguments.options;
    struct shoal_request request = {
        .method = SHOAL_TOUCHED,
        .options = {.set = given->set & SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = given->timeout_ms}};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct wanted used = {.name = "used", .type = PACKED_BOOL};
    struct shoal_bytes result;

    pack_array(&packed, 3);
    pack_array(&packed, 0);
    pack_bin(&packed, bytes_of_string("none"));
    pack_uint(&packed, 0);
    request.value = shoal_view(packed.data, packed.size);
    if (retry_call(patience, tool, &request, &reply) != 0 || reply.failed)
        return true;
    result = reply.result;
    return !wanted_read(&result, &used, 1) || !used.found || used.value.number != 0;
}
