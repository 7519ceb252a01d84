/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/reads/query_hints.h"

#include "proto/client/lib/reply.h"
#include "proto/model/json_view.h"
#include "proto/tool/reads/hints.h"
#include "proto/tool/reads/sample.h"
#include "proto/wire/rpc.h"

/* The values of the kind of key that the query has asked for. */
struct evidence {
    const struct tool *tool;
    struct values values;
    const char *noun;
    bool is_quiet; /* mistakes are only looked for, and not explained */
};

/* A part of the query that only values of one type can meet. */
struct condition {
    enum { EQUALITY, BOUND, BEGINNING } kind;
    struct bytes field; /* as the user has written it */
    enum field_type type;
};

static enum field_type type_of_json(struct bytes json)
{
    struct term term = {0};

    return field_type_of(term_add_scalar(&term, json_view_begin(json)));
}

/* All indexes of a bucket agree on a field's mark. Returns false if the node does not answer. */
static bool is_indexed_without_mark(const struct tool *tool, struct bytes path)
{
    const struct shoal_request request = {
        .method = SHOAL_INDEXES,
        .bucket = shoal_text(tool->arguments.positional[0]),
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = SAMPLE_MS},
        .once = true};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_indexes indexes;
    struct shoal_index index;

    if (shoal_call(tool->shoal, &request, &reply) != 0 || !shoal_indexes_open(&reply, &indexes))
        return false;
    while (shoal_indexes_next(&indexes, &index)) {
        for (struct shoal_bytes field; shoal_index_next_field(&index, &field);)
            if (bytes_equal(bytes_of(field.data, field.size), path))
                return true;
    }
    return false;
}

static void begin_hint(const struct evidence *evidence)
{
    (void)fprintf(stderr, "shoal: found nothing; in a sample of %zu %s%s, ", evidence->values.count,
                  evidence->noun, evidence->values.count == 1 ? "" : "s");
}

/* Writes a field as the user must type it: in the JSON of --where, or as a word for the shell. */
static void write_field(const struct condition *condition, const char *field)
{
    json_auto_t *string = json_string(field);

    if (condition->kind == EQUALITY)
        (void)json_dumpf(string, stderr, JSON_ENCODE_ANY);
    else
        tool_write_word(stderr, field);
}

static void explain_absence(const struct evidence *evidence, const struct condition *condition,
                            const char *path)
{
    char similar[INDEX_FIELD_SIZE_MAX + 1];
    const enum field_search search =
        sample_search_field(evidence->values, bytes_of_string(path), similar);

    if (search == FIELD_FOUND)
        return; /* It is spelt right, and only null so far. */
    begin_hint(evidence);
    (void)fputs("none has the field ", stderr);
    write_field(condition, path);
    if (search == FIELD_FOUND_SIMILAR) {
        (void)fputs("; did you mean ", stderr);
        write_field(condition, similar);
        (void)fputc('?', stderr);
    }
    (void)fputc('\n', stderr);
}

static const char *remedy_for(const struct condition *condition, enum field_type stored)
{
    if (stored == FIELD_ARRAY && condition->kind != EQUALITY)
        return "a query cannot be ordered by an array, so store the value that you need in a field "
               "of its own";
    if (stored == FIELD_ARRAY)
        return "drop each index that has this field, and declare it again with [] behind the field";
    if (stored == FIELD_OTHER)
        return "nothing equals an object, so name a field inside it, as in address.city";
    if (stored == FIELD_STRING && condition->kind == EQUALITY)
        return "types never convert, so put double quotes around the query's value";
    if (stored == FIELD_STRING) {
        return "to compare numbers, store them as numbers (shoal load has --number); to compare "
               "text, write the bound as in '\"2026\"'";
    }
    if (stored == FIELD_BOOLEAN)
        return "ask for true or false with --where, without quotes";
    if (condition->kind == BEGINNING)
        return "limit a number with --at-least and --below";
    return "types never convert, so give a number, without quotes";
}

static void explain_type(const struct evidence *evidence, const struct condition *condition,
                         const char *path, const struct field_types *types)
{
    static const char *const plurals[] = {[FIELD_STRING] = "strings",
                                          [FIELD_NUMBER] = "numbers",
                                          [FIELD_BOOLEAN] = "booleans",
                                          [FIELD_ARRAY] = "arrays",
                                          [FIELD_OTHER] = "objects"};
    enum field_type commonest = 0;

    for (enum field_type type = 0; type < FIELD_MISSING; type++)
        commonest = types->of[type] > types->of[commonest] ? type : commonest;
    begin_hint(evidence);
    (void)fputs("the field ", stderr);
    write_field(condition, path);
    (void)fprintf(stderr, " holds %s, but the query asks for a %s; %s\n", plurals[commonest],
                  field_type_name(condition->type), remedy_for(condition, commonest));
}

/* Returns false if no value has the field with the type that the query asks for. */
static bool check_condition(const struct evidence *evidence, struct condition condition)
{
    uint8_t room[INDEX_FIELD_SIZE_MAX];
    char path[INDEX_PATH_SIZE_MAX + 1] = {0};
    struct index_field field;
    struct field_types types;

    if (index_field_parse(condition.field, room, &field))
        return true;
    memcpy(path, field.path.data, field.path.size);
    types = sample_count_types(evidence->values, field.path, false);
    if (types.of[FIELD_ARRAY] > 0 && !is_indexed_without_mark(evidence->tool, field.path))
        types = sample_count_types(evidence->values, field.path, true);
    if (types.of[condition.type] > 0)
        return true;
    if (evidence->is_quiet)
        return false;
    if (types.is_never_set)
        explain_absence(evidence, &condition, path);
    else
        explain_type(evidence, &condition, path, &types);
    return false;
}

