/* SPDX-License-Identifier: Apache-2.0
 *
 * The parts of `shoal` that need no cluster. */
#include "proto/base/base64.h"
#include "proto/msgpack/write.h"
#include "proto/tool/cli/arguments.h"
#include "proto/tool/cli/help.h"
#include "proto/tool/cli/histogram.h"
#include "proto/tool/cli/json.h"
#include "proto/tool/cli/lines.h"
#include "proto/tool/cli/request_stats.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define PARSE(arguments, nodes, ...)                                                               \
    ({                                                                                             \
        char *const words[] = {"shoal", __VA_ARGS__};                                              \
        arguments_parse(arguments, (int)ARRAY_SIZE(words), words, nodes);                          \
    })

#define REFUSES(...)                                                                               \
    do {                                                                                           \
        CLEANUP(arguments_fini) struct arguments refused_;                                         \
        assert_false(PARSE(&refused_, NULL, __VA_ARGS__));                                         \
    } while (0)

static void test_flags_become_options_and_only_those_named_are_set(void **)
{
    CLEANUP(arguments_fini) struct arguments a;

    assert_true(PARSE(&a, NULL, "put", "b", "k", "v", "-n", "3", "-w=all", "--pw", "quorum", "--dw",
                      "one", "--timeout-ms", "250", "--no-sloppy", "--ttl-ms=9"));
    assert_int_equal(a.command, COMMAND_PUT);
    assert_int_equal(a.options.set, SHOAL_OPTION_N | SHOAL_OPTION_W | SHOAL_OPTION_PW |
                                        SHOAL_OPTION_DW | SHOAL_OPTION_TIMEOUT_MS |
                                        SHOAL_OPTION_SLOPPY | SHOAL_OPTION_TTL_MS);
    assert_int_equal(a.options.n, 3);
    assert_int_equal(a.options.w, SHOAL_ALL);
    assert_int_equal(a.options.pw, SHOAL_QUORUM);
    assert_int_equal(a.options.dw, SHOAL_ONE);
    assert_int_equal(a.options.timeout_ms, 250);
    assert_int_equal(a.options.ttl_ms, 9);
    assert_false(a.options.sloppy);
    assert_string_equal(a.positional[2], "v");
}

static void test_nodes_come_from_flags_then_the_variable_then_the_default(void **)
{
    CLEANUP(arguments_fini) struct arguments flag, variable, neither;

    assert_true(PARSE(&flag, "x:1", "status", "--node", "a:1", "--node=b:2"));
    assert_int_equal(flag.node_count, 2);
    assert_string_equal(flag.nodes[1], "b:2");
    assert_true(PARSE(&variable, "x:1,y:2", "status"));
    assert_int_equal(variable.node_count, 2);
    assert_string_equal(variable.nodes[0], "x:1");
    assert_string_equal(variable.nodes[1], "y:2");
    assert_true(PARSE(&neither, NULL, "status"));
    assert_string_equal(neither.nodes[0], "127.0.0.1:7401");
    arguments_fini(&neither);
    assert_true(PARSE(&neither, "", "status")); /* empty means unset */
    assert_string_equal(neither.nodes[0], "127.0.0.1:7401");
    arguments_fini(&neither);
    assert_true(PARSE(&neither, "shoal://db1,[::1]", "status"));
    assert_string_equal(neither.nodes[0], "db1:7401");
    assert_string_equal(neither.nodes[1], "[::1]:7401");
    REFUSES("status", "--node", "a,b");
    REFUSES("status", "--node", "::1");
}

static void test_commands_name_only_flags_that_exist(void **)
{
    for (enum command command = 1; command < help_command_count; command++) {
        const char *named = help_commands[command].flags;
        size_t size = 0;

        for (const struct flag *flag = help_flags; flag < help_flags + help_flag_count; flag++) {
            if (help_takes(command, flag) && !help_takes(COMMAND_NONE, flag))
                size += strlen(flag->name) + (size > 0);
        }
        if (help_commands[command].traits & WAITS)
            size -= strlen(" wait");
        if (size != strlen(named))
            fail_msg("%s names an unknown flag in '%s'", help_commands[command].name, named);
    }
}

