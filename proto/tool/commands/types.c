/* SPDX-License-Identifier: Apache-2.0
 *
 * counter, set and map. */
#include "proto/base/memory.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/reads/hints.h"
#include "proto/wire/rpc_change.h"

#include <inttypes.h>

enum { NAMES_AT = 3, ANY = INT32_MAX }; /* the verb, the bucket and the key come first */

static const struct verb {
    enum command command;
    const char *name;
    enum shoal_action action; /* 0 for a verb that only reads */
    unsigned min, max;        /* how many arguments may follow the key */
    const char *usage;
} verbs[] = {
    {COMMAND_COUNTER, "get", 0, 0, 0, ""},
    {COMMAND_COUNTER, "add", SHOAL_EDIT_ADD, 0, 1, " [AMOUNT]"},
    {COMMAND_SET, "get", 0, 0, 0, ""},
    {COMMAND_SET, "add", SHOAL_EDIT_ADD, 1, ANY, " ELEMENT..."},
    {COMMAND_SET, "remove", SHOAL_EDIT_REMOVE, 1, ANY, " ELEMENT..."},
    {COMMAND_MAP, "get", 0, 0, 1, " [FIELD]"},
    {COMMAND_MAP, "set", SHOAL_EDIT_SET, 2, ANY, " FIELD VALUE [FIELD VALUE]..."},
    {COMMAND_MAP, "add", SHOAL_EDIT_ADD, 1, 2, " FIELD [AMOUNT]"},
    {COMMAND_MAP, "remove", SHOAL_EDIT_REMOVE, 1, ANY, " FIELD..."},
};

static enum shoal_type type_of(enum command command)
{
    if (command == COMMAND_COUNTER)
        return SHOAL_TYPE_COUNTER;
    return command == COMMAND_SET ? SHOAL_TYPE_SET : SHOAL_TYPE_MAP;
}

static bool increments(const struct verb *verb)
{
    return verb->action == SHOAL_EDIT_ADD && verb->command != COMMAND_SET;
}

/* Returns the first given flag that has no meaning for the verb, or NULL. */
static const char *misplaced_flag(const struct arguments *arguments, const struct verb *verb)
{
    static const struct {
        const char *name;
        uint32_t option;
    } of_writes[] = {{"w", SHOAL_OPTION_W},
                     {"pw", SHOAL_OPTION_PW},
                     {"dw", SHOAL_OPTION_DW},
                     {"ttl-ms", SHOAL_OPTION_TTL_MS},
                     {"key-ttl-ms", SHOAL_OPTION_KEY_TTL_MS}};

    for (unsigned i = 0; i < ARRAY_SIZE(of_writes); i++) {
        if (!verb->action && (arguments->options.set & of_writes[i].option))
            return of_writes[i].name;
    }
    if (verb->action == SHOAL_EDIT_REMOVE && (arguments->options.set & SHOAL_OPTION_TTL_MS))
        return "ttl-ms";
    return arguments->reset && !increments(verb) ? "reset" : NULL;
}

/* If the command line is wrong, this prints the cause and returns NULL. */
static const struct verb *find_verb(const struct arguments *arguments)
{
    const char *type = shoal_type_name(type_of(arguments->command));
    const unsigned count = arguments->positional_count - NAMES_AT;

    for (const struct verb *verb = verbs; verb < verbs + ARRAY_SIZE(verbs); verb++) {
        const char *flag = misplaced_flag(arguments, verb);

        if (verb->command != arguments->command ||
            strcmp(verb->name, arguments->positional[0]) != 0)
            continue;
        if (count < verb->min || count > verb->max || (verb->action == SHOAL_EDIT_SET && count % 2))
            tool_complain("usage: shoal %s %s BUCKET KEY%s", type, verb->name, verb->usage);
        else if (flag)
            tool_complain("--%s has no meaning for %s %s", flag, type, verb->name);
        else
            return verb;
        return NULL;
    }
    tool_complain("there is no command '%s %s'; see shoal %s --help%s", type,
                  arguments->positional[0], type,
                  strcmp(type, "set") == 0 ? ". To store a value, use shoal put" : "");
    return NULL;
}

static void print_bytes(struct shoal_bytes bytes, char end)
{
    terminal_print_cell(bytes.data, bytes.size);
    (void)fputc(end, stdout);
}

static void print_items(struct shoal_typed typed, enum shoal_type type)
{
    for (struct shoal_item item; shoal_typed_next(&typed, &item);) {
        if ((item.kind == SHOAL_ITEM_ELEMENT) != (type == SHOAL_TYPE_SET))
            continue;
        print_bytes(item.name, type == SHOAL_TYPE_SET ? '\n' : '\t');
        if (item.kind == SHOAL_ITEM_VALUE)
            print_bytes(item.value, '\n');
        else if (item.kind == SHOAL_ITEM_MAP_COUNTER)
            printf("%" PRId64 "\n", item.count);
    }
}

static bool find_field(struct shoal_typed typed, const char *name, struct shoal_item *ret_item)
{
    while (shoal_typed_next(&typed, ret_item)) {
        if (ret_item->kind != SHOAL_ITEM_ELEMENT &&
            bytes_equal(bytes_of(ret_item->name.data, ret_item->name.size), bytes_of_string(name)))
            return true;
    }
    return false;
}

/* Reports the wrong type in the same form as a node would. */
static enum exit_code fail_wrong_type(const struct tool *tool, struct shoal_reply reply,
                                      enum shoal_type found, enum shoal_type wanted)
{
    char message[80];

