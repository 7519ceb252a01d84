/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/mapped_segment.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

enum { PAGE = 4096, SIZE = 200 * PAGE };

struct fixture {
    int fd;
    struct mapped_segment mapped;
};

static int setup(void **state)
{
    static struct fixture fixture;
    char path[] = "/tmp/shoal-test-window-XXXXXX";

    fixture.fd = mkstemp(path);
    assert_true(fixture.fd >= 0);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(ftruncate(fixture.fd, SIZE), 0);
    mapped_segment_open(&fixture.mapped, fixture.fd, SIZE);
    *state = &fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    mapped_segment_close(&fixture->mapped);
    return close(fixture->fd);
}

static void write_text(struct fixture *fixture, uint64_t offset, const char *text)
{
    assert_int_equal(pwrite(fixture->fd, text, strlen(text), (off_t)offset), strlen(text));
}

static bool reads(struct fixture *fixture, uint64_t offset, const char *text)
{
    uint8_t bytes[64];

    if (!mapped_segment_read(&fixture->mapped, offset, strlen(text), bytes))
        return false;
    assert_memory_equal(bytes, text, strlen(text));
    return true;
}

static void test_reads_only_what_is_known(void **state)
{
    struct fixture *fixture = *state;

    write_text(fixture, 2 * PAGE - 2, "four");
    assert_false(reads(fixture, 2 * PAGE - 2, "four"));
    mapped_segment_mark_resident(&fixture->mapped, PAGE, 1);
    assert_true(reads(fixture, 2 * PAGE - 2, "fo"));
    assert_false(reads(fixture, 2 * PAGE - 2, "four")); /* its end is in the next page */
    mapped_segment_mark_resident(&fixture->mapped, 2 * PAGE - 2, 4);
    assert_true(reads(fixture, 2 * PAGE - 2, "four"));
    write_text(fixture, 2 * PAGE - 2, "FOUR");
    assert_true(reads(fixture, 2 * PAGE - 2, "FOUR"));
    assert_false(reads(fixture, 3 * PAGE, "x"));
    mapped_segment_forget(&fixture->mapped);
    assert_false(reads(fixture, 2 * PAGE - 2, "FOUR"));
}

static void test_nothing_is_known_beyond_its_end(void **state)
{
    struct fixture *fixture = *state;
    uint8_t byte;

    assert_int_equal(ftruncate(fixture->fd, SIZE + PAGE), 0);
    mapped_segment_mark_resident(&fixture->mapped, SIZE - PAGE, 2 * PAGE);
    mapped_segment_mark_resident(&fixture->mapped, UINT64_MAX - 1, 4);
    assert_true(mapped_segment_read(&fixture->mapped, SIZE - 1, 1, &byte));
    assert_false(mapped_segment_read(&fixture->mapped, SIZE, 1, &byte));
    assert_false(mapped_segment_read(&fixture->mapped, SIZE - 1, 2, &byte));
    assert_false(mapped_segment_read(&fixture->mapped, UINT64_MAX, 2, &byte));
}

static void test_a_file_that_was_cut_off_ends_nothing(void **state)
{
    struct fixture *fixture = *state;

    mapped_segment_start(); /* cmocka sets handlers of its own before each test */
    write_text(fixture, 9 * PAGE, "here");
    write_text(fixture, 5, "there");
    mapped_segment_mark_resident(&fixture->mapped, 0, SIZE);
    assert_true(reads(fixture, 9 * PAGE, "here"));
    assert_int_equal(ftruncate(fixture->fd, PAGE), 0);
    assert_false(reads(fixture, 9 * PAGE, "here"));
    assert_false(reads(fixture, 9 * PAGE, "here"));
    assert_true(reads(fixture, 5, "there"));
}

static void test_what_cannot_be_mapped_is_not_known(void **)
{
    struct mapped_segment mapped;
    uint8_t byte;

    mapped_segment_open(&mapped, -1, SIZE);
    mapped_segment_mark_resident(&mapped, 0, SIZE);
    assert_false(mapped_segment_read(&mapped, 0, 1, &byte));
    mapped_segment_forget(&mapped);
    mapped_segment_close(&mapped);
}

static bool is_mapped(struct mapped_segment *mapped)
{
    uint8_t byte;

    mapped_segment_mark_resident(mapped, 0, 1);
    return mapped_segment_read(mapped, 0, 1, &byte);
}

static void test_beyond_the_limit_nothing_is_mapped_until_there_is_room(void **state)
{
    struct fixture *fixture = *state;
    struct mapped_segment second, third;

    mapped_segment_limit(2);
    mapped_segment_open(&second, -1, SIZE); /* a failure takes no room */
    mapped_segment_open(&second, fixture->fd, SIZE);
    mapped_segment_open(&third, fixture->fd, SIZE);
    assert_true(is_mapped(&second) && !is_mapped(&third));
    mapped_segment_close(&third);
    mapped_segment_unmap(&second);
    mapped_segment_close(&second);
    mapped_segment_open(&third, fixture->fd, SIZE);
    mapped_segment_open(&second, fixture->fd, SIZE);
    assert_true(is_mapped(&third) && !is_mapped(&second));
    mapped_segment_close(&second);
    mapped_segment_close(&third);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_reads_only_what_is_known),
        TEST(test_nothing_is_known_beyond_its_end),
        TEST(test_a_file_that_was_cut_off_ends_nothing),
        TEST(test_what_cannot_be_mapped_is_not_known),
        TEST(test_beyond_the_limit_nothing_is_mapped_until_there_is_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
