/* SPDX-License-Identifier: Apache-2.0
 *
 * When a store compresses and decompresses, and that crashes, failed writes and damage to records
 * or dictionaries lose no more than they would without compression. */
#include "node/store/private.h"
#include "node/store/recovery/check.h"
#include "node/store/recovery/copy.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 16 << 10, KEYS = 24, SIZE = 900, DISK = 100 * SEGMENT, MINUTE_MS = 60000 };

static struct rig rig;

static void assert_fine(const char *complaint)
{
    if (complaint)
        fail_msg("%s", complaint);
}

static void start(bool compression)
{
    rig_init(&rig, SEGMENT);
    rig.options.compression = compression;
    rig.text = true;
    rig.key_count = KEYS;
    rig_open(&rig);
}

static void fill(void)
{
    for (unsigned key = 0; key < KEYS; key++) {
        (void)rig_put(&rig, STORE_OWN, key, SIZE + key);
        if (key % 6 == 5)
            rig_settle(&rig, 10);
    }
}

/* The store is idle after 10 s. */
static void wait_s(unsigned seconds)
{
    for (unsigned i = 0; i < seconds && !rig.dead; i++) {
        rig_pass(&rig, 1000);
        rig_settle(&rig, 200);
    }
}

static void set_compression(bool on)
{
    rig.options.compression = on;
    store_set_limits(rig.store, &(struct store_options){.unsynced_bytes_max = UINT32_MAX,
                                                        .hint_bytes_max = UINT32_MAX,
                                                        .compression = on});
}

static struct entry *entry_of(unsigned key)
{
    char name[16];
    const struct store_key at = rig_key(&rig, STORE_OWN, key, name);

    return store_state_find(rig.store, &at);
}

static unsigned count_compressed(void)
{
    unsigned count = 0;

    for (unsigned key = 0; key < KEYS; key++)
        count += entry_of(key) && entry_is_compressed(entry_of(key));
    return count;
}

static void start_compressed(void)
{
    start(true);
    fill();
    wait_s(20);
    assert_int_equal(count_compressed(), KEYS);
}

/* The files with ids from `first` to before `end`. */
static unsigned list_files(uint64_t first, uint64_t end, struct store_segment *ret_files)
{
    static struct store_segment all[DISK_FILES_MAX];
    const unsigned total = disk_segments(&rig.disk, all);
    unsigned count = 0;

    for (unsigned i = 0; i < total; i++)
        if (all[i].id >= first && all[i].id < end)
            ret_files[count++] = all[i];
    return count;
}

static struct store_segment files[DISK_FILES_MAX];

static unsigned list_dictionaries(void)
{
    return list_files(STORE_DICTIONARY, UINT64_MAX, files);
}

/* Ends the process. Without a checkpoint, the next start has to decompress the whole log. */
static void stop_store(bool with_checkpoint)
{
    rig.store->checkpoint.outdated = true;
    rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    for (unsigned i = list_files(STORE_CHECKPOINT, STORE_DICTIONARY, files);
         !with_checkpoint && i-- > 0;)
        disk_unlink(&rig.disk, files[i].id);
}

static void test_old_segments_shrink_and_peers_see_the_same_sizes(void **)
{
    struct merkle_sum before, after;
    uint64_t plain, own;

    start(false);
    fill();
    wait_s(20);
    assert_int_equal(list_dictionaries(), 0);
    plain = rig_status(&rig).live_bytes;
    own = store_own_bytes(rig.store);
    before = store_merkle_source(rig.store).sum(rig.store, (struct merkle_range){0});
    set_compression(true);
    wait_s(10);
    for (unsigned round = 0; round < 3; round++) {
        assert_int_equal(count_compressed(), KEYS);
        assert_true(rig_status(&rig).log_bytes < plain / 3);
        assert_int_equal(rig_status(&rig).live_bytes + rig_status(&rig).saved_bytes, plain);
        assert_int_equal(store_own_bytes(rig.store), own);
        after = store_merkle_source(rig.store).sum(rig.store, (struct merkle_range){0});
        assert_memory_equal(&before, &after, sizeof(before));
        assert_fine(rig_check(&rig));
        stop_store(round == 0);
        rig_open(&rig);
        assert_int_equal(rig_status(&rig).from_checkpoint, round == 0);
    }
    rig_fini(&rig);
}

static void keep_busy_s(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        assert_int_equal(rig_put(&rig, STORE_HINT, 0, 4), 0);
        wait_s(1);
    }
}

