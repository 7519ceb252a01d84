/* SPDX-License-Identifier: Apache-2.0
 *
 * Which index and range a query gets, what is refused, and what a cursor is tied to. The JSON texts
 * have single quotes here, for the reader's sake. */
#include "node/listing/query.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const char *const declared[] = {"s n x", "s n", "s x", "t[] n", "n", "s x t[]"};
static struct declared_index declarations[ARRAY_SIZE(declared)];
static struct indexes indexes = {.count = ARRAY_SIZE(declared), .at = declarations};
static struct rpc_refusal refusal;
static struct buffer needed;

static int declare(void **)
{
    for (unsigned i = 0; i < ARRAY_SIZE(declared); i++) {
        CLEANUP(buffer_fini) struct buffer fields = {0};

        for (const char *at = declared[i]; *at; at += strspn(at, " ")) {
            assert_null(index_fields_add(&fields, bytes_of(at, strcspn(at, " "))));
            at += strcspn(at, " ");
        }
        declarations[i] = (struct declared_index){
            .bucket_size = 1, .bucket = "b", .fields_size = (uint8_t)fields.size};
        memcpy(declarations[i].fields, fields.data, fields.size);
    }
    return 0;
}

static struct bytes json_of(const char *text, char room[static 256])
{
    for (size_t i = 0; i == 0 || text[i - 1]; i++)
        room[i] = (char)(text[i] == '\'' ? '"' : text[i]);
    return bytes_of_string(room);
}

static struct query *plan(const char *text, struct rpc_options options)
{
    char room[256];

    options.query = json_of(text, room);
    buffer_clear(&needed);
    return query_plan(&indexes, bytes_of_string("b"), &options, &needed, &refusal);
}

/* Returns the declaration of the index that is chosen, or else the refusal's message. */
static const char *choice(const char *text, struct rpc_options options)
{
    struct query *query = plan(text, options);
    const char *result = refusal.message;

    for (unsigned i = 0; query && i < indexes.count; i++)
        if (bytes_equal(buffer_bytes(&query->fields), declared_fields(&declarations[i])))
            result = declared[i];
    query_free(query);
    return result;
}

#define CHOICE(text) choice(text, (struct rpc_options){0})

static void assert_refused(const char *text, const char *words)
{
    if (!strstr(CHOICE(text), words))
        fail_msg("%s gives: %s", text, CHOICE(text));
    assert_int_equal(refusal.error, RPC_BAD_REQUEST);
    assert_null(strstr(refusal.message, "secret"));
}

static void test_the_smallest_and_then_the_oldest_index_that_fits_is_chosen(void **)
{
    assert_string_equal(CHOICE("{'where':{'s':1}}"), "s n");
    assert_string_equal(CHOICE("{'where':{'s':1},'order_by':'x'}"), "s x");
    assert_string_equal(CHOICE("{'where':{'n':1,'s':''},'order_by':'x'}"), "s n x");
    assert_string_equal(CHOICE("{'missing':['s'],'where':{'n':false}}"), "s n");
    assert_string_equal(CHOICE(" { 'order_by' : 'n' } "), "n");
    assert_string_equal(CHOICE("{'where':{'t':1}}"), "t[] n");
    assert_string_equal(CHOICE("{'where':{'t[]':1,'x':2,'s':3}}"), "s x t[]");
}

static void test_a_refusal_gives_the_declaration(void **)
{
    assert_refused("{'where':{'x':'secret'}}", "declare_index('b', 'x'); but write []");
    assert_int_equal(refusal.reason, REASON_NO_INDEX);
    assert_refused("{'order_by':'x','where':{'t':1}}", "declare_index('b', 't[]', 'x')");
    assert_refused("{'where':{'n[]':1}}", "declare_index('b', 'n[]')");
    assert_refused("{'where':{'n':1},'order_by':'s'}", "declare_index('b', 'n', 's')");
    assert_refused("{'where':{'a\\\\.b':1}}", "declare_index('b', 'a\\\\.b')");
    assert_refused("{'where':{'s':1,'x':2},'order_by':'t'}", "cannot be ordered");
    assert_refused("{'where':{'t':1,'u[]':2}}", "only one");
}

/* `packed` is MessagePack, with octal escapes for the heads of the array and its strings. */
static void assert_needs(const char *text, const char *packed)
{
    assert_null(plan(text, (struct rpc_options){0}));
    assert_true(bytes_equal(buffer_bytes(&needed), bytes_of_string(packed)));
}

