/* SPDX-License-Identifier: Apache-2.0
 *
 * add, remove, replace, weight, zone, cancel, hold and region. The node checks names and plans. */
#include "proto/base/units.h"
#include "proto/client/lib/reply.h"
#include "proto/msgpack/write.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/wait.h"
#include "proto/tool/members/change_view.h"
#include "proto/tool/members/replicas.h"

#include <stdlib.h>

enum { WEIGHT_MAX = 1000, COPIES_MAX = 7, HOLD_S_MAX = 7 * 86400 };
enum { NEWS_WAIT_S = 10, NEWS_POLL_US = 100000, NEWS_QUIET_US = 1000000 };

static bool complain(const char *expected, const char *word)
{
    tool_complain("expected %s, not '%s'", expected, word);
    return false;
}

/* Returns the text behind the number, or NULL if the text does not begin with a number of at most
 * `max`. */
static const char *read_number(const char *text, uint64_t max, uint64_t *ret_number)
{
    char *end;

    *ret_number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && *ret_number <= max ? end : NULL;
}

/* Unlike in the settings file, a duration is a single word, and needs no unit. */
static bool read_duration(const char *text, uint64_t *ret_ms)
{
    static const struct unit units[] = {{"", 1},     {"s", 1},    {"m", 60},
                                        {"min", 60}, {"h", 3600}, {"d", 86400}};
    uint64_t seconds;

    if (strchr(text, ' ') || !units_parse(text, units, ARRAY_SIZE(units), &seconds) ||
        seconds > HOLD_S_MAX)
        return complain("a time of up to seven days, such as 90s, 30m, 2h or 1d", text);
    *ret_ms = seconds * 1000;
    return true;
}

static void pack_word(struct buffer *buffer, struct bytes word, json_t *target, const char *key)
{
    pack_str_bytes(buffer, line_trim(word));
    (void)json_object_set_new(target, key, json_text(line_trim(word)));
}

static bool pack_setting(struct buffer *buffer, const char *word, bool is_weight, json_t *target)
{
    const char *equals = strrchr(word, '=');
    const char *form = is_weight ? "NAME=WEIGHT with a whole number from 0 to 1000" : "NAME=ZONE";
    const char *rest;
    uint64_t weight;

    if (!equals || equals == word || !equals[1])
        return complain(form, word);
    pack_word(buffer, bytes_of(word, (size_t)(equals - word)), target, "name");
    if (!is_weight) {
        pack_word(buffer, bytes_of_string(equals + 1), target, "zone");
        return true;
    }
    rest = read_number(equals + 1, WEIGHT_MAX, &weight);
    pack_uint(buffer, weight);
    (void)json_object_set_new(target, "weight", json_integer((json_int_t)weight));
    return (rest && line_trim(bytes_of_string(rest)).size == 0) || complain(form, word);
}

/* Packs the positional arguments from `first` on, and adds to `asked` what each of them asks
 * for. */
static bool pack_names(const struct arguments *arguments, unsigned first, struct buffer *buffer,
                       json_t *asked)
{
    const bool settings =
        arguments->command == COMMAND_WEIGHT || arguments->command == COMMAND_ZONE;

    (settings ? pack_map : pack_array)(buffer, arguments->positional_count - first);
    for (unsigned i = first; i < arguments->positional_count; i++) {
        const char *word = arguments->positional[i];
        json_auto_t *target = json_pack("{sb}", "leaves", arguments->command == COMMAND_REMOVE);

        if (!settings)
            pack_word(buffer, bytes_of_string(word), target, "name");
        else if (!pack_setting(buffer, word, arguments->command == COMMAND_WEIGHT, target))
            return false;
        /* The old member of a replacement is not checked at the end. It never returns, and the new
         * one may have its name. */
        if (arguments->command != COMMAND_REPLACE || i > 0)
            (void)json_array_append(asked, target);
    }
    return true;
}

static bool is_action(const struct arguments *arguments, const char *action)
{
    return arguments->command == COMMAND_REGION && strcmp(arguments->positional[0], action) == 0;
}

