/* SPDX-License-Identifier: Apache-2.0
 *
 * get, put, del, locate. */
#include "proto/base/base64.h"
#include "proto/base/text.h"
#include "proto/base/value_limit.h"
#include "proto/client/lib/reply.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/reads/hints.h"

enum { READ_SIZE = 1 << 16, FILE_SIZE_MAX = 8 << 20 };

static void print_context(struct shoal_bytes context)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    base64_encode(bytes_of(context.data, context.size), &text);
    (void)fprintf(stderr, "%.*s", (int)text.size, (const char *)text.data);
}

void tool_print_value(struct shoal_bytes value)
{
    (void)fwrite(value.data, 1, value.size, stdout);
    if (terminal_is(stdout))
        (void)fputc('\n', stdout);
}

static void print_values(const struct shoal_reply *reply)
{
    if (reply->value_count == 1) {
        tool_print_value(reply->values[0]);
        return;
    }
    for (unsigned i = 0; i < reply->value_count; i++) {
        printf("%u) ", i + 1);
        tool_print_value(reply->values[i]);
        if (!terminal_is(stdout))
            (void)fputc('\n', stdout);
    }
}

static void print_count(const char *name, int count)
{
    if (count >= 0)
        (void)fprintf(stderr, ", %s %d", name, count);
}

static void print_regions(const struct shoal_reply *reply)
{
    const struct shoal_regions regions = shoal_regions_of(reply);

    for (unsigned i = 0; i < regions.count; i++) {
        (void)fprintf(stderr, "region %s", regions.at[i].name);
        print_count("owners", regions.at[i].counts.owners);
        print_count("fallbacks", regions.at[i].counts.fallbacks);
        print_count("durable", regions.at[i].counts.durable);
        (void)fputc('\n', stderr);
    }
}

void tool_print_details(const struct tool *tool, const struct shoal_reply *reply)
{
    if (tool->arguments.verbose) {
        const struct shoal_bytes unfit = shoal_unfit_of(reply);

        (void)fprintf(stderr, "answered by %s in %.1f ms", reply->node,
                      (double)reply->latency_us / 1000);
        print_count("owners", reply->counts.owners);
        print_count("fallbacks", reply->counts.fallbacks);
        print_count("unknown", reply->counts.unknown);
        print_count("durable", reply->counts.durable);
        if (unfit.size > 0)
            (void)fprintf(stderr, ", unfit %.*s", (int)MIN(unfit.size, SHOAL_CODE_SIZE),
                          (const char *)unfit.data);
        if (shoal_timestamp_us(tool->shoal) != tool->arguments.after_us)
            (void)fprintf(stderr, ", timestamp_us %llu",
                          (unsigned long long)shoal_timestamp_us(tool->shoal));
        (void)fputc('\n', stderr);
        print_regions(reply);
    }
    if (tool->arguments.verbose && reply->context.size) {
        (void)fputs("context ", stderr);
        print_context(reply->context);
        (void)fputc('\n', stderr);
    }
    for (unsigned i = 0; i < reply->explanation_count && tool->arguments.options.explain; i++) {
        const struct shoal_explanation *entry = &reply->explanations[i];

        (void)fprintf(stderr, "%-12s %-9s %-12s", entry->node, entry->role, entry->verdict);
        if (entry->us >= 0)
            (void)fprintf(stderr, " %lld us", (long long)entry->us);
        (void)fputc('\n', stderr);
    }
}

/* Quotes the word where necessary, so that a shell reads it as one word. */
static void print_word(FILE *file, const char *word)
{
    /* A terminal shows control characters as \xNN, which a shell reads only inside $'...'. */
    const bool escaped = terminal_is(file) && !terminal_shows_unchanged(word);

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
    tool_print_details(tool, reply);
    if (reply->value_count == 0)
        tool_complain("not found: %s %s", arguments->positional[0], arguments->positional[1]);
    if (reply->value_count > 1) {
        (void)fprintf(stderr,
                      "shoal: %u siblings; make one value of them and store it with\n"
                      "shoal put --context ",
                      reply->value_count);
        print_context(reply->context);
        /* The bucket or the key may begin with a dash. */
        (void)fputs(" -- ", stderr);
        print_word(stderr, arguments->positional[0]);
        (void)fputc(' ', stderr);
        print_word(stderr, arguments->positional[1]);
        (void)fputs(" VALUE\n", stderr);
    }
}

static enum exit_code call_for_key(struct tool *tool, struct shoal_request request,
                                   struct shoal_reply *ret_reply)
{
    request.bucket = shoal_text(tool->arguments.positional[0]);
    request.key = shoal_text(tool->arguments.positional[1]);
    return tool_call(tool, &request, ret_reply);
}

static int get_typed(const struct tool *tool, struct shoal_reply *ret_reply)
{
    const struct shoal_options *options = &tool->arguments.options;
    const struct shoal_bytes bucket = shoal_text(tool->arguments.positional[0]);
    const struct shoal_bytes key = shoal_text(tool->arguments.positional[1]);

    if (!options->head)
        return shoal_read(tool->shoal, bucket, key, options, ret_reply);
    return shoal_get(tool->shoal, bucket, key, options, ret_reply);
}

static void print_json(const struct shoal_reply *reply, bool has_data_type)
{
    json_t *json = json_of_reply(reply);

    if (!has_data_type) {
        (void)json_object_del(json, "type");
        (void)json_object_del(json, "others");
    }
    json_print(json);
}

