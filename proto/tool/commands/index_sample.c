/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/commands/index_sample.h"

#include "proto/base/base64.h"
#include "proto/tool/reads/sample.h"

/* No further bucket is sampled after this time, so that a list of many buckets stays quick. */
enum { ALL_SAMPLES_US = SAMPLE_MS * 1000 };

static json_t *summarise_field(struct values values, const char *text)
{
    json_t *summary = json_object();
    uint8_t room[INDEX_FIELD_SIZE_MAX];
    char similar[INDEX_FIELD_SIZE_MAX + 1];
    struct index_field field;
    struct field_types types;
    enum field_search search = FIELD_FOUND;

    if (index_field_parse(bytes_of_string(text), room, &field))
        return summary;
    types = sample_count_types(values, field.path, field.is_array);
    for (enum field_type type = 0; type < FIELD_TYPES; type++) {
        (void)json_object_set_new(summary, field_type_name(type),
                                  json_integer((json_int_t)types.of[type]));
    }
    if (types.is_never_set)
        search = sample_search_field(values, field.path, similar);
    (void)json_object_set_new(summary, "found", json_boolean(search == FIELD_FOUND));
    if (search == FIELD_FOUND_SIMILAR)
        (void)json_object_set_new(summary, "similar", json_string(similar));
    return summary;
}

/* Returns NULL if there is no sample. `bucket` is in base64. */
static json_t *summarise_bucket(const struct tool *tool, const json_t *indexes, const char *bucket)
{
    CLEANUP(buffer_fini) struct buffer name = {0};
    CLEANUP(sample_fini) struct sample sample = {0};
    json_t *fields;

    if (!base64_decode(bucket, &name) ||
        !sample_take(tool, shoal_view(name.data, name.size), SAMPLE_FULL, &sample) ||
        sample.all.count == 0)
        return NULL;
    fields = json_object();
    JSON_EACH (index, indexes) {
        if (!json_has_string(index, "bucket", bucket))
            continue;
        JSON_EACH (field, json_object_get(index, "fields")) {
            const char *text = json_string_value(field);

            if (text && !json_object_get(fields, text))
                (void)json_object_set_new(fields, text, summarise_field(sample.all, text));
        }
    }
    return json_pack("{ss sI sI sI sb so}", "bucket", bucket, "values",
                     (json_int_t)sample.all.count, "registers", (json_int_t)sample.registers.count,
                     "objects", (json_int_t)sample_count_objects(sample.all), "whole",
                     sample.is_whole, "fields", fields);
}

json_t *index_samples_take(const struct tool *tool, const json_t *indexes)
{
    const uint64_t until_us = shoal_now_us() + ALL_SAMPLES_US;
    json_auto_t *tried = json_object();
    json_t *summaries = json_array();

    JSON_EACH (index, indexes) {
        const char *bucket = json_get_string(index, "bucket");

        if (json_object_get(tried, bucket) || shoal_now_us() >= until_us)
            continue;
        (void)json_object_set_new(tried, bucket, json_true());
        /* This ignores NULL. */
        (void)json_array_append_new(summaries, summarise_bucket(tool, indexes, bucket));
    }
    return summaries;
}

static void print_field(const char *field, const json_t *summary)
{
    const char *similar = json_get_string(summary, "similar");

    (void)fputs("  ", stdout);
    tool_print_escaped(shoal_text(field), " ");
    if (json_get_bool(summary, "found")) {
        printf(": missing or null in %lld", json_get_number(summary, "missing"));
        for (enum field_type type = 0; type < FIELD_MISSING; type++) {
            const json_int_t count = json_get_number(summary, field_type_name(type));

            if (count > 0)
                printf(", %s in %lld", field_type_name(type), count);
        }
    } else {
        (void)fputs(": no value has this field", stdout);
    }
    if (similar[0]) {
        (void)fputs("; did you mean ", stdout);
        tool_write_word(stdout, similar);
        (void)fputc('?', stdout);
    }
    (void)fputc('\n', stdout);
}

static void print_bucket(const json_t *summary)
{
    const json_int_t values = json_get_number(summary, "values"),
                     registers = json_get_number(summary, "registers"),
                     objects = json_get_number(summary, "objects");
    const char *field;
    json_t *types;

    (void)fputs("\nA sample of the bucket", stdout);
    tool_print_name(json_get_string(summary, "bucket"));
    printf(" has %lld value%s", values, values == 1 ? "" : "s");
    if (registers > 0)
        printf(", %lld of them in registers", registers);
    if (objects == 0) {
        puts(".\n  None is a JSON object, and a query finds nothing else. Load a table with "
             "--as-json.");
        return;
    }
    puts(":");
    if (objects < values)
        printf("  not JSON objects: %lld\n", values - objects);
    json_object_foreach(json_object_get(summary, "fields"), field, types)
    {
        print_field(field, types);
    }
}

void index_samples_print(const json_t *summaries)
{
    JSON_EACH (summary, summaries)
        print_bucket(summary);
}
