/* SPDX-License-Identifier: Apache-2.0
 *
 * Every single-bit error of a small log, found while opening, while reading and while compacting:
 * each key shows what was put last or is unreadable, or the store says that it lost keys. */
#include "node/store/log/log.h"
#include "node/store/recovery/check.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096, KEYS = 10 };

static void assert_fine(const char *complaint, uint64_t file, uint64_t bit)
{
    if (complaint)
        fail_msg("segment %llu bit %llu: %s", (unsigned long long)file, (unsigned long long)bit,
                 complaint);
}

/* Two segments: keys put once, twice, erased; hints; the second is begun. */
static void init(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig->options.checkpoint_bytes = UINT64_MAX; /* the log is read when the store opens */
    rig->key_count = KEYS;
    rig_open(rig);
    for (unsigned i = 0; i < 9; i++) {
        assert_int_equal(rig_put(rig, i % 4 == 3 ? STORE_HINT : STORE_OWN, i % 6, 30 + 9 * i), 0);
        if (i % 3 == 2)
            rig_turn(rig);
    }
    assert_int_equal(rig_erase(rig, STORE_OWN, 0), 0);
    assert_int_equal(rig_put(rig, STORE_OWN, 7, 2500), 0);
    rig_turn(rig);
    assert_int_equal(rig_put(rig, STORE_OWN, 1, 50), 0);
    assert_int_equal(rig_put(rig, STORE_OWN, 8, 100), 0);
    rig_settle(rig, 10);
}

/* The same without the large object, so small that each of its bits can be tried. */
static void init_small(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig->options.checkpoint_bytes = UINT64_MAX;
    rig->key_count = KEYS;
    rig_open(rig);
    for (unsigned i = 0; i < 7; i++) {
        assert_int_equal(rig_put(rig, i % 4 == 3 ? STORE_HINT : STORE_OWN, i % 5, 50 + 10 * i), 0);
        if (i % 3 == 2)
            rig_turn(rig);
    }
    assert_int_equal(rig_erase(rig, STORE_OWN, 4), 0);
    rig_turn(rig);
    rig_end(rig, RIG_KILL);
    rig_open(rig);
    assert_int_equal(rig_put(rig, STORE_OWN, 1, 70), 0);
    for (unsigned i = 0; i < 2; i++) { /* compaction waits: it is the same turn */
        rig_turn_again(rig);
        rig_sync(rig);
    }
    assert_int_equal(rig->disk.file_count, 2);
}

static uint64_t file_bits(const struct rig *rig, unsigned index)
{
    return rig->disk.files[index].seen.size * 8;
}

static void test_every_flipped_bit_is_noticed_when_the_store_opens(void **)
{
    struct rig rig;
    unsigned lost = 0, unreadable = 0, harmless = 0;

    init_small(&rig);
    rig_end(&rig, RIG_KILL);
    for (unsigned i = 0; i < rig.disk.file_count; i++) {
        uint64_t file = rig.disk.files[i].id;

        for (uint64_t bit = 0; bit < file_bits(&rig, i); bit++) {
            struct store_status status;

            rig_flip(&rig, file, bit);
            rig_open(&rig);
            assert_fine(rig_check(&rig), file, bit);
            store_status(rig.store, &status);
            lost += status.lost_keys;
            unreadable += status.unreadable > 0;
            harmless += !status.lost_keys && status.corrupt_bytes == 0;
            rig_end(&rig, RIG_KILL);
            rig_flip(&rig, file, bit);
        }
    }
    /* Padding, and the last note that all is synced. */
    assert_true(harmless < (lost + unreadable) / 3);
    assert_true(unreadable > lost);
    rig_fini(&rig);
}

