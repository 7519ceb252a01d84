/* SPDX-License-Identifier: Apache-2.0
 *
 * doctor: collects the checks of the set-up (node/status/check_table.h) from all members, and joins
 * them into one report. The nodes supply the names and all texts, so a new check needs no change
 * here. */
#include "proto/base/text.h"
#include "proto/tool/cli/tool.h"

#include <string.h>

enum { TIMEOUT_MS = 5000 };

/* In the order of the report. The cluster's result is the first that any member has. */
enum result { FAILED, ACCEPTED, UNSEEN, PASSED, RESULTS };
static const char *const result_names[RESULTS] = {"failed", "accepted", "unseen", "passed"};

/* Returns why this answer is not the member's own status with its checks, or NULL. */
static const char *why_unusable(const json_t *status, const json_t *member)
{
    if (json_object_get(status, "error"))
        return json_get_string(json_object_get(status, "error"), "message");
    /* A loopback address, for example, leads to the node beside the tool. */
    if (!json_equal(json_object_get(status, "id"), json_object_get(member, "id")))
        return "another node answers there";
    if (json_is_null(json_object_get(status, "checks")))
        return "it shows its checks only to a token for admin or operate, for all buckets";
    return NULL;
}

/* Returns a map with the member's `name`, and its `status` or else `why` that is missing. */
static json_t *ask_member(struct tool *tool, const json_t *member, const char *address,
                          bool is_named, void *context)
{
    const uint32_t given_ms = tool->arguments.options.timeout_ms;
    const struct shoal_request request = {
        .method = SHOAL_STATUS,
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS,
                    .timeout_ms = given_ms ? given_ms : TIMEOUT_MS}};
    const char *name = json_get_string(member, "name"), *why = "its address is not known";
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *status = NULL;
    struct shoal *shoal = NULL;
    bool *is_incomplete = context;

    if (tool->arguments.no_route && !is_named)
        return json_pack("{ss ss}", "name", name, "why", "not asked, because of --no-route");
    if (*address) {
        int r = tool_open_member(tool, address, &shoal);

        r = r == 0 ? shoal_call(shoal, &request, &reply) : r;
        status = r == 0 ? json_of_reply(&reply) : NULL;
        why = r == 0 ? why_unusable(status, member) : shoal_outcome_text(r);
        shoal_close(shoal);
    }
    if (!why)
        return json_pack("{ss sO}", "name", name, "status", status);
    *is_incomplete = true;
    tool_complain("%s%s%s could not be asked: %s", name, *address ? " at " : "", address, why);
    return json_pack("{ss ss}", "name", name, "why", "the node could not be asked");
}

static json_t *checks_of(const json_t *node)
{
    return json_object_get(json_object_get(node, "status"), "checks");
}

static json_t *find_check(const json_t *checks, const char *name)
{
    JSON_EACH (check, checks) {
        if (json_has_string(check, "name", name))
            return check;
    }
    return NULL;
}

/* `groups` is a map from a text to the names of the nodes, or checks, to which it applies. */
static void add_to_group(json_t *groups, const char *text, const json_t *named)
{
    if (!json_object_get(groups, text))
        (void)json_object_set_new(groups, text, json_array());
    (void)json_array_append(json_object_get(groups, text), json_object_get(named, "name"));
}

/* Appends "TEXT (at NODE, NODE)" for each group. It leaves out the nodes if a group has `all`. */
static void word_groups(json_t *groups, size_t all, const char *separator, struct buffer *text)
{
    const char *words, *before = "";
    json_t *names;

    json_object_foreach(groups, words, names)
    {
        text_append(text, before);
        text_append(text, words);
        before = separator;
        if (json_array_size(names) == all || !words[0])
            continue;
        JSON_EACH (name, names) {
            text_append(text, name_at ? ", " : " (at ");
            text_append(text, json_string_value(name));
        }
        text_append(text, ")");
    }
}

/* Appends a clause if the members have several values for `key`. Every release tells its version.
 */
