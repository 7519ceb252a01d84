/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/config.h"
#include "node/io/config/value.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

struct fixture {
    struct config config;
    char error[CONFIG_ERROR_SIZE];
};

static int setup(void **state)
{
    static struct fixture fixture;

    config_init(&fixture.config, "host");
    fixture.error[0] = '\0';
    *state = &fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    config_fini(&fixture->config);
    return 0;
}

static int read_text(struct fixture *fixture, const char *text)
{
    return config_read_text(&fixture->config, "file", text, fixture->error);
}

static int read_variable(struct fixture *fixture, const char *variable)
{
    char text[512];
    char *const variables[] = {text, NULL};

    (void)snprintf(text, sizeof(text), "%s", variable);
    return config_read_variables(&fixture->config, variables, fixture->error);
}

static int read_flags(struct fixture *fixture, const char *first, const char *second)
{
    char texts[3][512] = {"shoald"};
    char *const arguments[] = {texts[0], texts[1], texts[2], NULL};

    (void)snprintf(texts[1], sizeof(texts[1]), "%s", first);
    (void)snprintf(texts[2], sizeof(texts[2]), "%s", second ? second : "");
    return config_read_flags(&fixture->config, second ? 3 : 2, arguments, fixture->error);
}

static void assert_error(const struct fixture *fixture, int r, const char *expected)
{
    assert_int_equal(r, CONFIG_E_INVALID);
    if (!strstr(fixture->error, expected))
        fail_msg("'%s' is not in: %s", expected, fixture->error);
}

static void assert_printed(struct fixture *fixture, const char *expected)
{
    struct buffer text = {0};

    config_print(&fixture->config, &text);
    buffer_append(&text, "", 1);
    if (!strstr((const char *)text.data, expected))
        fail_msg("'%s' is not in: %s", expected, (const char *)text.data);
    buffer_fini(&text);
}

static void test_flag_over_variable_over_file_over_default(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(fixture->config.node.siblings_max, 100);
    assert_int_equal(read_flags(fixture, "--name", "flag"), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_NAME=variable"), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_ZONE=variable"), 0);
    assert_int_equal(read_text(fixture, "name = file\nzone = file\nsiblings_max = 7\n"), 0);
    assert_string_equal(fixture->config.node.name, "flag");
    assert_string_equal(fixture->config.node.zone, "variable");
    assert_int_equal(fixture->config.node.siblings_max, 7);
    assert_string_equal(fixture->config.node.cluster_name, "shoal");
}