static void test_every_flipped_bit_is_noticed_by_the_read(void **)
{
    struct rig rig;

    init_small(&rig);
    for (unsigned i = 0; i < rig.disk.file_count; i++) {
        uint64_t file = rig.disk.files[i].id;

        for (uint64_t bit = 0; bit < file_bits(&rig, i); bit++) {
            rig_flip(&rig, file, bit);
            assert_fine(rig_check(&rig), file, bit);
            rig_flip(&rig, file, bit);
        }
    }
    rig_fini(&rig);
}

/* Both segments are mostly empty: what lives in them is copied as soon as the store is open. */
static void compact_damaged(struct rig *rig, uint64_t file, uint64_t bit)
{
    struct store_status status;

    rig_open(rig);
    rig_flip(rig, file, bit);
    rig_settle(rig, 20);
    store_status(rig->store, &status);
    assert_true(status.compactions > 0);
    assert_fine(rig_check(rig), file, bit);
    rig_end(rig, RIG_KILL);
    rig_open(rig);
    assert_fine(rig_check(rig), file, bit);
    rig_end(rig, RIG_KILL);
}

static void test_compaction_loses_nothing_to_a_flipped_bit(void **)
{
    struct rig rig;
    struct buffer saved[2] = {{0}};

    init_small(&rig);
    rig_end(&rig, RIG_KILL);
    for (unsigned i = 0; i < 2; i++)
        buffer_append(&saved[i], rig.disk.files[i].seen.data, rig.disk.files[i].seen.size);
    for (unsigned i = 0; i < 2; i++) {
        for (uint64_t bit = 0; bit < UINT64_C(8) * saved[i].size; bit++) {
            compact_damaged(&rig, 1 + i, bit);
            disk_wipe(&rig.disk);
            buffer_clear(&rig.disk.stale);
            for (unsigned file = 0; file < 2; file++)
                disk_write(&rig.disk, 1 + file, 0, buffer_bytes(&saved[file]));
        }
    }
    for (unsigned i = 0; i < 2; i++)
        buffer_fini(&saved[i]);
    rig_fini(&rig);
}

static bool is_whole(const struct rig *rig)
{
    struct store_status status;

    store_status(rig->store, &status);
    return status.opened && !status.lost_keys && status.unreadable == 0;
}

/* Whatever the disk refuses for a while while the store opens: nothing that is written down then,
 * nor what is removed, derives from it. */
static void test_a_read_that_fails_while_opening_leaves_no_trace(void **)
{
    struct rig rig;
    unsigned k = 0, reads;

    init(&rig);
    rig.options.checkpoint_bytes = SEGMENT;
    rig_end(&rig, RIG_KILL);
    do {
        rig.reads = 0;
        rig.fail_read = ++k;
        rig.fail_count = 1 + k % 5;
        rig_open(&rig);
        reads = rig.reads;
        assert_fine(rig_check_opened(&rig), 0, k);
        assert_true(is_whole(&rig));
        if (k % 2)
            rig_stop(&rig);
        rig_end(&rig, RIG_KILL);
        rig.fail_read = 0;
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig), 1, k);
        rig_end(&rig, RIG_KILL);
    } while (k <= reads);
    rig_fini(&rig);
}

static void test_a_disk_that_refuses_keeps_the_store_closed(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    rig.fail_read = 1;
    rig.fail_count = 1000000;
    rig_open(&rig);
    store_status(rig.store, &status);
    assert_false(status.opened);
    rig_end(&rig, RIG_KILL);
    rig.options.read_only = true; /* a check says what it can */
    rig_open(&rig);
    store_status(rig.store, &status);
    assert_true(status.opened && status.refused);
    rig_fini(&rig);
}

/* A read that fails is repeated; one that fails for long is a fault, and the next one asks again.
 */
static void test_a_record_is_read_once_the_disk_gives_it(void **)
{
    struct rig rig;
    uint32_t version;

    init(&rig);
    rig.fail_read = rig.reads + 1;
    rig.fail_count = 3;
    assert_int_equal(rig_get(&rig, STORE_OWN, 7, &version), 0);
    rig.fail_read = rig.reads + 1;
    rig.fail_count = 1000000;
    assert_int_equal(rig_get(&rig, STORE_OWN, 7, &version), STORE_E_REFUSED);
    rig.fail_read = 0;
    assert_true(is_whole(&rig));
    assert_fine(rig_check(&rig), 0, 0);
    rig_fini(&rig);
}