static void word_difference(const json_t *nodes, const char *check, const char *key,
                            struct buffer *text)
{
    json_auto_t *groups = json_object();

    JSON_EACH (node, nodes) {
        const json_t *values = strcmp(key, "version") == 0
                                   ? json_object_get(node, "status")
                                   : json_object_get(find_check(checks_of(node), check), "values");

        if (json_get_string(values, key)[0])
            add_to_group(groups, json_get_string(values, key), node);
    }
    if (json_object_size(groups) < 2)
        return;
    text_append(text, text->size > 0 ? "; " : "");
    text_append(text, key);
    text_append(text, " is ");
    word_groups(groups, 0, " or ", text);
}

static void word_differences(const json_t *nodes, const json_t *check, struct buffer *text)
{
    json_t *values = json_object_get(check, "values"), *value;
    const char *key;

    if (values)
        word_difference(nodes, json_get_string(check, "name"), "version", text);
    json_object_foreach(values, key, value)
        word_difference(nodes, json_get_string(check, "name"), key, text);
}

/* A result that only a later release knows counts as unseen. */
static enum result result_at(const json_t *check, bool differs, bool accepted)
{
    if (check && (differs || json_has_string(check, "result", "failed")))
        return accepted || json_get_bool(check, "accepted") ? ACCEPTED : FAILED;
    return json_has_string(check, "result", "passed") ? PASSED : UNSEEN;
}

static const char *text_at(const json_t *node, const json_t *check)
{
    if (check)
        return json_get_string(check, "text");
    return json_object_get(node, "why") ? json_get_string(node, "why")
                                        : "the node's release lacks this check";
}

/* Joins the members' results for one check, of which `first` is an example. */
static json_t *join_check(const json_t *nodes, const json_t *first, bool accepted)
{
    const char *name = json_get_string(first, "name");
    json_auto_t *groups = json_object(), *names = json_array();
    CLEANUP(buffer_fini) struct buffer text = {0};
    const json_t *shown = first;
    enum result joined = PASSED;
    bool differs, some_pass = false;

    word_differences(nodes, first, &text);
    differs = text.size > 0;
    JSON_EACH (node, nodes) {
        const enum result result = result_at(find_check(checks_of(node), name), differs, accepted);

        joined = MIN(joined, result);
        some_pass |= result == PASSED;
    }
    if (some_pass && json_get_bool(first, "one_is_enough"))
        joined = PASSED;
    JSON_EACH (node, nodes) {
        const json_t *check = find_check(checks_of(node), name);

        if (result_at(check, differs, accepted) != joined)
            continue;
        (void)json_array_append(names, json_object_get(node, "name"));
        add_to_group(groups, text_at(node, check), node);
        if (check) /* A member of another release may have a remedy for other failures only. */
            shown = check;
    }
    word_groups(groups, json_array_size(nodes), "; ", &text);
    return json_pack("{ss ss ss sO so ss sb}", "name", name, "title",
                     json_get_string(shown, "title"), "result", result_names[joined], "nodes",
                     names, "text", json_text(buffer_bytes(&text)), "remedy",
                     json_get_string(shown, "remedy"), "by_hand", json_get_bool(first, "by_hand"));
}

static bool is_accepted(const struct arguments *arguments, const char *name)
{
    for (unsigned i = 0; i < arguments->accepted_count; i++) {
        if (strcmp(arguments->accepted[i], name) == 0)
            return true;
    }
    return false;
}

/* Returns each check that any member knows, with the failures first, and counts the results. */
static json_t *join_checks(const struct arguments *arguments, const json_t *nodes,
                           unsigned counts[static RESULTS])
{
    json_auto_t *checks = json_array();
    json_t *sorted = json_array();

    JSON_EACH (node, nodes) {
        JSON_EACH (check, checks_of(node)) {
            const char *name = json_get_string(check, "name");

            if (!find_check(checks, name))
                (void)json_array_append_new(checks,
                                            join_check(nodes, check, is_accepted(arguments, name)));
        }
    }
    for (unsigned result = 0; result < RESULTS; result++) {
        JSON_EACH (check, checks) {
            if (json_has_string(check, "result", result_names[result]))
                counts[result] += json_array_append(sorted, check) == 0;
        }
    }
    return sorted;
}