static void test_each_value_shows_its_origin(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(read_flags(fixture, "--name", "flag"), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_ZONE=variable"), 0);
    assert_int_equal(read_text(fixture, "\nvalue_bytes_max = 3 MiB\n"), 0);
    assert_printed(fixture, "name = flag                                          ; --name\n");
    assert_printed(fixture, "; SHOAL_ZONE\n");
    assert_printed(fixture, "value_bytes_max = 3 MiB                              ; file:2\n");
    assert_printed(fixture, "n_max = 3                                            ; default\n");
}

static void test_a_renamed_setting_accepts_its_former_name(void **state)
{
    struct fixture *fixture = *state;
    const uint64_t *max = &fixture->config.node.store.hint_bytes_max;

    assert_int_equal(read_text(fixture, "kept_bytes_max = 1\n"), 0);
    assert_int_equal(*max, 1);
    assert_error(fixture, read_text(fixture, "hint_bytes_max = 9\n"), "given before, in file:1");
    assert_int_equal(read_variable(fixture, "SHOAL_KEPT_BYTES_MAX=2"), 0);
    assert_int_equal(*max, 2);
    assert_int_equal(read_flags(fixture, "--kept-bytes-max", "3"), 0);
    assert_error(fixture, read_flags(fixture, "--hint-bytes-max", "9"), "given before, in --kept");
    assert_int_equal(read_variable(fixture, "SHOAL_HINT_BYTES_MAX=9"), 0);
    assert_printed(fixture, "\nhint_bytes_max = 3 B ");
}

static void test_what_is_printed_can_be_read_again(void **state)
{
    struct fixture *fixture = *state;
    struct fixture again = {0};
    struct buffer first = {0}, second = {0};

    assert_int_equal(read_text(fixture, "name = x\ndata_dir = /tmp/x\nread_repair_chance = 2.5%\n"
                                        "seed = a:1\nseed = [::1]:2\nstop_timeout = 90 s\n"
                                        "[bucket b]\nr = one\nlww = true\n"),
                     0);
    config_print(&fixture->config, &first);
    buffer_append(&first, "", 1);
    config_init(&again.config, "other");
    assert_int_equal(read_text(&again, (const char *)first.data), 0);
    for (unsigned i = 0; i < SETTINGS_MAX; i++)
        again.config.origins[i] = fixture->config.origins[i];
    for (unsigned i = 0; i < 2; i++) {
        mem_free(again.config.node.seeds.origins[i]);
        again.config.node.seeds.origins[i] = mem_string(fixture->config.node.seeds.origins[i]);
    }
    config_print(&again.config, &second);
    buffer_append(&second, "", 1);
    assert_string_equal((char *)first.data, (char *)second.data);
    config_fini(&again.config);
    buffer_fini(&first);
    buffer_fini(&second);
}

static void test_lists_take_one_line_a_value_and_are_replaced_whole(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(read_text(fixture, "seed = a:1\nseed = b:2\nexpect = n1\n"), 0);
    assert_int_equal(fixture->config.node.seeds.count, 2);
    assert_int_equal(read_variable(fixture, "SHOAL_SEED=c:3, d:4 e:5"), 0);
    assert_int_equal(fixture->config.node.seeds.count, 3);
    assert_string_equal(fixture->config.node.seeds.at[1], "d:4");
    assert_int_equal(read_flags(fixture, "--seed=f:6", NULL), 0);
    assert_int_equal(fixture->config.node.seeds.count, 1);
    assert_int_equal(fixture->config.node.expect.count, 1);
}

static void test_unknown_keys_and_flags_are_errors_with_a_suggestion(void **state)
{
    struct fixture *fixture = *state;

    assert_error(fixture, read_text(fixture, "name = a\nsibling_max = 3\n"),
                 "file:2: unknown key 'sibling_max'; did you mean 'siblings_max'?");
    assert_error(fixture, read_text(fixture, "consistency = all\n"),
                 "file:1: 'consistency' belongs below a line such as [bucket NAME]; for all "
                 "buckets, set default_consistency");
    assert_error(
        fixture, read_text(fixture, "[bucket b]\nw = 1\ndefault_dw = 2\n"),
        "file:3: 'default_dw' is not a key of [bucket b]; move it above the first section");
    assert_error(fixture, read_flags(fixture, "--sed=x", NULL), "did you mean 'seed'?");
    assert_error(fixture, read_text(fixture, "seed = a:7501, b:7501\n"), "repeat the line");
    assert_error(fixture, read_text(fixture, "cluster_key = x\n"),
                 "did you mean 'cluster_key_file'?");
    assert_error(fixture, read_flags(fixture, "--conf=x", NULL), "did you mean 'config'?");
    assert_error(fixture, read_flags(fixture, "--quux", NULL), "--quux: unknown flag 'quux'");
    assert_null(strstr(fixture->error, "did you mean"));
    assert_error(fixture, read_flags(fixture, "start", NULL), "unexpected argument 'start'");
    assert_error(fixture, read_flags(fixture, "--name", NULL), "--name: its value is missing");
}

static void test_unknown_variables_warn_and_kubernetes_is_ignored(void **state)
{
    static const char *const injected[] = {
        "SHOAL_PORT=tcp://10.0.0.1:7401",
        "SHOAL_SERVICE_HOST=10.0.0.1",
        "SHOAL_SERVICE_PORT=7401",
        "SHOAL_PORT_7401_TCP_ADDR=10.0.0.1",
        "SHOAL_CLIENT_SERVICE_HOST=10.0.0.1",
        "SHOAL_CLIENT_PORT_7401_TCP=x",
        "SHOAL_SERVICE_PORT_CLIENT=7401",
        "OTHER_NAME=x",
        "SHOAL_NODES=127.0.0.1:7401", /* the tool's */
    };
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(injected); i++)
        assert_int_equal(read_variable(fixture, injected[i]), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_LOOP_PORT_STEP=7"), 0); /* looks like them */
    assert_int_equal(fixture->config.node.loop_port_step, 7);
    assert_int_equal(fixture->config.warnings.size, 0);
    assert_int_equal(read_variable(fixture, "SHOAL_NAMES=x"), 0);
    buffer_append(&fixture->config.warnings, "", 1);
    assert_string_equal(
        (char *)fixture->config.warnings.data,
        "SHOAL_NAMES has no effect: there is no such setting; the closest is name\n");
}

static void test_each_line_of_the_warnings_has_its_code(void **state)
{
    static const uint8_t codes[] = {CONFIG_WARNING_OTHER, CONFIG_WARNING_OTHER,
                                    CONFIG_WARNING_CLIENT_OPEN, CONFIG_WARNING_OTHER};
    struct fixture *fixture = *state;

    assert_int_equal(read_variable(fixture, "SHOAL_TWO\nLINES=x"), 0);
    assert_int_equal(read_text(fixture, "data_dir = x\ninsecure = true\nclient_open = true\n"
                                        "client_auth_file = y\nloops = 1\nloop_port_step = 5\n"),
                     0);
    assert_int_equal(config_check(&fixture->config, fixture->error), 0);
    assert_int_equal(fixture->config.warning_codes.size, sizeof(codes));
    assert_memory_equal(fixture->config.warning_codes.data, codes, sizeof(codes));
}

static void test_errors_name_where_what_and_what_is_allowed(void **state)
{
    static const struct {
        const char *text, *error;
    } cases[] = {
        {"n_max = 8", "file:1: n_max = 8: must be a number from 1 to 7"},
        {"partitions = 8", "partitions = 8: must be a number from 16 to 16384"},
        {"n_max = three", "n_max = three: must be a number"},
        {"n_max = -1", "n_max = -1: must be a number"},
        {"value_bytes_max = 9 MiB", "must be a size from 1 KiB to 8 MiB, in B, KiB"},
        {"value_bytes_max = 1 MB", "value_bytes_max = 1 MB: must be a size"},
        {"insecure = yes", "insecure = yes: must be true or false"},
        {"log_level = loud", "must be error, warning, info or debug"},
        {"listen_node = ::1:7501", "listen_node = ::1:7501: must be HOST:PORT"},
        {"listen_node = host", "must be HOST:PORT"},
        {"listen_node = host:0", "must be HOST:PORT"},
        {"listen_node = host:70000", "must be HOST:PORT"},
        {"stop_timeout = 10", "must be a time up to 10 min"},
        {"read_repair_chance = 101 %", "must be a share from 0 % to 100 %"},
        {"name = two words", "without spaces"},
        {"name = caf\xe9", "must be 1 to 63 printable characters of UTF-8"},
        {"zone = a\xc2\x85", "must be 0 to "},
        {"data_dir = \"/data", "the closing quote is missing"},
        {"expect = 'a', 'b'", "text follows the closing quote"},
        {"data_dir = \u201c/data\u201d", "U+201C, a typographic quote"},
        {"data_dir = /data\u00a0", "U+00A0, a no-break space"},
        {"weight\u00a0= 1", "U+00A0, a no-break space"},
        {"\u00a0", "the line holds a no-break space"},
        {"seed = a\u200b:1", "U+200B, a zero-width space"},
        {"[bucket \u2018a\u2019]\nr = 1", "U+2018, a typographic quote"},
        {"[bucket caf\xe9]\nr = 1", "save the file as UTF-8"},
        {"[bucket a] r = 1", "text follows the section's name"},
        {"data_dir = /data #1", "a comment after them begins with ';' or '# '"},
        {"name = a\n\nname = b", "file:3: name = b: given before, in file:1"},
        {"[cluster]\nname = a", "file:2: section [cluster]: only [bucket NAME] is allowed"},
        {"[bucket  ]\nr = 1", "file:2: section [bucket  ]: only [bucket NAME] is allowed"},
        {"[bucket a]\nq = 1", "file:2: unknown key 'q' in [bucket a]: n, r, w"},
        {"[bucket a]\nr = 8", "[bucket a] r = 8: must be a number from 1 to 7, one, quorum, all, "
                              "local_one, local_quorum, global_quorum or each_quorum"},
        {"[bucket a]\ndw = each_quorum", "must be a number from 0 to 7, one, quorum or all"},
        {"[bucket a]\nr = 1\nr = 2", "given before"},
        {"[bucket a]\nconsistency = 2", "must be any, one, two, three, quorum, all, local_one"},
        {"[bucket a]\nconsistency = one\npw = 1", "pw = 1: the section has consistency too"},
        {"[bucket a]\nn = 1\nconsistency = all", "consistency = all: the section has n too"},
        {"[bucket a]\ntimeout_ms = 60001", "must be a number from 1 to 60000"},
        {"just words", "file:1: neither `key = value`"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct fixture *fixture = *state;

        assert_error(fixture, read_text(fixture, cases[i].text), cases[i].error);
        config_fini(&fixture->config);
        config_init(&fixture->config, "host");
    }
}

static void test_what_the_parser_would_misread_is_refused(void **state)
{
    struct fixture *fixture = *state;
    char text[512] = "name = a\nzone = ";

    assert_error(fixture, read_text(fixture, "name = a\n  zone = b\n"), "file:2: the line is ind");
    memset(text + strlen(text), 'x', 300);
    assert_error(fixture, read_text(fixture, text), "file:2: the line is too long");
    (void)snprintf(text, sizeof(text), "[bucket %060d]\nr = 1", 0);
    assert_error(fixture, read_text(fixture, text), "the section's name is too long");
}

static void test_all_lines_that_are_wrong_are_told_at_once(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(read_text(fixture, "nme = a\nzone = b\nno sense\nweight = heavy\n[bucket a\n"
                                        "r = 1\n"),
                     CONFIG_E_INVALID);
    assert_string_equal(fixture->error,
                        "file:1: unknown key 'nme'; did you mean 'name'?\n"
                        "file:3: neither `key = value`, nor [bucket NAME], nor a comment\n"
                        "file:4: weight = heavy: must be a number from 0 to 1000\n"
                        "file:5: the section's name does not end: [bucket NAME]");
    assert_string_equal(fixture->config.node.zone, "b");
}

static void test_all_variables_and_flags_that_are_wrong_are_told_at_once(void **state)
{
    char *const variables[] = {"SHOAL_WEIGHT=heavy", "SHOAL_ZONE=b", "SHOAL_EXPECT=a;,b,c;", NULL};
    char *const arguments[] = {"shoald", "--quux", "its value", "--weight=", "--name=a", "--zone"};
    struct fixture *fixture = *state;
    struct config_arguments read;

    assert_int_equal(config_read_variables(&fixture->config, variables, fixture->error),
                     CONFIG_E_INVALID);
    assert_string_equal(
        fixture->error,
        "SHOAL_WEIGHT: weight = heavy: must be a number from 0 to 1000\n"
        "SHOAL_EXPECT: expect = a;: must be 1 to 63 printable characters of "
        "UTF-8 without spaces or \" = , ; #; for several, repeat the line or the flag\n"
        "SHOAL_EXPECT: expect = c;: must be 1 to 63 printable characters of "
        "UTF-8 without spaces or \" = , ; #; for several, repeat the line or the flag");
    assert_string_equal(fixture->config.node.zone, "b");
    assert_int_equal(
        config_read_flags(&fixture->config, ARRAY_SIZE(arguments), arguments, fixture->error),
        CONFIG_E_INVALID);
    assert_string_equal(fixture->error, "--quux: unknown flag 'quux'\n"
                                        "--weight: weight = : must be a number from 0 to 1000\n"
                                        "--zone: its value is missing");
    assert_int_equal(config_read_arguments(&read, ARRAY_SIZE(arguments), arguments, fixture->error),
                     CONFIG_E_INVALID);
    assert_string_equal(fixture->error,
                        "--quux: unknown flag 'quux'\n--zone: its value is missing");
}

static void test_errors_without_room_are_left_out_whole(void **state)
{
    char text[CONFIG_ERROR_SIZE] = "";
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < CONFIG_ERROR_SIZE / 8; i++)
        memcpy(text + 4 * i, "a=b\n", 5);
    assert_int_equal(read_text(fixture, text), CONFIG_E_INVALID);
    assert_true(strlen(fixture->error) > CONFIG_ERROR_SIZE - 40);
    assert_string_equal(strrchr(fixture->error, ':'), ": unknown key 'a'");
}

static void test_settings_that_others_make_void_are_told(void **state)
{
    static const struct {
        const char *text, *warning;
    } cases[] = {
        {"client_open = true\nclient_auth_file = x\n", "client_open has no effect: clients need a"},
        {"client_open = true\n", ""},
        {"loop_port_step = 5\n", "loop_port_step has no effect: loops is 1"},
        {"[bucket orders, carts]\nr = 1\n", "a list or a pattern in [bucket orders, carts] has no"},
        {"[bucket orders*]\nr = 1\n", "a list or a pattern in [bucket orders*] has no effect"},
        {"loop_port_step = 5\nloops = 2\n", ""},
    };
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(read_text(fixture, cases[i].text), 0);
        assert_int_equal(read_text(fixture, "data_dir = x\ninsecure = true\n"), 0);
        assert_int_equal(config_check(&fixture->config, fixture->error), 0);
        buffer_append(&fixture->config.warnings, "", 1);
        assert_memory_equal(fixture->config.warnings.data, cases[i].warning,
                            MAX(strlen(cases[i].warning), 1U));
        config_fini(&fixture->config);
        config_init(&fixture->config, "host");
    }
}