static void test_a_busy_store_waits_a_minute_unless_the_disk_is_short(void **)
{
    for (unsigned is_short = 0; is_short < 2; is_short++) {
        start(true);
        fill();
        store_set_space(rig.store, is_short ? DISK / 9 : DISK, DISK);
        keep_busy_s(15);
        assert_int_equal(count_compressed() > 0, is_short);
        keep_busy_s(55);
        assert_true(count_compressed() >= KEYS / 2);
        assert_fine(rig_check(&rig));
        rig_fini(&rig);
    }
}

static void test_values_that_do_not_shrink_are_read_once_and_never_copied(void **)
{
    uint64_t read;

    start(true);
    rig.text = false;
    fill();
    wait_s(20);
    read = rig.log_bytes_read;
    wait_s(100);
    assert_int_equal(rig.log_bytes_read, read);
    assert_int_equal(rig_status(&rig).compactions, 0);
    assert_int_equal(list_dictionaries(), 0);
    rig_fini(&rig);
}

static void test_hints_and_large_records_stay_plain(void **)
{
    const size_t header = LOG_RECORD_SIZE + strlen("b") + strlen("key-0");
    char name[16];
    struct store_key hint;

    start_compressed();
    assert_int_equal(rig_put(&rig, STORE_HINT, 0, SIZE), 0);
    assert_int_equal(rig_put(&rig, STORE_OWN, 0, INDEX_COMPRESSED_MAX - header), 0);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, INDEX_COMPRESSED_MAX - header + 1), 0);
    rig_settle(&rig, 10);
    for (unsigned i = 0; i < rig.store->segments.count; i++)
        rig.store->segments.at[i].shrinks = true;
    wait_s(20);
    hint = rig_key(&rig, STORE_HINT, 0, name);
    assert_false(entry_is_compressed(store_state_find(rig.store, &hint)));
    assert_true(entry_is_compressed(entry_of(0)));
    assert_int_equal(entry_plain_size(entry_of(0)), INDEX_COMPRESSED_MAX);
    assert_false(entry_is_compressed(entry_of(1)));
    assert_fine(rig_check(&rig));
    rig_fini(&rig);
}

static void test_switching_off_decompresses_when_there_is_room(void **)
{
    start_compressed();
    stop_store(true);
    rig.options.compression = false;
    rig_open(&rig);
    store_set_space(rig.store, DISK / 8 + 2 * SEGMENT + KEYS * SIZE / 2, DISK);
    wait_s(5); /* before the scrub has seen which dictionaries are needed */
    rig_scrub(&rig, SEGMENT);
    wait_s(5);
    assert_int_equal(count_compressed(), KEYS);
    assert_int_equal(list_dictionaries(), 2);
    assert_fine(rig_check(&rig));
    store_set_space(rig.store, DISK, DISK);
    wait_s(5);
    assert_int_equal(count_compressed(), 0);
    assert_int_equal(rig_status(&rig).saved_bytes, 0);
    assert_int_equal(list_dictionaries(), 0);
    stop_store(false);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

/* The segment is not worth compacting, and none of its live records is compressed. */
static void test_switching_off_removes_a_dictionary_that_only_dead_records_need(void **)
{
    start_compressed();
    for (unsigned key = 0; key < KEYS; key++)
        assert_int_equal(rig_put(&rig, STORE_OWN, key, 300), 0);
    set_compression(false);
    wait_s(30);
    assert_int_equal(list_dictionaries(), 0);
    assert_fine(rig_check(&rig));
    rig_fini(&rig);
}

static struct store_full_compaction_status compact_fully(unsigned seconds)
{
    store_full_compaction_begin(rig.store, &rig.effects);
    for (unsigned i = 0;
         i < seconds && !rig.dead && store_full_compaction_status(rig.store).left_bytes; i++) {
        (void)store_full_compaction_advance(rig.store, &rig.effects);
        wait_s(1);
    }
    return store_full_compaction_status(rig.store);
}

static void test_a_full_compaction_replaces_every_file_when_there_is_room(void **)
{
    static struct store_segment before[DISK_FILES_MAX];
    unsigned count;

    start_compressed();
    stop_store(true);
    rig_open(&rig);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 2), 0);
    wait_s(1);
    count = list_files(0, UINT64_MAX, before);
    store_set_space(rig.store, DISK / 8, DISK);
    assert_int_equal(compact_fully(20).obstacle, STORE_FULL_SPACE);
    store_set_space(rig.store, DISK, DISK);
    assert_int_equal(compact_fully(60).left_bytes, 0);
    for (unsigned i = 0; i < count; i++)
        assert_int_equal(list_files(before[i].id, before[i].id + 1, files), 0);
    wait_s(30);
    assert_int_equal(count_compressed(), KEYS - 1);
    assert_fine(rig_check(&rig));
    rig_fini(&rig);
}

