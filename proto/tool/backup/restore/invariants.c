/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/invariants.h"

#include "proto/tool/backup/whole/answer.h"

/* A cursor that no node has made begins no watch. The question only serves a warning, so a failure
 * counts as no. */
static bool uses_transactions(const struct tool *tool)
{
    static const struct backup_scope all_buckets;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(buffer_fini) struct buffer packed = {0};
    const struct shoal_request request =
        touched_request(&all_buckets, bytes_of_string("none"), TOUCHED_NO_HOLD, &packed);
    struct touched_answer answer;

    return shoal_call(tool->shoal, &request, &reply) == 0 && !reply.failed &&
           touched_answer_decode(reply.result, &answer) && answer.used;
}

void invariants_warn(const struct tool *tool, const struct backup_info *info)
{
    const struct arguments *arguments = &tool->arguments;
    const bool is_partial =
        arguments->bucket || info->scope.bucket_count + info->scope.prefix_count > 0;

    if (arguments->diff || (arguments->exact && !is_partial) || !uses_transactions(tool))
        return;
    if (is_partial) {
        tool_complain("warning: this cluster uses transactions, and only some of its %s are "
                      "restored; a transaction that also changed others is then torn",
                      arguments->prefix ? "keys" : "buckets");
    }
    if (!arguments->exact) {
        tool_complain("warning: this cluster uses transactions; unless the restored buckets are "
                      "empty, old registers are mixed with present ones, which --exact avoids");
    }
}