static void test_the_longest_line_arrives_whole(void **state)
{
    struct fixture *fixture = *state;
    char text[CONFIG_LINE_SIZE_MAX + 1] = "data_dir = ";

    memset(text + 11, 'x', CONFIG_LINE_SIZE_MAX - 11);
    text[CONFIG_LINE_SIZE_MAX] = '\0';
    assert_int_equal(read_text(fixture, text), 0);
    assert_string_equal(fixture->config.node.data_dir, text + 11);
}

static void test_comments_and_line_ends_are_skipped(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(read_text(fixture, "; one\r\n# two\r\n\r\nname = a ; three\r\n   \n  # four\n"
                                        "zone=b#c"),
                     CONFIG_E_INVALID);
    assert_int_equal(read_text(fixture, "\xef\xbb\xbf; one\r\nzone=b\r\n"), 0);
    assert_string_equal(fixture->config.node.name, "a");
    assert_string_equal(fixture->config.node.zone, "b");
}

static void test_a_comment_may_follow_a_value(void **state)
{
    struct fixture *fixture = *state;
    char text[512];

    (void)snprintf(
        text, sizeof(text),
        "name = a  # the first machine\nweight = 7\t#half\ndata_dir = /my data#1 # %0200d\n"
        "cluster_key_file = # none\nseed = a:1 ## b:2\n[bucket b] # carts\nr = 1 # fast\n",
        0);
    assert_int_equal(read_text(fixture, text), 0);
    assert_string_equal(fixture->config.node.name, "a");
    assert_int_equal(fixture->config.node.weight, 7);
    assert_string_equal(fixture->config.node.data_dir, "/my data#1");
    assert_string_equal(fixture->config.node.cluster_key_file, "");
    assert_string_equal(fixture->config.node.seeds.at[0], "a:1");
    assert_printed(fixture, "[bucket b]\nr = 1\n");
}