enum exit_code tool_get(struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    const int r = get_typed(tool, &reply);
    struct shoal_typed typed;
    bool has_data_type;

    if (r)
        return tool_refused(r);
    if (reply.failed)
        return tool_failed(tool, &reply);
    has_data_type = shoal_typed_open(&reply, &typed) && typed.type != SHOAL_TYPE_NONE &&
                    typed.type != SHOAL_TYPE_PLAIN;
    if (tool->arguments.json) {
        print_json(&reply, has_data_type);
    } else if (has_data_type) {
        tool_print_typed(&reply, &typed);
        tool_print_details(tool, &reply);
    } else {
        print_get(tool, &reply);
    }
    if (has_data_type)
        return typed.others ? TOOL_SIBLINGS : TOOL_OK;
    if (reply.value_count > 0)
        return reply.value_count > 1 ? TOOL_SIBLINGS : TOOL_OK;
    hint_at_register(tool, shoal_text(tool->arguments.positional[0]),
                     shoal_text(tool->arguments.positional[1]), "shoal register get reads it");
    return TOOL_NOT_FOUND;
}

static enum exit_code write_key(struct tool *tool, struct shoal_request request)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    if (call_for_key(tool, request, &reply) != TOOL_OK)
        return TOOL_ERROR;
    if (tool->arguments.json) {
        json_print(json_of_reply(&reply));
    } else {
        print_values(&reply);
        tool_print_details(tool, &reply);
        if (reply.siblings > 1)
            tool_complain("done; the key has %d siblings now", reply.siblings);
    }
    return TOOL_OK;
}

/* Reads the whole of a file, or of standard input. */
static bool read_value(const char *name, struct buffer *value)
{
    FILE *file = tool_open_input(name);
    bool good;

    if (!file)
        return false;
    while (!feof(file) && !ferror(file) && value->size <= FILE_SIZE_MAX) {
        buffer_reserve(value, READ_SIZE);
        value->size += fread(value->data + value->size, 1, READ_SIZE, file);
    }
    good = !ferror(file) && value->size <= FILE_SIZE_MAX;
    if (!good)
        tool_complain("%s %s", name,
                      ferror(file) ? "cannot be read" : "is too large: " VALUE_LIMIT_TEXT);
    if (file != stdin && fclose(file))
        good = false;
    return good;
}

bool tool_read_value(const struct tool *tool, const char *word, struct buffer *value)
{
    if (tool->arguments.file)
        return read_value(tool->arguments.file, value);
    if (tool->arguments.value) {
        word = tool->arguments.value;
    } else if (strcmp(word, "-") == 0) {
        /* Part of the input was read already, as happens inside a shell's `while read` loop. */
        if (ftell(stdin) > 0) {
            tool_complain("'-' would take the rest of standard input, which was read in part "
                          "before; --value - stores a dash, and --file - stores that rest");
            return false;
        }
        return read_value(word, value);
    }
    text_append(value, word);
    return true;
}

enum exit_code tool_put(struct tool *tool)
{
    struct arguments *arguments = &tool->arguments;
    struct shoal_request request = {.method = SHOAL_PUT};
    CLEANUP(buffer_fini) struct buffer value = {0};

    if (!tool_read_value(tool, arguments->positional[2], &value))
        return TOOL_ERROR;
    request.value = (struct shoal_bytes){value.data, value.size};
    if (!arguments->sibling && !arguments->options.context.size) {
        arguments->options.overwrite = true;
        arguments->options.set |= SHOAL_OPTION_OVERWRITE;
    }
    return write_key(tool, request);
}

enum exit_code tool_del(struct tool *tool)
{
    if (write_key(tool, (struct shoal_request){.method = SHOAL_DELETE}) != TOOL_OK)
        return TOOL_ERROR;
    hint_at_register(tool, shoal_text(tool->arguments.positional[0]),
                     shoal_text(tool->arguments.positional[1]), "shoal register del deletes it");
    return TOOL_OK;
}

static void print_nodes(const json_t *nodes, const char *role)
{
    JSON_EACH (node, nodes)
        printf("  %-9s %-12s %-10s %-22s %s\n", role, json_get_string(node, "name"),
               json_get_string(node, "zone"), json_get_string(node, "address"),
               tool_member_state(node));
}

static void print_location(const json_t *json)
{
    json_t *others = json_object_get(json, "regions");
    const json_t *owners;
    const char *name;

    printf("partition %lld\n", json_get_number(json, "partition"));
    if (json_object_size(others) > 0)
        printf("region %s\n", json_get_string(json, "region"));
    print_nodes(json_object_get(json, "owners"), "owner");
    print_nodes(json_object_get(json, "fallbacks"), "fallback");
    json_object_foreach(others, name, owners)
    {
        printf("region %s\n", name);
        print_nodes(owners, "owner");
    }
}

enum exit_code tool_locate(struct tool *tool)
{
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    json_auto_t *json = NULL;

    if (call_for_key(tool, (struct shoal_request){.method = SHOAL_LOCATE}, &reply) != TOOL_OK)
        return TOOL_ERROR;
    json = json_of_reply(&reply);
    if (tool->arguments.json)
        json_print(json_incref(json));
    else
        print_location(json);
    return TOOL_OK;
}
