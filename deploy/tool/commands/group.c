/* SPDX-License-Identifier: Apache-2.0
 *
 * group: declares the groups of a bucket, or lists the buckets that have groups. */
#include "deploy/tool/cli/tool.h"

#include <string.h>

enum { POLL_MS = 50, SECONDS_DEFAULT = 60 };

enum exit_code tool_declare_groups(struct tool *tool, struct shoal_bytes bucket,
                                   struct shoal_bytes separator, bool *ret_is_new)
{
    const uint64_t seconds = tool->arguments.seconds ? tool->arguments.seconds : SECONDS_DEFAULT;
    const uint64_t end_us = shoal_now_us() + seconds * 1000000;

    for (*ret_is_new = false; shoal_now_us() < end_us; *ret_is_new = true) {
        struct shoal_request request = {.method = SHOAL_GROUP, .bucket = bucket, .key = separator};
        CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
        json_auto_t *answer = NULL;
        int r;

        if (tool_call(tool, &request, &reply) != TOOL_OK)
            return TOOL_ERROR;
        answer = json_of_reply(&reply);
        if (json_get_bool(answer, "grouped"))
            return TOOL_OK;
        r = shoal_step(tool->shoal, POLL_MS); /* Nothing is under way, so this only waits. */
        if (r != 0)
            return tool_refused(r);
    }
    return tool_complain("the members have not confirmed within %llu s that the bucket is empty; "
                         "look at `shoal status`, and then repeat this command",
                         (unsigned long long)seconds);
}

static enum exit_code list_grouped(struct tool *tool)
{
    json_auto_t *layout = tool_ask(tool, SHOAL_LAYOUT);
    json_t *groups = json_object_get(layout, "groups");

    if (!layout)
        return TOOL_ERROR;
    if (tool->arguments.json) {
        json_print(json_pack("{so}", "groups", groups ? json_incref(groups) : json_array()));
        return TOOL_OK;
    }
    if (json_array_size(groups) == 0)
        puts("no bucket has groups");
    JSON_EACH (grouped, groups) {
        printf("bucket");
        tool_print_name(json_get_string(grouped, "bucket"));
        printf(" has groups that end with");
        tool_print_name(json_get_string(grouped, "separator"));
        (void)fputc('\n', stdout);
    }
    return TOOL_OK;
}

enum exit_code tool_group(struct tool *tool)
{
    const char *bucket = tool->arguments.positional[0], *separator = tool->arguments.positional[1];
    bool is_new;

    if (!bucket)
        return list_grouped(tool);
    if (!separator || strlen(separator) != 1)
        return tool_complain("group needs a separator of one byte after the bucket, as in "
                             "`shoal group inbox /`");
    if (tool_declare_groups(tool, shoal_view(bucket, strlen(bucket)), shoal_view(separator, 1),
                            &is_new) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.json)
        json_print(json_pack("{sbsb}", "grouped", true, "changed", is_new));
    else
        puts(is_new ? "the bucket now has groups" : "the bucket has these groups already");
    (void)fflush(stdout);
    if (is_new) {
        (void)fputs("shoal: note: a backup that includes this bucket needs `shoal` 0.6 or later; "
                    "an older tool refuses to take it\n",
                    stderr);
    }
    return TOOL_OK;
}
