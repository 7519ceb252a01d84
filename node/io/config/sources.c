/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/config.h"
#include "node/io/config/private.h"
#include "node/io/config/text.h"
#include "node/io/config/value.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/text_file.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include <ini.h>

enum { SETTING_KEY_SIZE = 64 };
static const char variable_prefix[] = "SHOAL_";

/* --- the file --- */

struct file_reader {
    struct config *config;
    const char *path;
    const char *rest;
    char text[CONFIG_LINE_SIZE_MAX + 1]; /* of the current line */
    unsigned line;
    char *errors; /* "": none */
};

static const char *section_fault(const char *line)
{
    const char *end = strchr(line, ']');

    if (!end)
        return "the section's name does not end: [bucket NAME]";
    if (end - line - 1 > CONFIG_SECTION_SIZE_MAX)
        return "the section's name is too long: 48 bytes are allowed";
    if (strcspn(end + 1, ";#") > strspn(end + 1, " \t"))
        return "text follows the section's name: each setting takes a line of its own";
    return NULL;
}

/* Finds lines that libinih would silently misread. */
static const char *line_fault(const char *line, size_t size)
{
    if (size > CONFIG_LINE_SIZE_MAX)
        return "the line is too long: 190 bytes are allowed; a list takes one line a value";
    if (line[0] == ' ' || line[0] == '\t')
        return "the line is indented: settings begin in the first column";
    if (line[0] == '[')
        return section_fault(line);
    if (!strpbrk(line, "=:"))
        return "neither `key = value`, nor [bucket NAME], nor a comment";
    return NULL;
}

static bool is_blank(char character)
{
    return character == ' ' || character == '\t';
}

/* Returns the size of a setting's line without its trailing comment. A comment begins with `;` or
 * `#` after a blank, outside quotes. A path may contain something like " #1", so in a path the `#`
 * must also be followed by a blank. */
static size_t size_without_comment(const char *line, size_t size)
{
    const size_t key_size = strcspn(line, " \t=:\r\n");
    const bool path = key_size > 4 && (text_begins_with(line + key_size - 4, "_dir") ||
                                       text_begins_with(line + key_size - 4, "file"));
    size_t at = strcspn(line, "=:\r\n") + 1;

    if (at >= size || line[0] == '[')
        return size;
    at += strspn(line + at, " \t");
    if (line[at] == '"' || line[at] == '\'') {
        const char *end = memchr(line + at + 1, line[at], size - at - 1);

        at = end ? (size_t)(end - line) : size;
    }
    for (; at < size; at++) {
        const bool alone = at + 1 == size || is_blank(line[at + 1]) || line[at + 1] == '#';

        if (is_blank(line[at - 1]) && (line[at] == ';' || (line[at] == '#' && (alone || !path))))
            return at;
    }
    return size;
}

/* Gives libinih the next line, and counts it. Comments and faulty lines are passed as empty ones.
 * Nothing is read after a faulty section header. */
static char *next_line(char *line, int size, void *stream)
{
    struct file_reader *reader = stream;
    const char *from =
        (const char *)text_file_without_bom(bytes_of(reader->rest, strnlen(reader->rest, 3))).data;
    size_t length = strcspn(from, "\r\n");
    size_t indent = strspn(from, " \t");
    const char *fault = NULL;

    if (*from == '\0')
        return NULL;
    reader->line++;
    reader->rest = from + length + (from[length] == '\r');
    reader->rest += *reader->rest == '\n';
    length = size_without_comment(from, length);
    (void)snprintf(reader->text, sizeof(reader->text), "%.*s", (int)length, from);
    if (indent >= length || from[indent] == '#' || from[indent] == ';')
        length = 0;
    else
        fault = line_fault(reader->text, length);
    if (fault) {
        const struct lookalike odd = lookalike_find(reader->text);

        config_add_error(reader->errors, "%s:%u: %s%s%s", reader->path, reader->line, fault,
                         odd.at ? "; the line holds " : "", odd.at ? odd.name : "");
        length = 0;
        if (*from == '[')
            reader->rest = "";
    }
    assert(length < (size_t)size - 1);
    memcpy(line, from, length);
    memcpy(line + length, "\n", 2);
    return line;
}

static int unknown_key(char *error, const char *where, const char *what, const char *key,
                       const char *close)
{
    return config_add_error(error, "%s: unknown %s '%s'%s%s%s", where, what, key,
                            close ? "; did you mean '" : "", close ? close : "", close ? "'?" : "");
}

