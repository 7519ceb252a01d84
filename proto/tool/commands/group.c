/* SPDX-License-Identifier: Apache-2.0
 *
 * group: declares the groups of a bucket, shows its fullest ones, or lists the buckets that have
 * groups. */
#include "proto/tool/cli/tool.h"

#include <string.h>

enum { POLL_MS = 50, SECONDS_DEFAULT = 60, SURVEY_TIMEOUT_MS = 30000 };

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

/* --- the fullest groups --- */

struct fullest {
    json_t *bucket; /* the bucket's name in base64 */
    json_t *rows;   /* the groups, the fullest first */
    unsigned answers;
};

/* Each owner reports the same group, and only the report with the highest percentage is kept. If
 * the token may not see the groups' names, only identical reports count as one group. */
static void add_group(json_t *rows, json_t *group)
{
    json_t *name = json_object_get(group, "group");
    size_t at = 0;

    while (at < json_array_size(rows) && json_get_number(json_array_get(rows, at), "percent") >=
                                             json_get_number(group, "percent"))
        at++;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);

        if (!(json_is_string(name) ? json_equal(name, json_object_get(row, "group"))
                                   : json_equal(group, row)))
            continue;
        if (i < at)
            return;
        (void)json_array_remove(rows, i);
        break;
    }
    (void)json_array_insert(rows, at, group);
}

static void take_survey(void *owner, const char *, struct shoal_bytes packed)
{
    struct fullest *fullest = owner;
    json_auto_t *answer = json_of_packed(packed);

    fullest->answers++;
    JSON_EACH (group, json_object_get(answer, "groups")) {
        if (json_equal(json_object_get(group, "bucket"), fullest->bucket))
            add_group(fullest->rows, group);
    }
}

static void print_fullest(const json_t *rows)
{
    if (json_array_size(rows) == 0)
        puts("no group has reached 80 % of a limit");
    else
        printf("%6s %11s %15s  %s\n", "full", "keys", "bytes", "group");
    JSON_EACH (row, rows) {
        printf("%4lld %% %11lld %15lld ", json_get_number(row, "percent"),
               json_get_number(row, "keys"), json_get_number(row, "bytes"));
        if (json_is_string(json_object_get(row, "group")))
            tool_print_name(json_get_string(row, "group"));
        else
            printf(" (only a token that may read the bucket gets the name)");
        (void)fputc('\n', stdout);
    }
}

static enum exit_code show_fullest(struct tool *tool, const char *bucket)
{
    json_auto_t *layout = tool_ask(tool, SHOAL_LAYOUT), *missing = json_object();
    json_auto_t *name = json_bytes(bytes_of_string(bucket)), *rows = json_array();
    struct fullest fullest = {.bucket = name, .rows = rows};
    bool has_groups = false;

    if (!layout)
        return TOOL_ERROR;
    JSON_EACH (grouped, json_object_get(layout, "groups"))
        has_groups |= json_equal(json_object_get(grouped, "bucket"), name) != 0;
    if (!has_groups)
        return tool_complain("the bucket has no groups; to declare them, give a separator of one "
                             "byte after the bucket, as in `shoal group inbox /`");
    tool_poll_loops(
        &(struct loop_poll){tool, SHOAL_BUCKETS, SURVEY_TIMEOUT_MS, take_survey, &fullest, missing},
        layout);
    if (fullest.answers == 0)
        return tool_complain("no node has answered; see shoal status");
    if (tool->arguments.json)
        json_print(json_pack("{sO sO}", "fullest", rows, "missing", missing));
    else
        print_fullest(rows);
    return TOOL_OK;
}

enum exit_code tool_group(struct tool *tool)
{
    const char *bucket = tool->arguments.positional[0], *separator = tool->arguments.positional[1];
    bool is_new;

    if (!bucket)
        return list_grouped(tool);
    if (!separator)
        return show_fullest(tool, bucket);
    if (strlen(separator) != 1)
        return tool_complain("group needs a separator of one byte after the bucket, as in "
                             "`shoal group inbox /`");
    if (tool_declare_groups(tool, shoal_view(bucket, strlen(bucket)), shoal_view(separator, 1),
                            &is_new) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.json)
        json_print(json_pack("{sbsb}", "grouped", true, "changed", is_new));
    else
        puts(is_new ? "the bucket now has groups" : "the bucket has these groups already");
    return TOOL_OK;
}