static void test_a_record_that_can_be_read_again_is_no_longer_damaged(void **)
{
    struct rig rig;
    uint32_t version;

    init(&rig);
    rig_flip(&rig, 1, UINT64_C(8) * 3000);
    assert_int_equal(rig_get(&rig, STORE_OWN, 7, &version), STORE_E_UNREADABLE);
    assert_false(is_whole(&rig));
    rig_flip(&rig, 1, UINT64_C(8) * 3000);
    assert_int_equal(rig_get(&rig, STORE_OWN, 7, &version), 0);
    assert_true(is_whole(&rig));
    rig_fini(&rig);
}

/* A segment that the disk refuses to read stays, and is compacted when it can be read. */
static void test_a_read_that_fails_while_compacting_loses_nothing(void **)
{
    for (unsigned k = 1; k <= 4; k++) {
        struct rig rig;

        init(&rig);
        rig.fail_read = rig.reads + k;
        rig.fail_count = 1 + k % 3;
        assert_int_equal(rig_put(&rig, STORE_OWN, 7, 1500), 0);
        assert_int_equal(rig_put(&rig, STORE_OWN, 9, 1500), 0);
        rig_settle(&rig, 20);
        assert_true(k > 1 || rig_has_file(&rig, 1));
        assert_true(is_whole(&rig));
        rig.fail_read = 0;
        for (unsigned i = 0; i < 3; i++) {
            rig_pass(&rig, 60 * 1000);
            assert_int_equal(rig_put(&rig, STORE_OWN, 9, 1500), 0);
            rig_settle(&rig, 20);
        }
        assert_false(rig_has_file(&rig, 1));
        assert_fine(rig_check(&rig), 0, k);
        rig_end(&rig, RIG_KILL);
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig), 0, k);
        assert_true(is_whole(&rig));
        rig_fini(&rig);
    }
}

/* Removes key 1, which was put in a segment that stays because a live record there is lost. The
 * removal comes before that is known, or after the put was copied elsewhere. */
static void outlive_segment(bool late)
{
    struct rig rig;
    uint64_t chunk;
    uint32_t version;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), 0);
    rig_settle(&rig, 1);
    chunk = rig.disk.files[0].seen.size;
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
    rig_settle(&rig, 1);
    assert_int_equal(rig_put(&rig, STORE_OWN, 3, 3200), 0);
    rig_settle(&rig, 3);
    assert_int_equal(rig_put(&rig, STORE_OWN, 4, 3000), 0);
    if (!late)
        assert_int_equal(rig_erase(&rig, STORE_OWN, 1), 0);
    rig_turn(&rig);
    rig_sync(&rig);
    rig_flip_two(&rig, 1, chunk + LOG_CHUNK_SIZE + 20); /* the header of key 2 */
    for (unsigned i = 0; i < 8; i++) {
        if (late && i == 3)
            assert_int_equal(rig_erase(&rig, STORE_OWN, 1), 0);
        assert_int_equal(rig_put(&rig, STORE_OWN, 3 + i % 3, 3000), 0);
        rig_settle(&rig, 30);
    }
    assert_true(rig_has_file(&rig, 1));
    for (uint64_t file = 2; file < 6; file++) /* where the copy was, and the removal */
        assert_false(rig_has_file(&rig, file));
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    assert_int_equal(rig_get(&rig, STORE_OWN, 1, &version), STORE_E_ABSENT);
    rig_fini(&rig);
}

static void test_a_removal_outlives_a_segment_that_stays(void **)
{
    outlive_segment(false);
    outlive_segment(true);
}

