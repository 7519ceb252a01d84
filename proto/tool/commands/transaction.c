/* SPDX-License-Identifier: Apache-2.0
 *
 * commit and snapshot. Their files have the same JSON as the gateway's requests. */
#include "proto/base/utf8.h"
#include "proto/client/lib/transactions/requests.h"
#include "proto/client/lib/ttl.h"
#include "proto/gateway/gateway.h"
#include "proto/gateway/http/items.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/cli/tool.h"

#include <inttypes.h>

static_assert(GATEWAY_REQUEST_SIZE_MAX == 16 << 20, "a message and the manual name this limit");

/* Reads a file as UTF-8. It keeps the number of lines, so that an error can name the right one. */
static bool read_text(const char *name, struct buffer *text)
{
    CLEANUP(lines_fini) struct lines lines = {.file = tool_open_input(name), .long_lines = true};
    struct bytes line;

    if (!lines.file)
        return false;
    while (!lines.error && lines_next(&lines, &line)) {
        line = line_is_fence(line) ? bytes_of(NULL, 0) : line_trim(line);
        buffer_append(text, "\n", lines.number > 1);
        buffer_append(text, line.data, line.size);
        if (text->size > GATEWAY_REQUEST_SIZE_MAX)
            lines.error = "the JSON of a transaction may have at most 16 MiB";
    }
    if (lines.error)
        tool_complain("%s: %s", name, lines.error);
    if (lines.file != stdin)
        (void)fclose(lines.file);
    return !lines.error;
}

static bool read_items(const struct tool *tool, enum rpc_method method, struct json_items *items)
{
    const char *name = tool->arguments.positional[0];
    const char *shown = strcmp(name, "-") == 0 ? "standard input" : name;
    CLEANUP(buffer_fini) struct buffer text = {0};
    json_auto_t *json = NULL;
    json_error_t error;

    if (name[0] == '{' || name[0] == '[') {
        tool_complain("the argument names a file; give '-' to read the JSON from standard input");
        return false;
    }
    if (!read_text(name, &text))
        return false;
    json =
        json_loadb(text.size ? (const char *)text.data : "", text.size, ITEMS_JSON_FLAGS, &error);
    if (!json) {
        text_make_readable(error.text, strlen(error.text));
        tool_complain("%s, line %d: the text is not %s: %s", shown, error.line,
                      json_error_code(&error) == json_error_invalid_utf8 ? "UTF-8" : "valid JSON",
                      error.text);
        return false;
    }
    if (!json_items_read(items, json, method)) {
        tool_complain("%s: %s", shown, items->why.message);
        return false;
    }
    return true;
}

static void print_origin(const struct tool *tool, const struct shoal_reply *reply)
{
    if (tool->arguments.verbose && !tool->arguments.json && reply->attempts > 0)
        (void)fprintf(stderr, "answered by %s in %.1f ms\n", reply->node,
                      (double)reply->latency_us / 1000);
}

enum exit_code tool_commit(struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {.node = ""};
    CLEANUP(json_items_fini) struct json_items items = {0};
    struct shoal_commit_request request;
    int r;

    if (!read_items(tool, RPC_REGISTER_COMMIT, &items))
        return TOOL_ERROR;
    request = json_items_commit(&items);
    request.timeout_ms = tool->arguments.options.timeout_ms;
    if (transactions_have_unix_time(&request, shoal_unix_ms(tool->shoal)))
        return tool_complain("ttl_ms " TTL_UNIX_TIME_TEXT);
    r = items.count > 0 ? shoal_commit_call(tool->shoal, &request, &reply) : 0;
    if (r)
        return tool_refused(r);
    if (reply.failed) {
        (void)tool_failed(tool, &reply);
        return strcmp(reply.code, "conflict") == 0 ? TOOL_CONFLICT : TOOL_ERROR;
    }
    if (tool->arguments.json) {
        json_t *json = json_of_reply(&reply);

        (void)json_object_del(json, "versions"); /* the answer to a repeat would lack them */
        json_print(json);
    }
    print_origin(tool, &reply);
    return TOOL_OK;
}

static void print_register(const struct shoal_name *name, const struct shoal_register *found)
{
    tool_print_escaped(name->bucket, "\t\n\\");
    (void)fputc('\t', stdout);
    tool_print_escaped(name->key, "\t\n\\");
    printf("\t%" PRIu64 "%s", found->version, found->exists ? "\t" : "");
    tool_print_escaped(found->value, "\t\n\\");
    (void)fputc('\n', stdout);
}

static enum exit_code print_snapshot(const struct tool *tool, const struct shoal_name *names,
                                     const struct shoal_reply *reply)
{
    struct shoal_snapshot snapshot;
    struct shoal_register found;
    bool all_exist = true;

    if (!shoal_snapshot_open(reply, &snapshot))
        return tool_failed(tool, reply);
    for (size_t i = 0; shoal_snapshot_next(&snapshot, &found); i++) {
        all_exist &= found.exists;
        if (!tool->arguments.json)
            print_register(&names[i], &found);
    }
    if (tool->arguments.json)
        json_print(json_of_reply(reply));
    print_origin(tool, reply);
    return all_exist ? TOOL_OK : TOOL_NOT_FOUND;
}

enum exit_code tool_snapshot(struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    CLEANUP(json_items_fini) struct json_items items = {0};
    struct shoal_snapshot_request request;
    int r;

    if (!read_items(tool, RPC_REGISTER_SNAPSHOT, &items))
        return TOOL_ERROR;
    if (items.count == 0) {
        if (tool->arguments.json)
            json_print(json_pack("{s:[]}", "results"));
        return TOOL_OK;
    }
    request = json_items_snapshot(&items);
    request.timeout_ms = tool->arguments.options.timeout_ms;
    r = shoal_snapshot_call(tool->shoal, &request, &reply);
    return r ? tool_refused(r) : print_snapshot(tool, request.names, &reply);
}
