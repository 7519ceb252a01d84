/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/private.h"
#include "node/io/config/text.h"
#include "node/io/config/value.h"
#include "proto/base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char section_word[] = "bucket";

enum bucket_kind { BUCKET_COUNT, BUCKET_QUORUM, BUCKET_BOOLEAN, BUCKET_TIMEOUT, BUCKET_TTL };

struct bucket_setting {
    const char *key;
    enum rpc_option option;
    enum bucket_kind kind;
    size_t offset; /* in struct rpc_options */
    uint32_t min;
};

#define AT(field) offsetof(struct rpc_options, field)

static const struct bucket_setting table[] = {
    {"n", RPC_OPTION_N, BUCKET_COUNT, AT(n), 1},
    {"r", RPC_OPTION_R, BUCKET_QUORUM, AT(r), 1},
    {"w", RPC_OPTION_W, BUCKET_QUORUM, AT(w), 1},
    {"pr", RPC_OPTION_PR, BUCKET_QUORUM, AT(pr), 0},
    {"pw", RPC_OPTION_PW, BUCKET_QUORUM, AT(pw), 0},
    {"dw", RPC_OPTION_DW, BUCKET_QUORUM, AT(dw), 0},
    {"sloppy", RPC_OPTION_SLOPPY, BUCKET_BOOLEAN, AT(sloppy), 0},
    {"lww", RPC_OPTION_LWW, BUCKET_BOOLEAN, AT(lww), 0},
    {"notfound_ok", RPC_OPTION_NOTFOUND_OK, BUCKET_BOOLEAN, AT(notfound_ok), 0},
    {"timeout_ms", RPC_OPTION_TIMEOUT_MS, BUCKET_TIMEOUT, AT(timeout_ms), 1},
    {"ttl_ms", RPC_OPTION_TTL_MS, BUCKET_TTL, AT(ttl_ms), 0},
};

static const struct {
    const char *name;
    enum rpc_quorum value;
} words[] = {{"one", RPC_QUORUM_ONE}, {"quorum", RPC_QUORUM_MAJORITY}, {"all", RPC_QUORUM_ALL}};

static const char *allowed_values(const struct bucket_setting *setting)
{
    switch (setting->kind) {
    case BUCKET_COUNT:
        return "a number from 1 to 7";
    case BUCKET_QUORUM:
        return setting->min ? "a number from 1 to 7, one, quorum or all"
                            : "a number from 0 to 7, one, quorum or all";
    case BUCKET_BOOLEAN:
        return "true or false";
    case BUCKET_TIMEOUT:
        return "a number from 1 to 60000";
    case BUCKET_TTL:
        return "a number of milliseconds up to 100 years; 0: never expires";
    }
    return "";
}

static bool parse_count(const char *text, uint64_t min, uint64_t max, int32_t *ret_count)
{
    uint64_t number;

    if (!value_number(text, &number) || number < min || number > max)
        return false;
    *ret_count = (int32_t)number;
    return true;
}

static bool parse_quorum(const char *text, uint64_t min, int32_t *ret_count)
{
    for (unsigned i = 0; i < ARRAY_SIZE(words); i++) {
        if (strcmp(words[i].name, text) == 0) {
            *ret_count = words[i].value;
            return true;
        }
    }
    return parse_count(text, min, LAYOUT_OWNERS_MAX, ret_count);
}

static bool parse_option(const struct bucket_setting *setting, const char *text,
                         struct rpc_options *options)
{
    void *field = (char *)options + setting->offset;
    uint64_t number = 0;
    int32_t count = 0;
    bool valid = false;

    switch (setting->kind) {
    case BUCKET_COUNT:
        return parse_count(text, setting->min, LAYOUT_OWNERS_MAX, field);
    case BUCKET_QUORUM:
        return parse_quorum(text, setting->min, field);
    case BUCKET_BOOLEAN:
        return value_boolean(text, field);
    case BUCKET_TIMEOUT:
        valid = parse_count(text, setting->min, TIMEOUT_MS_MAX, &count);
        if (valid)
            *(uint32_t *)field = (uint32_t)count;
        return valid;
    case BUCKET_TTL:
        valid = value_number(text, &number) && number <= TTL_MS_MAX;
        if (valid)
            *(uint64_t *)field = number;
        return valid;
    }
    return false;
}

static struct node_bucket *find_bucket(struct node_config *node, const char *name)
{
    struct node_bucket *buckets = (struct node_bucket *)node->buckets, *added;

