/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal: the command line tool. */
#include "proto/client/tool/cli/interrupt.h"
#include "proto/client/tool/cli/secret_file.h"
#include "proto/client/tool/cli/terminal.h"
#include "proto/client/tool/cli/tool.h"
#include "proto/client/tool/formats/lines.h"
#include "proto/commit.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum exit_code tool_refused(int outcome)
{
    (void)fprintf(stderr, "shoal: %s\n", shoal_outcome_text(outcome));
    return TOOL_ERROR;
}

static const char *advice(const struct shoal_reply *reply)
{
    static const struct {
        const char *code, *text;
    } advices[] = {
        {"unreachable", "does a node run there, and is it its client port (listen_client)? Name "
                        "others with --node or SHOAL_NODES"},
        {"unavailable", "ask for less (--r, --w, --pr, --pw), or try again when more nodes are up"},
        {"incomplete", "try again, or take --notfound-ok"},
        {"timeout", "try again"},
        {"unknown", "read the key to see; repeating the put is safe with --request-id and --retry"},
        {"context_expired", "get the key again and use its new context"},
        {"stale", "try again, or read without --context"},
        {"too_many_siblings", "get the key, make one value of them, put it with --context"},
        {"not_ready", "shoal health shows which nodes serve"},
        {"unknown_method", "that node runs an older version: upgrade it, or ask another"},
        {"overloaded", "try again later"},
        {"unauthorized",
         "name a file with a token that allows it: --token-file, or SHOAL_TOKEN_FILE"},
    };
    const char *code = reply->code;

    if (strstr(reply->message, "damaged") &&
        (strcmp(code, "incomplete") == 0 || strcmp(code, "unavailable") == 0)) {
        return "shoal status names damaged keys; put or delete each, or give all up with shoal "
               "repair --lost --wait";
    }
    if (reply->method == SHOAL_LIST && strcmp(code, "unavailable") == 0)
        return "try again when more nodes answer; --r 1 needs fewer, but may miss recent changes";
    if (reply->method == SHOAL_DROP && reply->retry_after_ms >= 0)
        return NULL;
    if (strcmp(code, "timeout") == 0 && reply->method != SHOAL_DROP && reply->may_apply == 1)
        code = "unknown";
    for (unsigned i = 0; i < ARRAY_SIZE(advices); i++) {
        if (strcmp(code, advices[i].code) == 0)
            return advices[i].text;
    }
    return NULL;
}

void tool_print_failure(const struct shoal_reply *reply)
{
    const char *what = advice(reply);

    (void)fprintf(stderr, "shoal: %s", reply->code);
    if (reply->node[0])
        (void)fprintf(stderr, " from %s", reply->node);
    (void)fprintf(stderr, ": %s", reply->message);
    if (reply->may_apply == 1)
        (void)fputs(" (the write may be stored all the same)", stderr);
    (void)fprintf(stderr, "%s%s\n", what ? "; " : "", what ? what : "");
}

enum exit_code tool_failed(const struct tool *tool, const struct shoal_reply *reply)
{
    if (tool->arguments.json)
        json_print(json_of_reply(reply));
    else
        tool_print_failure(reply);
    return TOOL_ERROR;
}

enum exit_code tool_call(struct tool *tool, struct shoal_request *request,
                         struct shoal_reply *ret_reply)
{
    int r;

    request->options = tool->arguments.options;
    r = shoal_call(tool->shoal, request, ret_reply);
    if (r)
        return tool_refused(r);
    if (!ret_reply->failed)
        return TOOL_OK;
    (void)tool_failed(tool, ret_reply);
    shoal_reply_fini(ret_reply);
    return TOOL_ERROR;
}

int tool_stay_with(struct tool *tool, const char *node)
{
    const struct shoal_config config = {
        .nodes = &node, .node_count = 1, .no_routing = true, .token = tool->token};
    struct shoal *shoal;
    int r = shoal_open(&config, &shoal);

    if (r)
        return r;
    r = shoal_expect_cluster(shoal, shoal_cluster_id(tool->shoal));
    shoal_close(tool->shoal);
    tool->shoal = shoal;
    return r;
}