/* The second run finds the same records as the first, so it may make the same dictionary. */
static void test_a_full_compaction_keeps_the_records_compressed(void **)
{
    start_compressed();
    for (unsigned run = 0; run < 3; run++) {
        store_full_compaction_begin(rig.store, &rig.effects);
        for (unsigned i = 0; i < 60 && store_full_compaction_status(rig.store).left_bytes; i++) {
            (void)store_full_compaction_advance(rig.store, &rig.effects);
            wait_s(1);
            assert_int_equal(count_compressed(), KEYS);
        }
        assert_int_equal(store_full_compaction_status(rig.store).left_bytes, 0);
    }
    assert_fine(rig_check(&rig));
    rig_fini(&rig);
}

/* A checkpoint has the names of keys. */
static void test_a_full_compaction_removes_a_checkpoint_that_it_cannot_replace(void **)
{
    start(false);
    fill();
    stop_store(true);
    rig_open(&rig);
    assert_int_equal(list_files(STORE_CHECKPOINT, STORE_DICTIONARY, files), 1);
    store_full_compaction_begin(rig.store, &rig.effects);
    for (unsigned i = 0; i < 60 && store_full_compaction_status(rig.store).left_bytes; i++) {
        (void)store_full_compaction_advance(rig.store, &rig.effects);
        if (rig.store->full.state == FULL_SAVING && !rig.full) {
            rig.full = true;
            rig.fail_write = rig.writes + 1;
        }
        wait_s(1);
    }
    assert_int_equal(store_full_compaction_status(rig.store).left_bytes, 0);
    assert_int_equal(list_files(STORE_CHECKPOINT, STORE_DICTIONARY, files), 0);
    rig_end(&rig, RIG_POWER_LOSS);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

static void test_a_full_compaction_survives_its_end_at_every_step(void **)
{
    bool died = true;

    for (unsigned step = 1; died; step++) {
        start_compressed();
        assert_int_equal(rig_erase(&rig, STORE_OWN, 2), 0);
        rig.dies_at = rig.steps + step;
        (void)compact_fully(60);
        died = rig.dead;
        rig.dies_at = 0;
        rig_end(&rig, (enum rig_crash)(step % RIG_CRASHES));
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig));
        rig_fini(&rig);
    }
}

