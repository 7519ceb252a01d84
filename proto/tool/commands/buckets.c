/* SPDX-License-Identifier: Apache-2.0
 *
 * buckets: adds up the surveys of all loops, and scales them to one copy of the whole ring. */
#include "proto/base/base64.h"
#include "proto/tool/cli/tool.h"

enum { TIMEOUT_MS = 30000 };

static const char *const sizes[] = {"keys", "registers", "bytes"};

struct sums {
    json_t *rows;    /* maps each bucket's name, in base64, to its sums */
    json_t *general; /* the settings of a bucket without a section */
    json_int_t partitions, window_ms, omitted;
};

static json_t *row_of(struct sums *sums, const char *bucket)
{
    if (!json_object_get(sums->rows, bucket))
        (void)json_object_set_new(sums->rows, bucket, json_pack("{ss}", "bucket", bucket));
    return json_object_get(sums->rows, bucket);
}

static void add_field(json_t *sum, const json_t *row, const char *name)
{
    (void)json_object_set_new(
        sum, name, json_integer(json_get_number(sum, name) + json_get_number(row, name)));
}

static void add_answer(void *owner, const char *node, struct shoal_bytes packed)
{
    struct sums *sums = owner;
    json_auto_t *answer = json_of_packed(packed);

    (void)node;
    sums->window_ms = json_get_number(answer, "window_ms");
    sums->partitions += json_get_number(answer, "partitions");
    sums->omitted = MAX(sums->omitted, json_get_number(answer, "omitted"));
    JSON_EACH (row, json_object_get(answer, "buckets")) {
        json_t *sum = row_of(sums, json_get_string(row, "bucket"));

        for (unsigned i = 0; i < ARRAY_SIZE(sizes); i++)
            add_field(sum, row, sizes[i]);
        add_field(sum, row, "gets");
        add_field(sum, row, "writes");
    }
}

/* A bucket with settings has a row even if it is empty. */
static void add_settings(struct sums *sums, json_t *settings)
{
    const char *name;
    json_t *options;

    json_object_foreach(settings, name, options)
    {
        CLEANUP(buffer_fini) struct buffer base64 = {0};

        base64_encode(bytes_of_string(name), &base64);
        buffer_append_u8(&base64, 0);
        (void)json_object_set(row_of(sums, (const char *)base64.data), "settings", options);
    }
}

/* Picks what `default_consistency` and `default_dw` have changed among the defaults of all options.
 */
static void add_general(struct sums *sums, const json_t *options)
{
    if (json_get_number(options, "dw") != 0)
        (void)json_object_set(sums->general, "dw", json_object_get(options, "dw"));
    if (json_object_get(options, "consistency"))
        (void)json_object_set(sums->general, "consistency",
                              json_object_get(options, "consistency"));
}

static json_t *estimate(const struct sums *sums, const json_t *sum, double partitions)
{
    const double seconds = (double)sums->window_ms / 1000,
                 scale = partitions / (double)sums->partitions;
    json_t *settings = json_object_get(sum, "settings");
    json_t *row = json_pack("{sO sf sf so}", "bucket", json_object_get(sum, "bucket"), "gets_per_s",
                            (double)json_get_number(sum, "gets") / seconds, "writes_per_s",
                            (double)json_get_number(sum, "writes") / seconds, "settings",
                            json_incref(settings ? settings : sums->general));

    for (unsigned i = 0; i < ARRAY_SIZE(sizes); i++) {
        const json_int_t found = json_get_number(sum, sizes[i]);

        (void)json_object_set_new(row, sizes[i],
                                  json_integer(MAX((json_int_t)(2 * scale * (double)found + 1) / 2,
                                                   (json_int_t)(found > 0))));
    }
    return row;
}

static json_t *largest_first(const struct sums *sums, double partitions)
{
    json_t *rows = json_array(), *sum;
    const char *name;

    json_object_foreach(sums->rows, name, sum)
    {
        json_t *row = estimate(sums, sum, partitions);
        size_t at = json_array_size(rows);

        while (at > 0 && json_get_number(json_array_get(rows, at - 1), "bytes") <
                             json_get_number(row, "bytes"))
            at--;
        (void)json_array_insert_new(rows, at, row);
    }
    return rows;
}

/* Ends the line. */
static void print_settings(json_t *settings)
{
    const char *name, *before = "  (";
    json_t *value;

    json_object_foreach(settings, name, value)
    {
        printf("%s%s = ", before, name);
        if (json_is_string(value))
            (void)fputs(json_string_value(value), stdout);
        else
            (void)json_dumpf(value, stdout, JSON_ENCODE_ANY);
        before = ", ";
    }
    (void)puts(*before == ',' ? ")" : "");
}

static void print_row(const json_t *row)
{
    printf("%11lld %11lld %15lld %9.1f %9.1f ", json_get_number(row, "keys"),
           json_get_number(row, "registers"), json_get_number(row, "bytes"),
           json_real_value(json_object_get(row, "gets_per_s")),
           json_real_value(json_object_get(row, "writes_per_s")));
    tool_print_name(json_get_string(row, "bucket"));
    print_settings(json_object_get(row, "settings"));
}

enum exit_code tool_buckets(struct tool *tool)
{
    json_auto_t *by_name = json_object(), *missing = json_object(), *rows = NULL;
    json_auto_t *general = json_object();
    json_auto_t *layout = tool_ask(tool, SHOAL_LAYOUT);
    json_auto_t *status = layout ? tool_ask(tool, SHOAL_STATUS) : NULL;
    struct sums sums = {.rows = by_name, .general = general};

    if (!status)
        return TOOL_ERROR;
    tool_poll_loops(
        &(struct loop_poll){tool, SHOAL_BUCKETS, TIMEOUT_MS, add_answer, &sums, missing}, layout);
    if (sums.partitions == 0 || sums.window_ms == 0) {
        tool_complain("no node that has answered has complete data; see shoal status");
        return TOOL_ERROR;
    }
    add_settings(&sums, json_object_get(json_object_get(status, "defaults"), "buckets"));
    add_general(&sums, json_object_get(json_object_get(status, "defaults"), "options"));
    rows = largest_first(&sums,
                         (double)json_get_number(json_object_get(status, "layout"), "partitions"));
    if (sums.omitted > 0)
        tool_complain("up to %lld of the smallest buckets are left out", sums.omitted);
    if (tool->arguments.json) {
        json_print(json_pack("{sb sO sO sI sO}", "estimated", true, "buckets", rows, "defaults",
                             general, "omitted", sums.omitted, "missing", missing));
        return TOOL_OK;
    }
    printf("All numbers are estimates. Sizes are of one copy, and rates of the last %lld s.\n\n",
           sums.window_ms / 1000);
    printf("%11s %11s %15s %9s %9s  %s\n", "keys", "registers", "bytes", "gets/s", "writes/s",
           "bucket (settings)");
    JSON_EACH (row, rows)
        print_row(row);
    if (json_object_size(general) > 0) {
        (void)fputs("\nAny other bucket", stdout);
        print_settings(general);
    }
    return TOOL_OK;
}
