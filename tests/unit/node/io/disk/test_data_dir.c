/* SPDX-License-Identifier: Apache-2.0
 *
 * With real files, in a directory of its own. */
#include "node/base/small_file.h"
#include "node/io/disk/data_dir.h"
#include "proto/base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static unsigned full_for; /* so many more syncs find no room */

int fsync(int)
{
    errno = ENOSPC;
    return full_for > 0 && full_for-- ? -1 : 0;
}

struct fixture {
    char path[64], data_path[80];
    int parent;
    struct data_dir data;
    struct identity identity;
    char error[NODE_ERROR_SIZE];
};

static int setup(void **state)
{
    static struct fixture fixture;

    fixture = (struct fixture){0};
    full_for = 0;
    (void)snprintf(fixture.path, sizeof(fixture.path), "/tmp/shoal-test-data-XXXXXX");
    assert_non_null(mkdtemp(fixture.path));
    (void)snprintf(fixture.data_path, sizeof(fixture.data_path), "%s/data", fixture.path);
    fixture.parent = open(fixture.path, O_RDONLY | O_DIRECTORY);
    assert_true(fixture.parent >= 0);
    *state = &fixture;
    return data_dir_open(&fixture.data, fixture.data_path, true, fixture.error);
}

static int teardown(void **state)
{
    static const char *const files[] = {"data/store/0000000000000001.log",
                                        "data/store/state",
                                        "data/identity",
                                        "data/cluster",
                                        "data/lock",
                                        "secret"};
    struct fixture *fixture = *state;

    data_dir_close(&fixture->data);
    (void)unlinkat(fixture->parent, "data/cluster.new", 0);
    for (unsigned i = 0; i < ARRAY_SIZE(files); i++)
        (void)unlinkat(fixture->parent, files[i], 0);
    assert_int_equal(unlinkat(fixture->parent, "data/store", AT_REMOVEDIR), 0);
    assert_int_equal(unlinkat(fixture->parent, "data", AT_REMOVEDIR), 0);
    (void)close(fixture->parent);
    return rmdir(fixture->path);
}

static void assert_error(struct fixture *fixture, int r, const char *expected)
{
    assert_int_equal(r, NODE_E_CONFIG);
    if (!strstr(fixture->error, expected))
        fail_msg("'%s' is not in: %s", expected, fixture->error);
}

static int get_identity(struct fixture *fixture, const char *name)
{
    return data_dir_identity(&fixture->data, name, &fixture->identity, fixture->error);
}

static unsigned mode_of(struct fixture *fixture, const char *path)
{
    struct stat status;

    assert_int_equal(fstatat(fixture->parent, path, &status, 0), 0);
    return status.st_mode & 0777U;
}

static void make_file(struct fixture *fixture, const char *path)
{
    int fd = openat(fixture->parent, path, O_CREAT | O_WRONLY, 0600);

    assert_true(fd >= 0);
    (void)close(fd);
}

static void test_two_processes_cannot_share_it(void **state)
{
    struct fixture *fixture = *state;
    struct data_dir second;

    assert_error(fixture, data_dir_open(&second, fixture->data_path, true, fixture->error),
                 "is in use by another shoald");
    data_dir_close(&second);
    data_dir_close(&fixture->data);
    assert_int_equal(data_dir_open(&second, fixture->data_path, true, fixture->error), 0);
    data_dir_close(&second);
}

static void test_nothing_is_made_unless_asked_for(void **state)
{
    struct fixture *fixture = *state;
    struct data_dir other;

    assert_error(fixture, data_dir_open(&other, "/nonexistent/data", true, fixture->error),
                 "/nonexistent/data cannot be opened: No such file");
    data_dir_close(&other);
    assert_error(fixture, data_dir_open(&other, fixture->path, false, fixture->error),
                 "store cannot be opened");
    assert_non_null(strstr(fixture->error, "the data_dir of a node holds"));
    data_dir_close(&other);
    assert_int_equal(faccessat(fixture->parent, "lock", F_OK, 0), -1);
}

static void test_an_identity_is_made_once_and_kept_secret(void **state)
{
    struct fixture *fixture = *state;
    uint64_t id;

    assert_int_equal(get_identity(fixture, "node1"), 0);
    id = fixture->identity.node_id;
    assert_int_not_equal(id, 0);
    assert_int_equal(mode_of(fixture, "data/identity"), 0400);
    assert_int_equal(get_identity(fixture, "node1"), 0);
    assert_int_equal(fixture->identity.node_id, id);
    assert_error(fixture, get_identity(fixture, "node2"), "named 'node1', but this one's name is");
}