/* --order-by without a bound also finds the objects that lack its field. */
static bool check_bounds(const struct evidence *evidence)
{
    const struct query_parts *query = &evidence->tool->arguments.query;
    const struct bytes bounds[] = {query->at_least, query->above, query->at_most, query->below};

    if (query->starts_with.data)
        return check_condition(evidence,
                               (struct condition){BEGINNING, query->order_by, FIELD_STRING});
    for (unsigned i = 0; i < ARRAY_SIZE(bounds); i++) {
        if (bounds[i].data) { /* All bounds have the same type. */
            return check_condition(
                evidence, (struct condition){BOUND, query->order_by, type_of_json(bounds[i])});
        }
    }
    return true;
}

/* --missing needs no check, because it looks for the objects that lack its field. */
static bool check_conditions(const struct evidence *evidence)
{
    CLEANUP(buffer_fini) struct buffer room = {0};
    struct json_walk walk = {.rest = json_view_begin(evidence->tool->arguments.query.where)};
    struct bytes name, json;
    bool fits = true;

    while (json_walk_member(&walk, &name, &json) && json_view_string(name, &room, &name))
        fits &= check_condition(evidence, (struct condition){EQUALITY, name, type_of_json(json)});
    return check_bounds(evidence) && fits;
}

/* Only the query itself can tell this for a bucket whose plain keys and registers look alike. */
static bool matches_other_kind(const struct tool *tool, struct shoal_bytes query)
{
    struct shoal_query_request request = {.size = sizeof(request),
                                          .bucket = shoal_text(tool->arguments.positional[0]),
                                          .query = query,
                                          .limit = 1,
                                          .once = true,
                                          .options = tool->arguments.options};
    CLEANUP(shoal_reply_fini) struct shoal_reply reply = {0};
    struct shoal_query_page page;

    request.options.set ^= SHOAL_OPTION_REGISTERS;
    request.options.set |= SHOAL_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = hint_timeout_ms(tool);
    return shoal_query_call(tool->shoal, &request, &reply) == 0 &&
           shoal_query_open(&reply, &page) && page.keys.count > 0;
}

/* A script may repeat a correct query that finds nothing, and a full page of values each time would
 * use up its token's rate. So the full page is fetched only if a few values suggest a mistake. A
 * correct query can seem mistaken in those few, because its field is rare. */
static bool take_sample(const struct tool *tool, bool of_registers, struct sample *ret_sample)
{
    const struct shoal_bytes bucket = shoal_text(tool->arguments.positional[0]);
    struct evidence few = {.tool = tool, .is_quiet = true};

    if (!sample_take(tool, bucket, SAMPLE_SMALL, ret_sample))
        return false;
    few.values = of_registers ? ret_sample->registers : ret_sample->plain;
    if (ret_sample->is_whole || (sample_count_objects(few.values) > 0 && check_conditions(&few)))
        return true;
    sample_fini(ret_sample);
    return sample_take(tool, bucket, SAMPLE_FULL, ret_sample);
}

bool hint_at_empty_result(const struct tool *tool, struct shoal_bytes query)
{
    const bool of_registers = tool->arguments.options.set & SHOAL_OPTION_REGISTERS;
    CLEANUP(sample_fini) struct sample sample = {0};
    struct evidence evidence = {.tool = tool, .noun = of_registers ? "register" : "value"};

    if (!take_sample(tool, of_registers, &sample))
        return false;
    if (sample.all.count == 0)
        return sample.is_whole;
    evidence.values = of_registers ? sample.registers : sample.plain;
    if (evidence.values.count == 0 ||
        (evidence.values.count < sample.all.count && matches_other_kind(tool, query))) {
        tool_complain(of_registers ? "found no registers, but there are plain keys; leave out "
                                     "--registers to scan them"
                                   : "found no plain keys, but there are registers; --registers "
                                     "scans them");
    } else if (sample_count_objects(evidence.values) == 0) {
        begin_hint(&evidence);
        (void)fputs(
            "none is a JSON object, and a query finds nothing else; load a table with --as-json\n",
            stderr);
    } else {
        (void)check_conditions(&evidence);
    }
    return true;
}

void hint_at_declaration(const struct tool *tool, const struct shoal_reply *refusal)
{
    json_auto_t *details = json_of_packed(refusal->result);
    const json_t *fields = json_object_get(details, "fields");
    const char *words[1 + INDEX_FIELDS_MAX] = {tool->arguments.positional[0]};
    unsigned count = 1;

    if (!reply_has_reason(refusal, REASON_NO_INDEX) || tool->arguments.json ||
        json_array_size(fields) == 0 || json_array_size(fields) > INDEX_FIELDS_MAX)
        return;
    JSON_EACH (field, fields) {
        if (!json_is_string(field))
            return;
        words[count++] = json_string_value(field);
    }
    (void)fputs("shoal: for this query, if no name is misspelt: ", stderr);
    tool_write_command(stderr, &tool->arguments, "index", words, count);
    (void)fputc('\n', stderr);
}
