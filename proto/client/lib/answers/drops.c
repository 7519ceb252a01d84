/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/answers/drops.h"

/* `uncounted` says that a delete or a later read has failed. The page's cursor points before the
 * failed key, so the next page repeats it. */
void drops_check_page(struct pending *pending, const struct reply_notes *notes, const char *node)
{
    if (!notes->uncounted || !notes->is_last_page)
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

    if (reply->may_apply < 0 || pending->attempts > 1)
        reply->may_apply = pending->attempts > 0;
}