static void test_the_example_of_each_command_is_accepted(void **)
{
    for (enum command command = 1; command < help_command_count; command++) {
        CLEANUP(arguments_fini) struct arguments parsed;
        char line[200], *words[20] = {line}, *rest = line;
        int count = 0;

        (void)snprintf(line, sizeof(line), "shoal %s", help_commands[command].example);
        rest[strcspn(rest, ">")] = '\0'; /* the shell takes a redirection */
        for (char *word; (word = strsep(&rest, " ")) && *word;)
            words[count++] = word;
        assert_true(arguments_parse(&parsed, count, words, NULL));
        assert_int_equal(parsed.command, command);
    }
}

static void test_a_context_is_decoded(void **)
{
    CLEANUP(arguments_fini) struct arguments a;

    assert_true(PARSE(&a, NULL, "del", "b", "k", "--context", "dG9rZW4="));
    assert_int_equal(a.options.context.size, 5);
    assert_memory_equal(a.options.context.data, "token", 5);
}

static void test_a_value_may_begin_with_a_dash_after_two(void **)
{
    CLEANUP(arguments_fini) struct arguments a;

    assert_true(PARSE(&a, NULL, "put", "b", "k", "--", "-v"));
    assert_string_equal(a.positional[2], "-v");
}

static void test_refuses_command_lines_that_cannot_be_meant(void **)
{
    REFUSES("frobnicate");
    REFUSES("get", "b");
    REFUSES("get", "b", "k", "x");
    REFUSES("get", "b", "k", "--w", "2");
    REFUSES("get", "b", "k", "--nonsense");
    REFUSES("get", "b", "k", "--r");
    REFUSES("get", "b", "k", "--r", "some");
    REFUSES("get", "b", "k", "--r", "0");
    REFUSES("get", "b", "k", "--r", "-1");
    REFUSES("get", "b", "k", "--r", "");
    REFUSES("get", "b", "k", "--json=1");
    REFUSES("put", "b", "k");
    REFUSES("put", "b", "k", "v", "--file", "f");
    REFUSES("put", "b", "k", "v", "--context", "???");
    REFUSES("put", "b", "k", "v", "--context", "YQ==", "--sibling");
    REFUSES("put", "b", "k", "v", "--overwrite", "--sibling");
    REFUSES("put", "b", "k", "v", "--request-id", "YQ==");
    REFUSES("bench", "--gets", "101");
    REFUSES("--node");
    {
        CLEANUP(arguments_fini) struct arguments none;

        assert_false(PARSE(&none, NULL, "--json"));
    }
}

static void test_base64_follows_the_standard(void **)
{
    static const char *const pairs[][2] = {{"", ""},
                                           {"f", "Zg=="},
                                           {"fo", "Zm8="},
                                           {"foo", "Zm9v"},
                                           {"foob", "Zm9vYg=="},
                                           {"fooba", "Zm9vYmE="},
                                           {"foobar", "Zm9vYmFy"}};
    static const char *const bad[] = {
        "Z", "Zg=", "Z===", "====", "Zm=v", "Zm9v\n", "Zm9-", "Zm9\xff"};

    for (unsigned i = 0; i < ARRAY_SIZE(pairs); i++) {
        CLEANUP(buffer_fini) struct buffer text = {0}, bytes = {0};

        base64_encode(bytes_of_string(pairs[i][0]), &text);
        assert_true(bytes_equal(buffer_bytes(&text), bytes_of_string(pairs[i][1])));
        assert_true(base64_decode(pairs[i][1], &bytes));
        assert_true(bytes_equal(buffer_bytes(&bytes), bytes_of_string(pairs[i][0])));
    }
    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++) {
        CLEANUP(buffer_fini) struct buffer bytes = {0};

        assert_false(base64_decode(bad[i], &bytes));
    }
}

static void test_quantiles_are_right_to_three_percent(void **)
{
    struct histogram histogram = {0};

    assert_int_equal(histogram_quantile(&histogram, 990), 0);
    for (uint64_t us = 1; us <= 100000; us++)
        histogram_add(&histogram, us);
    assert_in_range(histogram_quantile(&histogram, 500), 50000, 51600);
    assert_in_range(histogram_quantile(&histogram, 990), 99000, 100000);
    assert_int_equal(histogram_quantile(&histogram, 1000), 100000);
    histogram_add(&histogram, UINT64_MAX);
    assert_true(histogram.max_us == UINT64_MAX);
}

