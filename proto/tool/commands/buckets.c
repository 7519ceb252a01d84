/* SPDX-License-Identifier: Apache-2.0
 *
 * buckets: adds up the surveys of all loops, and scales them to one copy of the whole ring. */
#include "proto/base/base64.h"
#include "proto/tool/cli/tool.h"
#include "proto/wire/rpc.h"

enum { TIMEOUT_MS = 30000 };

static const char *const sizes[] = {"keys", "registers", "bytes"};

struct sums {
    json_t *rows;    /* maps each bucket's name, in base64, to its sums */
    json_t *general; /* the settings of a bucket without a section */
    unsigned copies; /* of a key, in the region that has the most */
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

static void add_answer(void *owner, const char *, struct shoal_bytes packed)
{
    struct sums *sums = owner;
    json_auto_t *answer = json_of_packed(packed);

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

/* Returns how many owners the level in `settings` needs, as a number or an enum rpc_quorum. */
static int32_t owners_of_level(const json_t *settings)
{
    static const struct {
        const char *level;
        int32_t owners;
    } others[] = {{"any", 0}, {"two", 2}, {"three", 3}, {"sloppy_quorum", 1}};
    const char *level = json_get_string(settings, "consistency");
    int32_t owners;

    for (unsigned i = 0; i < ARRAY_SIZE(others); i++) {
        if (strcmp(level, others[i].level) == 0)
            return others[i].owners;
    }
    return rpc_quorum_parse(bytes_of_string(level), &owners) ? owners : RPC_QUORUM_MAJORITY;
}

/* Returns the number or the enum rpc_quorum that `settings` have under this name. */
static int32_t quorum_in(const json_t *settings, const char *name, int32_t otherwise)
{
    int32_t word;

    if (json_is_integer(json_object_get(settings, name)))
        return (int32_t)json_get_number(settings, name);
    return rpc_quorum_parse(bytes_of_string(json_get_string(settings, name)), &word) ? word
                                                                                     : otherwise;
}

/* Returns `r` or `w`, from the settings or else from their level. */
static int32_t nodes_needed(const json_t *settings, const char *name)
{
    const int32_t owners = owners_of_level(settings);

    if (json_has_string(settings, "consistency", "sloppy_quorum"))
        return quorum_in(settings, name, RPC_QUORUM_MAJORITY);
    return quorum_in(settings, name, owners == 0 ? 1 : owners);
}

/* Whether reads, or writes, can succeed without a majority of a key's owners. A node names only the
 * numbers that a section has, so this applies them to the level as node/env/quorums.c does. */
static bool lacks_majority(const json_t *settings, const char *nodes_name, const char *owners_name,
                           unsigned copies)
{
    const unsigned n =
        MIN((unsigned)rpc_quorum_of(quorum_in(settings, "n", RPC_QUORUM_ALL), copies), copies);
    const int32_t nodes = rpc_quorum_of(nodes_needed(settings, nodes_name), n);
    const int32_t by_level = MIN(nodes, rpc_quorum_of(owners_of_level(settings), n));
    const int32_t owners = rpc_quorum_of(quorum_in(settings, owners_name, by_level), n);
    const bool takes_fallbacks = !json_is_false(json_object_get(settings, "sloppy"));

    return 2 * MAX(owners, takes_fallbacks ? 0 : nodes) <= (int32_t)copies;
}

/* Returns an array with the words for the guarantees that these settings give up. */
static json_t *marks_of(const json_t *settings, unsigned copies)
{
    json_t *marks = json_array();

    if (lacks_majority(settings, "r", "pr", copies) || lacks_majority(settings, "w", "pw", copies))
        (void)json_array_append_new(marks, json_string("sloppy"));
    if (quorum_in(settings, "dw", 0) == 0)
        (void)json_array_append_new(marks, json_string("unsynced"));
    return marks;
}

/* Adds what a node leaves out: the level if it is sloppy, and the general `dw`, which never exceeds
 * a number in `w`. */
static void complete_settings(json_t *settings, int32_t general_dw)
{
    int32_t w;

    if (!json_object_get(settings, "consistency"))
        (void)json_object_set_new(settings, "consistency", json_string("sloppy_quorum"));
    w = nodes_needed(settings, "w");
    if (w > 0 || w == RPC_QUORUM_ONE)
        general_dw = MIN(general_dw, MAX(w, 1));
    if (!json_object_get(settings, "dw"))
        (void)json_object_set_new(settings, "dw", json_integer(general_dw));
}

/* A bucket with settings has a row even if it is empty. */
static void add_settings(struct sums *sums, const json_t *status)
{
    const json_t *defaults = json_object_get(status, "defaults");
    const json_t *options = json_object_get(defaults, "options");
    const int32_t dw = quorum_in(options, "dw", 0);
    const char *name;
    json_t *settings;

    JSON_EACH (region, json_object_get(status, "regions"))
        sums->copies = MAX(sums->copies, (unsigned)json_get_number(region, "owner_count"));
    (void)json_object_set(sums->general, "dw", json_object_get(options, "dw"));
    (void)json_object_set(sums->general, "consistency", json_object_get(options, "consistency"));
    complete_settings(sums->general, dw);
    json_object_foreach(json_object_get(defaults, "buckets"), name, settings)
    {
        CLEANUP(buffer_fini) struct buffer base64 = {0};

        base64_encode(bytes_of_string(name), &base64);
        buffer_append_u8(&base64, 0);
        complete_settings(settings, dw);
        (void)json_object_set(row_of(sums, (const char *)base64.data), "settings", settings);
    }
}

static json_t *estimate(const struct sums *sums, const json_t *sum, double partitions)
{
    const double seconds = (double)sums->window_ms / 1000,
                 scale = partitions / (double)sums->partitions;
    json_t *own = json_object_get(sum, "settings"), *settings = own ? own : sums->general;
    json_t *row = json_pack("{sO sf sf sO so}", "bucket", json_object_get(sum, "bucket"),
                            "gets_per_s", (double)json_get_number(sum, "gets") / seconds,
                            "writes_per_s", (double)json_get_number(sum, "writes") / seconds,
                            "settings", settings, "marks", marks_of(settings, sums->copies));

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

/* Whether `settings` have Shoal's own default for `default_consistency` or `default_dw`. */
static bool is_default(const json_t *settings, const char *name)
{
    if (strcmp(name, "dw") == 0)
        return json_get_number(settings, name) == 1;
    return strcmp(name, "consistency") == 0 && json_has_string(settings, name, "local_quorum");
}

/* Ends the line. It leaves out a default of Shoal, unless the cluster has another. */
static void print_settings(json_t *settings, const json_t *marks, const json_t *general)
{
    const char *name, *before = "  (";
    json_t *value;

    json_object_foreach(settings, name, value)
    {
        if (is_default(settings, name) && is_default(general, name))
            continue;
        printf("%s%s = ", before, name);
        if (json_is_string(value))
            (void)fputs(json_string_value(value), stdout);
        else
            (void)json_dumpf(value, stdout, JSON_ENCODE_ANY);
        before = ", ";
    }
    (void)fputs(*before == ',' ? ")" : "", stdout);
    JSON_EACH (mark, marks)
        printf("%s%s", mark_at ? ", " : "  ", json_string_value(mark));
    (void)putchar('\n');
}

static void print_row(const json_t *row, const json_t *general)
{
    printf("%11lld %11lld %15lld %9.1f %9.1f ", json_get_number(row, "keys"),
           json_get_number(row, "registers"), json_get_number(row, "bytes"),
           json_real_value(json_object_get(row, "gets_per_s")),
           json_real_value(json_object_get(row, "writes_per_s")));
    tool_print_name(json_get_string(row, "bucket"));
    print_settings(json_object_get(row, "settings"), json_object_get(row, "marks"), general);
}

static void print_table(const struct sums *sums, const json_t *rows, const json_t *general_marks)
{
    size_t marks = json_array_size(general_marks);

    printf("All numbers are estimates. Sizes are of one copy, and rates of the last %lld s.\n\n",
           sums->window_ms / 1000);
    printf("%11s %11s %15s %9s %9s  %s\n", "keys", "registers", "bytes", "gets/s", "writes/s",
           "bucket (settings)");
    JSON_EACH (row, rows) {
        print_row(row, sums->general);
        marks += json_array_size(json_object_get(row, "marks"));
    }
    if (!is_default(sums->general, "dw") || !is_default(sums->general, "consistency")) {
        (void)fputs("\nAny other bucket", stdout);
        print_settings(sums->general, general_marks, sums->general);
    }
    if (marks > 0) {
        (void)puts("\nIf a bucket is sloppy, a read may miss a write. If it is unsynced, a power "
                   "cut may\nlose writes. Neither applies to registers.");
    }
}

enum exit_code tool_buckets(struct tool *tool)
{
    json_auto_t *by_name = json_object(), *missing = json_object(), *rows = NULL;
    json_auto_t *general = json_object(), *general_marks = NULL;
    json_auto_t *layout = tool_ask(tool, SHOAL_LAYOUT);
    json_auto_t *status = layout ? tool_ask(tool, SHOAL_STATUS) : NULL;
    struct sums sums = {.rows = by_name, .general = general, .copies = 1};

    if (!status)
        return TOOL_ERROR;
    tool_poll_loops(
        &(struct loop_poll){tool, SHOAL_BUCKETS, TIMEOUT_MS, add_answer, &sums, missing}, layout);
    if (sums.partitions == 0 || sums.window_ms == 0) {
        tool_complain("no node that has answered has complete data; see shoal status");
        return TOOL_ERROR;
    }
    add_settings(&sums, status);
    general_marks = marks_of(general, sums.copies);
    rows = largest_first(&sums,
                         (double)json_get_number(json_object_get(status, "layout"), "partitions"));
    if (sums.omitted > 0)
        tool_complain("up to %lld of the smallest buckets are left out", sums.omitted);
    if (tool->arguments.json) {
        json_print(json_pack("{sb sO sO sO sI sO}", "estimated", true, "buckets", rows, "defaults",
                             general, "default_marks", general_marks, "omitted", sums.omitted,
                             "missing", missing));
        return TOOL_OK;
    }
    print_table(&sums, rows, general_marks);
    return TOOL_OK;
}