static void test_the_fields_come_as_a_detail_if_a_declaration_would_help(void **)
{
    assert_needs("{'order_by':'x','where':{'t':1}}", "\222\243t[]\241x");
    assert_needs("{'where':{'n[]':1}}", "\221\243n[]");
    assert_needs("{'where':{'a\\\\.b':1}}", "\221\244a\\.b");
    assert_needs("{'order_by':'-n'}", "");
    assert_needs("{'where':{'t':1,'u[]':2}}", "");
    assert_needs("{'where':", "");
}

static void test_a_refusal_names_the_indexes_before_it_advises_one(void **)
{
    assert_refused("{'where':{'x':1}}",
                   "has (s, n, x), (s, n), (s, x), (t[], n), (n), (s, x, t[]); "
                   "if no name is misspelt, it needs declare_index(");
    assert_refused("{'order_by':'-n'}", "reverse");
    assert_null(strstr(refusal.message, "declare_index"));
    assert_refused("{'where':{'-n':1}}", "declare_index('b', '-n')");
}

/* Up to this length, the declaration and the advice on arrays fit into a message. */
static void test_the_list_of_indexes_leaves_room_for_the_declaration(void **)
{
    enum { NAME_MAX_SIZE = 55 };
    char text[256], a[NAME_MAX_SIZE + 1] = {0}, b[NAME_MAX_SIZE + 1] = {0};

    for (unsigned size = 0; size < NAME_MAX_SIZE; size++) {
        a[size] = 'a';
        b[size] = 'b';
        (void)sprintf(text, "{'where':{'%s':1,'%s':2}}", a, b);
        assert_refused(text, "b'); but write [] behind a field that holds an array");
        if (!strstr(refusal.message, "(s, x, t[]);") && !strstr(refusal.message, " more;"))
            assert_non_null(strstr(refusal.message, "the bucket has 6;"));
    }
}

static void test_an_index_with_an_array_fits_only_if_where_names_that(void **)
{
    indexes = (struct indexes){.count = 1, .at = &declarations[ARRAY_SIZE(declared) - 1]};
    assert_refused("{'where':{'s':1}}", "declare_index('b', 's')");
    indexes = (struct indexes){.count = ARRAY_SIZE(declared), .at = declarations};
}

static void test_no_value_widens_a_query(void **)
{
    static const char *const values[] = {
        "{}", "{'above':'secret'}", "[]", "['secret']", "null", "NaN", "secret"};
    char text[256];

    for (unsigned i = 0; i < ARRAY_SIZE(values); i++) {
        (void)sprintf(text, "{'where':{'s':%s}}", values[i]);
        assert_refused(text, "must equal a string");
        (void)sprintf(text, "{'order_by':'n','below':%s}", values[i]);
        assert_refused(text, "must be a string or a number");
    }
    assert_refused("{'where':{},'order_by':'n'}", "at least one field");
    assert_refused("{'where':null,'order_by':'n'}", "at least one field");
    assert_refused("{'missing':[],'order_by':'n'}", "at least one field");
    assert_refused("{'where':{'n':18446744073709551616}}", "64 bits");
}

static void test_malformed_queries_are_refused(void **)
{
    static const char *const cases[][2] = {
        {"{}", "needs `where` or `order_by`"},
        {"[1]", "JSON object"},
        {"{'order_by':'n'", "JSON object"},
        {"{'order_by':'n',}", "JSON object"},
        {"{'order_by':'n'}{}", "JSON object"},
        {"{'where':{'n':1,'s'}}", "JSON object"},
        {"{'order_by':'n','order_by':'n'}", "more than one"},
        {"{'orderBy':'n'}", "unknown member 'orderBy'"},
        {"{'order_by':null}", "with a string"},
        {"{'order_by':''}", "a field is a name"},
        {"{'where':{'n':1},'order_by':'n'}", "only once"},
        {"{'where':{'a':1,'b':1,'c':1,'d':1}}", "three fields"},
        {"{'where':{'n':1},'above':1}", "`order_by`, which this query lacks"},
        {"{'order_by':'n','above':1,'below':'secret'}", "all numbers, or all strings"},
        {"{'order_by':'n','starts_with':1}", "must be a string"},
        {"{'order_by':'n','above':'"
         "secret0000000000000000000000000000000000000000000000000000000000'}",
         "63 bytes"}};

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++)
        assert_refused(cases[i][0], cases[i][1]);
}