static void test_no_new_identity_takes_over_a_store(void **state)
{
    struct fixture *fixture = *state;

    make_file(fixture, "data/store/0000000000000001.log");
    assert_error(fixture, get_identity(fixture, "node1"), "/identity is missing but");
    assert_int_equal(faccessat(fixture->parent, "data/identity", F_OK, 0), -1);
}

static void test_an_open_identity_is_closed_and_a_damaged_one_refused(void **state)
{
    struct fixture *fixture = *state;
    struct stat status;

    assert_int_equal(get_identity(fixture, "node1"), 0);
    assert_int_equal(fchmodat(fixture->parent, "data/identity", 0660, 0), 0);
    assert_int_equal(get_identity(fixture, "node1"), 0);
    assert_int_equal(fstatat(fixture->parent, "data/identity", &status, 0), 0);
    assert_int_equal(status.st_mode & 0777, 0400);
    assert_int_equal(unlinkat(fixture->parent, "data/identity", 0), 0);
    make_file(fixture, "data/identity");
    assert_error(fixture, get_identity(fixture, "node1"), "is damaged or of another version");
}

static void test_small_files_are_replaced_whole(void **state)
{
    struct fixture *fixture = *state;
    CLEANUP(buffer_fini) struct buffer text = {0};
    bool exists = true;

    assert_int_equal(
        data_dir_read(&fixture->data, NODE_FILE_CLUSTER, &text, &exists, fixture->error), 0);
    assert_false(exists);
    assert_int_equal(
        data_dir_replace(&fixture->data, NODE_FILE_CLUSTER, bytes_of_string("a long text")), 0);
    assert_int_equal(data_dir_replace(&fixture->data, NODE_FILE_CLUSTER, bytes_of_string("short")),
                     0);
    assert_int_equal(data_dir_replace(&fixture->data, NODE_FILE_STATE, bytes_of_string("other")),
                     0);
    assert_int_equal(
        data_dir_read(&fixture->data, NODE_FILE_CLUSTER, &text, &exists, fixture->error), 0);
    assert_true(exists);
    assert_true(bytes_equal(buffer_bytes(&text), bytes_of_string("short")));
    assert_int_equal(faccessat(fixture->parent, "data/store/state", F_OK, 0), 0);
    assert_int_equal(faccessat(fixture->parent, "data/cluster.new", F_OK, 0), -1);
}

static void make_spare(struct fixture *fixture, const char *path)
{
    int fd = openat(fixture->data.store, path, O_CREAT | O_EXCL | O_WRONLY, 0600);

    assert_true(fd >= 0);
    (void)close(fd);
}

static void test_spares_of_any_loop_make_room_for_small_files(void **state)
{
    struct fixture *fixture = *state;
    struct data_dir part;

    make_spare(fixture, "spare-4");
    assert_int_equal(data_dir_open_loop(&fixture->data, 1, 2, &part, fixture->error), 0);
    make_spare(fixture, "loop1/spare-0");
    make_spare(fixture, "loop1/spare-1");
    full_for = 2;
    assert_int_equal(data_dir_replace(&fixture->data, NODE_FILE_CLUSTER, bytes_of_string("a")), 0);
    assert_int_equal(faccessat(part.store, "spare-0", F_OK, 0), -1);
    assert_int_equal(faccessat(part.store, "spare-1", F_OK, 0), 0); /* no more than it takes */
    full_for = 3;
    assert_int_equal(data_dir_replace(&part, NODE_FILE_STATE, bytes_of_string("a")), -ENOSPC);
    assert_int_equal(full_for, 1);
    (void)unlinkat(part.store, "state.new", 0);
    data_dir_close(&part);
    assert_int_equal(unlinkat(fixture->data.store, "loop1", AT_REMOVEDIR), 0);
}

static void test_a_start_removes_the_ballast_of_an_earlier_release(void **state)
{
    struct fixture *fixture = *state;

    make_file(fixture, "data/ballast");
    data_dir_close(&fixture->data);
    assert_int_equal(data_dir_open(&fixture->data, fixture->data_path, false, fixture->error), 0);
    assert_int_equal(faccessat(fixture->parent, "data/ballast", F_OK, 0), 0); /* only a check */
    data_dir_close(&fixture->data);
    assert_int_equal(data_dir_open(&fixture->data, fixture->data_path, true, fixture->error), 0);
    assert_int_equal(faccessat(fixture->parent, "data/ballast", F_OK, 0), -1);
}