static enum exit_code run(struct tool *tool)
{
    switch (tool->arguments.command) {
    case COMMAND_GET:
        return tool_get(tool);
    case COMMAND_PUT:
        return tool_put(tool);
    case COMMAND_DEL:
        return tool_del(tool);
    case COMMAND_STATUS:
        return tool_status(tool);
    case COMMAND_LOCATE:
        return tool_locate(tool);
    case COMMAND_HEALTH:
        return tool_health(tool);
    case COMMAND_TOP:
        return tool_top(tool);
    case COMMAND_LOAD:
        return tool_load(tool);
    case COMMAND_LIST:
        return tool_list(tool);
    case COMMAND_DROP:
        return tool_drop(tool);
    case COMMAND_EXPORT:
        return tool_export(tool);
    case COMMAND_IMPORT:
        return tool_import(tool);
    case COMMAND_BENCH:
        return tool_bench(tool);
    case COMMAND_KEY:
        return tool_key(tool);
    case COMMAND_REPAIR:
        return tool_repair(tool);
    case COMMAND_ADD:
    case COMMAND_REMOVE:
    case COMMAND_REPLACE:
    case COMMAND_WEIGHT:
    case COMMAND_ZONE:
    case COMMAND_CANCEL:
    case COMMAND_HOLD:
        return tool_change(tool);
    case COMMAND_NONE:
        break;
    }
    return TOOL_ERROR;
}

/* Replaces the text by its first line that is neither blank nor a comment. */
static void keep_first_line(struct buffer *text)
{
    CLEANUP(lines_fini) struct lines lines = {.file = fmemopen(text->data, text->size, "r")};
    struct bytes line, first = {0};

    while (lines.file && first.size == 0 && lines_next(&lines, &line)) {
        line = line_trim(line);
        if (line.size > 0 && line.data[0] != '#')
            first = line;
    }
    if (lines.file)
        (void)fclose(lines.file);
    buffer_clear(text);
    buffer_append(text, first.data, first.size);
    buffer_append_u8(text, 0);
}

/* Another file may be named by mistake. Its content, such as the cluster key, must not be sent. */
static enum exit_code take_token(const char *path, struct buffer *text, const char **ret_token)
{
    keep_first_line(text);
    *ret_token = (const char *)text->data;
    if (strchr(*ret_token, '.') && !strpbrk(*ret_token, " \t"))
        return TOOL_OK;
    (void)fprintf(stderr,
                  "shoal: %s holds no token, as 'shoald --make-token NAME' prints it on standard "
                  "error\n",
                  path);
    return TOOL_ERROR;
}

static enum exit_code read_token(struct tool *tool, struct buffer *text)
{
    const char *path = tool->arguments.token_file;
    char error[SECRET_FILE_ERROR_SIZE];

    if (!path)
        path = getenv("SHOAL_TOKEN_FILE");
    if (!path || !*path)
        return TOOL_OK;
    if (secret_file_load(path, text, error) != 0) {
        (void)fprintf(stderr, "shoal: %s\n", error);
        return TOOL_ERROR;
    }
    return take_token(path, text, &tool->token);
}

static enum exit_code open_and_run(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    const bool learns = arguments->command == COMMAND_GET || arguments->command == COMMAND_PUT ||
                        arguments->command == COMMAND_DEL || arguments->command == COMMAND_LOAD ||
                        arguments->command == COMMAND_LIST || arguments->command == COMMAND_DROP ||
                        arguments->command == COMMAND_EXPORT ||
                        arguments->command == COMMAND_IMPORT || arguments->command == COMMAND_BENCH;
    const struct shoal_config config = {.nodes = arguments->nodes,
                                        .node_count = arguments->node_count,
                                        .connections = (unsigned)arguments->connections,
                                        .no_routing = arguments->no_route || !learns,
                                        .token = tool->token};
    enum exit_code code;
    int r;

    r = shoal_open(&config, &tool->shoal);
    if (r)
        return tool_refused(r);
    r = shoal_write_after(tool->shoal, arguments->after_us);
    code = r ? tool_refused(r) : run(tool);
    shoal_close(tool->shoal);
    return code;
}

int main(int argc, char **argv)
{
    CLEANUP(buffer_fini) struct buffer token = {0};
    struct tool tool = {0};
    enum exit_code code = TOOL_ERROR;

    if (!terminal_begin())
        return tool_refused(-errno);
    if (arguments_parse(&tool.arguments, argc, argv, getenv("SHOAL_NODES"))) {
        code = TOOL_OK;
        if (tool.arguments.help)
            arguments_help(tool.arguments.command);
        else if (tool.arguments.version)
            printf("shoal " SHOAL_VERSION " (commit %s)\n", source_commit);
        else
            code = read_token(&tool, &token);
        if (code == TOOL_OK && !tool.arguments.help && !tool.arguments.version)
            code = open_and_run(&tool);
    }
    arguments_fini(&tool.arguments);
    if (!terminal_end())
        code = TOOL_ERROR;
    interrupt_deliver();
    return (int)code;
}
