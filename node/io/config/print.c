/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/config.h"
#include "node/io/config/private.h"
#include "node/io/config/text.h"
#include "node/io/config/value.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { LINE_SIZE = 8192, ORIGIN_COLUMN = 52 };

__attribute__((format(printf, 2, 3))) static void print(struct buffer *text, const char *format,
                                                        ...)
{
    char line[LINE_SIZE];
    va_list arguments;
    int size;

    va_start(arguments, format);
    size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    assert(size >= 0);
    buffer_append(text, line, MIN((size_t)size, sizeof(line) - 1));
}

static void number_text(enum setting_kind kind, uint64_t number, char text[static VALUE_TEXT_SIZE])
{
    if (kind == SETTING_SIZE)
        value_size_text(number, text);
    else if (kind == SETTING_DURATION && number == DURATION_NEVER)
        (void)snprintf(text, VALUE_TEXT_SIZE, "never");
    else if (kind == SETTING_DURATION)
        value_duration_text(number, text);
    else if (kind == SETTING_PERCENT)
        value_percent_text(number, text);
    else if (kind == SETTING_BOOLEAN)
        (void)snprintf(text, VALUE_TEXT_SIZE, "%s", number ? "true" : "false");
    else if (kind == SETTING_LEVEL)
        (void)snprintf(text, VALUE_TEXT_SIZE, "%s", config_level_names[number]);
    else if (kind == SETTING_TLS)
        (void)snprintf(text, VALUE_TEXT_SIZE, "%s", tls_mode_name(number));
    else
        (void)snprintf(text, VALUE_TEXT_SIZE, "%" PRIu64, number);
}

static void print_value(struct buffer *text, const char *key, const char *value, const char *origin)
{
    const char *quote = config_quote_for(value);
    size_t before = text->size;
    size_t size;

    print(text, "%s = %s%s%s", key, quote, value, quote);
    size = text->size - before;
    print(text, "%*s ; %s\n", size < ORIGIN_COLUMN ? (int)(ORIGIN_COLUMN - size) : 0, "", origin);
}

/* A renamed setting is printed under its first key, because scripts look for that. A line for each
 * key would set it twice when the output is read as a file. */
static void print_setting(const struct config *config, unsigned index, struct buffer *text)
{
    const struct setting *setting = setting_at(index);
    const void *field = (const char *)&config->node + setting->offset;
    const char *key = setting_first_key(setting), *origin = config->origins[index].text;
    char value[VALUE_TEXT_SIZE];

    if (strcmp(key, setting->key) != 0)
        print(text, "; %s is shown under its former name\n", setting->key);
    if (setting_is_list(setting)) {
        const struct config_list *list = field;

        for (unsigned i = 0; i < list->count; i++)
            print_value(text, key, list->at[i], list->origins[i]);
        if (list->count == 0)
            print(text, "; %s is empty\n", key);
    } else if (setting_is_number(setting)) {
        number_text(setting->kind, setting_number(setting, &config->node), value);
        print_value(text, key, value, origin);
    } else {
        print_value(text, key, setting->kind == SETTING_NAME ? field : *(char *const *)field,
                    origin);
    }
}

void config_print(const struct config *config, struct buffer *text)
{
    for (unsigned i = 0; setting_at(i); i++)
        print_setting(config, i, text);
    for (unsigned i = 0; i < config->node.bucket_count; i++) {
        const char *quote = config_quote_for(config->node.buckets[i].name);

        print(text, "[bucket %s%s%s]\n", quote, config->node.buckets[i].name, quote);
        config_print_bucket(&config->node.buckets[i], text);
    }
}

static void help_default(const struct setting *setting, struct buffer *text)
{
    const uint64_t number = setting->by_default.number;
    char value[VALUE_TEXT_SIZE];

    if (setting->by_default.text) {
        print(text, " (%s)", setting->by_default.text);
    } else if (setting->kind == SETTING_DURATION) {
        print(text, " (%g s)", (double)number / 1000);
    } else if (setting_is_number(setting) && setting->kind != SETTING_BOOLEAN) {
        number_text(setting->kind, number, value);
        print(text, " (%s)", value);
    }
}

static void help_setting(const struct setting *setting, struct buffer *text)
{
    const char *help = setting->help;
    char flag[VALUE_TEXT_SIZE];
    const char *sample = "VALUE";

    if (*help == '=') {
        const char *end = strchr(help, '\n');

        print(text, "\n%.*s\n", (int)(end - help - 1), help + 1);
        help = end + 1;
    }
    if (setting->kind == SETTING_HOST_PORT || setting->kind == SETTING_HOST_PORTS)
        sample = "HOST:PORT";
    (void)snprintf(flag, sizeof(flag), "--%s%s%s", setting->key,
                   setting->kind == SETTING_BOOLEAN ? "" : " ",
                   setting->kind == SETTING_BOOLEAN ? "" : sample);
    for (char *at = flag; *at; at++)
        *at = *at == '_' ? '-' : *at;
    print(text, "%c %-30s %s", setting->change == SETTING_LIVE ? '*' : ' ', flag, help);
    help_default(setting, text);
    print(text, "\n");
}

void config_help(struct buffer *text)
{
    print(text,
          "usage: shoald [--config FILE] [--SETTING VALUE ...]\n"
          "\n"
          "Runs a node of Shoal, a replicated key-value store. Each setting below is a flag,\n"
          "a line `setting = value` of the file, with underscores, and a variable\n"
          "SHOAL_SETTING; the flag goes before the variable, that before the file.\n"
          "SIGHUP and `shoal reload` apply the file's settings marked *, and its buckets.\n"
          "\n"
          "  --config FILE                  read settings from FILE (SHOAL_CONFIG)\n"
          "  --print-config                 check the settings; show values and origins\n"
          "  --make-key FILE                make a new cluster key in FILE\n"
          "  --make-token NAME              draw a token for clients: prints a line for\n"
          "                                 client_auth_file, and on standard error the token\n"
          "    --allow read|write|admin|operate  what it is for (read). operate allows\n"
          "                                 commands to the cluster, and no data\n"
          "    --exact-bucket NAME          only for this bucket; may be repeated\n"
          "    --bucket PREFIX              only for buckets that begin so; may be repeated\n"
          "    --requests-per-s NUMBER      at most so many keys and calls on each node\n"
          "    --bytes-per-s SIZE           at most so much of requests and answers, likewise\n"
          "  --check DIR                    read the store of a stopped node\n"
          "  --trust-store                  for this start: the store is no restored copy, so\n"
          "                                 registers need not wait for all other owners.\n"
          "                                 On an older copy they can lose writes\n"
          "  --version, --help\n");
    for (unsigned i = 0; setting_at(i); i++)
        help_setting(setting_at(i), text);
    print(text, "\nDefaults of a bucket's requests (r, w, n, lww, ...) have a section of the\n"
                "file: [bucket NAME].\n");
}