static void test_answers_become_json_with_bytes_in_base64(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    const uint8_t byte = 0xff;
    json_t *json, *list;

    pack_map(&buffer, 4);
    pack_str(&buffer, "list");
    pack_array(&buffer, 6);
    pack_bin(&buffer, bytes_of(&byte, 1));
    pack_str_bytes(&buffer, bytes_of(&byte, 1));
    pack_nil(&buffer);
    pack_bool(&buffer, true);
    pack_map(&buffer, 1);
    pack_str(&buffer, "deep");
    pack_int(&buffer, -5);
    pack_bin(&buffer, bytes_of(NULL, 0));
    pack_str(&buffer, "id");
    pack_uint(&buffer, UINT64_MAX);
    pack_str(&buffer, "keys");
    pack_uint(&buffer, 12);
    pack_str(&buffer, "empty");
    pack_array(&buffer, 0);
    json = json_of_packed((struct shoal_bytes){buffer.data, buffer.size});
    list = json_object_get(json, "list");
    assert_string_equal(json_string_value(json_array_get(list, 0)), "/w==");
    assert_string_equal(json_string_value(json_array_get(list, 1)), "/w==");
    assert_true(json_is_null(json_array_get(list, 2)));
    assert_true(json_is_true(json_array_get(list, 3)));
    assert_int_equal(json_get_number(json_array_get(list, 4), "deep"), -5);
    assert_string_equal(json_string_value(json_array_get(list, 5)), ""); /* a value, too */
    assert_string_equal(json_get_string(json, "id"), "ffffffffffffffff");
    assert_int_equal(json_get_number(json, "keys"), 12);
    assert_int_equal(json_array_size(json_object_get(json, "empty")), 0);
    json_decref(json);

    json = json_of_packed((struct shoal_bytes){"\x81", 1});
    assert_true(json_is_null(json));
    json_decref(json);
}

static void test_lines_end_at_newlines_and_at_the_end(void **)
{
    CLEANUP(lines_fini) struct lines lines = {.file = tmpfile()};
    struct bytes line;

    assert_non_null(lines.file);
    for (unsigned i = 0; i < 70000; i++)
        assert_int_not_equal(fputc('x', lines.file), EOF);
    assert_true(fputs("\n\nlast", lines.file) >= 0);
    rewind(lines.file);
    assert_true(lines_next(&lines, &line));
    assert_int_equal(line.size, 70000);
    assert_true(lines_next(&lines, &line));
    assert_int_equal(line.size, 0);
    assert_true(lines_next(&lines, &line));
    assert_true(bytes_equal(line, bytes_of_string("last")));
    assert_int_equal(lines.consumed, 70006);
    assert_false(lines_next(&lines, &line));
    assert_null(lines.error);
    (void)fclose(lines.file);
}

static void test_errors_are_counted_by_code(void **)
{
    struct shoal_reply reply = {.failed = true};
    static struct request_stats stats, other;
    char text[64];

    assert_string_equal(request_stats_errors(&stats, text, sizeof(text)), "none");
    (void)snprintf(reply.code, sizeof(reply.code), "timeout");
    request_stats_add(&stats, &reply);
    request_stats_add(&other, &reply);
    (void)snprintf(reply.code, sizeof(reply.code), "unknown");
    request_stats_add(&other, &reply);
    request_stats_join(&stats, &other);
    assert_string_equal(request_stats_errors(&stats, text, sizeof(text)), "timeout 2, unknown 1");
    assert_int_equal(stats.failed, 3);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(reply.code, sizeof(reply.code), "code%u", i);
        request_stats_add(&stats, &reply);
    }
    assert_int_equal(stats.code_count, REQUEST_STATS_CODES_MAX);
    assert_true(strlen(request_stats_errors(&stats, text, sizeof(text))) < sizeof(text));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_flags_become_options_and_only_those_named_are_set),
        cmocka_unit_test(test_nodes_come_from_flags_then_the_variable_then_the_default),
        cmocka_unit_test(test_commands_name_only_flags_that_exist),
        cmocka_unit_test(test_the_example_of_each_command_is_accepted),
        cmocka_unit_test(test_a_context_is_decoded),
        cmocka_unit_test(test_a_value_may_begin_with_a_dash_after_two),
        cmocka_unit_test(test_refuses_command_lines_that_cannot_be_meant),
        cmocka_unit_test(test_base64_follows_the_standard),
        cmocka_unit_test(test_quantiles_are_right_to_three_percent),
        cmocka_unit_test(test_answers_become_json_with_bytes_in_base64),
        cmocka_unit_test(test_lines_end_at_newlines_and_at_the_end),
        cmocka_unit_test(test_errors_are_counted_by_code),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
