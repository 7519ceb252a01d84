/* SPDX-License-Identifier: Apache-2.0
 *
 * index: declares or drops a secondary index. index_list.c lists them. */
#include "proto/base/memory.h"
#include "proto/tool/cli/tool.h"

static void print_outcome(const struct arguments *arguments, bool changed)
{
    if (arguments->json) {
        json_print(json_pack("{sbsb}", arguments->drop ? "dropped" : "declared", true, "changed",
                             changed));
    } else if (arguments->drop) {
        puts("the index is dropped; the bucket's values stay");
    } else if (!changed) {
        puts("the bucket has this index already");
    } else {
        printf("the index is declared, and the nodes build it in the background; queries wait for "
               "that\nto see how far they are: ");
        tool_print_command(arguments, "index");
        (void)fputc('\n', stdout);
    }
}

/* Other commands have verbs, as in `shoal region add`, so people guess them here too. */
static bool is_verb(const char *word)
{
    static const char *const verbs[] = {"add",  "create", "declare", "del", "delete", "drop",
                                        "list", "ls",     "remove",  "rm",  "show"};

    for (unsigned i = 0; i < ARRAY_SIZE(verbs); i++)
        if (strcmp(word, verbs[i]) == 0)
            return true;
    return false;
}

void tool_write_index_command(FILE *file, const struct arguments *arguments,
                              const char *const *names, unsigned count)
{
    struct arguments shown = *arguments;

    shown.has_dashes = is_verb(names[0]) || is_verb(names[1]);
    tool_write_command(file, &shown, "index", names, count);
}

/* A field may really have such a name, and scripts may declare it, so this is no refusal. */
static void warn_of_odd_fields(const struct arguments *arguments)
{
    bool has_comma = false;

    if (arguments->drop || arguments->has_dashes)
        return;
    for (unsigned i = 1; i < arguments->positional_count; i++)
        has_comma |= strchr(arguments->positional[i], ',') != NULL;
    if (is_verb(arguments->positional[1])) {
        tool_complain("warning: '%s' was taken for the name of a field, because index takes no "
                      "verb: `shoal index BUCKET` lists, `shoal index BUCKET FIELD...` declares, "
                      "and with --drop it drops",
                      arguments->positional[1]);
    } else if (has_comma) {
        tool_complain("warning: the comma was taken for a part of a field's name; separate "
                      "fields with spaces");
    } else {
        return;
    }
    (void)fputs("shoal: to drop the index that this command has declared: ", stderr);
    tool_write_command(stderr, arguments, "index --drop", arguments->positional,
                       arguments->positional_count);
    (void)fputc('\n', stderr);
}

static enum exit_code change_index(const struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    const unsigned count = arguments->positional_count - 1;
    CLEANUP(mem_freep) struct shoal_bytes *fields = mem_alloc(count * sizeof(*fields));
    const struct shoal_index_request request = {.size = sizeof(request),
                                                .method = arguments->drop ? SHOAL_DROP_INDEX
                                                                          : SHOAL_DECLARE_INDEX,
                                                .bucket = shoal_text(arguments->positional[0]),
                                                .fields = fields,
                                                .field_count = count,
                                                .timeout_ms = arguments->options.timeout_ms,
                                                .wait_ms = (uint32_t)arguments->seconds * 1000};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    bool changed;
    int r;

    for (unsigned i = 0; i < count; i++)
        fields[i] = shoal_text(arguments->positional[1 + i]);
    r = shoal_index_call(tool->shoal, &request, &changed, &reply);
    if (r)
        return tool_refused(r);
    if (reply.failed)
        return tool_failed(tool, &reply);
    if (changed || !arguments->drop) {
        print_outcome(arguments, changed);
        warn_of_odd_fields(arguments);
        return TOOL_OK;
    }
    if (arguments->json)
        json_print(json_pack("{sbsb}", "dropped", false, "changed", false));
    tool_complain("the bucket has no index with exactly these fields, in this order, so nothing "
                  "was dropped; shoal index lists those that it has");
    return TOOL_NOT_FOUND;
}

/* Taken for the bucket, the verb of `shoal index drop tickets status` would declare an index, and
 * succeed. */
static bool begins_with_verb(const struct arguments *arguments)
{
    return arguments->positional_count > 0 && is_verb(arguments->positional[0]) &&
           !arguments->has_dashes;
}

enum exit_code tool_index(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;

    /* An unset shell variable must not stand for all buckets. */
    if (arguments->positional_count > 0 && !arguments->positional[0][0])
        return tool_complain("the name of the bucket is empty");
    if (begins_with_verb(arguments)) {
        return tool_complain("index takes no verb: `shoal index` lists, `shoal index BUCKET "
                             "FIELD...` declares, and with --drop it drops; if '%s' is your "
                             "bucket, put -- before it",
                             arguments->positional[0]);
    }
    if (arguments->positional_count > 1)
        return change_index(tool);
    if (arguments->drop || arguments->seconds) {
        return tool_complain("--%s needs a bucket and the fields of an index, as in `shoal index "
                             "tickets status created`",
                             arguments->drop ? "drop" : "seconds");
    }
    return tool_list_indexes(tool);
}
