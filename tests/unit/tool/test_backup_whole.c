/* SPDX-License-Identifier: Apache-2.0
 *
 * The registers that a backup must get again, and how their values replace those of its pass. */
#include "proto/base/memory.h"
#include "proto/model/transaction_state.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/whole/due.h"
#include "proto/tool/backup/whole/patch.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct backup_info info = {.partitions = PARTS};

static int open_dir(void **state)
{
    char path[] = "/tmp/shoal-whole-XXXXXX", error[BACKUP_ERROR_SIZE];

    *state = mkdtemp(path) ? backup_dir_open(path, NULL, BACKUP_WRITE, error) : NULL;
    return *state ? 0 : -1;
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status, (void)kind, (void)walk;
    return remove(path);
}

static int remove_dir(void **state)
{
    struct backup_dir *dir = *state;
    const int r = nftw(dir->path, remove_one, 8, FTW_DEPTH | FTW_PHYS);

    backup_dir_close(dir);
    return r;
}

static struct bytes name_of(struct bytes key)
{
    static uint8_t room[REGISTER_NAME_SIZE_MAX];

    return register_name(bytes_of_string("bank"), key, room);
}

static void test_many_due_registers_wait_on_the_disk(void **state)
{
    enum { COUNT = 200000 };
    struct backup_dir *dir = *state;
    CLEANUP(due_clear) struct due due = {.spilled.dir = dir};
    struct due_round round = {0};
    struct bytes batch, name;
    uint64_t version, next = 0;

    for (uint64_t i = 0; i < COUNT; i++) {
        assert_true(due_add(&due, name_of(bytes_of(&i, sizeof(i))), i));
        assert_true(due.batch.size < 1 << 20 && due.offsets.count < COUNT / 4);
    }
    assert_true(due_add(&due, name_of(bytes_of(&(uint64_t){COUNT - 1}, 8)), 0));
    assert_int_equal(due.count, COUNT);
    assert_true(due_begin_round(&due, &round));
    assert_int_equal(due.count, 0);
    while (due_round_next(&round, &batch) && batch.size > 0) {
        for (struct reader reader = {.rest = batch}; guest_next(&reader, &name, &version); next++)
            assert_true(version == next && bytes_equal(name, name_of(bytes_of(&next, 8))));
    }
    assert_int_equal(next, COUNT);
    due_round_fini(&round);
    assert_int_equal(dir->bytes_removed, dir->bytes_added);
}

static struct shoal_register holding(const char *value)
{
    return (struct shoal_register){.exists = true, .value = shoal_text(value), .version = 5};
}

static void pack(const char *key, struct shoal_register found, uint64_t version, struct buffer *to)
{
    const struct backup_entry names = {
        .listed = {.bucket = shoal_text("bank"), .key = shoal_text(key)}};

    backup_entry_pack_register(&names, found, version, to);
}

static void add_item(struct layer_writer *writer, uint64_t position, uint8_t keys,
                     struct bytes data)
{
    assert_true(layer_add(
        writer,
        &(struct layer_item){.position = position, .size = (uint32_t)data.size, .keys = keys}));
    stream_write(&writer->data, data);
}

/* Applies the patch to a part that has the entries `old` at the position of "ann", behind several
 * frames of other data. It must then have `wanted` there. */
static void check_patch(struct backup_dir *dir, struct patch *patch, const struct buffer *old,
                        const struct buffer *wanted, const uint8_t keys[static 2])
{
    enum { BEFORE = 3 * STREAM_FRAME_SIZE + 5 };
    const uint64_t position = backup_position(&info, shoal_text("bank"), shoal_text("ann"), true);
    const unsigned number = (unsigned)(position >> (64 - PART_BITS));
    CLEANUP(layer_writer_fini) struct layer_writer writer = {.dir = dir};
    CLEANUP(mem_freep) uint8_t *before = mem_alloc(BEFORE);
    CLEANUP(stack_close) struct stack stack = {0};
    struct part part = {.keys = 1U + keys[0]};
    struct patched patched;

    add_item(&writer, position - 1, 1, bytes_of(before, BEFORE));
    add_item(&writer, position, keys[0], buffer_bytes(old));
    assert_true(layer_finish(&writer));
    part_replace(&part, 0, 0, &writer.layer);
    assert_true(patch_apply(patch, dir, number, &part, &patched));
    assert_int_equal(part.keys, 1 + keys[1]);
    assert_true(stack_open(&stack, dir, (struct layer_span){number, 1, &patched.layer}, true));
    assert_int_equal(stack_next(&stack)->keys, keys[1]);
    assert_true(bytes_equal(stack_entries(&stack), buffer_bytes(wanted)));
    patch_clear(patch);
}

static void test_a_patch_keeps_another_key_at_the_same_position(void **state)
{
    const struct bytes ann = name_of(bytes_of_string("ann"));
    CLEANUP(buffer_fini) struct buffer old = {0};
    CLEANUP(buffer_fini) struct buffer wanted = {0};
    struct patch patch = {0};

    pack("other", holding("1"), 0, &old);
    pack("other", holding("1"), 0, &wanted);
    pack("ann", holding("last"), 0, &wanted);
    for (uint8_t keys = 1; keys <= 2; keys++) {
        patch_add(&patch, &info, ann, holding("first"), 0);
        patch_add(&patch, &info, ann, holding("last"), 0);
        check_patch(*state, &patch, &old, &wanted, (uint8_t[]){keys, 2});
        pack("ann", holding("of the pass"), 0, &old);
    }
}

static void test_a_deleted_register_keeps_its_highest_version(void **state)
{
    const struct bytes ann = name_of(bytes_of_string("ann"));
    CLEANUP(buffer_fini) struct buffer old = {0};
    CLEANUP(buffer_fini) struct buffer wanted = {0};
    struct patch patch = {0};

    pack("ann", holding("1"), 0, &old);
    for (uint64_t reported = 1; reported < 10; reported += 8) {
        buffer_clear(&wanted);
        pack("ann", (struct shoal_register){0}, MAX(reported, UINT64_C(5)), &wanted);
        patch_add(&patch, &info, ann, (struct shoal_register){0}, reported);
        patch_add(&patch, &info, ann, (struct shoal_register){0}, 0);
        check_patch(*state, &patch, &old, &wanted, (uint8_t[]){1, 1});
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_many_due_registers_wait_on_the_disk, open_dir,
                                        remove_dir),
        cmocka_unit_test_setup_teardown(test_a_patch_keeps_another_key_at_the_same_position,
                                        open_dir, remove_dir),
        cmocka_unit_test_setup_teardown(test_a_deleted_register_keeps_its_highest_version, open_dir,
                                        remove_dir),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
