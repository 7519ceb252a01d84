/* SPDX-License-Identifier: Apache-2.0
 *
 * get, put, del, locate. */
#include "proto/base/base64.h"
#include "proto/client/tool/cli/terminal.h"
#include "proto/client/tool/cli/tool.h"

#include <errno.h>
#include <stdio.h>

enum { READ_SIZE = 1 << 16, FILE_SIZE_MAX = 8 << 20 };

static void print_context(FILE *file, struct shoal_bytes context)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    base64_encode(bytes_of(context.data, context.size), &text);
    (void)fprintf(file, "%.*s", (int)text.size, (const char *)text.data);
}

static void print_value(struct shoal_bytes value)
{
    (void)fwrite(value.data, 1, value.size, stdout);
    if (terminal_is(stdout))
        (void)fputc('\n', stdout);
}

static void print_values(const struct shoal_reply *reply)
{
    if (reply->value_count == 1) {
        print_value(reply->values[0]);
        return;
    }
    for (unsigned i = 0; i < reply->value_count; i++) {
        printf("%u) ", i + 1);
        print_value(reply->values[i]);
        if (!terminal_is(stdout))
            (void)fputc('\n', stdout);
    }
}

static void print_count(const char *name, int count)
{
    if (count >= 0)
        (void)fprintf(stderr, ", %s %d", name, count);
}

/* --verbose: who answered, and how. */
static void print_details(const struct tool *tool, const struct shoal_reply *reply)
{
    if (tool->arguments.verbose) {
        (void)fprintf(stderr, "answered by %s in %.1f ms", reply->node,
                      (double)reply->latency_us / 1000);
        print_count("owners", reply->counts.owners);
        print_count("fallbacks", reply->counts.fallbacks);
        print_count("unknown", reply->counts.unknown);
        print_count("durable", reply->counts.durable);
        if (shoal_timestamp_us(tool->shoal) != tool->arguments.after_us)
            (void)fprintf(stderr, ", timestamp_us %llu",
                          (unsigned long long)shoal_timestamp_us(tool->shoal));
        (void)fputc('\n', stderr);
    }
    if (tool->arguments.verbose && reply->context.size) {
        (void)fputs("context ", stderr);
        print_context(stderr, reply->context);
        (void)fputc('\n', stderr);
    }
}

static void print_explain(const struct shoal_reply *reply)
{
    for (unsigned i = 0; i < reply->explanation_count; i++) {
        const struct shoal_explanation *entry = &reply->explanations[i];

        (void)fprintf(stderr, "%-12s %-9s %-12s", entry->node, entry->role, entry->verdict);
        if (entry->us >= 0)
            (void)fprintf(stderr, " %lld us", (long long)entry->us);
        (void)fputc('\n', stderr);
    }
}

static enum exit_code get_code(const struct shoal_reply *reply)
{
    if (reply->value_count == 0)
        return TOOL_NOT_FOUND;
    return reply->value_count > 1 ? TOOL_SIBLINGS : TOOL_OK;
}

/* So that a shell reads it as one word. */
static void print_word(FILE *file, const char *word)
{
    /* A terminal shows control characters as \xNN, which a shell reads only inside $'...'. */
    const bool escaped = terminal_is(file) && !text_is_readable(word);

    if (*word && strspn(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
                              "%+,-./:=@_") == strlen(word)) {
        (void)fputs(word, file);
        return;
    }
    (void)fputs(escaped ? "$'" : "'", file);
    for (; *word; word++) {
        if (escaped && (*word == '\'' || *word == '\\'))
            (void)fputc('\\', file);
        else if (*word == '\'')
            (void)fputs("'\\'", file);
        (void)fputc(*word, file);
    }
    (void)fputc('\'', file);
}

static void print_get(const struct tool *tool, const struct shoal_reply *reply)
{
    const struct arguments *arguments = &tool->arguments;

    for (unsigned i = 0; i < reply->value_count && arguments->options.head; i++)
        printf("%zu bytes\n", reply->values[i].size);
    if (!arguments->options.head)
        print_values(reply);
    print_details(tool, reply);
    if (arguments->options.explain)
        print_explain(reply);
    if (reply->value_count == 0)
        (void)fprintf(stderr, "shoal: not found: %s %s\n", arguments->positional[0],
                      arguments->positional[1]);
    if (reply->value_count > 1) {
        (void)fprintf(stderr,
                      "shoal: %u siblings; make one value of them and store it with\n"
                      "shoal put --context ",
                      reply->value_count);
        print_context(stderr, reply->context);
        (void)fputs(" -- ", stderr); /* what follows may begin with a dash */
        print_word(stderr, arguments->positional[0]);
        (void)fputc(' ', stderr);
        print_word(stderr, arguments->positional[1]);
        (void)fputs(" VALUE\n", stderr);
    }
}