static bool check_region_usage(const struct arguments *arguments)
{
    const unsigned count = arguments->positional_count;
    const char *usage = "add|copies|remove REGION ...";
    bool fits = false;

    if (is_action(arguments, "add")) {
        usage = "add REGION NAME... [--copies NUMBER]";
        fits = count > 2 && !arguments->lost;
    } else if (is_action(arguments, "copies")) {
        usage = "copies REGION NUMBER";
        fits = count == 3 && !arguments->lost && !arguments->copies;
    } else if (is_action(arguments, "remove")) {
        usage = "remove REGION [--lost]";
        fits = count == 2 && !arguments->copies;
    }
    if (!fits)
        tool_complain("usage: shoal region %s", usage);
    return fits;
}

static bool pack_region(const struct arguments *arguments, struct buffer *buffer, json_t *asked)
{
    json_auto_t *region = json_object();
    uint64_t copies = arguments->copies;
    size_t map;

    if (!check_region_usage(arguments))
        return false;
    if (is_action(arguments, "copies")) {
        const char *rest = read_number(arguments->positional[2], COPIES_MAX, &copies);

        if (!rest || line_trim(bytes_of_string(rest)).size > 0 || copies == 0)
            return complain("a number of copies from 1 to 7", arguments->positional[2]);
    }
    map = pack_map_begin(buffer);
    pack_entry_str(buffer, "action", arguments->positional[0]);
    pack_str(buffer, "name");
    pack_word(buffer, bytes_of_string(arguments->positional[1]), region, "name");
    if (copies > 0) {
        pack_entry_uint(buffer, "copies", copies);
        (void)json_object_set_new(region, "copies", json_integer((json_int_t)copies));
        (void)json_array_append(asked, region);
    }
    if (is_action(arguments, "add")) {
        pack_str(buffer, "nodes");
        if (!pack_names(arguments, 2, buffer, asked))
            return false;
    }
    pack_map_end(buffer, map);
    return true;
}

/* Only the plan says which members leave with a region. */
static void list_leavers(const struct arguments *arguments, const json_t *plan, json_t *asked)
{
    const struct bytes region = line_trim(bytes_of_string(arguments->positional[1]));

    JSON_EACH (member, json_object_get(plan, "members")) {
        if (bytes_equal(bytes_of_string(json_get_string(member, "region")), region)) {
            (void)json_array_append_new(
                asked,
                json_pack("{sO sb}", "name", json_object_get(member, "name"), "leaves", true));
        }
    }
}

/* A replacement may have the name of the member that it replaces, so only its id tells them apart.
 */
static void list_replacements(const json_t *plan, json_t *asked)
{
    JSON_EACH (member, json_object_get(plan, "members")) {
        if (json_get_string(member, "replaces")[0] && json_object_get(member, "id")) {
            (void)json_array_append_new(asked, json_pack("{sO sO}", "name",
                                                         json_object_get(member, "name"), "id",
                                                         json_object_get(member, "id")));
        }
    }
}

static const char *result_of(const struct arguments *arguments, const json_t *plan)
{
    if (arguments->plan)
        return "this is only the plan: nothing was changed";
    if (json_get_number(plan, "changes") == 0)
        return "nothing to change: this is done or under way already";
    if (arguments->command == COMMAND_CANCEL)
        return "the change is being cancelled; shoal status --wait follows that";
    return "the change was accepted; shoal status --wait follows it";
}

/* Warns of what fewer copies cost, before the nodes hear of the change, and returns the warning.
 * Returns NULL if the number does not fall, or if no node answers, which the change itself will
 * report. */
static json_t *warn_of_fewer_copies(const struct tool *tool, const json_t *target)
{
    const struct shoal_options *given = &tool->arguments.options;
    const struct shoal_request request = {
        .method = SHOAL_STATUS,
        .options = {.set = given->set & SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = given->timeout_ms}};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *status = NULL;
    json_t *loss;

    if (shoal_call(tool->shoal, &request, &reply) != 0)
        return NULL;
    status = json_of_reply(&reply);
    loss = replicas_describe_loss(status, bytes_of_string(json_get_string(target, "name")),
                                  json_get_number(target, "copies"));
    if (loss && !tool->arguments.json) {
        printf("WARNING: %s\n", json_string_value(loss));
        (void)fflush(stdout);
    }
    return loss;
}