    (void)snprintf(message, sizeof(message), "the key holds a %s%s, not a %s",
                   shoal_type_name(found), found == SHOAL_TYPE_PLAIN ? " value" : "",
                   shoal_type_name(wanted));
    (void)snprintf(reply.code, sizeof(reply.code), "wrong_type");
    reply.failed = true;
    reply.message = message;
    return tool_failed(tool, &reply);
}

static enum exit_code read_key(struct tool *tool, enum shoal_type type)
{
    struct arguments *arguments = &tool->arguments;
    const char *bucket = arguments->positional[1], *key = arguments->positional[2];
    const char *field = arguments->positional[NAMES_AT];
    struct shoal_request request = {
        .method = SHOAL_GET, .bucket = shoal_text(bucket), .key = shoal_text(key)};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_item item = {0};
    struct shoal_typed typed;
    bool found;

    arguments->options.set |= SHOAL_OPTION_TYPED;
    if (tool_call(tool, &request, &reply) != TOOL_OK || !shoal_typed_open(&reply, &typed))
        return TOOL_ERROR;
    if (typed.type && typed.type != type && !(typed.others & 1U << type))
        return fail_wrong_type(tool, reply, typed.type, type);
    found = field ? find_field(typed, field, &item) : typed.type != SHOAL_TYPE_NONE;
    if (arguments->json)
        json_print(json_of_reply(&reply));
    else if (!found)
        tool_complain("not found: %s %s%s%s", bucket, key, field ? " " : "", field ? field : "");
    else if (item.kind == SHOAL_ITEM_VALUE)
        tool_print_value(item.value);
    else if (field || type == SHOAL_TYPE_COUNTER)
        printf("%" PRId64 "\n", field ? item.count : typed.value);
    else
        print_items(typed, type);
    if (!arguments->json)
        tool_print_details(tool, &reply);
    if (typed.type == SHOAL_TYPE_NONE)
        hint_at_register(tool, request.bucket, request.key, "shoal register get reads it");
    return found ? TOOL_OK : TOOL_NOT_FOUND;
}

/* Returns the number of edits. */
static unsigned make_edits(const struct arguments *arguments, const struct verb *verb,
                           int64_t amount, struct shoal_edit *ret_edits)
{
    const unsigned stride = verb->action == SHOAL_EDIT_SET || increments(verb) ? 2 : 1;
    unsigned count = 0;

    for (unsigned at = NAMES_AT; at < arguments->positional_count; at += stride) {
        struct shoal_edit edit = {.action = verb->action,
                                  .name = shoal_text(arguments->positional[at]),
                                  .amount = amount};

        if (verb->action == SHOAL_EDIT_SET)
            edit.value = shoal_text(arguments->positional[at + 1]);
        if (arguments->reset)
            ret_edits[count++] =
                (struct shoal_edit){.action = SHOAL_EDIT_REMOVE, .name = edit.name};
        ret_edits[count++] = edit;
    }
    return count;
}

/* Sends the edits in one change, or in several if they are too many for one. `ret_reply` gets the
 * reply to the last change. */
static int change_in_parts(const struct tool *tool, struct shoal_change_request request,
                           struct shoal_reply *ret_reply)
{
    const size_t count = request.edit_count;

    for (size_t done = 0;; shoal_reply_fini(ret_reply)) {
        int r;

        request.edit_count = MIN(count - done, RPC_CHANGE_ITEMS_MAX);
        r = shoal_change_call(tool->shoal, &request, ret_reply);
        if (done > 0 && (r || ret_reply->failed))
            tool_complain("only the first %zu of %zu items are done", done, count);
        done += request.edit_count;
        request.edits += request.edit_count;
        if (r || ret_reply->failed || done == count)
            return r;
    }
}

static enum exit_code change_key(struct tool *tool, const struct verb *verb)
{
    const struct arguments *arguments = &tool->arguments;
    const char *word = increments(verb) ? arguments->positional[NAMES_AT + verb->min] : NULL;
    CLEANUP(mem_freep)
    struct shoal_edit *edits = mem_resize(NULL, arguments->positional_count, sizeof(*edits));
    struct shoal_change_request request = {.type = type_of(verb->command),
                                           .bucket = shoal_text(arguments->positional[1]),
                                           .key = shoal_text(arguments->positional[2]),
                                           .edits = edits,
                                           .options = arguments->options};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_typed typed;
    struct shoal_item counter;
    int64_t amount = 1;
    int r;

    if (word && !arguments_integer(word, &amount))
        return tool_complain("the amount must be an integer of 64 bits, not '%s'", word);
    if (request.type == SHOAL_TYPE_COUNTER)
        request.amount = amount;
    else
        request.edit_count = make_edits(arguments, verb, amount, edits);
    r = change_in_parts(tool, request, &reply);
    if (r)
        return tool_refused(r);
    if (!shoal_typed_open(&reply, &typed))
        return tool_failed(tool, &reply);
    if (arguments->json) {
        json_print(json_of_reply(&reply));
        return TOOL_OK;
    }
    if (increments(verb))
        printf("%" PRId64 "\n", shoal_typed_next(&typed, &counter) ? counter.count : typed.value);
    else
        printf("%" PRIu64 "\n", typed.size);
    tool_print_details(tool, &reply);
    return TOOL_OK;
}

enum exit_code tool_data_type(struct tool *tool)
{
    const struct verb *verb = find_verb(&tool->arguments);

    if (!verb)
        return TOOL_ERROR;
    return verb->action ? change_key(tool, verb) : read_key(tool, type_of(verb->command));
}