    for (unsigned i = 0; i < node->bucket_count; i++) {
        if (strcmp(buckets[i].name, name) == 0)
            return &buckets[i];
    }
    if (node->bucket_count == NODE_BUCKETS_MAX)
        return NULL;
    node->buckets = buckets = mem_resize(buckets, node->bucket_count + 1, sizeof(*buckets));
    added = &buckets[node->bucket_count++];
    *added = (struct node_bucket){0};
    rpc_options_default(&added->options);
    (void)snprintf(added->name, sizeof(added->name), "%s", name);
    return added;
}

/* Returns NULL, or why the section names no bucket. */
static const char *section_bucket(const char *section,
                                  char ret_name[static CONFIG_SECTION_SIZE_MAX + 1])
{
    const size_t size = strlen(section_word);
    const char *fault;

    section += strspn(section, " \t");
    ret_name[0] = '\0';
    if (strncmp(section, section_word, size) == 0 && strspn(section + size, " \t") > 0)
        (void)snprintf(ret_name, CONFIG_SECTION_SIZE_MAX + 1, "%s", section + size);
    fault = config_unquote(ret_name);
    if (fault)
        return fault;
    if (*ret_name == '\0')
        return "only [bucket NAME] is allowed; other settings come before the first section";
    if (!text_is_readable(ret_name))
        return "the name is not printable UTF-8: save the file as UTF-8";
    return lookalike_find(ret_name).at ? "this name only looks like a plain one" : NULL;
}

static const struct bucket_setting *find_setting(const char *key)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        if (strcmp(table[i].key, key) == 0)
            return &table[i];
    }
    return NULL;
}

int config_set_bucket(struct config *config, const char *section, const char *key, const char *text,
                      const struct source *source, char *errors)
{
    const struct bucket_setting *setting = find_setting(key);
    char name[CONFIG_SECTION_SIZE_MAX + 1];
    const char *fault = section_bucket(section, name);
    CLEANUP(mem_freep) char *value = mem_string(text);
    struct node_bucket *bucket;

    if (fault)
        return config_invalid(errors, "%s: section [%s]: %s", source->text, section, fault);
    fault = config_unquote(value);
    if (fault) {
        return config_invalid(errors, "%s: [%s] %s = %s: %s", source->text, section, key, text,
                              fault);
    }
    if (!setting) {
        return config_invalid(errors,
                              "%s: unknown key '%s' in [%s]: n, r, w, pr, pw, dw, sloppy, lww, "
                              "notfound_ok, timeout_ms and ttl_ms are allowed there",
                              source->text, key, section);
    }
    bucket = find_bucket(&config->node, name);
    if (!bucket) {
        return config_invalid(errors, "%s: [%s]: more than %d buckets", source->text, section,
                              NODE_BUCKETS_MAX);
    }
    if (bucket->options.set & (uint32_t)setting->option) {
        return config_invalid(errors, "%s: [%s] %s = %s: given before; once is allowed",
                              source->text, section, key, text);
    }
    if (!parse_option(setting, value, &bucket->options)) {
        return config_invalid(errors, "%s: [%s] %s = %s: must be %s", source->text, section, key,
                              text, allowed_values(setting));
    }
    bucket->options.set |= (uint32_t)setting->option;
    return 0;
}

static void option_text(const struct bucket_setting *setting, const struct rpc_options *options,
                        char *text)
{
    const void *field = (const char *)options + setting->offset;

    if (setting->kind == BUCKET_BOOLEAN)
        (void)snprintf(text, VALUE_TEXT_SIZE, "%s", *(const bool *)field ? "true" : "false");
    else if (setting->kind == BUCKET_TTL)
        (void)snprintf(text, VALUE_TEXT_SIZE, "%" PRIu64, *(const uint64_t *)field);
    else
        (void)snprintf(text, VALUE_TEXT_SIZE, "%" PRId32, *(const int32_t *)field);
    for (unsigned i = 0; setting->kind == BUCKET_QUORUM && i < ARRAY_SIZE(words); i++) {
        if (words[i].value == *(const int32_t *)field)
            (void)snprintf(text, VALUE_TEXT_SIZE, "%s", words[i].name);
    }
}

void config_print_bucket(const struct node_bucket *bucket, struct buffer *text)
{
    for (unsigned i = 0; i < ARRAY_SIZE(table); i++) {
        char value[VALUE_TEXT_SIZE];

        if (!(bucket->options.set & (uint32_t)table[i].option))
            continue;
        option_text(&table[i], &bucket->options, value);
        buffer_append(text, table[i].key, strlen(table[i].key));
        buffer_append(text, " = ", 3);
        buffer_append(text, value, strlen(value));
        buffer_append(text, "\n", 1);
    }
}
