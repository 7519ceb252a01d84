/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hash.h"
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"
#include "proto/wire/auth.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define DIGITS "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1"
#define DIGEST "182faa5e13424497c0856d30f017a54eb9769c14786831567aaaf43e3eb5c289"

static int setup(void **)
{
    return hash_start();
}

/* Not 0: the line is named. */
static int decode(const char *text, unsigned line)
{
    CLEANUP(auth_fini) struct auth auth = {0};
    unsigned blamed = 99;
    int r = auth_decode(bytes_of_string(text), &auth, &blamed);

    assert_int_equal(blamed, line);
    assert_true(r == 0 ? auth.count > 0 : auth.count == 0);
    return r;
}

static void test_reads_lines(void **)
{
    CLEANUP(auth_fini) struct auth auth = {0};
    unsigned line;

    assert_int_equal(auth_decode(bytes_of_string("# tokens\n\n"
                                                 "app write " DIGITS "f carts. sessions.\r\n"
                                                 " \t\n"
                                                 "  ops\tadmin  " DIGITS "e\n"),
                                 &auth, &line),
                     0);
    assert_int_equal(auth.count, 2);
    assert_string_equal(auth.at[0].name, "app");
    assert_int_equal(auth.at[0].role, AUTH_WRITE);
    assert_int_equal(auth.at[0].digest[31], 0x1f);
    assert_int_equal(auth.at[0].prefix_count, 2);
    assert_string_equal(auth.at[0].prefixes[1], "sessions.");
    assert_string_equal(auth.at[1].name, "ops");
    assert_int_equal(auth.at[1].role, AUTH_ADMIN);
    assert_int_equal(auth.at[1].prefix_count, 0);
}

