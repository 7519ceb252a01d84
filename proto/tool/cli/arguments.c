/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/arguments.h"

#include "proto/base/base64.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/words.h"
#include "proto/client/lib/client.h"
#include "proto/client/lib/ttl.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/tool/cli/help.h"
#include "proto/tool/cli/lines.h"
#include "proto/wire/rpc.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define NODE_DEFAULT "127.0.0.1"
#define PORT_DEFAULT ":7401"

enum { COMPLAINT_SIZE = 1024 };
/* A command may read this many arguments without checking that they were given. */
enum { OPTIONAL_MAX = 4 };

/* The command that has been parsed so far. Error messages point to its help. */
static enum command complaints_about;

/* Prints a mistake in the command line, and returns false. */
__attribute__((format(printf, 1, 2))) static bool complain(const char *format, ...)
{
    const char *command = help_commands[complaints_about].name;
    char text[COMPLAINT_SIZE];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    words_hide_secrets(text);
    (void)fprintf(stderr, "shoal: %s; see shoal %s%s--help\n", text, command, *command ? " " : "");
    return false;
}

static bool spans_regions(const struct flag *flag)
{
    return flag->option == SHOAL_OPTION_R || flag->option == SHOAL_OPTION_W;
}

static const char *words_of(const struct flag *flag)
{
    if (spans_regions(flag))
        return " or one, quorum, all, local_one, local_quorum, global_quorum, each_quorum";
    return flag->type == FLAG_QUORUM ? " or one, quorum, all" : "";
}

static bool parse_number(const struct flag *flag, const char *text, uint64_t *ret_number)
{
    char *end = NULL;

    errno = 0;
    *ret_number = strtoull(text, &end, 10);
    if (*text >= '0' && *text <= '9' && !*end && !errno && *ret_number >= flag->min &&
        *ret_number <= flag->max)
        return true;
    return complain("--%s takes a number from %llu to %llu%s, not '%s'", flag->name,
                    (unsigned long long)flag->min, (unsigned long long)flag->max, words_of(flag),
                    text);
}

bool arguments_integer(const char *text, int64_t *ret_number)
{
    const char *digits = text + (*text == '-' || *text == '+');
    char *end = NULL;

    errno = 0;
    *ret_number = strtoll(text, &end, 10);
    return *digits >= '0' && *digits <= '9' && !*end && !errno;
}

static bool parse_integer(const struct flag *flag, const char *text, struct integer_flag *ret_flag)
{
    uint64_t number = 0;

    ret_flag->given = true;
    if (flag->max == 0) {
        return arguments_integer(text, &ret_flag->value) ||
               complain("--%s takes an integer of 64 bits, not '%s'", flag->name, text);
    }
    if (!parse_number(flag, text, &number))
        return false;
    ret_flag->value = (int64_t)number;
    return true;
}

static bool parse_quorum(const struct flag *flag, const char *text, int32_t *ret_quorum)
{
    uint64_t number;

    if (rpc_quorum_parse(bytes_of_string(text), ret_quorum) &&
        (!rpc_quorum_is_wide(*ret_quorum) || spans_regions(flag)))
        return true;
    if (!parse_number(flag, text, &number))
        return false;
    *ret_quorum = (int32_t)number;
    return true;
}

static bool lacks_port(const char *node)
{
    const char *bracket = strrchr(node, ']');

    return !strchr(bracket ? bracket : node, ':');
}