static void test_a_missing_segment_is_noticed(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    disk_unlink(&rig.disk, 1);
    rig_open(&rig);
    store_status(rig.store, &status);
    assert_true(status.lost_keys);
    assert_true(status.corrupt_bytes > 2500);
    rig_fini(&rig);
}

static bool check_says(struct rig *rig, const char *words)
{
    struct buffer text = {0};
    bool whole, found;

    rig_open(rig);
    whole = store_check_report(rig->store, &text);
    buffer_append_u8(&text, 0);
    found = strstr((const char *)text.data, words) != NULL;
    if (!found)
        print_error("%s", (const char *)text.data);
    assert_true(found);
    buffer_fini(&text);
    rig_end(rig, RIG_KILL);
    return whole;
}

/* No later segment names what is gone: what was noted beside the log does. */
static void test_a_log_that_lost_its_end_is_noticed(void **)
{
    struct rig rig;
    struct store_status status;

    for (uint64_t first = 2; first > 0; first--) { /* the last segment, and all of them */
        init(&rig);
        rig_note_log_end(&rig);
        rig_end(&rig, RIG_KILL);
        for (uint64_t id = first; id <= 2; id++)
            disk_unlink(&rig.disk, id);
        rig_open(&rig);
        store_status(rig.store, &status);
        assert_true(status.lost_keys);
        rig_end(&rig, RIG_KILL);
        rig.options.read_only = true;
        assert_false(check_says(&rig, "segment 0000000000000002 offset 0 size"));
        rig_fini(&rig);
    }
}

/* The cut lies between two chunks, so the remaining log looks sound. */
static void test_a_log_that_was_cut_short_is_noticed(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    rig_note_log_end(&rig);
    rig_end(&rig, RIG_KILL);
    for (size_t size = rig.disk.files[1].seen.size; size > 0; size -= 8) {
        rig.disk.files[1].seen.size = size - 8;
        rig.options.read_only = true; /* so that it stays as it is */
        rig_open(&rig);
        store_status(rig.store, &status);
        assert_true(status.lost_keys || status.unreadable > 0);
        rig_end(&rig, RIG_KILL);
    }
    rig_fini(&rig);
}

static void test_a_cut_segment_is_noticed(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    rig.lies = true;
    rig_end(&rig, RIG_KILL);
    for (size_t size = rig.disk.files[0].seen.size; size > 0; size -= 8) {
        rig.disk.files[0].seen.size = size - 8;
        rig_open(&rig);
        assert_fine(rig_check(&rig), 1, size);
        store_status(rig.store, &status);
        assert_true(status.lost_keys || status.unreadable > 0);
        rig_end(&rig, RIG_KILL);
    }
    rig_fini(&rig);
}

static void test_another_stores_log_is_damage(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    rig.options.store_id++;
    rig_open(&rig);
    store_status(rig.store, &status);
    assert_int_equal(status.keys, 0);
    assert_true(status.lost_keys);
    rig_fini(&rig);
}

/* Damage stays known: the next start must not take it for something that was cut off. */
static void test_damage_is_not_forgotten_by_a_restart(void **)
{
    struct rig rig;
    struct store_status status;

    init(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 7, 50), 0); /* the first segment is mostly dead */
    rig_turn(&rig); /* too early to compact it: nothing is synced */
    rig_flip(&rig, 1, UINT64_C(8) * 100);
    for (unsigned i = 0; i < 4; i++) {
        rig_end(&rig, RIG_KILL);
        rig_open(&rig);
        store_status(rig.store, &status);
        assert_true(status.lost_keys);
        assert_int_equal(rig_put(&rig, STORE_OWN, 9, 3000), 0);
        rig_settle(&rig, 20);
    }
    rig_fini(&rig);
}

