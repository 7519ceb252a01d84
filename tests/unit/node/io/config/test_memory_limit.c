/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/memory_limit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { MIB = 1 << 20 };
#define MEMORY (UINT64_C(64) << 30)

struct fixture {
    char root[64];
};

static int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    (void)snprintf(f->root, sizeof(f->root), "/tmp/test_memory_limit.XXXXXX");
    *state = f;
    return mkdtemp(f->root) ? 0 : -1;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[128];
    int r;

    (void)snprintf(command, sizeof(command), "rm -r '%s'", f->root);
    r = system(command); /* NOLINT(cert-env33-c): its argument is ours */
    test_free(f);
    return r;
}

/* Makes the directories on the way. */
static void put(const struct fixture *f, const char *name, const char *text)
{
    char path[512];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/%s", f->root, name);
    for (char *slash = path + strlen(f->root) + 1; (slash = strchr(slash, '/')); slash++) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static void test_without_groups_the_machine_is_the_limit(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(memory_limit_of(f->root, "", MEMORY), MEMORY);
    assert_int_equal(memory_limit_of(f->root, "0::/\n", MEMORY), MEMORY);
    assert_int_equal(memory_limit_of(f->root, "nonsense\n::\n0::\n", MEMORY), MEMORY);
}

static void test_the_innermost_and_the_outer_groups_limit(void **state)
{
    struct fixture *f = *state;

    put(f, "a/b/memory.max", "max\n");
    put(f, "a/memory.max", "104857600\n");
    assert_int_equal(memory_limit_of(f->root, "0::/a/b\n", MEMORY), 100 * MIB);
    put(f, "a/b/memory.max", "52428800\n");
    assert_int_equal(memory_limit_of(f->root, "0::/a/b\n", MEMORY), 50 * MIB);
    assert_int_equal(memory_limit_of(f->root, "0::/c\n", MEMORY), MEMORY);
}

static void test_the_lower_of_high_and_max_counts(void **state)
{
    struct fixture *f = *state;

    put(f, "a/b/memory.max", "209715200\n");
    put(f, "a/b/memory.high", "max\n");
    assert_int_equal(memory_limit_of(f->root, "0::/a/b\n", MEMORY), 200 * MIB);
    put(f, "a/memory.high", "104857600\n");
    assert_int_equal(memory_limit_of(f->root, "0::/a/b\n", MEMORY), 100 * MIB);
    put(f, "a/b/memory.high", "52428800\n");
    assert_int_equal(memory_limit_of(f->root, "0::/a/b\n", MEMORY), 50 * MIB);
}

static void test_a_container_sees_its_group_at_the_root(void **state)
{
    struct fixture *f = *state;

    put(f, "memory.max", "209715200\n");
    assert_int_equal(memory_limit_of(f->root, "0::/../elsewhere\n", MEMORY), 200 * MIB);
}

static void test_version_1_counts_by_its_memory_controller(void **state)
{
    struct fixture *f = *state;

    put(f, "memory/x/memory.limit_in_bytes", "9223372036854771712\n");
    put(f, "memory/x/y/memory.limit_in_bytes", "314572800\n");
    put(f, "cpu/x/y/memory.limit_in_bytes", "1048576\n");
    assert_int_equal(memory_limit_of(f->root, "7:cpu:/x/y\n4:memory:/x/y\n0::/\n", MEMORY),
                     300 * MIB);
    assert_int_equal(memory_limit_of(f->root, "4:memory:/x\n", MEMORY), MEMORY);
}

static void test_the_limit_of_this_process_is_no_nonsense(void **)
{
    assert_in_range(memory_limit_read(1), 16 * MIB, UINT64_C(1) << 50);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_without_groups_the_machine_is_the_limit),
        TEST(test_the_innermost_and_the_outer_groups_limit),
        TEST(test_the_lower_of_high_and_max_counts),
        TEST(test_a_container_sees_its_group_at_the_root),
        TEST(test_version_1_counts_by_its_memory_controller),
        TEST(test_the_limit_of_this_process_is_no_nonsense),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
