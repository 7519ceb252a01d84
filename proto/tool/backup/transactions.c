/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/transactions.h"

#include "proto/tool/backup/whole/answer.h"

/* A cursor that no node has made begins no watch. */
bool may_use_transactions(struct patience *patience, const struct tool *tool)
{
    static const struct backup_scope all_buckets;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct shoal_request request =
        touched_request(&all_buckets, bytes_of_string("none"), TOUCHED_NO_HOLD, &packed);
    struct touched_answer answer;

    request.options.set = tool->arguments.options.set & SHOAL_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = tool->arguments.options.timeout_ms;
    return retry_call(patience, tool, &request, &reply) != 0 || reply.failed ||
           !touched_answer_decode(reply.result, &answer) || answer.used;
}
