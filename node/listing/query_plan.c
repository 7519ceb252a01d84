/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the index that answers a query, and the range of its entries. */
#include "node/listing/no_index.h"
#include "node/listing/query.h"
#include "node/listing/query_text.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/msgpack/write.h"
#include "proto/wire/rpc_options.h"

#include <stdio.h>

struct field_list {
    unsigned count;
    struct index_field at[INDEX_FIELDS_MAX];
};

static struct field_list list_of(struct bytes fields)
{
    struct field_list list;

    list.count = index_fields_decode(fields, list.at);
    return list;
}

/* --- the index --- */

/* A query need not mark an array, because all indexes of a bucket agree on a field's mark. */
static bool names_field(const struct index_field *asked, const struct index_field *field)
{
    return bytes_equal(asked->path, field->path) && (field->is_array || !asked->is_array);
}

/* Whether the index fits the query. If so, `ret_equalities` gets the query's values in the index's
 * order. The query must name the index's array among its equalities, because a key would otherwise
 * come once for each element. */
static bool fits(const struct query_text *text, const struct field_list *index,
                 struct term *ret_equalities)
{
    const struct field_list asked = list_of(buffer_bytes(&text->fields));

    ret_equalities->size = 0;
    if (index->count < asked.count)
        return false;
    for (unsigned i = 0; i < text->equalities; i++) {
        const struct term *value = NULL;

        for (unsigned k = 0; k < text->equalities; k++)
            value = names_field(&asked.at[k], &index->at[i]) ? &text->values[k] : value;
        if (!value)
            return false;
        term_add_bytes(ret_equalities, term_bytes(value));
    }
    for (unsigned i = text->equalities; i < index->count; i++)
        if (index->at[i].is_array || (i < asked.count && !names_field(&asked.at[i], &index->at[i])))
            return false;
    return true;
}

/* Whether the field is an array, by its mark in the query or in an index of the bucket. */
static bool is_known_array(const struct indexes *indexes, struct bytes bucket,
                           const struct index_field *asked)
{
    for (unsigned i = 0; i < indexes->count; i++) {
        const struct field_list index = list_of(declared_fields(&indexes->at[i]));

        for (unsigned k = 0; k < index.count; k++) {
            if (index.at[k].is_array && names_field(asked, &index.at[k]) &&
                bytes_equal(declared_bucket(&indexes->at[i]), bucket))
                return true;
        }
    }
    return asked->is_array;
}

/* Appends a name as a literal that Python and JavaScript both take. */
static void append_literal(struct buffer *buffer, struct bytes name, const char *suffix)
{
    text_append(buffer, buffer->size > 0 ? ", '" : "'");
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] == '\\' || name.data[i] == '\'')
            text_append(buffer, "\\");
        buffer_append_u8(buffer, name.data[i]);
    }
    text_append(buffer, suffix);
    text_append(buffer, "'");
}

static void refuse_without_index(const struct indexes *indexes, struct bytes bucket,
                                 const struct query_text *text, struct rpc_refusal *why)
{
    const struct field_list asked = list_of(buffer_bytes(&text->fields));
    CLEANUP(buffer_fini) struct buffer arguments = {0};
    char declaration[RPC_MESSAGE_SIZE_MAX];
    unsigned arrays = 0;

    append_literal(&arguments, bucket, "");
    for (unsigned i = 0; i < asked.count; i++) {
        const bool is_array = is_known_array(indexes, bucket, &asked.at[i]);

        append_literal(&arguments, asked.at[i].path, is_array ? "[]" : "");
        arrays += is_array;
        if (is_array && (i == text->equalities || arrays > 1)) {
            (void)rpc_refuse(why, RPC_BAD_REQUEST, "the field '%s' is an array, and a query %s",
                             rpc_quote(asked.at[i].path).text,
                             i == text->equalities ? "cannot be ordered by one"
                                                   : "may name only one");
            return;
        }
    }
    text_make_readable((char *)arguments.data, arguments.size);
    (void)snprintf(declaration, sizeof(declaration), "it needs declare_index(%.*s)%s",
                   (int)arguments.size, (const char *)arguments.data,
                   arrays == 0 && text->equalities > 0
                       ? "; but write [] behind a field that holds an array"
                       : "");
    no_index_refuse(indexes, bucket, text, declaration, why);
}

static void pack_needed(const struct indexes *indexes, struct bytes bucket,
                        const struct query_text *text, struct buffer *needed)
{
    const struct field_list asked = list_of(buffer_bytes(&text->fields));

    pack_array(needed, asked.count);
    for (unsigned i = 0; i < asked.count; i++) {
        const struct index_field *field = &asked.at[i];
        char name[INDEX_PATH_SIZE_MAX + sizeof("[]")];

        (void)snprintf(name, sizeof(name), "%.*s%s", (int)field->path.size,
                       (const char *)field->path.data,
                       is_known_array(indexes, bucket, field) ? "[]" : "");
        pack_str(needed, name);
    }
}

