/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the secondary indexes. Each event loop indexes its own copies, so the list adds up the
 * answers of all loops in the region. */
#include "proto/tool/cli/tool.h"
#include "proto/tool/commands/index_sample.h"

static const char *const counts[] = {"entries", "without_term", "too_many_terms"};

struct survey {
    /* Each index has `bucket` and `fields`, the sums of its figures, the number of loops at which
     * it is `ready`, and a map `full_at` whose keys are the nodes that have no room for it. */
    json_t *sums;
    json_int_t answers, loops;
    json_int_t copies; /* of each value, in the region */
};

static void add_number(json_t *sum, const char *name, json_int_t number)
{
    (void)json_object_set_new(sum, name, json_integer(json_get_number(sum, name) + number));
}

static bool agree_on(const json_t *left, const json_t *right, const char *name)
{
    return json_equal(json_object_get(left, name), json_object_get(right, name));
}

static void add_index(json_t *sum, const char *node, const json_t *index)
{
    for (unsigned i = 0; i < ARRAY_SIZE(counts); i++)
        add_number(sum, counts[i], json_get_number(index, counts[i]));
    add_number(sum, "bytes", json_get_number(index, "bytes"));
    add_number(sum, "percent", json_get_number(index, "percent"));
    add_number(sum, "ready", json_has_string(index, "state", "ready"));
    if (json_has_string(index, "state", "memory_full"))
        (void)json_object_set_new(json_object_get(sum, "full_at"), node, json_true());
}

static void take_answer(void *owner, const char *node, struct shoal_bytes packed)
{
    struct survey *survey = owner;
    json_auto_t *answer = json_of_packed(packed);

    survey->answers++;
    JSON_EACH (index, json_object_get(answer, "indexes")) {
        JSON_EACH (sum, survey->sums) {
            if (agree_on(sum, index, "bucket") && agree_on(sum, index, "fields"))
                add_index(sum, node, index);
        }
    }
}

/* A member that has been down since the node's start has no ports, but has at least one loop. */
static json_int_t count_loops(const json_t *layout)
{
    size_t loops = 0;

    JSON_EACH (member, json_object_get(layout, "members")) {
        if (!json_get_bool(member, "removed"))
            loops += MAX(json_array_size(json_object_get(member, "ports")), 1);
    }
    return (json_int_t)loops;
}

static bool is_complete(const struct survey *survey)
{
    return survey->answers >= survey->loops;
}

/* A loop that does not know the index yet counts as one that builds it. */
static const char *state_of(const struct survey *survey, const json_t *sum)
{
    if (json_object_size(json_object_get(sum, "full_at")) > 0)
        return "memory_full";
    if (json_get_number(sum, "ready") < survey->answers)
        return "building";
    return is_complete(survey) ? "ready" : "unknown";
}

/* Turns a count of copies into one of values. It takes a silent loop to hold as many as the others.
 * Even a single copy must show. */
static json_int_t per_value(const struct survey *survey, json_int_t sum)
{
    const json_int_t divisor = survey->copies * survey->answers;

    return MAX((sum * MAX(survey->loops, survey->answers) + divisor / 2) / divisor,
               (json_int_t)(sum > 0));
}

static json_t *row_of(const struct survey *survey, const json_t *sum)
{
    json_t *full_at = json_array(), *row, *value;
    const char *node;

    json_object_foreach(json_object_get(sum, "full_at"), node, value)
    {
        (void)json_array_append_new(full_at, json_string(node));
    }
    row = json_pack("{sO sO ss sI sI so}", "bucket", json_object_get(sum, "bucket"), "fields",
                    json_object_get(sum, "fields"), "state", state_of(survey, sum), "percent",
                    json_get_number(sum, "percent") / survey->answers, "bytes",
                    json_get_number(sum, "bytes"), "memory_full_at", full_at);
    for (unsigned i = 0; i < ARRAY_SIZE(counts); i++)
        add_number(row, counts[i], per_value(survey, json_get_number(sum, counts[i])));
    return row;
}

/* Prints a space before each text, and escapes it so that it is one word. */
static void print_words(const json_t *texts)
{
    JSON_EACH (text, texts) {
        (void)fputc(' ', stdout);
        tool_print_escaped(shoal_view(json_string_value(text), json_string_length(text)), " ");
    }
}

static void print_name(const json_t *row)
{
    tool_print_name(json_get_string(row, "bucket"));
    print_words(json_object_get(row, "fields"));
}

static void begin_advice(const json_t *row)
{
    (void)fputs("\nThe index", stdout);
    print_name(row);
}