static bool add_node(struct arguments *arguments, const char *node)
{
    char address[2 * SHOAL_NODE_SIZE];

    if (arguments->node_count == SHOAL_NODES_MAX)
        return complain("more than %d nodes are named", SHOAL_NODES_MAX);
    node = endpoint_without_scheme(node, &arguments->tls);
    if (strchr(node, '@') || words_hold_secret(node)) {
        return complain("the address of a node must not hold a token: put the token into a file, "
                        "and name that with --token-file or SHOAL_TOKEN_FILE");
    }
    (void)snprintf(address, sizeof(address), "%s%s", node, lacks_port(node) ? PORT_DEFAULT : "");
    if (!endpoint_address_valid(address) || strpbrk(address, ",;/?")) {
        return complain("a node is named HOST[:PORT] or [IPv6][:PORT], not '%s'%s", node,
                        strpbrk(node, ", ;")
                            ? "; for several nodes, repeat --node or use a comma in SHOAL_NODES"
                            : "");
    }
    arguments->nodes[arguments->node_count++] = mem_string(address);
    return true;
}

static bool parse_context(struct arguments *arguments, const char *text)
{
    buffer_clear(&arguments->context);
    if (!base64_decode(text, &arguments->context) || arguments->context.size == 0)
        return complain("--context takes the base64 text that get or put printed");
    arguments->options.context =
        (struct shoal_bytes){arguments->context.data, arguments->context.size};
    return true;
}

static bool parse_request_id(struct arguments *arguments, const char *text)
{
    CLEANUP(buffer_fini) struct buffer id = {0};

    if (!base64_decode(text, &id) || id.size != SHOAL_REQUEST_ID_SIZE)
        return complain("--request-id takes 16 bytes in base64");
    memcpy(arguments->options.request_id, id.data, id.size);
    return true;
}

/* An unset variable in quotes must not lift a condition, or lead back to the first page. */
static bool parse_query_part(const struct flag *flag, const char *text, struct bytes *ret_part)
{
    *ret_part = bytes_of_string(text);
    return *text || complain("--%s is empty. Is a variable unset? If you do not mean the flag, "
                             "leave the option out",
                             flag->name);
}

static bool add_missing(struct arguments *arguments, const struct flag *flag, const char *text)
{
    if (arguments->query.missing_count == ARRAY_SIZE(arguments->missing))
        return complain("--missing is given more often than an index has fields");
    arguments->query.missing = arguments->missing;
    return parse_query_part(flag, text, &arguments->missing[arguments->query.missing_count++]);
}

static bool set_value(struct arguments *arguments, const struct flag *flag, const char *text)
{
    void *field = (char *)arguments + flag->offset;
    uint64_t number;

    arguments->options.set |= flag->option;
    switch (flag->type) {
    case FLAG_ON:
        *(bool *)field = true;
        return true;
    case FLAG_OFF:
        *(bool *)field = false;
        return true;
    case FLAG_TEXT:
    case FLAG_DATA:
        *(const char **)field = text;
        return true;
    case FLAG_LEVEL:
        return level_parse(bytes_of_string(text), field) ||
               complain("--%s takes " CONSISTENCY_NAMES ", not '%s'", flag->name, text);
    case FLAG_QUORUM:
        return parse_quorum(flag, text, field);
    case FLAG_NUMBER:
        return parse_number(flag, text, field);
    case FLAG_NUMBER32:
        if (!parse_number(flag, text, &number))
            return false;
        *(uint32_t *)field = (uint32_t)number;
        return true;
    case FLAG_INTEGER:
        return parse_integer(flag, text, field);
    case FLAG_QUERY:
        return parse_query_part(flag, text, field);
    case FLAG_MISSING:
        return add_missing(arguments, flag, text);
    case FLAG_NUMBER_COLUMN:
        arguments->numbers[arguments->number_count++] = text;
        return true;
    case FLAG_NODE:
        return add_node(arguments, text);
    case FLAG_ACCEPT:
        if (arguments->accepted_count == ARRAY_SIZE(arguments->accepted))
            return complain("--accept is given too often");
        arguments->accepted[arguments->accepted_count++] = text;
        return true;
    case FLAG_CONTEXT:
        return parse_context(arguments, text);
    case FLAG_REQUEST_ID:
        return parse_request_id(arguments, text);
    }
    return false;
}

static bool takes_value(const struct flag *flag)
{
    return flag->type != FLAG_ON && flag->type != FLAG_OFF;
}