/* libinih's callback. It notes errors itself and never returns 0, so that parsing goes on. */
static int on_pair(void *user, const char *section, const char *key, const char *value)
{
    struct file_reader *reader = user;
    const struct setting *setting = setting_find(key);
    char origin[CONFIG_ORIGIN_SIZE], *errors = reader->errors;
    const char *written = reader->text + strcspn(reader->text, "=:") + 1;
    const struct source source = {CONFIG_FILE, origin};

    written += strspn(written, " \t");
    if (*written == '"' || *written == '\'') /* libinih would cut a quoted value at a `;` */
        value = written;
    (void)snprintf(origin, sizeof(origin), "%s:%u", reader->path, reader->line);
    if (*section) {
        config_set_bucket(reader->config, section, key, value, &source, errors);
    } else if (!setting && config_is_bucket_key(key)) {
        const bool has_general = strcmp(key, "dw") == 0 || strcmp(key, "consistency") == 0;

        config_add_error(errors, "%s: '%s' belongs below a line such as [bucket NAME]%s%s", origin,
                         key, has_general ? "; for all buckets, set default_" : "",
                         has_general ? key : "");
    } else if (!setting) {
        unknown_key(errors, origin, "key", key, setting_suggest(key));
    } else {
        config_set(reader->config, setting, value, &source, errors);
    }
    return 1;
}

int config_read_text(struct config *config, const char *path, const char *text,
                     char ret_error[static CONFIG_ERROR_SIZE])
{
    struct file_reader reader = {.config = config, .path = path, .rest = text, .errors = ret_error};
    int r;

    ret_error[0] = '\0';
    r = ini_parse_stream(next_line, &reader, on_pair, &reader);
    if (ret_error[0])
        return CONFIG_E_INVALID;
    return r == 0 ? 0 : config_add_error(ret_error, "%s:%d: cannot be parsed", path, MAX(r, 0));
}

/* --- the environment --- */

/* Whether the variable belongs to the tool or to shoal-start-node, names the file, or is one that
 * Kubernetes injects for a service called shoal or shoal-something: SHOAL_SERVICE_HOST, SHOAL_PORT,
 * SHOAL_PORT_7401_TCP_ADDR, SHOAL_CLIENT_SERVICE_PORT, ... */
static bool is_foreign_variable(const char *key)
{
    static const char *const names[] = {
        "CONFIG",           "NODES",       "TOKEN_FILE",         "CA_FILE",
        "CERTIFICATE_FILE", "KEY_FILE",    "SERVER_NAME",        "FAILOVER",
        "CLIENT_REGION",    "CLIENT_ZONE", "CLIENT_CONSISTENCY", "UNDER_COMPOSE"};
    const char *port = strstr(key, "_PORT");

    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        if (strcmp(key, names[i]) == 0)
            return true;
    }
    return text_begins_with(key, "SERVICE_") || strstr(key, "_SERVICE_") ||
           strcmp(key, "PORT") == 0 || text_begins_with(key, "PORT_") ||
           (port && (port[5] == '\0' || port[5] == '_'));
}

static void warn_unknown(struct config *config, const char *name, const char *close)
{
    char why[2 * SETTING_KEY_SIZE];

    (void)snprintf(why, sizeof(why), "there is no such setting%s%s",
                   close ? "; the closest is " : "", close ? close : "");
    config_warn(config, name, why);
}

/* A list's values are separated by commas or spaces. */
static void set_list(struct config *config, const struct setting *setting, const char *text,
                     const struct source *source, char *errors)
{
    CLEANUP(mem_freep) char *values = mem_string(text);
    char *rest = NULL;

    /* The whole list may be in quotes. If unquoting fails, the text stays as it is, and config_set
     * reports the faulty value. */
    (void)config_unquote(values);
    for (char *value = strtok_r(values, ", \t", &rest); value;
         value = strtok_r(NULL, ", \t", &rest))
        config_set(config, setting, value, source, errors);
}

/* The key that the variable `name` stands for, in lower case. */
static void variable_key(const char *name, char key[static SETTING_KEY_SIZE])
{
    size_t size = 0;

    for (name += strlen(variable_prefix); *name && size < SETTING_KEY_SIZE - 1; name++)
        key[size++] = (char)(*name >= 'A' && *name <= 'Z' ? *name - 'A' + 'a' : *name);
    key[size] = '\0';
}

static bool is_empty(const char *written)
{
    CLEANUP(mem_freep) char *text = mem_string(written);

    return !config_unquote(text) && *text == '\0';
}

/* An empty variable counts as unset, because Compose passes unset variables as empty ones. The
 * exception is SHOAL_LISTEN_ADMIN, which deployments leave empty to close the admin port. Even that
 * replaces only the default, and never a configured value. */
