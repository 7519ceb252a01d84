/* SPDX-License-Identifier: Apache-2.0
 *
 * register get, put, del, add, touch. */
#include "proto/tool/cli/tool.h"
#include "proto/tool/reads/hints.h"

#include <inttypes.h>

static enum shoal_method method_of(const char *verb)
{
    static const struct {
        const char *verb;
        enum shoal_method method;
    } verbs[] = {{"get", SHOAL_REGISTER_GET},     {"put", SHOAL_REGISTER_PUT},
                 {"del", SHOAL_REGISTER_DELETE},  {"delete", SHOAL_REGISTER_DELETE},
                 {"touch", SHOAL_REGISTER_TOUCH}, {"add", SHOAL_REGISTER_ADD}};

    for (unsigned i = 0; i < ARRAY_SIZE(verbs); i++) {
        if (strcmp(verb, verbs[i].verb) == 0)
            return verbs[i].method;
    }
    return 0;
}

/* Returns the first given flag that has no meaning for the method, or NULL. */
static const char *misplaced_flag(const struct arguments *arguments, enum shoal_method method)
{
    const bool adds = method == SHOAL_REGISTER_ADD, creates = adds || method == SHOAL_REGISTER_PUT;
    const bool writes = method != SHOAL_REGISTER_GET;
    const struct {
        const char *name;
        bool given, allowed;
    } flags[] = {
        {"if-absent", arguments->if_absent, creates},
        {"if-exists", arguments->if_exists, writes},
        {"if-match", arguments->if_match.given, writes},
        {"min", arguments->min.given, adds},
        {"max", arguments->max.given, adds},
        {"value", arguments->value != NULL, method == SHOAL_REGISTER_PUT},
        {"keep-ttl", arguments->keep_ttl, method == SHOAL_REGISTER_PUT},
        {"file", arguments->file != NULL, method == SHOAL_REGISTER_PUT},
        {"ttl-ms", (arguments->options.set & SHOAL_OPTION_TTL_MS) != 0,
         creates || method == SHOAL_REGISTER_TOUCH},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(flags); i++) {
        if (flags[i].given && !flags[i].allowed)
            return flags[i].name;
    }
    return NULL;
}

static enum exit_code check(const struct arguments *arguments, enum shoal_method method)
{
    const char *verb = arguments->positional[0], *last = arguments->positional[3];
    const char *flag = misplaced_flag(arguments, method);

    if (!method)
        return tool_complain("register takes get, put, del, add or touch, not '%s'", verb);
    if (flag)
        return tool_complain("--%s has no meaning for register %s", flag, verb);
    if (arguments->if_absent + arguments->if_exists + arguments->if_match.given > 1)
        return tool_complain("--if-absent, --if-exists and --if-match exclude each other");
    if (arguments->keep_ttl && (arguments->options.set & SHOAL_OPTION_TTL_MS))
        return tool_complain("--keep-ttl and --ttl-ms exclude each other");
    if (method == SHOAL_REGISTER_PUT && !arguments_have_one_value(arguments, 3))
        return tool_complain("register put takes one value: " ARGUMENTS_VALUE_FORMS);
    if (method == SHOAL_REGISTER_ADD && !last)
        return tool_complain("usage: shoal register add BUCKET KEY AMOUNT");
    if (method != SHOAL_REGISTER_PUT && method != SHOAL_REGISTER_ADD && last)
        return tool_complain("'%s' is one argument too many: shoal register %s BUCKET KEY", last,
                             verb);
    if (method == SHOAL_REGISTER_TOUCH && !(arguments->options.set & SHOAL_OPTION_TTL_MS))
        return tool_complain("register touch needs --ttl-ms; with 0 the register never expires");
    return TOOL_OK;
}

static struct shoal_register_options options_of(const struct arguments *arguments)
{
    struct shoal_register_options options = {.version = (uint64_t)arguments->if_match.value,
                                             .ttl_ms = arguments->options.ttl_ms,
                                             .timeout_ms = arguments->options.timeout_ms,
                                             .has_min = arguments->min.given,
                                             .has_max = arguments->max.given,
                                             .min = arguments->min.value,
                                             .max = arguments->max.value};

    if (arguments->keep_ttl)
        options.ttl_ms = SHOAL_TTL_KEEP;
    if (arguments->if_absent)
        options.condition = SHOAL_IF_ABSENT;
    if (arguments->if_exists)
        options.condition = SHOAL_IF_EXISTS;
    if (arguments->if_match.given)
        options.condition = SHOAL_IF_MATCH;
    return options;
}

static void print_result(const struct arguments *arguments, const struct shoal_reply *reply,
                         const struct shoal_register *found)
{
    if (found->exists)
        tool_print_value(found->value);
    else if (reply->method == SHOAL_REGISTER_GET)
        tool_complain("not found: %s %s", arguments->positional[1], arguments->positional[2]);
    else if (reply->method == SHOAL_REGISTER_ADD)
        printf("%" PRId64 "\n", found->sum);
    else if (reply->method != SHOAL_REGISTER_DELETE)
        printf("%" PRIu64 "\n", found->version);
    if (!arguments->verbose)
        return;
    (void)fprintf(stderr, "answered by %s in %.1f ms, version %" PRIu64, reply->node,
                  (double)reply->latency_us / 1000, found->version);
    if (found->expires_ms)
        (void)fprintf(stderr, ", expires_ms %" PRIu64, found->expires_ms);
    (void)fputc('\n', stderr);
}

static enum exit_code call(struct tool *tool, const struct shoal_register_request *request)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    const int r = shoal_register_call(tool->shoal, request, &reply);
    struct shoal_register found;

    if (r)
        return tool_refused(r);
    if (reply.failed) {
        (void)tool_failed(tool, &reply);
        return strcmp(reply.code, "conflict") == 0 ? TOOL_CONFLICT : TOOL_ERROR;
    }
    found = shoal_register_of(&reply);
    if (tool->arguments.json)
        json_print(json_of_reply(&reply));
    else
        print_result(&tool->arguments, &reply, &found);
    if (request->method == SHOAL_REGISTER_DELETE)
        hint_at_plain_key(tool, request->bucket, request->key, "shoal del deletes it");
    else if (request->method == SHOAL_REGISTER_GET && !found.exists)
        hint_at_plain_key(tool, request->bucket, request->key, "shoal get reads it");
    return request->method == SHOAL_REGISTER_GET && !found.exists ? TOOL_NOT_FOUND : TOOL_OK;
}

enum exit_code tool_register(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    const char *last = arguments->positional[3];
    struct shoal_register_request request = {.method = method_of(arguments->positional[0]),
                                             .bucket = shoal_text(arguments->positional[1]),
                                             .key = shoal_text(arguments->positional[2]),
                                             .options = options_of(arguments)};
    CLEANUP(buffer_fini) struct buffer value = {0};

    if (check(arguments, request.method) != TOOL_OK)
        return TOOL_ERROR;
    if (request.method == SHOAL_REGISTER_ADD && !arguments_integer(last, &request.amount))
        return tool_complain("the amount must be an integer of 64 bits, not '%s'", last);
    if (request.method == SHOAL_REGISTER_PUT && !tool_read_value(tool, last, &value))
        return TOOL_ERROR;
    request.value = shoal_view(value.data, value.size);
    return call(tool, &request);
}