static void test_quotes_mean_the_text_between_them(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(read_text(fixture,
                               "# old Mac\rzone = 'rack1'\rname = \"'n'\" # why\n"
                               "data_dir = \"/a ;b #c\" ; why\n"
                               "[bucket \"carts\"] ; a comment is no part of the section's name\r\n"
                               "r = '1'\n[ bucket\tcarts ]\nw = 1\n"),
                     0);
    assert_string_equal(fixture->config.node.zone, "rack1");
    assert_string_equal(fixture->config.node.name, "'n'");
    assert_string_equal(fixture->config.node.data_dir, "/a ;b #c");
    assert_printed(fixture, "data_dir = \"/a ;b #c\" ");
    assert_printed(fixture, "[bucket carts]\nr = 1\nw = 1\n");
    assert_int_equal(read_variable(fixture, "SHOAL_WEIGHT=\"7\"\r"), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_SEED='a:1, b:2'"), 0);
    assert_int_equal(read_variable(fixture, "SHOAL_EXPECT='a','b'"), 0);
    assert_int_equal(fixture->config.node.weight, 7);
    assert_string_equal(fixture->config.node.seeds.at[1], "b:2");
    assert_string_equal(fixture->config.node.expect.at[1], "b");
}

static void test_levels_and_quorums_may_have_any_letter_case(void **state)
{
    assert_int_equal(read_text(*state, "[bucket a]\nconsistency = LOCAL_Quorum\ndw = ALL\n"), 0);
    assert_printed(*state, "[bucket a]\ndw = all\nconsistency = local_quorum\n");
}

static void test_buckets_keep_what_they_set(void **state)
{
    struct fixture *fixture = *state;
    const struct node_bucket *bucket;

    assert_int_equal(read_text(fixture, "[bucket a b]\nr = all\ndw = 0\nttl_ms = 86400000\n"
                                        "[bucket c]\nsloppy = False\n[bucket  a b ]\nw = 2\n"),
                     0);
    assert_int_equal(fixture->config.node.bucket_count, 2);
    bucket = &fixture->config.node.buckets[0];
    assert_string_equal(bucket->name, "a b");
    assert_int_equal(bucket->options.set,
                     RPC_OPTION_R | RPC_OPTION_W | RPC_OPTION_DW | RPC_OPTION_TTL_MS);
    assert_int_equal(bucket->options.r, RPC_QUORUM_ALL);
    assert_int_equal(bucket->options.w, 2);
    assert_int_equal(bucket->options.ttl_ms, 86400000);
    assert_int_equal(fixture->config.node.buckets[1].options.set, RPC_OPTION_SLOPPY);
    assert_false(fixture->config.node.buckets[1].options.sloppy);
}

static void test_settings_must_go_together(void **state)
{
    static const struct {
        const char *text, *error;
    } cases[] = {
        {"", "data_dir is not set"},
        {"data_dir = x", "no cluster key: make one with 'shoald --make-key FILE'"},
        {"data_dir = x\ninsecure = true\ncluster_key_file = y", "only one of them"},
        {"data_dir = x\ninsecure = true\npartitions = 1000", "must be a power of two"},
        {"data_dir = x\ninsecure = true\nlisten_client = h:1\nlisten_node = h:1",
         "give each a port of its own"},
        {"data_dir = x\ninsecure = true\nloops = 11", "or set loop_port_step = 1"},
        {"data_dir = x\ninsecure = true\nvalue_bytes_max = 2 MiB\nobject_bytes_max = 1 MiB",
         "an object holds at least one value"},
        {"data_dir = x\ninsecure = true\nexpect = a\nexpect = b\nexpect = a", "a is there twice"},
        {"data_dir = x\ninsecure = true\nstop_timeout = 0", "needs time to finish"},
    };
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(read_text(fixture, cases[i].text), 0);
        assert_error(fixture, config_check(&fixture->config, fixture->error), cases[i].error);
        config_fini(&fixture->config);
        config_init(&fixture->config, "host");
    }
    assert_int_equal(read_text(fixture, "data_dir = x\ninsecure = true\n"), 0);
    assert_int_equal(config_check(&fixture->config, fixture->error), 0);
}