static const struct flag *find_flag(const char *name, size_t size)
{
    for (unsigned i = 0; i < help_flag_count; i++) {
        if (strlen(help_flags[i].name) == size && memcmp(help_flags[i].name, name, size) == 0)
            return &help_flags[i];
    }
    return NULL;
}

/* Suggests a flag of the command that begins like the unknown one, as --ttl-ms for --ttl, or
 * that is its singular, as --number for --numbers. */
static bool complain_of_flag(enum command command, const char *word, const char *name, size_t size)
{
    for (unsigned i = 0; size >= 3 && i < help_flag_count; i++) {
        const struct flag *flag = &help_flags[i];

        if (help_takes(command, flag) &&
            (strncmp(flag->name, name, size) == 0 ||
             (name[size - 1] == 's' && find_flag(name, size - 1) == flag)))
            return complain("there is no flag '%s', but there is --%s", word, flag->name);
    }
    return complain("there is no flag '%s'; put -- before arguments that begin with a dash", word);
}

static const char *flag_name(const char *word)
{
    if (strcmp(word, "-h") == 0)
        return "help";
    if (strcmp(word, "-V") == 0)
        return "version";
    /* People often write -n, -r and -w, so every flag is accepted with a single dash. */
    return word + (word[1] == '-' ? 2 : 1);
}

/* Whether the word is a flag of the command. Before the command, any flag counts. */
static bool is_flag_of(enum command command, const char *word)
{
    const char *name = word[0] == '-' ? flag_name(word) : "";
    const struct flag *flag = find_flag(name, strcspn(name, "="));

    return flag && (command == COMMAND_NONE || help_takes(command, flag));
}

/* Checks the word after a flag that needs a value. The shell leaves out an unset variable, so
 * `--zone $ZONE --plan` would lose its --plan, and run for real. Values such as "--" and "-n" are
 * common in users' data, so that may be any word but a long flag of the command. */
static bool check_next_word(enum command command, const struct flag *flag, const char *word)
{
    const bool is_long = text_begins_with(word, "--");

    if (flag->type == FLAG_DATA ? is_long && is_flag_of(command, word)
                                : is_long || is_flag_of(COMMAND_NONE, word)) {
        return complain("--%s needs a value, but '%s' follows it. Is a variable unset? If that is "
                        "the value, write --%s=%s",
                        flag->name, word, flag->name, word);
    }
    return true;
}

/* How a flag was given. */
struct seen_flag {
    const char *value; /* its last value, or "" if it takes none. It is NULL until it is given. */
    bool differs;      /* it has had another value before */
};

static void note_flag(struct seen_flag *seen, const char *value)
{
    seen->differs |= seen->value && strcmp(seen->value, value) != 0;
    seen->value = value;
}

/* Parses the flag at argv[*at] and its value. Afterwards `*at` is the index of the last word that
 * it has used. `seen` has an element for each row of help_flags. */
static bool parse_flag(struct arguments *arguments, int argc, char *const *argv, int *at,
                       struct seen_flag *seen)
{
    const char *name = flag_name(argv[*at]);
    const size_t size = strcspn(name, "=");
    const struct flag *flag = find_flag(name, size);
    const char *value = name[size] == '=' ? name + size + 1 : NULL;

    if (!flag)
        return complain_of_flag(arguments->command, argv[*at], name, size);
    /* In redis-cli and psql, -h names the host. Printing the help would report success. */
    if (strcmp(argv[*at], "-h") == 0 && arguments->command != COMMAND_NONE && *at + 1 < argc &&
        argv[*at + 1][0] != '-')
        return complain("-h only prints the help; name a node with --node");
    if (takes_value(flag) && !value) {
        if (*at + 1 == argc)
            return complain("--%s needs a value", flag->name);
        value = argv[++*at];
        if (!check_next_word(arguments->command, flag, value))
            return false;
    }
    if (!takes_value(flag) && value)
        return complain("--%s takes no value", flag->name);
    note_flag(&seen[flag - help_flags], value ? value : "");
    return set_value(arguments, flag, value);
}