/* Of the indexes that fit, takes the one that the cursor belongs to. Without a cursor it takes the
 * one with the fewest fields, and of those the oldest. */
static int choose_index(const struct indexes *indexes, struct bytes bucket,
                        const struct rpc_options *options, const struct query_text *text,
                        struct query *query, struct rpc_refusal *why)
{
    unsigned fewest = INDEX_FIELDS_MAX + 1;
    bool any_fits = false;

    for (unsigned i = 0; i < indexes->count && query->start.size == 0; i++) {
        const struct bytes fields = declared_fields(&indexes->at[i]);
        const struct field_list index = list_of(fields);
        struct cursor_scope scope;
        struct term equalities;

        if (!bytes_equal(declared_bucket(&indexes->at[i]), bucket) || index.count >= fewest ||
            !fits(text, &index, &equalities))
            continue;
        any_fits = true;
        scope = query_cursor_scope(bucket, options->registers, fields, term_bytes(&equalities));
        if (options->cursor.size > 0 &&
            !query_cursor_decode(&scope, options->cursor, &query->start))
            continue;
        fewest = index.count;
        query->scope = scope;
        buffer_clear(&query->fields);
        buffer_append(&query->fields, fields.data, fields.size);
    }
    if (query->fields.size > 0)
        return 0;
    if (!any_fits) {
        refuse_without_index(indexes, bucket, text, why);
        return RPC_E_REFUSED;
    }
    (void)rpc_refuse(why, RPC_BAD_REQUEST,
                     "`cursor` is not from this query: it needs the same bucket, kind of key, "
                     "`where` and `order_by` as the query that gave it, and the same index");
    why->reason = REASON_BAD_CURSOR;
    return RPC_E_REFUSED;
}

/* --- the range --- */

/* Narrows the range by one bound. It keeps only scalars of the bound's type. */
static void take_bound(enum query_bound bound, const struct term *scalar, struct term *low,
                       struct term *high)
{
    struct term from = *scalar, to = *scalar;

    if (bound == QUERY_STARTS_WITH)
        from.size = --to.size; /* without the string's end */
    else if (bound == QUERY_AT_LEAST || bound == QUERY_ABOVE)
        to.size = 1; /* only the tag */
    else
        from.size = 1;
    if (bound == QUERY_ABOVE)
        term_step_over(&from);
    if (bound != QUERY_BELOW)
        term_step_over(&to);
    if (bytes_compare(term_bytes(&from), term_bytes(low)) > 0)
        *low = from;
    if (bytes_compare(term_bytes(&to), term_bytes(high)) < 0)
        *high = to;
}

static void find_range(const struct query_text *text, struct query *query)
{
    const struct field_list index = list_of(buffer_bytes(&query->fields));
    struct term equalities, low = {0}, high = {.size = 1, .data = {TERM_TAGS_END}};
    const bool fitted = fits(text, &index, &equalities);

    assert(fitted);
    query->equalities_size = equalities.size;
    query->is_ordered = list_of(buffer_bytes(&text->fields)).count > text->equalities;
    for (unsigned bound = 0; bound < QUERY_BOUNDS; bound++)
        if (text->bounds[bound].size > 0)
            take_bound(bound, &text->bounds[bound], &low, &high);
    buffer_append(&query->low, equalities.data, equalities.size);
    buffer_append(&query->low, low.data, low.size);
    buffer_append(&query->high, equalities.data, equalities.size);
    buffer_append(&query->high, high.data, high.size);
}

struct query *query_plan(const struct indexes *indexes, struct bytes bucket,
                         const struct rpc_options *options, struct buffer *ret_needed,
                         struct rpc_refusal *ret_refusal)
{
    CLEANUP(query_text_fini) struct query_text text = {0};
    struct query *query = mem_alloc(sizeof(*query));

    if (query_text_read(options->query, &text, ret_refusal) != 0 ||
        choose_index(indexes, bucket, options, &text, query, ret_refusal) != 0) {
        if (ret_refusal->reason == REASON_NO_INDEX && no_index_advises_one(indexes, bucket, &text))
            pack_needed(indexes, bucket, &text, ret_needed);
        query_free(query);
        return NULL;
    }
    find_range(&text, query);
    return query;
}

void query_free(struct query *query)
{
    if (!query)
        return;
    buffer_fini(&query->fields);
    buffer_fini(&query->low);
    buffer_fini(&query->high);
    buffer_fini(&query->start);
    buffer_fini(&query->places);
    buffer_fini(&query->misordered[0]);
    buffer_fini(&query->misordered[1]);
    buffer_fini(&query->unproven);
    map_fini(&query->shown);
    mem_free(query);
}