static void test_a_host_that_is_no_name_needs_one(void **state)
{
    struct fixture *fixture = *state;

    config_fini(&fixture->config);
    config_init(&fixture->config, "no name");
    assert_int_equal(read_text(fixture, "data_dir = x\ninsecure = true\n"), 0);
    assert_error(fixture, config_check(&fixture->config, fixture->error), "name is not set");
}

static void test_actions_are_told_from_settings(void **state)
{
    char *const arguments[] = {"shoald", "--name",     "--check",      "--check",
                               "DIR",    "--insecure", "--config=FILE"};
    struct fixture *fixture = *state;
    struct config_arguments read;

    assert_int_equal(config_read_arguments(&read, ARRAY_SIZE(arguments), arguments, fixture->error),
                     0);
    assert_int_equal(read.action, ACTION_CHECK);
    assert_string_equal(read.argument, "DIR");
    assert_string_equal(read.config_file, "FILE");
    assert_int_equal(
        config_read_flags(&fixture->config, ARRAY_SIZE(arguments), arguments, fixture->error), 0);
    assert_string_equal(fixture->config.node.name, "--check");
    assert_true(fixture->config.node.insecure);
}

static void test_values_have_one_reading(void **)
{
    char text[VALUE_TEXT_SIZE];
    uint64_t value;

    assert_true(value_size("8MiB", &value));
    assert_int_equal(value, 8 << 20);
    assert_true(value_size("17", &value));
    assert_int_equal(value, 17);
    assert_false(value_size("1.5 MiB", &value));
    assert_false(value_size("99999999999999999 TiB", &value));
    assert_false(value_size("", &value));
    assert_false(value_size("MiB", &value));
    assert_false(value_number("99999999999999999999", &value));
    assert_true(value_percent("0.25 %", &value));
    assert_int_equal(value, 2500);
    assert_true(value_percent("100%", &value));
    assert_false(value_percent("100.1 %", &value));
    assert_false(value_percent("10", &value));
    assert_false(value_percent("1. %", &value));
    assert_true(value_duration("3d", &value));
    assert_int_equal(value, 3 * 86400000);
    assert_true(value_duration("2 min", &value));
    assert_int_equal(value, 120000);
    assert_false(value_duration("2", &value));
    value_percent_text(2500, text);
    assert_string_equal(text, "0.25 %");
    value_percent_text(1000000, text);
    assert_string_equal(text, "100 %");
    value_size_text(3 << 20, text);
    assert_string_equal(text, "3 MiB");
    value_size_text(0, text);
    assert_string_equal(text, "0 B");
    value_duration_text(1500, text);
    assert_string_equal(text, "1500 ms");
}