/* A replay that could not decompress a dead record would report damage. */
static void test_a_dictionary_stays_while_dead_records_need_it(void **)
{
    start_compressed();
    set_compression(false);
    store_set_space(rig.store, DISK / 8, DISK);
    for (unsigned i = 0; i < rig.store->segments.count; i++)
        rig.store->segments.at[i].rests_until_ms = UINT64_MAX;
    fill();
    wait_s(5);
    rig_scrub(&rig, SEGMENT);
    wait_s(5);
    assert_int_equal(count_compressed(), 0);
    stop_store(false);
    rig_open(&rig);
    assert_int_equal(rig_status(&rig).corrupt_bytes, 0);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

/* --- Damage --- */

static void damage_dictionary(unsigned copy, uint64_t bit)
{
    assert_int_equal(list_dictionaries(), 2);
    rig_flip(&rig, files[copy].id, bit % (8 * (files[copy].size - LOG_ALIGN)));
    rig.lies = false; /* the rig still demands every key */
}

static void test_one_damaged_copy_of_a_dictionary_loses_nothing(void **)
{
    start_compressed();
    for (unsigned round = 0; round < 120; round++) {
        stop_store(round % 4 < 2);
        if (round % 10 == 9)
            disk_unlink(&rig.disk, files[list_dictionaries() - 1].id);
        else
            damage_dictionary(round % 2, UINT64_C(17) * round);
        rig.options.compression = round % 3 == 0;
        rig_open(&rig);
        store_set_space(rig.store, DISK / 8, DISK);
        assert_fine(rig_check_opened(&rig));
        wait_s(2);
        assert_int_equal(count_compressed(), KEYS);
    }
    rig_fini(&rig);
}

static void test_a_running_store_replaces_both_copies(void **)
{
    start_compressed();
    damage_dictionary(0, 1000);
    damage_dictionary(1, 1000);
    rig_scrub(&rig, SEGMENT);
    wait_s(5);
    stop_store(false);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

static void assert_check_says(const char *part, bool whole)
{
    CLEANUP(buffer_fini) struct buffer text = {0};

    rig.options.read_only = true;
    rig_open(&rig);
    assert_int_equal(store_check_report(rig.store, &text), whole);
    buffer_append_u8(&text, 0);
    if (!strstr((const char *)text.data, part))
        fail_msg("no \"%s\" in %s", part, text.data);
    rig_end(&rig, RIG_KILL);
    rig.options.read_only = false;
}

static void test_records_without_their_dictionary_are_damaged_and_not_absent(void **)
{
    for (unsigned run = 0; run < 2; run++) {
        uint32_t version;

        start_compressed();
        stop_store(run == 0);
        assert_check_says("compressed  from", true);
        damage_dictionary(0, 1000);
        assert_check_says("1 files of dictionaries are damaged", true);
        damage_dictionary(1, 1000);
        assert_check_says("unreadable  24", false);
        rig_open(&rig);
        rig_scrub(&rig, SEGMENT);
        assert_int_equal(rig_status(&rig).unreadable, KEYS);
        wait_s(5);
        for (unsigned key = 0; key < KEYS; key++)
            assert_int_equal(rig_get(&rig, STORE_OWN, key, &version), STORE_E_UNREADABLE);
        fill(); /* as repair does */
        wait_s(20);
        assert_int_equal(count_compressed(), KEYS);
        assert_int_equal(list_dictionaries(), 2);
        assert_fine(rig_check(&rig));
        rig_fini(&rig);
    }
}

static void test_a_read_error_is_not_taken_for_a_lost_dictionary(void **)
{
    start_compressed();
    for (unsigned count = 1; count < 6; count++) {
        stop_store(false);
        rig.fail_read = rig.reads + 1;
        rig.fail_count = count;
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig));
    }
    rig_fini(&rig);
}

static void test_a_bit_error_costs_only_its_own_record(void **)
{
    for (unsigned bit = 0, bits = 1; bit < bits; bit += 5) {
        struct entry entry;
        uint32_t version;

        start_compressed();
        entry = *entry_of(7);
        bits = 8 * (entry_disk_size(&entry) - LOG_ALIGN);
        stop_store(bit % 2);
        rig_flip(&rig, entry.segment, UINT64_C(8) * entry.offset + bit);
        rig_open(&rig);
        for (unsigned pass = 0; pass < 2; pass++) {
            for (unsigned key = 0; key < KEYS; key++)
                assert_int_equal(rig_get(&rig, STORE_OWN, key, &version),
                                 key == 7 ? STORE_E_UNREADABLE : 0);
            assert_fine(rig_check(&rig));
            wait_s(3); /* compaction gives the segment up */
        }
        rig_fini(&rig);
    }
}

static void read_for_copy(struct store_copy *copy)
{
    struct bytes bytes;
    uint64_t offset, size;

    store_scan_want(&copy->scan, &offset, &size);
    assert_true(disk_read(&rig.disk, copy->segment, offset, size, &bytes));
    store_scan_feed(&copy->scan, bytes, 0);
}

/* Returns how many live records the segment has. */
static unsigned check_copy_of(const struct store_segment *segment)
{
    CLEANUP(store_copy_fini) struct store_copy copy = {0};
    struct store_record record;
    unsigned count = 0;
    bool readable;

    store_copy_begin(&copy, rig.store, segment);
    for (int r; (r = store_copy_next(&copy, &record, &readable)) != STORE_COPY_E_END;) {
        if (r == STORE_COPY_E_READ) {
            read_for_copy(&copy);
            continue;
        }
        assert_true(readable);
        assert_int_equal(merkle_hash(record.key.position, record.object),
                         store_item_hash(rig.store, &record.key));
        count++;
    }
    return count;
}

static void test_a_copy_of_the_store_gets_plain_objects(void **)
{
    unsigned copied = 0;

    start_compressed();
    for (unsigned i = list_files(1, STORE_CHECKPOINT, files); i-- > 0;)
        copied += check_copy_of(&files[i]);
    assert_int_equal(copied, KEYS);
    rig_fini(&rig);
}

/* --- Crashes and failed writes --- */

