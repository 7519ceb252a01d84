/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/private.h"
#include "node/io/config/text.h"
#include "node/io/config/value.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/wire/rpc_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { LIST_SIZE = 256 };

static const char section_word[] = "bucket";

static uint64_t option_max(const struct rpc_option_row *option)
{
    return option->type == OPTION_COPIES || option->type == OPTION_QUORUM ? LAYOUT_OWNERS_MAX
                                                                          : option->max;
}

static const char *allowed_values(const struct rpc_option_row *option, char text[static LIST_SIZE])
{
    const char *words = option->type == OPTION_QUORUM ? ", one, quorum or all" : "";

    if (option->type == OPTION_BOOL)
        return "true or false";
    if (option->type == OPTION_LEVEL)
        return CONSISTENCY_NAMES;
    if (option->bit & (RPC_OPTION_TTL_MS | RPC_OPTION_KEY_TTL_MS))
        return "a number of milliseconds up to 100 years; 0: never expires";
    if (rpc_option_spans_regions(option))
        words = ", one, quorum, all, local_one, local_quorum, global_quorum or each_quorum";
    (void)snprintf(text, LIST_SIZE, "a number from %" PRIu64 " to %" PRIu64 "%s", option->min,
                   option_max(option), words);
    return text;
}

static const char *allowed_keys(char text[static LIST_SIZE])
{
    const uint64_t options = rpc_options_per_bucket();
    size_t size = 0;

    BITS_FOR_EACH (i, options) {
        size += (size_t)snprintf(text + size, LIST_SIZE - size, "%s%s", rpc_option_at(i)->name,
                                 i < BITS_LAST(options) ? ", " : ", keep_deletes and sorted");
        assert(size < LIST_SIZE);
    }
    return text;
}

static bool parse_option(const struct rpc_option_row *option, const char *text,
                         struct rpc_options *options)
{
    void *field = (char *)options + option->offset;
    uint64_t number;

    if (option->type == OPTION_BOOL)
        return value_boolean(text, field);
    if (option->type == OPTION_LEVEL)
        return consistency_parse(bytes_of_string(text), field);
    if (option->type == OPTION_QUORUM &&
        rpc_option_parse_word(option, bytes_of_string(text), field))
        return true;
    if (!value_number(text, &number) || number < option->min || number > option_max(option))
        return false;
    rpc_option_set_number(option, options, (int64_t)number);
    return true;
}

static struct node_bucket *find_or_add_bucket(struct node_config *node, const char *name)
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

/* Extracts NAME from the section header `bucket NAME`. Returns NULL on success, and otherwise an
 * error message. */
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

/* Returns NULL on success, and otherwise an error message. */
static const char *set_keep_deletes(struct node_bucket *bucket, const char *value)
{
    if (bucket->keep_deletes_given)
        return "given before; once is allowed";
    bucket->keep_deletes_given = true;
    if (strcmp(value, "0") != 0 &&
        (!value_duration(value, &bucket->keep_deletes_ms) || bucket->keep_deletes_ms > TTL_MS_MAX))
        return "must be a duration of up to 100 years, such as 30 min, 24 h or 7 d";
    return NULL;
}

/* Returns an option of the section that conflicts with this one, or NULL. */
static const struct rpc_option_row *conflicting_option(const struct rpc_option_row *option,
                                                       const struct rpc_options *given)
{
    uint64_t rivals = option->bit & RPC_OPTIONS_OF_LEVEL ? RPC_OPTION_CONSISTENCY : 0;

    if (option->bit == RPC_OPTION_CONSISTENCY)
        rivals = RPC_OPTIONS_OF_LEVEL;
    return given->set & rivals ? rpc_option_first(given->set & rivals) : NULL;
}

bool config_is_bucket_key(const char *key)
{
    const struct rpc_option_row *option = rpc_option_find(bytes_of_string(key));

    return option ? option->scope == RPC_PER_BUCKET
                  : strcmp(key, "sorted") == 0 || strcmp(key, "keep_deletes") == 0;
}

