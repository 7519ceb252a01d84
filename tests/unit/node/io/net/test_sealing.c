/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/sealing.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define ONE "0101010101010101010101010101010101010101010101010101010101010101\n"
#define TWO "0202020202020202020202020202020202020202020202020202020202020202\n"

struct fixture {
    char path[64];
    struct node_config config;
    struct sealing sealing;
    char error[NODE_ERROR_SIZE];
};

static void write_file(struct fixture *fixture, const char *text, size_t size, mode_t mode)
{
    int fd;

    (void)unlink(fixture->path);
    fd = open(fixture->path, O_WRONLY | O_CREAT | O_EXCL, mode);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, size), size);
    (void)close(fd);
}

static void write_keys(struct fixture *fixture, const char *text)
{
    write_file(fixture, text, strlen(text), 0400);
}

static int setup(void **state)
{
    static struct fixture fixture;
    int fd;

    fixture = (struct fixture){.path = "/tmp/shoal-test-sealing-XXXXXX"};
    assert_int_equal(hash_start(), 0);
    fd = mkstemp(fixture.path);
    assert_true(fd >= 0);
    (void)close(fd);
    (void)snprintf(fixture.config.cluster_name, sizeof(fixture.config.cluster_name), "test");
    fixture.config.cluster_key_file = fixture.path;
    *state = &fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    (void)unlink(fixture->path);
    sealing_fini(&fixture->sealing);
    return 0;
}

static void test_reads_a_ring_the_first_key_is_the_primary(void **state)
{
    struct fixture *fixture = *state;
    struct buffer secrets = {0};
    uint8_t expected[2 * CLUSTER_KEY_SIZE];
    char ids[SEALING_IDS_SIZE], first[9];

    write_keys(fixture, "# ours\n" TWO "\n" ONE);
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error), 0);
    assert_int_equal(fixture->sealing.ring.count, 2);
    sealing_secrets(&fixture->sealing, &secrets);
    memset(expected, 2, CLUSTER_KEY_SIZE);
    memset(expected + CLUSTER_KEY_SIZE, 1, CLUSTER_KEY_SIZE);
    assert_true(bytes_equal(buffer_bytes(&secrets), bytes_of(expected, sizeof(expected))));
    buffer_fini(&secrets);
    sealing_ids(&fixture->sealing.ring, ids);
    (void)snprintf(first, sizeof(first), "%08x", fixture->sealing.ring.at[0].id);
    assert_int_equal(strlen(ids), 17);
    assert_memory_equal(ids, first, 8);
}

static void test_a_key_of_32_bytes_is_read_too(void **state)
{
    struct fixture *fixture = *state;

    write_file(fixture, "\x01\xff 89 bytes of any kind, so many", CLUSTER_KEY_SIZE, 0400);
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error), 0);
    assert_int_equal(fixture->sealing.ring.count, 1);
}

/* As the loop does it, where nobody objects. */
static int reload(struct fixture *fixture)
{
    struct key_ring ring = {0};
    int r = sealing_reload(&fixture->sealing, &ring, fixture->error);

    if (r == 0)
        fixture->sealing.ring = ring;
    return r;
}

static void test_insecure_needs_no_file_and_has_a_key_of_its_name(void **state)
{
    struct fixture *fixture = *state;
    struct key_ring expected;
    struct buffer secrets = {0};

    key_ring_insecure(&expected, bytes_of_string("test"));
    fixture->config.insecure = true;
    fixture->config.cluster_key_file = (char *)"";
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error), 0);
    assert_int_equal(fixture->sealing.ring.at[0].id, expected.at[0].id);
    sealing_secrets(&fixture->sealing, &secrets);
    assert_int_equal(secrets.size, 0);
    assert_int_equal(reload(fixture), SEALING_E_SAME);
}

static void test_what_is_no_key_file_is_refused_with_its_line(void **state)
{
    struct fixture *fixture = *state;
    static const struct {
        const char *text, *words;
    } wrong[] = {
        {"", "holds no key"},
        {"# none\n", "holds no key"},
        {"abc\n", "no key in line 1"},
        {ONE "abc\n", "no key in line 2"},
        {"01010101010101010101010101010101\n", "no key in line 1"},
        {ONE ONE, "one key twice in line 2"},
        {ONE "0000000000000000000000000000000000000000000000000000000000000000\n",
         "no key in line 2"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(wrong); i++) {
        write_keys(fixture, wrong[i].text);
        assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error),
                         NODE_E_CONFIG);
        assert_non_null(strstr(fixture->error, wrong[i].words));
        assert_non_null(strstr(fixture->error, fixture->path));
    }
    write_file(fixture, ONE, strlen(ONE), 0444);
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error),
                     NODE_E_CONFIG);
    assert_non_null(strstr(fixture->error, "chmod"));
}

static void test_a_reload_takes_keys_step_by_step(void **state)
{
    struct fixture *fixture = *state;
    static const char *const steps[] = {ONE TWO, TWO ONE, TWO};

    write_keys(fixture, ONE);
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error), 0);
    for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
        write_keys(fixture, steps[i]);
        assert_int_equal(reload(fixture), 0);
        assert_int_equal(reload(fixture), SEALING_E_SAME);
    }
    assert_int_equal(fixture->sealing.ring.count, 1);
    assert_int_equal(fixture->sealing.ring.at[0].secret[0], 2);
}

static void test_a_reload_that_cannot_be_used_changes_nothing(void **state)
{
    struct fixture *fixture = *state;
    static const char *const wrong[] = {"", "abc\n", TWO};
    struct key_ring before;

    write_keys(fixture, ONE);
    assert_int_equal(sealing_init(&fixture->sealing, &fixture->config, fixture->error), 0);
    before = fixture->sealing.ring;
    for (unsigned i = 0; i < ARRAY_SIZE(wrong); i++) {
        write_keys(fixture, wrong[i]);
        assert_int_equal(reload(fixture), NODE_E_CONFIG);
        assert_memory_equal(&fixture->sealing.ring, &before, sizeof(before));
    }
    assert_non_null(strstr(fixture->error, "add the new key beside the old one first"));
    (void)unlink(fixture->path);
    assert_int_equal(reload(fixture), NODE_E_CONFIG);
    assert_memory_equal(&fixture->sealing.ring, &before, sizeof(before));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_reads_a_ring_the_first_key_is_the_primary),
        TEST(test_a_key_of_32_bytes_is_read_too),
        TEST(test_insecure_needs_no_file_and_has_a_key_of_its_name),
        TEST(test_what_is_no_key_file_is_refused_with_its_line),
        TEST(test_a_reload_takes_keys_step_by_step),
        TEST(test_a_reload_that_cannot_be_used_changes_nothing),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