static bool complain_of_command(const char *word)
{
    static const char *const synonyms[][2] = {{"ls", "list"}, {"rm", "del"}};
    const char *meant = NULL;
    unsigned distance = UINT_MAX;

    for (unsigned i = 1; i < help_command_count; i++)
        meant =
            word_is_closer(word, help_commands[i].name, &distance) ? help_commands[i].name : meant;
    for (unsigned i = 0; i < ARRAY_SIZE(synonyms); i++)
        meant = strcmp(word, synonyms[i][0]) == 0 ? synonyms[i][1] : meant;
    if (meant)
        return complain("there is no command '%s', but there is '%s'", word, meant);
    return complain("there is no command '%s'", word);
}

static bool parse_word(struct arguments *arguments, const char *word)
{
    const struct command_text *command = &help_commands[arguments->command];

    if (arguments->command == COMMAND_NONE && strcmp(word, "help") == 0) {
        arguments->help = true;
        return true;
    }
    if (arguments->command == COMMAND_NONE) {
        if (strcmp(word, "delete") == 0) /* "delete" is the protocol's name for this command. */
            word = "del";
        for (unsigned i = 1; i < help_command_count; i++) {
            if (strcmp(help_commands[i].name, word) == 0)
                arguments->command = (enum command)i;
        }
        complaints_about = arguments->command;
        return arguments->command != COMMAND_NONE || complain_of_command(word);
    }
    if (arguments->positional_count == command->max) {
        return complain("'%s' is one argument too many (at most %u): shoal %s%s%s", word,
                        command->max, command->name, *command->arguments ? " " : "",
                        command->arguments);
    }
    arguments->positional[arguments->positional_count++] = word;
    return true;
}

static bool is_only_for_registers(const struct flag *flag)
{
    for (enum command command = 0; command < help_command_count; command++) {
        if (help_takes(command, flag) != (command == COMMAND_REGISTER))
            return false;
    }
    return true;
}

bool arguments_have_one_value(const struct arguments *arguments, unsigned at)
{
    return (arguments->positional_count > at) + !!arguments->value + !!arguments->file == 1;
}

/* Checks a flag that is given with different values. Usually the last one counts, so that it can
 * override an alias. But a flag that chooses data or sets a condition must not be dropped. */
static bool check_repeated(enum command command, const struct flag *flag)
{
    static const char *const choosing[] = {"prefix", "after", "before", "at",      "as",
                                           "backup", "value", "file",   "context", "if-match",
                                           "min",    "max",   "delete", "copy"};

    if (strcmp(flag->name, "keep") == 0)
        return complain("give --keep once, with commas between its rules");
    if (strcmp(flag->name, "where") == 0)
        return complain("give --where once, with all fields in one JSON object");
    if (flag->type == FLAG_QUERY)
        return complain("give --%s once", flag->name);
    if (command == COMMAND_LOAD && strcmp(flag->name, "key") == 0)
        return complain("load takes one --key; for a key of several parts, convert the file as "
                        "the manual's use/moving-in.md shows");
    if (command == COMMAND_RESTORE &&
        (strcmp(flag->name, "bucket") == 0 || strcmp(flag->name, "prefix") == 0))
        return complain("restore takes one --%s; run it once for each", flag->name);
    for (unsigned i = 0; i < ARRAY_SIZE(choosing); i++) {
        if (strcmp(flag->name, choosing[i]) == 0)
            return complain("give --%s once", flag->name);
    }
    return true;
}

/* Says what to use in place of a flag that the command does not take, or returns "". */
static const char *advice_instead_of(const struct flag *flag, enum command command)
{
    if (command == COMMAND_DROP && strcmp(flag->name, "limit") == 0)
        return "; to delete only some keys, give --prefix, or find them with shoal scan --limit "
               "and delete each of them";
    return is_only_for_registers(flag) ? "; only registers have it: see shoal help register" : "";
}