static void test_distance_counts_letters_that_differ(void **)
{
    assert_int_equal(word_distance("seed", "seed"), 0);
    assert_int_equal(word_distance("sed", "seed"), 1);
    assert_int_equal(word_distance("", "seed"), 4);
    assert_int_equal(word_distance("seed", ""), 4);
    assert_int_equal(word_distance("kitten", "sitting"), 3);
}

static void test_a_set_tells_all_settings_and_the_buckets_apart(void **)
{
    setting_set set = (setting_set)1 << SETTINGS_BUCKETS;
    unsigned count = 0;

    for (; setting_at(count); count++)
        set |= setting_bit(setting_at(count)->key);
    assert_int_equal(BITS_COUNT(set), count + 1);
    for (unsigned i = 0; i < count; i++)
        assert_string_equal(settings_name_at(i), setting_at(i)->key);
    assert_string_equal(settings_name_at(BITS_LAST(set)), "bucket");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_flag_over_variable_over_file_over_default),
        TEST(test_each_value_shows_its_origin),
        TEST(test_a_renamed_setting_accepts_its_former_name),
        TEST(test_what_is_printed_can_be_read_again),
        TEST(test_lists_take_one_line_a_value_and_are_replaced_whole),
        TEST(test_unknown_keys_and_flags_are_errors_with_a_suggestion),
        TEST(test_unknown_variables_warn_and_kubernetes_is_ignored),
        TEST(test_each_line_of_the_warnings_has_its_code),
        TEST(test_errors_name_where_what_and_what_is_allowed),
        TEST(test_what_the_parser_would_misread_is_refused),
        TEST(test_all_lines_that_are_wrong_are_told_at_once),
        TEST(test_all_variables_and_flags_that_are_wrong_are_told_at_once),
        TEST(test_errors_without_room_are_left_out_whole),
        TEST(test_settings_that_others_make_void_are_told),
        TEST(test_the_longest_line_arrives_whole),
        TEST(test_comments_and_line_ends_are_skipped),
        TEST(test_a_comment_may_follow_a_value),
        TEST(test_quotes_mean_the_text_between_them),
        TEST(test_buckets_keep_what_they_set),
        TEST(test_levels_and_quorums_may_have_any_letter_case),
        TEST(test_settings_must_go_together),
        TEST(test_a_host_that_is_no_name_needs_one),
        TEST(test_actions_are_told_from_settings),
        TEST(test_values_have_one_reading),
        TEST(test_distance_counts_letters_that_differ),
        TEST(test_a_set_tells_all_settings_and_the_buckets_apart),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