static void read_empty(struct config *config, const struct setting *setting, const char *name,
                       char *errors)
{
    if (setting != setting_find("listen_admin"))
        return;
    config_set(config, setting, "", &(struct source){CONFIG_DEFAULT, name}, errors);
    if (*config->node.listen_admin)
        config_warn(config, name, "it is empty; to close the admin port, set it to off");
}

static void read_variable(struct config *config, const char *variable, char *errors)
{
    const char *value = strchr(variable, '=');
    char name[CONFIG_ORIGIN_SIZE], key[SETTING_KEY_SIZE];
    const struct source source = {CONFIG_VARIABLE, name};
    const struct setting *setting;

    if (!value || !text_begins_with(variable, variable_prefix))
        return;
    (void)snprintf(name, sizeof(name), "%.*s", (int)(value - variable), variable);
    variable_key(name, key);
    setting = setting_find(key);
    if (!setting) {
        if (!is_foreign_variable(name + strlen(variable_prefix)))
            warn_unknown(config, name, setting_suggest(key));
    } else if (is_empty(value + 1)) {
        read_empty(config, setting, name, errors);
    } else if (setting_is_list(setting)) {
        set_list(config, setting, value + 1, &source, errors);
    } else {
        config_set(config, setting, value + 1, &source, errors);
    }
}

int config_read_variables(struct config *config, char *const *variables,
                          char ret_error[static CONFIG_ERROR_SIZE])
{
    ret_error[0] = '\0';
    for (; *variables; variables++)
        read_variable(config, *variables, ret_error);
    return ret_error[0] ? CONFIG_E_INVALID : 0;
}

/* --- the command line --- */

static const struct {
    const char *name;
    enum config_action action;
    bool has_argument;
} actions[] = {
    {"help", ACTION_HELP, false},        {"version", ACTION_VERSION, false},
    {"make_key", ACTION_MAKE_KEY, true}, {"print_config", ACTION_PRINT_CONFIG, false},
    {"check", ACTION_CHECK, true},       {"config", ACTION_RUN, true},
    {"trust_store", ACTION_RUN, false},  {"make_token", ACTION_MAKE_TOKEN, true},
    {"allow", ACTION_RUN, true},         {"bucket", ACTION_RUN, true},
    {"exact_bucket", ACTION_RUN, true},  {"requests_per_s", ACTION_RUN, true},
    {"bytes_per_s", ACTION_RUN, true},   {"token_file", ACTION_RUN, true},
    {"throwaway", ACTION_RUN, false},    {"port", ACTION_RUN, true},
    {"until_eof", ACTION_RUN, false},    {"http_port", ACTION_RUN, true},
    {"bucket_prefix", ACTION_RUN, true},
};

/* One flag of the command line. Its value follows an `=`, or is the next argument. */
struct flag {
    char key[SETTING_KEY_SIZE];        /* with underscores */
    char origin[SETTING_KEY_SIZE + 2]; /* "--key" as written */
    const char *value;                 /* NULL: none yet */
    const struct setting *setting;     /* NULL: the flag is an action */
    int action;                        /* its index in `actions`; negative: none */
};

static int action_find(const char *key)
{
    for (unsigned i = 0; i < ARRAY_SIZE(actions); i++) {
        if (strcmp(actions[i].name, key) == 0)
            return (int)i;
    }
    return -1;
}

static const char *flag_suggest(const char *key)
{
    const char *closest = setting_suggest(key);
    unsigned distance = closest ? word_distance(key, closest) : UINT_MAX;

    for (unsigned i = 0; i < ARRAY_SIZE(actions); i++)
        closest = word_is_closer(key, actions[i].name, &distance) ? actions[i].name : closest;
    return closest;
}

static int parse_flag(const char *text, struct flag *flag, char *ret_error)
{
    size_t size;

    *flag = (struct flag){.action = -1};
    if (strcmp(text, "-h") == 0)
        text = "--help";
    if (strcmp(text, "-V") == 0)
        text = "--version";
    if (!text_begins_with(text, "--") || text[2] == '\0') {
        return config_add_error(
            ret_error,
            "unexpected argument '%s': a configuration file is named by --config, and "
            "shoald --help lists what there is",
            text);
    }
    size = strcspn(text + 2, "=");
    flag->value = text[2 + size] == '=' ? text + 3 + size : NULL;
    size = MIN(size, sizeof(flag->key) - 1);
    (void)snprintf(flag->origin, sizeof(flag->origin), "--%.*s", (int)size, text + 2);
    for (size_t i = 0; i < size; i++)
        flag->key[i] = (char)(text[2 + i] == '-' ? '_' : text[2 + i]);
    flag->setting = setting_find(flag->key);
    flag->action = action_find(flag->key);
    if (!flag->setting && flag->action < 0)
        return unknown_key(ret_error, flag->origin, "flag", flag->key, flag_suggest(flag->key));
    return 0;
}

