/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/overwrites.h"

#include "proto/base/prng.h"
#include "proto/client/lib/answers/wanted.h"

enum {
    PAUSE_US_MAX = 50 * 1000, /* the longest pause before an overwrite reads again */
    /* An overwrite reads again only if this much time is left after the pause. With less, its
     * refusal would only turn into a timeout. */
    ROUND_US = 200 * 1000,
};

/* Whether no attempt of the write can have been applied. Only then may it read again, because an
 * attempt with a new context could replace other values than an attempt that is still under way. A
 * caller that passes `retry`, as the gateway does for an Idempotency-Key, has accepted that risk
 * for its own earlier calls. The node's error then has the detail `outright` if this attempt has
 * done nothing. */
static bool is_surely_not_applied(const struct pending *pending)
{
    struct wanted outright = {.name = "outright", .type = PACKED_UINT};
    struct shoal_bytes details = pending->reply.result;

    if (!pending->maybe_applied)
        return pending->reply.may_apply == 0;
    return pending->attempts == 1 && wanted_read(&details, &outright, 1) && outright.found;
}

bool overwrites_read_again(struct client_turn *turn, struct pending *pending)
{
    struct rpc_options *options = &pending->request.options;
    const uint64_t chance = prng_mix(bytes_load64(options->request_id.bytes + 8) ^ turn->now_us);

    if (pending->read_options == 0 || pending_reads_first(pending) ||
        rpc_error_of(bytes_of_string(pending->reply.code)) != RPC_TOO_MANY_SIBLINGS ||
        !is_surely_not_applied(pending) ||
        turn->now_us + PAUSE_US_MAX + ROUND_US >= pending->deadline_us)
        return false;
    options->set = (options->set & ~RPC_OPTION_CONTEXT) | pending->read_options;
    options->overwrite = true;
    options->context = bytes_of(NULL, 0);
    buffer_clear(&pending->context);
    pending->read = READ_QUORUM;
    pending_clear_reply(pending);
    pending->read_repeats += pending->attempts;
    pending->attempts = pending->refusal_count = 0;
    dispatch_pause(turn, pending, 1 + chance % PAUSE_US_MAX); /* so that clients fall out of step */
    return true;
}