static void print_advice(const json_t *row)
{
    if (json_has_string(row, "state", "memory_full")) {
        begin_advice(row);
        (void)fputs(" has no room on", stdout);
        print_words(json_object_get(row, "memory_full_at"));
        puts(", so its queries may fail.\nRaise memory_max there, add nodes, or drop an index. Its "
             "bytes include what it would need.");
    }
    if (json_get_number(row, "without_term") > 0) {
        begin_advice(row);
        puts(" has values without a term, which queries may miss.\nStore JSON objects whose fields "
             "hold no objects. If a field holds arrays,\ndrop its indexes, and declare them again "
             "with its mark, as in tags[].");
    }
    if (json_get_number(row, "too_many_terms") > 0) {
        begin_advice(row);
        puts(" has values with too many terms.\nQueries must read each array of more than 1,000 "
             "elements, and slow down with the bytes of these values. Split the large ones.");
    }
}

static void print_table(const json_t *rows, const char *region)
{
    printf("The bytes are the memory of all copies in the region %s. The counts are of one "
           "copy.\n\n%-11s %8s %13s %11s %12s %14s  %s\n",
           region, "state", "progress", "bytes", "entries", "without term", "too many terms",
           "bucket and fields");
    JSON_EACH (row, rows) {
        printf("%-11s %6lld %% %13lld %11lld %12lld %14lld ", json_get_string(row, "state"),
               json_get_number(row, "percent"), json_get_number(row, "bytes"),
               json_get_number(row, "entries"), json_get_number(row, "without_term"),
               json_get_number(row, "too_many_terms"));
        print_name(row);
        (void)fputc('\n', stdout);
    }
    JSON_EACH (row, rows)
        print_advice(row);
}

static void print_waiting(const json_t *declared)
{
    const json_t *members = json_object_get(declared, "waiting_for");

    JSON_EACH (change, json_object_get(declared, "waiting")) {
        printf("\nThe %s of the index", json_get_string(change, "change"));
        print_name(change);
        (void)fputs(json_array_size(members) > 0 ? " waits for" : " waits", stdout);
        print_words(members);
        puts(".\nIt takes effect when all members have agreed, and cannot be called off. See shoal "
             "status.");
    }
}

/* Returns a new reference to the array with this name, or an empty array if there is none. */
static json_t *array_in(const json_t *object, const char *name)
{
    json_t *array = json_object_get(object, name);

    return array ? json_incref(array) : json_array();
}

/* Asks one node which indexes there are. Returns its answer, or NULL on failure. */
static json_t *ask_declarations(struct tool *tool)
{
    struct shoal_request request = {.method = SHOAL_INDEXES,
                                    .bucket = shoal_text(tool->arguments.positional[0])};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};

    return tool_call(tool, &request, &reply) == TOOL_OK ? json_of_packed(reply.result) : NULL;
}

static json_t *empty_sums(const json_t *answer)
{
    json_t *sums = json_array();

    JSON_EACH (index, json_object_get(answer, "indexes")) {
        (void)json_array_append_new(sums, json_pack("{sO sO s{}}", "bucket",
                                                    json_object_get(index, "bucket"), "fields",
                                                    json_object_get(index, "fields"), "full_at"));
    }
    return sums;
}

enum exit_code tool_list_indexes(struct tool *tool)
{
    json_auto_t *declared = ask_declarations(tool), *sums = empty_sums(declared);
    json_auto_t *missing = json_object(), *rows = json_array();
    json_auto_t *layout = declared ? tool_ask(tool, SHOAL_LAYOUT) : NULL;
    json_auto_t *samples = NULL;
    const char *region = json_get_string(layout, "region");
    struct survey survey = {.sums = sums,
                            .loops = count_loops(layout),
                            .copies = MAX(json_get_number(layout, "owner_count"), 1LL)};

    if (!layout)
        return TOOL_ERROR;
    tool_poll_loops(&(struct loop_poll){tool, SHOAL_INDEXES, SHOAL_TIMEOUT_MS_DEFAULT, take_answer,
                                        &survey, missing},
                    layout);
    if (survey.answers == 0)
        return tool_complain("no node has answered; see shoal status");
    JSON_EACH (sum, sums)
        (void)json_array_append_new(rows, row_of(&survey, sum));
    if (!is_complete(&survey) && json_array_size(rows) > 0) {
        tool_complain("only %lld of %lld event loops have answered, so no index is known to be "
                      "ready, the bytes are too low, and the counts are estimates",
                      survey.answers, survey.loops);
    }
    samples = index_samples_take(tool, rows);
    if (tool->arguments.json) {
        json_print(json_pack("{sO ss sb sO sO so so}", "indexes", rows, "region", region,
                             "complete", is_complete(&survey), "missing", missing, "samples",
                             samples, "waiting", array_in(declared, "waiting"), "waiting_for",
                             array_in(declared, "waiting_for")));
        return TOOL_OK;
    }
    if (json_array_size(rows) > 0) {
        print_table(rows, region);
        index_samples_print(samples);
    } else {
        puts(tool->arguments.positional_count > 0 ? "the bucket has no secondary index"
                                                  : "no bucket has a secondary index");
    }
    print_waiting(declared);
    return TOOL_OK;
}