/* Makes a dictionary and compresses, changes some keys, and decompresses again. */
static void run_script(bool switches_off)
{
    fill();
    wait_s(25); /* long enough to save the dictionary twice */
    if (!switches_off || rig.dead)
        return;
    (void)rig_put(&rig, STORE_OWN, 1, SIZE);
    (void)rig_erase(&rig, STORE_OWN, 2);
    set_compression(false);
    wait_s(4);
}

/* What a crash has left must carry a run that compresses, and then a power loss. */
static void live_on(enum rig_crash crash)
{
    rig.fail_write = rig.fail_sync = 0;
    rig_end(&rig, crash);
    rig.options.compression = true;
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    fill();
    wait_s(15);
    assert_true(count_compressed() > KEYS / 2);
    rig_end(&rig, RIG_POWER_LOSS);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

static void test_survives_its_end_at_every_step(void **)
{
    bool died = true;

    for (unsigned run = 0; died; run++) {
        start(true);
        rig.disk.prng.state = run;
        rig.dies_at = 1 + run / RIG_CRASHES;
        rig.dies_with = run % 3 * UINT64_C(150);
        run_script(true);
        died = rig.dead;
        assert_true(died || (run > 30 * RIG_CRASHES && rig_status(&rig).dictionaries == 0));
        live_on((enum rig_crash)(run % RIG_CRASHES));
    }
}

static void test_survives_a_failure_of_every_write_and_sync(void **)
{
    enum { WRITE, SYNC, NO_SPACE, KINDS };
    bool failed = true;

    for (unsigned number = 1; failed; number++) {
        for (unsigned kind = 0; kind < KINDS; kind++) {
            start(true);
            rig.fail_write = kind == SYNC ? 0 : number;
            rig.fail_sync = kind == SYNC ? number : 0;
            rig.full = kind == NO_SPACE;
            run_script(false);
            assert_fine(rig_check(&rig));
            assert_int_equal(list_dictionaries(), 2);
            failed = rig.writes >= number;
            live_on(RIG_POWER_LOSS);
        }
    }
}

/* The files of an earlier run may be whole only in the page cache. Here they vanish later. */
static void test_a_run_compresses_only_with_files_that_it_has_synced(void **)
{
    struct store_segment former[DICTIONARY_COPIES];

    start_compressed();
    stop_store(true);
    assert_int_equal(list_dictionaries(), DICTIONARY_COPIES);
    memcpy(former, files, sizeof(former));
    rig_open(&rig);
    assert_null(store_dictionaries_current(rig.store));
    wait_s(2);
    assert_non_null(store_dictionaries_current(rig.store));
    stop_store(true);
    for (unsigned i = 0; i < DICTIONARY_COPIES; i++)
        disk_unlink(&rig.disk, former[i].id);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig));
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_old_segments_shrink_and_peers_see_the_same_sizes),
        cmocka_unit_test(test_a_busy_store_waits_a_minute_unless_the_disk_is_short),
        cmocka_unit_test(test_values_that_do_not_shrink_are_read_once_and_never_copied),
        cmocka_unit_test(test_hints_and_large_records_stay_plain),
        cmocka_unit_test(test_switching_off_decompresses_when_there_is_room),
        cmocka_unit_test(test_switching_off_removes_a_dictionary_that_only_dead_records_need),
        cmocka_unit_test(test_a_full_compaction_replaces_every_file_when_there_is_room),
        cmocka_unit_test(test_a_full_compaction_keeps_the_records_compressed),
        cmocka_unit_test(test_a_full_compaction_removes_a_checkpoint_that_it_cannot_replace),
        cmocka_unit_test(test_a_full_compaction_survives_its_end_at_every_step),
        cmocka_unit_test(test_a_dictionary_stays_while_dead_records_need_it),
        cmocka_unit_test(test_one_damaged_copy_of_a_dictionary_loses_nothing),
        cmocka_unit_test(test_a_running_store_replaces_both_copies),
        cmocka_unit_test(test_records_without_their_dictionary_are_damaged_and_not_absent),
        cmocka_unit_test(test_a_read_error_is_not_taken_for_a_lost_dictionary),
        cmocka_unit_test(test_a_bit_error_costs_only_its_own_record),
        cmocka_unit_test(test_a_copy_of_the_store_gets_plain_objects),
        cmocka_unit_test(test_survives_its_end_at_every_step),
        cmocka_unit_test(test_survives_a_failure_of_every_write_and_sync),
        cmocka_unit_test(test_a_run_compresses_only_with_files_that_it_has_synced),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