/* Makes the checks that need the whole command line. */
static bool check(struct arguments *arguments, const struct seen_flag *seen)
{
    const struct command_text *command = &help_commands[arguments->command];

    for (unsigned i = 0; i < help_flag_count; i++) {
        const struct flag *flag = &help_flags[i];

        if (seen[i].value && !help_takes(arguments->command, flag)) {
            return complain("--%s has no meaning for %s%s", flag->name, command->name,
                            advice_instead_of(flag, arguments->command));
        }
        if (seen[i].differs && !check_repeated(arguments->command, flag))
            return false;
    }
    if (arguments->positional_count == 0 &&
        (arguments->command == COMMAND_LIST || arguments->command == COMMAND_SCAN))
        return complain("usage: shoal %s %s; shoal buckets prints the buckets", command->name,
                        command->arguments);
    if (arguments->positional_count < command->min ||
        (arguments->command == COMMAND_LOCK && !arguments->program))
        return complain("usage: shoal %s %s", command->name, command->arguments);
    if (arguments->command == COMMAND_PUT && !arguments_have_one_value(arguments, 2))
        return complain("put takes one value: " ARGUMENTS_VALUE_FORMS);
    if (help_takes(arguments->command, find_flag("backup", strlen("backup"))) &&
        !arguments->backup && (arguments->at || arguments->encryption_key_file))
        return complain("--at and --encryption-key-file need --backup DIR");
    if (level_has_rival(&arguments->options))
        return complain(
            "--consistency excludes --n, --r, --w, --pr and --pw, whose place it takes");
    if (arguments->watch && arguments->wait)
        return complain("--watch and --wait exclude each other");
    if ((arguments->options.set & SHOAL_OPTION_TTL_MS) &&
        (arguments->options.set & SHOAL_OPTION_KEY_TTL_MS))
        return complain("--ttl-ms and --key-ttl-ms exclude each other");
    if (arguments->backup &&
        (arguments->options.set & ~(SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_REGISTERS)))
        return complain("--backup excludes the options of a request, such as --consistency, "
                        "--context, --lww and --head");
    if (arguments->sibling && arguments->options.context.size)
        return complain("--sibling and --context exclude each other");
    if (arguments->sibling && arguments->options.overwrite)
        return complain("--sibling and --overwrite exclude each other");
    if (arguments->sibling && arguments->options.lww)
        return complain("--sibling and --lww exclude each other");
    if (arguments->sibling && arguments->keep_last)
        return complain("--sibling and --keep-last exclude each other");
    if (arguments->sibling) /* The bucket's default may be lww, which would replace the values. */
        arguments->options.set |= SHOAL_OPTION_LWW;
    return true;
}

static bool check_ttl_and_retry(const struct shoal_options *options)
{
    if (ttl_looks_like_unix_time(options->ttl_ms, shoal_unix_ms(NULL)))
        return complain("--%s " TTL_UNIX_TIME_TEXT,
                        options->set & SHOAL_OPTION_KEY_TTL_MS ? "key-ttl-ms" : "ttl-ms");
    if (options->retry && !(options->set & SHOAL_OPTION_REQUEST_ID))
        return complain("--retry would make a new write; give the first attempt's --request-id");
    return true;
}

/* Adds the nodes of a list such as host:port,host:port. */
static bool add_nodes(struct arguments *arguments, const char *text)
{
    CLEANUP(mem_freep) char *copy = mem_string(text);
    char *rest = copy;

    arguments->nodes_from_variable = true;
    for (char *at; (at = strsep(&rest, ","));) {
        const struct bytes node = line_trim(bytes_of_string(at));

        memmove(at, node.data, node.size);
        at[node.size] = '\0';
        if (*at && !add_node(arguments, at))
            return false;
    }
    return true;
}