static void test_refuses_what_is_no_line_and_names_it(void **)
{
    char longest[1024];

    assert_int_equal(decode("", 0), AUTH_E_EMPTY);
    assert_int_equal(decode("# nobody\n\n", 0), AUTH_E_EMPTY);
    assert_int_equal(decode("# \u00e9\na\u00a0read " DIGITS "f\n", 2), AUTH_E_NOT_ASCII);
    assert_int_equal(decode("a read\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("\na root " DIGITS "f\n", 2), AUTH_E_MALFORMED);
    assert_int_equal(decode("a read " DIGITS "\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a read " DIGITS "g\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a.b read " DIGITS "f\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a read " DIGITS "f b\x7f\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a read " DIGITS "f\na read " DIGITS "e\n", 2), AUTH_E_PRESENT);
    assert_int_equal(decode("a read " DIGITS "f\nb write " DIGITS "f\n", 2), AUTH_E_PRESENT);

    (void)snprintf(longest, sizeof(longest), "%063d read %sf\n", 7, DIGITS);
    assert_int_equal(decode(longest, 0), 0);
    (void)snprintf(longest, sizeof(longest), "%064d read %sf\n", 7, DIGITS);
    assert_int_equal(decode(longest, 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a read " DIGITS "f 1 2 3 4 5 6 7 8\n", 0), 0);
    assert_int_equal(decode("a read " DIGITS "f 1 2 3 4 5 6 7 8 9\n", 1), AUTH_E_MALFORMED);
    (void)snprintf(longest, sizeof(longest), "a read %sf %064d\n", DIGITS, 7);
    assert_int_equal(decode(longest, 1), AUTH_E_MALFORMED);
}

static void test_refuses_a_line_wherever_it_is_cut(void **)
{
    char text[] = "\xef\xbb\xbf"
                  "a read " DIGITS "f carts \r\n";

    assert_int_equal(decode(text, 0), 0);
    for (size_t size = strlen(text) - 1; size > 3; size--) {
        text[size] = '\0';
        assert_int_equal(decode(text, 1), AUTH_E_CUT);
    }
}

static void test_takes_no_comment_for_buckets(void **)
{
    static const char *const ends[] = {"carts # all",     "carts ;all",      "carts// all",
                                       "carts# all",      "#carts",          "carts -- all",
                                       "carts - all",     "carts (for all)", "carts /* all */",
                                       "carts, sessions", "\"a b\"",         "# 1 2 3 4 5 6 7 8 9"};
    static const char meant[] = "a read " DIGITS "f /a user# order# \"carts\" \"#tag\"\n";
    CLEANUP(buffer_fini) struct buffer written = {0};
    CLEANUP(auth_fini) struct auth auth = {0};
    char text[256];
    unsigned line;

    for (unsigned i = 0; i < ARRAY_SIZE(ends); i++) {
        (void)snprintf(text, sizeof(text), "a read %sf %s\n", DIGITS, ends[i]);
        assert_int_equal(decode(text, 1), AUTH_E_AMBIGUOUS);
    }
    assert_int_equal(decode("a read " DIGITS "f \"\"\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(auth_decode(bytes_of_string(meant), &auth, &line), 0);
    assert_string_equal(auth.at[0].prefixes[4], "#tag");
    assert_true(auth_line(&auth.at[0], &written));
    assert_true(bytes_equal(buffer_bytes(&written), bytes_of_string(meant)));
}

static void test_bounds_the_number_of_tokens(void **)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char line[128];

    for (unsigned i = 0; i < AUTH_TOKENS_MAX; i++) {
        int size = snprintf(line, sizeof(line), "t%u read %064x\n", i, i);

        buffer_append(&text, line, (size_t)size);
    }
    buffer_append_u8(&text, 0);
    assert_int_equal(decode((char *)text.data, 0), 0);
    text.size--;
    buffer_append(&text, line, 1);
    buffer_append(&text, line, strlen(line) + 1);
    assert_int_equal(decode((char *)text.data, AUTH_TOKENS_MAX + 1), AUTH_E_PRESENT);
    text.size -= strlen(line) + 2;
    buffer_append(&text, "more read " DIGITS "f\n", strlen(DIGITS) + 13);
    assert_int_equal(decode((char *)text.data, AUTH_TOKENS_MAX + 1), AUTH_E_FULL);
}

/* BLAKE2b-256 with the key "shoal client token", filled up with zeroes to 32 bytes: computed with
 * another implementation. */
static void test_digests_what_the_document_says(void **)
{
    uint8_t digest[AUTH_DIGEST_SIZE], expected[AUTH_DIGEST_SIZE];

    auth_digest(bytes_of_string("app." DIGITS "f"), digest);
    assert_true(hex_decode(bytes_of_string(DIGEST), expected, sizeof(expected)));
    assert_memory_equal(digest, expected, sizeof(digest));
}

static void test_a_token_that_is_made_is_found_by_its_line(void **)
{
    struct auth_token token = {.name = "app", .role = AUTH_WRITE, .prefix_count = 1};
    CLEANUP(buffer_fini) struct buffer text = {0};
    CLEANUP(buffer_fini) struct buffer lines = {0};
    CLEANUP(auth_fini) struct auth auth = {0};
    uint8_t secret[AUTH_SECRET_SIZE] = {1, 2, 3}, digest[AUTH_DIGEST_SIZE];
    unsigned line;

    auth_token_text(token.name, secret, &text);
    assert_int_equal(text.size, 3 + 1 + 64);
    auth_digest(buffer_bytes(&text), token.digest);
    (void)snprintf(token.prefixes[0], sizeof(token.prefixes[0]), "b#");
    assert_true(auth_line(&token, &lines));
    token.digest[0] ^= 1;
    (void)snprintf(token.name, sizeof(token.name), "other");
    assert_true(auth_line(&token, &lines));
    assert_int_equal(auth_decode(buffer_bytes(&lines), &auth, &line), 0);
    assert_string_equal(auth.at[0].prefixes[0], "b#");

    auth_digest(buffer_bytes(&text), digest);
    assert_int_equal(auth_find(&auth, digest), 0);
    for (unsigned bit = 0; bit < 8 * AUTH_DIGEST_SIZE; bit++) {
        digest[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_int_equal(auth_find(&auth, digest), bit == 0 ? 1 : -1);
        digest[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    text.data[text.size - 1] ^= 1;
    auth_digest(buffer_bytes(&text), digest);
    assert_int_equal(auth_find(&auth, digest), -1);
}

static void test_writes_no_line_that_it_would_not_read(void **)
{
    struct auth_token token = {.name = "a b", .role = AUTH_READ};
    CLEANUP(buffer_fini) struct buffer text = {0};

    assert_false(auth_line(&token, &text));
    (void)snprintf(token.name, sizeof(token.name), "#a");
    assert_false(auth_line(&token, &text));
    (void)snprintf(token.name, sizeof(token.name), "a");
    token.prefix_count = 1;
    assert_false(auth_line(&token, &text));
    assert_int_equal(text.size, 0);
}

static void test_prefixes_limit_buckets(void **)
{
    struct auth_token token = {.prefix_count = 2, .prefixes = {"carts.", "s"}};

    assert_true(auth_reaches(&token, bytes_of_string("carts.ann")));
    assert_true(auth_reaches(&token, bytes_of_string("carts.")));
    assert_true(auth_reaches(&token, bytes_of_string("s")));
    assert_false(auth_reaches(&token, bytes_of_string("carts")));
    assert_false(auth_reaches(&token, bytes_of_string("xcarts.")));
    assert_false(auth_reaches(&token, bytes_of_string("cartS.ann")));
    token.prefix_count = 0;
    assert_true(auth_reaches(&token, bytes_of_string("carts")));
}

static void test_limits_stand_before_the_digest(void **)
{
    static const char *const wrong[] = {"requests_per_s=0",
                                        "requests_per_s=",
                                        "requests_per_s=1.5",
                                        "requests_per_s=-1",
                                        "bytes_per_s=1MB",
                                        "bytes_per_s=1025GiB",
                                        "bytes_per_s=18446744073709551617",
                                        "bucket=",
                                        "rate=1",
                                        "bytes_per_s=1 bytes_per_s=2"};
    const char *line = "a write bucket=shop# requests_per_s=5 bytes_per_s=2048 " DIGEST " log\n";
    CLEANUP(auth_fini) struct auth auth = {0};
    CLEANUP(buffer_fini) struct buffer written = {0};
    char text[256];
    unsigned blamed;

    assert_int_equal(
        auth_decode(bytes_of_string("a write bytes_per_s=2KiB bucket=shop# requests_per_s=5 " DIGEST
                                    " log\r\n"),
                    &auth, &blamed),
        0);
    assert_true(auth_line(&auth.at[0], &written));
    assert_true(bytes_equal(buffer_bytes(&written), bytes_of_string(line)));
    assert_true(auth_reaches(&auth.at[0], bytes_of_string("shop#")));
    assert_false(auth_reaches(&auth.at[0], bytes_of_string("shop#2")));
    assert_true(auth_reaches(&auth.at[0], bytes_of_string("log2")));
    for (unsigned i = 0; i < ARRAY_SIZE(wrong); i++) {
        (void)snprintf(text, sizeof(text), "a read %s " DIGEST "\n", wrong[i]);
        assert_int_equal(decode(text, 1), AUTH_E_LIMIT);
    }
    assert_int_equal(decode("a read " DIGEST " requests_per_s=5\n", 1), AUTH_E_LIMIT);
    assert_int_equal(decode("a read bucket=b\n", 1), AUTH_E_MALFORMED);
    assert_int_equal(decode("a operate " DIGEST " b\n", 1), AUTH_E_OPERATOR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_lines),
        cmocka_unit_test(test_refuses_what_is_no_line_and_names_it),
        cmocka_unit_test(test_refuses_a_line_wherever_it_is_cut),
        cmocka_unit_test(test_takes_no_comment_for_buckets),
        cmocka_unit_test(test_bounds_the_number_of_tokens),
        cmocka_unit_test(test_digests_what_the_document_says),
        cmocka_unit_test(test_a_token_that_is_made_is_found_by_its_line),
        cmocka_unit_test(test_writes_no_line_that_it_would_not_read),
        cmocka_unit_test(test_prefixes_limit_buckets),
        cmocka_unit_test(test_limits_stand_before_the_digest),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