/* Nothing says that these chunks were synced; but a later one is there. */
static void test_damage_before_a_valid_chunk_is_no_unfinished_write(void **)
{
    struct rig rig;
    struct store_status status;

    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig_open(&rig);
    for (unsigned key = 0; key < 3; key++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, key, 100), 0);
        rig_turn(&rig);
    }
    rig_flip(&rig, 1, UINT64_C(8) * 100); /* in the first record's chunk */
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    store_status(rig.store, &status);
    assert_true(status.lost_keys);
    assert_int_equal(status.keys, 2);
    assert_int_equal(status.torn_bytes, 0);
    rig_fini(&rig);
}

static void test_a_check_reports_and_writes_nothing(void **)
{
    struct rig rig;
    unsigned writes;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    writes = rig.writes;
    rig.options.read_only = true;
    assert_true(check_says(&rig, "records     6 own, 2 kept"));
    assert_true(check_says(&rig, "the store is whole"));
    rig_flip(&rig, 1, UINT64_C(8) * 3000);
    assert_false(check_says(&rig, "a damaged value: its key is known"));
    assert_false(check_says(&rig, "unreadable  1\n"));
    rig_flip(&rig, 1, UINT64_C(8) * 3000);
    rig_flip(&rig, 2, 0);
    assert_false(check_says(&rig, "segment 0000000000000002 offset 0 size "));
    rig_flip(&rig, 2, 0);
    disk_write(&rig.disk, 2, rig.disk.files[1].seen.size, bytes_of_string("unfinished"));
    assert_true(check_says(&rig, "size 10: an unfinished write"));
    disk_unlink(&rig.disk, 1);
    assert_false(check_says(&rig, "segment 0000000000000001 offset 0 size"));
    assert_false(check_says(&rig, "the segment is missing"));
    assert_int_equal(rig.writes, writes);
    rig_fini(&rig);
}

static void test_a_damaged_hint_is_replaced_past_the_limit(void **)
{
    struct rig full;
    char name[16];
    uint32_t version;
    uint64_t write;

    rig_init(&full, 1 << 20);
    full.options.hint_bytes_max = 2000;
    rig_open(&full);
    assert_int_equal(rig_put(&full, STORE_HINT, 0, 100), 0);
    assert_int_equal(rig_put(&full, STORE_HINT, 0, 3000), STORE_E_FULL);
    assert_int_equal(rig_get(&full, STORE_HINT, 0, &version), 0);
    full.record.key = rig_key(&full, STORE_HINT, 0, name);
    assert_int_equal(store_put_unreadable(full.store, &full.record, &write), 0);
    assert_int_equal(rig_put(&full, STORE_HINT, 0, 3000), 0);
    rig_fini(&full);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_damaged_hint_is_replaced_past_the_limit),
        cmocka_unit_test(test_every_flipped_bit_is_noticed_when_the_store_opens),
        cmocka_unit_test(test_every_flipped_bit_is_noticed_by_the_read),
        cmocka_unit_test(test_compaction_loses_nothing_to_a_flipped_bit),
        cmocka_unit_test(test_a_read_that_fails_while_opening_leaves_no_trace),
        cmocka_unit_test(test_a_disk_that_refuses_keeps_the_store_closed),
        cmocka_unit_test(test_a_record_is_read_once_the_disk_gives_it),
        cmocka_unit_test(test_a_record_that_can_be_read_again_is_no_longer_damaged),
        cmocka_unit_test(test_a_read_that_fails_while_compacting_loses_nothing),
        cmocka_unit_test(test_a_removal_outlives_a_segment_that_stays),
        cmocka_unit_test(test_a_missing_segment_is_noticed),
        cmocka_unit_test(test_a_log_that_lost_its_end_is_noticed),
        cmocka_unit_test(test_a_log_that_was_cut_short_is_noticed),
        cmocka_unit_test(test_a_cut_segment_is_noticed),
        cmocka_unit_test(test_another_stores_log_is_damage),
        cmocka_unit_test(test_damage_is_not_forgotten_by_a_restart),
        cmocka_unit_test(test_damage_before_a_valid_chunk_is_no_unfinished_write),
        cmocka_unit_test(test_a_check_reports_and_writes_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