/* Returns those of some values of `n` that lie in the range. */
static const char *in_range(const char *bounds)
{
    static const char *const values[] = {"null", "true", "-1",   "0",    "0.5", "1",
                                         "''",   "'a'",  "'aa'", "'ab'", "'b'", "{}"};
    static char found[256];
    char text[256];
    struct query *query;
    size_t size = 0;

    (void)sprintf(text, "{'order_by':'n'%s}", bounds);
    query = plan(text, (struct rpc_options){0});
    assert_non_null(query);
    found[0] = 0;
    for (unsigned i = 0; i < ARRAY_SIZE(values); i++) {
        struct term entry = {0};

        (void)term_add_scalar(&entry, json_of(values[i], text));
        term_add_bytes(&entry, bytes_of("\0\xff", 2));
        if (bytes_compare(term_bytes(&entry), buffer_bytes(&query->low)) >= 0 &&
            bytes_compare(term_bytes(&entry), buffer_bytes(&query->high)) < 0)
            size += (size_t)sprintf(found + size, size ? " %s" : "%s", values[i]);
    }
    query_free(query);
    return found;
}

static void test_a_range_stays_within_the_type_of_its_bounds(void **)
{
    assert_string_equal(in_range(""), "null true -1 0 0.5 1 '' 'a' 'aa' 'ab' 'b' {}");
    assert_string_equal(in_range(",'at_least':0"), "0 0.5 1");
    assert_string_equal(in_range(",'above':0"), "0.5 1");
    assert_string_equal(in_range(",'at_most':0"), "-1 0");
    assert_string_equal(in_range(",'below':0"), "-1");
    assert_string_equal(in_range(",'above':'a','at_most':'ab'"), "'aa' 'ab'");
    assert_string_equal(in_range(",'starts_with':'a'"), "'a' 'aa' 'ab'");
    assert_string_equal(in_range(",'starts_with':'a','below':'ab'"), "'a' 'aa'");
    assert_string_equal(in_range(",'starts_with':''"), "'' 'a' 'aa' 'ab' 'b'");
    assert_string_equal(in_range(",'above':1,'below':0"), "");
}

static void test_a_cursor_is_tied_to_its_query(void **)
{
    static const char *const question = "{'where':{'s':1},'order_by':'x'}";
    struct query *query = plan(question, (struct rpc_options){0});
    CLEANUP(buffer_fini) struct buffer cursor = {0};
    struct rpc_options options = {0};

    query_cursor_encode(&query->scope, bytes_of_string("entry"), &cursor);
    query_free(query);
    options.cursor = buffer_bytes(&cursor);
    query = plan("{'where':{'s':1.0},'order_by':'x','above':5}", options);
    assert_true(query && bytes_equal(buffer_bytes(&query->start), bytes_of_string("entry")));
    query_free(query);
    assert_string_equal(choice("{'where':{'s':1}}", options), "s x"); /* it keeps its index */
    assert_null(plan("{'where':{'s':2},'order_by':'x'}", options));
    assert_null(plan("{'where':{'s':1},'order_by':'n'}", options));
    assert_null(plan(question, (struct rpc_options){.cursor = options.cursor, .registers = true}));
    assert_int_equal(refusal.reason, REASON_BAD_CURSOR);
    assert_true(query_cursor_is_of(bytes_of_string("b"), options.cursor));
    assert_false(query_cursor_is_of(bytes_of_string("c"), options.cursor));
    while (--options.cursor.size > 0)
        assert_null(plan(question, options));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_smallest_and_then_the_oldest_index_that_fits_is_chosen),
        cmocka_unit_test(test_a_refusal_gives_the_declaration),
        cmocka_unit_test(test_the_fields_come_as_a_detail_if_a_declaration_would_help),
        cmocka_unit_test(test_a_refusal_names_the_indexes_before_it_advises_one),
        cmocka_unit_test(test_the_list_of_indexes_leaves_room_for_the_declaration),
        cmocka_unit_test(test_an_index_with_an_array_fits_only_if_where_names_that),
        cmocka_unit_test(test_no_value_widens_a_query),
        cmocka_unit_test(test_malformed_queries_are_refused),
        cmocka_unit_test(test_a_range_stays_within_the_type_of_its_bounds),
        cmocka_unit_test(test_a_cursor_is_tied_to_its_query),
    };

    return cmocka_run_group_tests(tests, declare, NULL);
}
