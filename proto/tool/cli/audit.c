/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/audit.h"

/* Each bucket costs a round trip and a line of the log, and a file may have one for each key. */
enum { BUCKETS_MAX = 100, JOB_SIZE = 64 };

bool audit_announce(struct audit *audit, struct patience *patience, const struct tool *tool,
                    struct shoal_bytes bucket)
{
    const struct shoal_options *given = &tool->arguments.options;
    struct shoal_request request = {
        .method = SHOAL_ANNOUNCE,
        .bucket = bucket,
        .options = {.set = given->set & SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = given->timeout_ms}};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    char job[JOB_SIZE];
    bool is_last;

    audit->buckets.bytes_max = KEY_SET_BYTES_MAX;
    if (audit->is_over || !key_set_add(&audit->buckets, bucket, shoal_text("")))
        return true;
    is_last = audit->buckets.count > BUCKETS_MAX;
    (void)snprintf(job, sizeof(job), "%s%s", audit->job, is_last ? " and further buckets" : "");
    request.key = shoal_text(job);
    /* If the bucket's name or the token is refused, the writes are too, and they report that. */
    if (retry_call(patience, tool, &request, &reply) != 0 ||
        (reply.failed && !retry_is_worth_waiting(&reply)))
        return true;
    audit->is_over = is_last || reply.failed;
    if (reply.failed)
        tool_print_failure(&reply);
    return !reply.failed;
}

void audit_fini(struct audit *audit)
{
    key_set_fini(&audit->buckets);
}