/* Returns the inode that then has the file's name. */
static ino_t replace_when_full(struct fixture *fixture, uint8_t number)
{
    CLEANUP(buffer_fini) struct buffer contents = {0};
    CLEANUP(buffer_fini) struct buffer stored = {0};
    struct reader reader;
    struct stat status;
    bool exists;

    small_file_begin(&contents, 1);
    buffer_append_u8(&contents, number);
    small_file_end(&contents);
    full_for = number > 0;
    assert_int_equal(data_dir_save(&fixture->data, NODE_FILE_CLUSTER, buffer_bytes(&contents)), 0);
    assert_int_equal(
        data_dir_read(&fixture->data, NODE_FILE_CLUSTER, &stored, &exists, fixture->error), 0);
    assert_true(small_file_open(buffer_bytes(&stored), 1, &reader));
    assert_int_equal(reader_u8(&reader), number);
    assert_int_equal(fstatat(fixture->data.directory, "cluster", &status, 0), 0);
    return status.st_ino;
}

static void test_a_slot_is_used_before_a_spare_and_is_made_anew(void **state)
{
    struct fixture *fixture = *state;
    const int directory = fixture->data.directory;
    struct stat slot;

    (void)replace_when_full(fixture, 0);
    make_spare(fixture, "spare-0");
    assert_int_equal(fstatat(directory, "cluster.slot0", &slot, 0), 0);
    assert_int_equal(replace_when_full(fixture, 1), slot.st_ino);
    assert_int_not_equal(replace_when_full(fixture, 0), slot.st_ino);
    assert_int_equal(unlinkat(fixture->data.store, "spare-0", 0), 0);
    assert_int_equal(unlinkat(directory, "cluster.slot0", 0), 0);
    assert_int_equal(unlinkat(directory, "cluster.slot1", 0), 0);
}

static void test_a_secret_is_never_overwritten_nor_read_if_open(void **state)
{
    struct fixture *fixture = *state;
    CLEANUP(buffer_fini) struct buffer text = {0};

    assert_int_equal(secret_file_create(fixture->parent, "secret", bytes_of_string("one")), 0);
    assert_int_equal(mode_of(fixture, "secret"), 0400);
    assert_int_equal(secret_file_create(fixture->parent, "secret", bytes_of_string("two")),
                     -EEXIST);
    assert_int_equal(
        secret_file_read(fixture->parent, "secret", SECRET_FILE_SIZE_MAX, &text, fixture->error),
        0);
    assert_true(bytes_equal(buffer_bytes(&text), bytes_of_string("one")));
    assert_int_equal(fchmodat(fixture->parent, "secret", 0404, 0), 0);
    assert_error(
        fixture,
        secret_file_read(fixture->parent, "secret", SECRET_FILE_SIZE_MAX, &text, fixture->error),
        "chmod 400");
}

static void test_a_secret_that_cannot_be_written_leaves_no_file(void **state)
{
    struct fixture *fixture = *state;
    struct rlimit before, none;

    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    none = (struct rlimit){.rlim_cur = 2, .rlim_max = before.rlim_max};
    (void)signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
    assert_int_equal(secret_file_create(fixture->parent, "secret", bytes_of_string("one")), -EFBIG);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(faccessat(fixture->parent, "secret", F_OK, 0), -1);
    assert_int_equal(secret_file_create(fixture->parent, "secret", bytes_of_string("two")), 0);
    /* That nothing else is left either is seen when the directory is removed. */
}

static int start(void **)
{
    return hash_start();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_two_processes_cannot_share_it),
        TEST(test_nothing_is_made_unless_asked_for),
        TEST(test_an_identity_is_made_once_and_kept_secret),
        TEST(test_no_new_identity_takes_over_a_store),
        TEST(test_an_open_identity_is_closed_and_a_damaged_one_refused),
        TEST(test_small_files_are_replaced_whole),
        TEST(test_spares_of_any_loop_make_room_for_small_files),
        TEST(test_a_start_removes_the_ballast_of_an_earlier_release),
        TEST(test_a_slot_is_used_before_a_spare_and_is_made_anew),
        TEST(test_a_secret_is_never_overwritten_nor_read_if_open),
        TEST(test_a_secret_that_cannot_be_written_leaves_no_file),
#undef TEST
    };

    return cmocka_run_group_tests(tests, start, NULL);
}