/* An environment variable that asks for TLS also applies to the nodes of --node, so that no token
 * is sent in plain text by mistake. SHOAL_TLS is really a setting of the node. The tool obeys it so
 * that a health check works in the node's container. */
static void choose_tls(struct arguments *arguments, const char *nodes)
{
    struct shoal_tls *tls = &arguments->tls_settings;
    const struct {
        const char **value, *variable;
    } settings[] = {{&tls->ca_file, "SHOAL_CA_FILE"},
                    {&tls->certificate_file, "SHOAL_CERTIFICATE_FILE"},
                    {&tls->key_file, "SHOAL_KEY_FILE"},
                    {&tls->server_name, "SHOAL_SERVER_NAME"}};
    const char *mode = getenv("SHOAL_TLS");

    if ((nodes && strcasestr(nodes, "shoals://")) || (mode && strcmp(mode, "required") == 0))
        arguments->tls = true;
    for (unsigned i = 0; i < ARRAY_SIZE(settings); i++) {
        const char *variable = getenv(settings[i].variable);

        if (*settings[i].value)
            arguments->tls = true;
        else if (variable && *variable)
            *settings[i].value = variable;
    }
}

static bool choose_zone(struct arguments *arguments)
{
    const struct command_text *command = &help_commands[arguments->command];

    if (!(command->traits & ROUTES)) {
        return !arguments->zone ||
               complain("--zone has no meaning for %s, which asks the nodes that you name",
                        command->name);
    }
    if (!arguments->zone)
        arguments->zone = getenv("SHOAL_CLIENT_ZONE");
    return !arguments->zone || strlen(arguments->zone) < CLIENT_ZONE_SIZE ||
           complain("the name of a zone has at most %d bytes", CLIENT_ZONE_SIZE - 1);
}

/* Any quorum flag turns the variable's level off. That is a surprise if the flag is not for the
 * command's own work, as with --r in a put. */
static void warn_of_lost_level(const struct arguments *arguments)
{
    const bool gets = help_commands[arguments->command].traits & SIGNED
                          ? strcmp(arguments->positional[0], "get") == 0
                          : strstr(arguments->mode, "get") != NULL; /* only bench has a mode */
    const bool writes = !gets && help_takes(arguments->command, find_flag("w", strlen("w")));

    if (!(arguments->options.set & (writes ? SHOAL_OPTION_W : SHOAL_OPTION_R))) {
        (void)complain("warning: SHOAL_CLIENT_CONSISTENCY is ignored beside --n, --r, --w, --pr "
                       "or --pw, so give --%s too",
                       writes ? "w" : "r");
    }
}

/* Applies SHOAL_CLIENT_CONSISTENCY. The commands for backups and exports ignore it, because a
 * variable that was set for an application must not weaken their quorums. */
static bool choose_level(struct arguments *arguments)
{
    const enum command command = arguments->command;
    const char *variable = getenv("SHOAL_CLIENT_CONSISTENCY");
    const struct bytes word = line_trim(bytes_of_string(variable ? variable : ""));
    struct shoal_options options = arguments->options;

    if (word.size == 0 || !help_takes(command, find_flag("consistency", strlen("consistency"))) ||
        (command >= COMMAND_BACKUP && command < COMMAND_STATUS) || arguments->registers ||
        arguments->backup || (options.set & SHOAL_OPTION_CONSISTENCY))
        return true;
    if (!level_parse(word, &options.consistency))
        return complain("SHOAL_CLIENT_CONSISTENCY takes " CONSISTENCY_NAMES ", not '%s'", variable);
    options.set |= SHOAL_OPTION_CONSISTENCY;
    if (level_has_rival(&options))
        warn_of_lost_level(arguments);
    else
        arguments->options = options;
    return true;
}