static enum exit_code show(struct tool *tool, const struct shoal_reply *reply,
                           enum change_goal goal, json_t *asked, json_t *loss)
{
    const struct arguments *arguments = &tool->arguments;
    const bool waits = goal != CHANGE_COMPLETE || arguments->wait || arguments->seconds;
    json_auto_t *plan = json_of_reply(reply);

    if (is_action(arguments, "remove"))
        list_leavers(arguments, plan, asked);
    if (arguments->command == COMMAND_REPLACE)
        list_replacements(plan, asked);
    if (!arguments->json && goal == CHANGE_COMPLETE)
        change_print_plan(plan);
    if (loss)
        (void)json_object_set(plan, "warning", loss);
    if (waits && !arguments->plan)
        return tool_wait_for_change(tool, reply->node, goal, plan, asked);
    if (arguments->json)
        json_print(json_incref(plan));
    else
        puts(result_of(arguments, plan));
    return TOOL_OK;
}

/* Whether the refusal may only mean that gossip has not yet told the member of a node that was just
 * started or stopped. */
static bool may_lack_news(const struct arguments *arguments, const struct shoal_reply *reply)
{
    if (!reply->failed || (arguments->command != COMMAND_ADD &&
                           arguments->command != COMMAND_REPLACE && !is_action(arguments, "add")))
        return false;
    return reply_has_reason(reply, REASON_NODE_NOT_FOUND) ||
           reply_has_reason(reply, REASON_NODE_RUNNING);
}

/* Works like tool_call, but repeats the request for up to NEWS_WAIT_S seconds while may_lack_news
 * holds. */
static enum exit_code call_patiently(struct tool *tool, struct shoal_request *request,
                                     struct shoal_reply *ret_reply)
{
    const uint64_t begun_us = shoal_now_us();
    bool told = tool->arguments.json;

    request->options = tool->arguments.options;
    for (;;) {
        const int r = shoal_call(tool->shoal, request, ret_reply);
        const uint64_t waited_us = shoal_now_us() - begun_us;

        if (r)
            return tool_refused(r);
        if (!may_lack_news(&tool->arguments, ret_reply) ||
            waited_us >= NEWS_WAIT_S * UINT64_C(1000000))
            break;
        if (!told && waited_us >= NEWS_QUIET_US) {
            tool_complain("waiting up to %d s for nodes that start or stop", NEWS_WAIT_S);
            told = true;
        }
        shoal_reply_fini(ret_reply);
        wait_readable(-1, NEWS_POLL_US);
    }
    return ret_reply->failed ? tool_failed(tool, ret_reply) : TOOL_OK;
}

enum exit_code tool_change(struct tool *tool)
{
    static const enum shoal_method methods[] = {
        [COMMAND_ADD] = SHOAL_ADD,         [COMMAND_REMOVE] = SHOAL_REMOVE,
        [COMMAND_REPLACE] = SHOAL_REPLACE, [COMMAND_WEIGHT] = SHOAL_WEIGHT,
        [COMMAND_ZONE] = SHOAL_ZONE,       [COMMAND_CANCEL] = SHOAL_CANCEL,
        [COMMAND_HOLD] = SHOAL_HOLD,       [COMMAND_REGION] = SHOAL_REGION};
    const struct arguments *arguments = &tool->arguments;
    struct shoal_request request = {.method = methods[arguments->command]};
    CLEANUP(buffer_fini) struct buffer parameter = {0};
    json_auto_t *asked = json_array(), *loss = NULL;
    enum change_goal goal = CHANGE_COMPLETE;
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    uint64_t hold_ms;

    if (arguments->command == COMMAND_REGION) {
        if (!pack_region(arguments, &parameter, asked))
            return TOOL_ERROR;
        if (is_action(arguments, "copies"))
            loss = warn_of_fewer_copies(tool, json_array_get(asked, 0));
    } else if (request.method == SHOAL_HOLD) {
        if (!read_duration(arguments->positional[0], &hold_ms))
            return TOOL_ERROR;
        pack_uint(&parameter, hold_ms);
        goal = hold_ms ? CHANGE_HELD : CHANGE_RELEASED;
    } else if (!pack_names(arguments, 0, &parameter, asked)) {
        return TOOL_ERROR;
    }
    request.value = shoal_view(parameter.data, parameter.size);
    if (call_patiently(tool, &request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    return show(tool, &reply, goal, asked, loss);
}