static void print_field(const char *label, const char *text)
{
    tool_print_labelled(label, text);
    (void)putchar('\n');
}

static void print_failure(const json_t *check)
{
    printf("\nFAILED %s", json_get_string(check, "name"));
    tool_print_settings(" at ", json_object_get(check, "nodes"), "");
    (void)putchar('\n');
    print_field("problem", json_get_string(check, "text"));
    print_field("remedy", json_get_string(check, "remedy"));
}

/* Returns what the report says about a check that has not failed, besides its name. */
static const char *note_on(const json_t *check)
{
    if (json_get_bool(check, "by_hand"))
        return "check these yourself, with manual/operate/checklist.md";
    return json_has_string(check, "result", "unseen") ? json_get_string(check, "text") : "";
}

/* Prints the names of the checks with this result, in one field for each note. */
static void print_names(const json_t *checks, enum result result, const char *label)
{
    json_auto_t *groups = json_object();
    const char *note;
    json_t *names;

    JSON_EACH (check, checks) {
        if (json_has_string(check, "result", result_names[result]))
            add_to_group(groups, note_on(check), check);
    }
    json_object_foreach(groups, note, names)
    {
        CLEANUP(buffer_fini) struct buffer text = {0};

        JSON_EACH (name, names) {
            text_append(&text, name_at ? ", " : "");
            text_append(&text, json_string_value(name));
        }
        text_append(&text, note[0] ? ": " : "");
        text_append(&text, note);
        buffer_append_u8(&text, 0);
        print_field(label, (const char *)text.data);
    }
}

/* A member without an answer makes nearly every check unseen. So the report names it once, and
 * gives the results of the others. */
static void print_report(const struct arguments *arguments, const json_t *nodes)
{
    json_auto_t *answered = json_array(), *missing = json_array(), *checks = NULL;
    unsigned counts[RESULTS] = {0};

    JSON_EACH (node, nodes) {
        if (json_object_get(node, "status"))
            (void)json_array_append(answered, node);
        else
            (void)json_array_append(missing, json_object_get(node, "name"));
    }
    checks = join_checks(arguments, answered, counts);
    tool_print_settings("Nothing was checked at ", missing, ". At the other members: ");
    printf("%u failed, %u accepted, %u unseen, %u passed.\n", counts[FAILED], counts[ACCEPTED],
           counts[UNSEEN], counts[PASSED]);
    JSON_EACH (check, checks) {
        if (json_has_string(check, "result", result_names[FAILED]))
            print_failure(check);
    }
    (void)putchar('\n');
    print_names(checks, ACCEPTED, "Accepted");
    print_names(checks, UNSEEN, "Unseen");
    print_names(checks, PASSED, "Passed");
}

enum exit_code tool_doctor(struct tool *tool)
{
    bool is_incomplete = false;
    unsigned counts[RESULTS] = {0};
    json_auto_t *nodes = tool_ask_members(tool, ask_member, &is_incomplete);
    json_auto_t *checks = join_checks(&tool->arguments, nodes, counts);

    if (!nodes || (json_array_size(checks) == 0 && is_incomplete))
        return TOOL_ERROR;
    if (json_array_size(checks) == 0)
        return tool_complain("nothing was checked, because no member has reported yet");
    for (unsigned i = 0; i < tool->arguments.accepted_count; i++) {
        if (!find_check(checks, tool->arguments.accepted[i]))
            tool_complain("warning: --accept %s: there is no such check",
                          tool->arguments.accepted[i]);
    }
    if (tool->arguments.json)
        json_print(json_pack("{sO}", "checks", checks));
    else
        print_report(&tool->arguments, nodes);
    if (is_incomplete)
        return TOOL_ERROR;
    return counts[FAILED] > 0 ? TOOL_INCOMPLETE : TOOL_OK;
}