enum exit_code tool_get(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_GET,
                                    .bucket = shoal_text(tool->arguments.positional[0]),
                                    .key = shoal_text(tool->arguments.positional[1])};
    struct shoal_reply reply;
    enum exit_code code = tool_call(tool, &request, &reply);

    if (code != TOOL_OK)
        return code;
    if (tool->arguments.json)
        json_print(json_of_reply(&reply));
    else
        print_get(tool, &reply);
    code = get_code(&reply);
    shoal_reply_fini(&reply);
    return code;
}

static enum exit_code print_write(const struct tool *tool, struct shoal_reply *reply)
{
    if (tool->arguments.json) {
        json_print(json_of_reply(reply));
    } else {
        print_values(reply);
        print_details(tool, reply);
        if (tool->arguments.options.explain)
            print_explain(reply);
        if (reply->siblings > 1)
            (void)fprintf(stderr, "shoal: done; the key has %d siblings now\n", reply->siblings);
    }
    shoal_reply_fini(reply);
    return TOOL_OK;
}

/* The whole of a file, or of standard input. */
static bool read_value(const char *name, struct buffer *value)
{
    FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
    bool good;

    if (!file) {
        (void)fprintf(stderr, "shoal: cannot open %s: %s\n", name, strerror(errno));
        return false;
    }
    while (!feof(file) && !ferror(file) && value->size <= FILE_SIZE_MAX) {
        buffer_reserve(value, READ_SIZE);
        value->size += fread(value->data + value->size, 1, READ_SIZE, file);
    }
    good = !ferror(file) && value->size <= FILE_SIZE_MAX;
    if (!good)
        (void)fprintf(stderr, "shoal: %s %s\n", name,
                      ferror(file) ? "cannot be read" : "is larger than 8 MiB");
    if (file != stdin && fclose(file))
        good = false;
    return good;
}

enum exit_code tool_put(struct tool *tool)
{
    struct arguments *arguments = &tool->arguments;
    struct shoal_request request = {.method = SHOAL_PUT,
                                    .bucket = shoal_text(arguments->positional[0]),
                                    .key = shoal_text(arguments->positional[1])};
    CLEANUP(buffer_fini) struct buffer value = {0};
    const char *file = arguments->file;
    struct shoal_reply reply;
    enum exit_code code;

    if (!file && strcmp(arguments->positional[2], "-") == 0)
        file = "-";
    if (file) {
        if (!read_value(file, &value))
            return TOOL_ERROR;
        request.value = (struct shoal_bytes){value.data, value.size};
    } else {
        request.value = shoal_text(arguments->positional[2]);
    }
    if (!arguments->sibling && !arguments->options.context.size) {
        arguments->options.overwrite = true;
        arguments->options.set |= SHOAL_OPTION_OVERWRITE;
    }
    code = tool_call(tool, &request, &reply);
    return code == TOOL_OK ? print_write(tool, &reply) : code;
}

enum exit_code tool_del(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_DELETE,
                                    .bucket = shoal_text(tool->arguments.positional[0]),
                                    .key = shoal_text(tool->arguments.positional[1])};
    struct shoal_reply reply;
    const enum exit_code code = tool_call(tool, &request, &reply);

    return code == TOOL_OK ? print_write(tool, &reply) : code;
}

static void print_nodes(const json_t *nodes, const char *role)
{
    const json_t *node;
    size_t i;

    json_array_foreach(nodes, i, node)
        printf("  %-9s %-12s %-10s %-22s %s\n", role, json_get_string(node, "name"),
               json_get_string(node, "zone"), json_get_string(node, "address"),
               json_get_string(node, "state"));
}

enum exit_code tool_locate(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_LOCATE,
                                    .bucket = shoal_text(tool->arguments.positional[0]),
                                    .key = shoal_text(tool->arguments.positional[1])};
    struct shoal_reply reply;
    const enum exit_code code = tool_call(tool, &request, &reply);
    json_t *json;

    if (code != TOOL_OK)
        return code;
    if (tool->arguments.json) {
        json_print(json_of_reply(&reply));
    } else {
        json = json_of_packed(reply.result);
        printf("partition %lld\n", (long long)json_get_number(json, "partition"));
        print_nodes(json_object_get(json, "owners"), "owner");
        print_nodes(json_object_get(json, "fallbacks"), "fallback");
        json_decref(json);
    }
    shoal_reply_fini(&reply);
    return TOOL_OK;
}