/* Reads the flag at *index, and steps over it and its value. After an unknown flag it also skips
 * the next word, unless that is a flag. */
static int next_flag(int count, char *const *arguments, int *index, struct flag *flag,
                     char *ret_error)
{
    int r = parse_flag(arguments[(*index)++], flag, ret_error);
    bool takes_value;

    if (r != 0 && flag->key[0] && !flag->value && *index < count &&
        !text_begins_with(arguments[*index], "--"))
        (*index)++;
    if (r != 0)
        return r;
    if (flag->setting && flag->setting->kind == SETTING_BOOLEAN && !flag->value)
        flag->value = "true";
    takes_value = flag->setting || actions[flag->action].has_argument;
    if (!takes_value && flag->value)
        return config_add_error(ret_error, "%s takes no value", flag->origin);
    if (takes_value && !flag->value) {
        if (*index >= count)
            return config_add_error(ret_error, "%s: its value is missing", flag->origin);
        flag->value = arguments[(*index)++];
    }
    return 0;
}

int config_read_flags(struct config *config, int count, char *const *arguments,
                      char ret_error[static CONFIG_ERROR_SIZE])
{
    ret_error[0] = '\0';
    for (int i = 1; i < count;) {
        struct flag flag;
        struct source source = {CONFIG_FLAG, flag.origin};

        if (next_flag(count, arguments, &i, &flag, ret_error) == 0 && flag.setting)
            config_set(config, flag.setting, flag.value, &source, ret_error);
    }
    return ret_error[0] ? CONFIG_E_INVALID : 0;
}

int config_read_arguments(struct config_arguments *ret_arguments, int count, char *const *arguments,
                          char ret_error[static CONFIG_ERROR_SIZE])
{
    struct config_arguments read = {0};

    ret_error[0] = '\0';
    for (int i = 1; i < count;) {
        struct flag flag;

        if (next_flag(count, arguments, &i, &flag, ret_error) != 0 || flag.action < 0)
            continue;
        if (strcmp(flag.key, "config") == 0) {
            read.config_file = flag.value;
        } else if (strcmp(flag.key, "trust_store") == 0) {
            read.trust_store = true;
        } else if (strcmp(flag.key, "allow") == 0) {
            read.token.allow = flag.value;
        } else if (strcmp(flag.key, "token_file") == 0) {
            read.token.file = flag.value;
        } else if (strcmp(flag.key, "requests_per_s") == 0) {
            read.token.per_s[AUTH_REQUESTS] = flag.value;
        } else if (strcmp(flag.key, "bytes_per_s") == 0) {
            read.token.per_s[AUTH_BYTES] = flag.value;
        } else if (strstr(flag.key, "bucket")) { /* also exact_bucket and bucket_prefix */
            if (read.token.bucket_count == AUTH_PREFIXES_MAX)
                return config_add_error(ret_error, "--bucket: more than %d", AUTH_PREFIXES_MAX);
            read.token.exact[read.token.bucket_count] = strcmp(flag.key, "bucket_prefix") != 0;
            read.token.buckets[read.token.bucket_count++] = flag.value;
        } else if (strcmp(flag.key, "throwaway") == 0) {
            read.throwaway.wanted = true;
        } else if (strcmp(flag.key, "port") == 0) {
            read.throwaway.port = flag.value;
        } else if (strcmp(flag.key, "http_port") == 0) {
            read.throwaway.http_port = flag.value;
        } else if (strcmp(flag.key, "until_eof") == 0) {
            read.throwaway.until_eof = true;
        } else {
            read.action = actions[flag.action].action;
            read.argument = flag.value;
        }
    }
    if (ret_error[0])
        return CONFIG_E_INVALID;
    if ((read.token.allow || read.token.file || read.token.bucket_count > 0 ||
         read.token.per_s[AUTH_REQUESTS] || read.token.per_s[AUTH_BYTES]) &&
        read.action != ACTION_MAKE_TOKEN)
        return config_add_error(
            ret_error, "--token-file, --allow, buckets and rates say what --make-token is to make");
    if ((read.throwaway.port || read.throwaway.until_eof) && !read.throwaway.wanted)
        return config_add_error(ret_error, "--port and --until-eof need --throwaway; to choose the "
                                           "port of a node, use --listen-client HOST:PORT");
    if (read.throwaway.http_port && !read.throwaway.wanted)
        return config_add_error(ret_error, "--http-port needs --throwaway; beside a real node, run "
                                           "`shoal gateway`");
    read.token.name = read.argument;
    *ret_arguments = read;
    return 0;
}
