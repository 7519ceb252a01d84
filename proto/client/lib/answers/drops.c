/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/answers/drops.h"

#include "proto/client/lib/greeting.h"

/* Whether the option is given and may ask for more than a majority. A quorum of 2 never does,
 * because it needs at least two owners, and a majority of those is at least 2. */
static bool exceeds_majority(const struct rpc_options *options, uint64_t option, int32_t quorum)
{
    return (options->set & option) && (quorum > 2 || quorum < RPC_QUORUM_MAJORITY);
}

static bool repeat_proves_quorum(const struct rpc_request *request, const struct link *link)
{
    const struct rpc_options *options = &request->options;

    if ((options->set & RPC_OPTION_CONSISTENCY) &&
        options->consistency != CONSISTENCY_SLOPPY_QUORUM)
        return true;
    if ((options->set & RPC_OPTION_R) && options->r != RPC_QUORUM_MAJORITY &&
        options->r != RPC_QUORUM_ALL)
        return false;
    return options->registers || !(exceeds_majority(options, RPC_OPTION_W, options->w) ||
                                   exceeds_majority(options, RPC_OPTION_PW, options->pw) ||
                                   ((options->set & RPC_OPTION_DW) && options->dw != 0) ||
                                   greeting_bucket_has(link, request->bucket, BUCKET_WRITE_QUORUM));
}

void drops_decide(struct pending *pending, const struct link *link)
{
    assert(pending->request.method == RPC_DROP);
    pending->doubt_ends_drop = !repeat_proves_quorum(&pending->request, link);
}

/* `uncounted` says that a delete or a later read has failed. The page's cursor points before the
 * failed key, so the next page repeats it. */
void drops_check_page(struct pending *pending, const struct reply_notes *notes, const char *node)
{
    if (!notes->uncounted || !(pending->doubt_ends_drop || notes->is_last_page))
        return;
    pending_clear_reply(pending);
    reply_fail(&pending->reply, rpc_error_text(RPC_UNAVAILABLE), REASON_NONE, node,
               "some deletes of this drop may have missed their quorum; repeat it when all owners "
               "are up");
    pending->reply.may_apply = 1;
}

void drops_finish_failure(struct pending *pending)
{
    struct shoal_reply *reply = &pending->reply;

    if (reply->may_apply < 0 || (pending->attempts > 1 && !pending->doubt_ends_drop))
        reply->may_apply = pending->attempts > 0;
    if (pending->doubt_ends_drop && reply->may_apply == 1)
        reply_replace_reason(reply, REPLY_UNCONFIRMED);
}