static void set_defaults(struct arguments *arguments)
{
    *arguments = (struct arguments){.connections = 1,
                                    .retry_seconds = UINT64_MAX, /* see default_retry_seconds */
                                    .keys = 100000,
                                    .value_size = 100,
                                    .get_percent = 50,
                                    .mode = "mixed"};
    arguments->options.sloppy = true;
}

static bool looks_like_flag(const struct arguments *arguments, const char *word)
{
    if (word[0] != '-' || word[1] == '\0')
        return false;
    return !(help_commands[arguments->command].traits & SIGNED) || word[1] < '0' || word[1] > '9';
}

/* If a script passes an unset variable as the key, `lock` would take the first word after "--" for
 * the key. That word is meant so if it begins with a dash, or if a second "--" follows it. `rest`
 * has the words behind the first "--", and ends with NULL. */
static bool check_lock_key(const struct arguments *arguments, char *const *rest)
{
    if (arguments->command != COMMAND_LOCK || arguments->positional_count != 1 || !rest[0] ||
        rest[0][0] == '-' || (rest[1] && strcmp(rest[1], "--") == 0))
        return true;
    return complain("no key stands before --. Is a variable unset? If '%s' is the key, put another "
                    "-- behind it",
                    rest[0]);
}

/* `register del b k --version 7` must not print the tool's version, and then report success. */
static bool check_help_or_version(const struct arguments *arguments)
{
    if (arguments->help || arguments->positional_count == 0)
        return true;
    return complain("--version only prints the tool's version, so it takes no arguments%s",
                    arguments->command == COMMAND_REGISTER ? "; the condition is --if-match" : "");
}

/* A follower without a time limit waits for the cluster for ever. */
static uint64_t default_retry_seconds(const struct arguments *arguments)
{
    return arguments->command == COMMAND_FOLLOW && !arguments->wait_ms.given ? UINT32_MAX : 30;
}

bool arguments_parse(struct arguments *arguments, int argc, char *const *argv, const char *nodes)
{
    CLEANUP(mem_freep) struct seen_flag *seen = mem_alloc(help_flag_count * sizeof(*seen));

    set_defaults(arguments);
    complaints_about = COMMAND_NONE;
    arguments->positional = mem_alloc(((size_t)argc + OPTIONAL_MAX) * sizeof(const char *));
    arguments->numbers = mem_alloc((size_t)argc * sizeof(const char *));
    for (int i = 1; i < argc; i++) {
        const bool flag = !arguments->has_dashes && looks_like_flag(arguments, argv[i]);
        const bool dashes = strcmp(argv[i], "--") == 0;

        if (arguments->command == COMMAND_LOCK && arguments->positional_count == 2 &&
            (dashes || !flag)) {
            arguments->program = i + dashes < argc ? argv + i + dashes : NULL;
            break;
        }
        if (flag && dashes) {
            if (!check_lock_key(arguments, argv + i + 1))
                return false;
            arguments->has_dashes = true;
            continue;
        }
        if (flag ? !parse_flag(arguments, argc, argv, &i, seen) : !parse_word(arguments, argv[i]))
            return false;
    }
    if (arguments->help || arguments->version)
        return check_help_or_version(arguments);
    if (arguments->command == COMMAND_NONE)
        return complain("no command was given");
    if (!check(arguments, seen) || !check_ttl_and_retry(&arguments->options) ||
        !choose_zone(arguments) || !choose_level(arguments))
        return false;
    if (arguments->retry_seconds == UINT64_MAX)
        arguments->retry_seconds = default_retry_seconds(arguments);
    if (arguments->node_count == 0 && nodes && !add_nodes(arguments, nodes))
        return false;
    choose_tls(arguments, nodes);
    return arguments->node_count > 0 || add_node(arguments, NODE_DEFAULT);
}

void arguments_fini(struct arguments *arguments)
{
    mem_free(arguments->positional);
    mem_free(arguments->numbers);
    for (unsigned i = 0; i < arguments->node_count; i++)
        mem_free((void *)arguments->nodes[i]);
    buffer_fini(&arguments->context);
}