static int refuse_key(const char *section, const char *key, const struct source *source,
                      char *errors)
{
    char allowed[LIST_SIZE];

    if (setting_find(key)) {
        return config_add_error(errors,
                                "%s: '%s' is not a key of [%s]; move it above the first section",
                                source->text, key, section);
    }
    return config_add_error(errors, "%s: unknown key '%s' in [%s]: %s are allowed there",
                            source->text, key, section, allowed_keys(allowed));
}

int config_set_bucket(struct config *config, const char *section, const char *key, const char *text,
                      const struct source *source, char *errors)
{
    const struct rpc_option_row *option = rpc_option_find(bytes_of_string(key));
    const bool sorts = strcmp(key, "sorted") == 0, keeps = strcmp(key, "keep_deletes") == 0;
    char name[CONFIG_SECTION_SIZE_MAX + 1], allowed[LIST_SIZE];
    const char *fault = section_bucket(section, name);
    CLEANUP(mem_freep) char *value = mem_string(text);
    struct node_bucket *bucket;

    if (fault)
        return config_add_error(errors, "%s: section [%s]: %s", source->text, section, fault);
    fault = config_unquote(value);
    if (fault) {
        return config_add_error(errors, "%s: [%s] %s = %s: %s", source->text, section, key, text,
                                fault);
    }
    if (!config_is_bucket_key(key))
        return refuse_key(section, key, source, errors);
    bucket = find_or_add_bucket(&config->node, name);
    if (!bucket) {
        return config_add_error(errors, "%s: [%s]: more than %d buckets", source->text, section,
                                NODE_BUCKETS_MAX);
    }
    if (keeps) {
        fault = set_keep_deletes(bucket, value);
        return fault ? config_add_error(errors, "%s: [%s] %s = %s: %s", source->text, section, key,
                                        text, fault)
                     : 0;
    }
    if (sorts ? bucket->sorted_given : bucket->options.set & option->bit) {
        return config_add_error(errors, "%s: [%s] %s = %s: given before; once is allowed",
                                source->text, section, key, text);
    }
    if (!sorts && conflicting_option(option, &bucket->options)) {
        return config_add_error(
            errors,
            "%s: [%s] %s = %s: the section has %s too; a consistency level takes "
            "the place of n, r, w, pr and pw, so give either it or them",
            source->text, section, key, text, conflicting_option(option, &bucket->options)->name);
    }
    if (sorts ? !value_boolean(value, &bucket->sorted)
              : !parse_option(option, value, &bucket->options)) {
        return config_add_error(errors, "%s: [%s] %s = %s: must be %s", source->text, section, key,
                                text, sorts ? "true or false" : allowed_values(option, allowed));
    }
    bucket->sorted_given |= sorts;
    bucket->options.set |= sorts ? 0 : option->bit;
    return 0;
}

void config_print_bucket(const struct node_bucket *bucket, struct buffer *text)
{
    BITS_FOR_EACH (i, bucket->options.set) {
        const struct rpc_option_row *option = rpc_option_at(i);
        const int64_t number = rpc_option_number(option, &bucket->options);
        char digits[VALUE_TEXT_SIZE];
        const char *value = digits;

        (void)snprintf(digits, sizeof(digits), "%" PRId64, number);
        if (option->type == OPTION_BOOL)
            value = number ? "true" : "false";
        else if (option->type == OPTION_LEVEL)
            value = consistency_name(bucket->options.consistency);
        else if (number < 0)
            value = rpc_quorum_word((int32_t)number);
        buffer_append(text, option->name, option->name_size);
        text_append(text, " = ");
        text_append(text, value);
        text_append(text, "\n");
    }
    if (bucket->keep_deletes_ms > 0) {
        char duration[VALUE_TEXT_SIZE];

        value_duration_text(bucket->keep_deletes_ms, duration);
        text_append(text, "keep_deletes = ");
        text_append(text, duration);
        text_append(text, "\n");
    }
    if (bucket->sorted)
        text_append(text, "sorted = true\n");
}
