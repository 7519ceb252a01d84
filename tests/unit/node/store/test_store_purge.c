/* SPDX-License-Identifier: Apache-2.0
 *
 * The store finds what waits to be purged, and gives back its memory and its space. */
#include "node/store/private.h"
#include "tests/unit/node/store/versions_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 1 << 20, NOW_MS = 1000000, HOUR_MS = 3600000, CHUNK = 1000 };

static struct rig rig;

static int start(void **)
{
    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    return 0;
}

static int finish(void **)
{
    rig_fini(&rig);
    return 0;
}

static uint64_t mark(void)
{
    return store_purge_source(rig.store).mark(rig.store);
}

static unsigned search(enum purge_kind kind, struct purge_cut cut, bool erase)
{
    struct purge_search all = {.kind = kind, .cut = cut, .last = UINT64_MAX};
    struct merkle_item items[CHUNK];
    unsigned total = 0;
    uint64_t write;

    while (!all.done) {
        unsigned count;

        all.work = 2 * CHUNK;
        count = store_purge_source(rig.store).find(rig.store, &all, items, CHUNK);
        assert_int_equal(store_erase_items(rig.store, items, erase ? count : 0, &write), 0);
        total += count;
    }
    return total;
}

static void assert_waiting(uint64_t wall_ms, unsigned dead, unsigned erased, unsigned stripped)
{
    const unsigned reads = rig.reads;

    store_expire(rig.store, wall_ms);
    assert_int_equal(rig_status(&rig).dead_keys, dead);
    assert_int_equal(search(PURGE_ERASE, (struct purge_cut){mark(), wall_ms}, false), erased);
    assert_int_equal(search(PURGE_STRIP, (struct purge_cut){mark(), wall_ms}, false), stripped);
    assert_int_equal(rig.reads, reads);
}

static void test_the_index_knows_what_waits(void **)
{
    static const uint8_t large[SEGMENT / 8];
    const uint64_t before = mark();

    rig_put_versions(&rig, STORE_OWN, 0, 1, 1, &(struct version){0});
    rig_put_versions(&rig, STORE_OWN, 1, 2, 1, &(struct version){0});
    rig_put_versions(&rig, STORE_OWN, 2, 2, 1,
                     &(struct version){.value = bytes_of(large, sizeof(large))});
    rig_put_versions(&rig, STORE_OWN, 3, 2, 0, NULL);
    rig_put_versions(&rig, STORE_OWN, 4, 1, 1, &(struct version){.expires_ms = NOW_MS + 1});
    rig_put_versions(&rig, STORE_OWN, 5, 1, 2,
                     (struct version[]){{.expires_ms = NOW_MS + 1}, {.expires_ms = 0}});
    rig_put_versions(&rig, STORE_OWN, 6, 1, 1,
                     &(struct version){.flags = VERSION_LWW | VERSION_DELETED,
                                       .stamp = (uint64_t)HOUR_MS << 16});
    assert_int_equal(search(PURGE_ERASE, (struct purge_cut){before, NOW_MS}, false), 0);
    for (unsigned run = 0; run < 3; run++) { /* as written, from the log, from a checkpoint */
        assert_int_equal(rig_status(&rig).from_checkpoint, run == 2);
        assert_waiting(NOW_MS + 1000, 3, 2, 2);
        assert_waiting(NOW_MS, 2, 1, 1);
        assert_waiting(HOUR_MS + 1000, 3, 3, 2);
        assert_int_equal(search(PURGE_ERASE, (struct purge_cut){mark(), NOW_MS}, false), 1);
        rig_settle(&rig, 10);
        if (run == 1)
            rig_stop(&rig);
        rig_end(&rig, RIG_KILL);
        rig_open(&rig);
    }
}

static void rest(uint64_t wall_ms)
{
    for (unsigned i = 0; i < 8; i++) {
        rig_pass(&rig, 10000);
        store_expire(rig.store, wall_ms);
        rig_settle(&rig, 1000);
    }
}

static void test_erased_keys_leave_memory_and_disk(void **)
{
    enum { KEYS = 100000 };
    const uint64_t empty = store_memory(rig.store);
    uint64_t full, disk = 0;
    unsigned writes;

    for (unsigned key = 0; key < KEYS; key++)
        rig_put_versions(&rig, STORE_OWN, key, 1, 1,
                         &(struct version){.expires_ms = key % 4 ? HOUR_MS : NOW_MS});
    rest(NOW_MS);
    full = store_memory(rig.store);
    assert_int_equal(search(PURGE_ERASE, (struct purge_cut){mark(), NOW_MS}, true), KEYS / 4);
    rest(NOW_MS);
    assert_int_equal(rig_status(&rig).compactions, 0);
    assert_in_range(store_memory(rig.store), 0, full - 1);
    rest(HOUR_MS);
    assert_int_equal(search(PURGE_ERASE, (struct purge_cut){mark(), HOUR_MS}, true),
                     KEYS - KEYS / 4);
    rest(HOUR_MS);
    assert_int_equal(store_memory(rig.store), empty);
    for (unsigned i = 0; i < rig.disk.file_count; i++)
        disk += rig.disk.files[i].seen.size;
    assert_in_range(disk, 0, SEGMENT + SEGMENT / 8); /* the open segment is allocated whole */
    assert_in_range(rig_status(&rig).log_bytes, 0, SEGMENT / 8);
    writes = rig.writes;
    rest(HOUR_MS);
    assert_int_equal(rig.writes, writes);
}

static void test_cold_data_does_not_keep_removals_for_ever(void **)
{
    rig_fini(&rig);
    rig_init(&rig, 4096);
    rig_open(&rig);
    for (unsigned i = 0; i < 1000; i++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, MIN(i, 10U), 1000), 0);
        assert_int_equal(rig_erase(&rig, STORE_OWN, 10), 0);
        rig_settle(&rig, 30);
        assert_in_range(rig_status(&rig).log_bytes, 0, 40000);
    }
}

static bool holds(uint64_t since)
{
    CLEANUP(buffer_fini) struct buffer shards = {0};

    store_purge_source(rig.store).held(rig.store, since, &shards);
    return bytes_equal(buffer_bytes(&shards), bytes_of("\0", 2));
}

static void test_hints_and_dropped_keys_count_as_held(void **)
{
    uint64_t since;

    assert_int_equal(rig_put(&rig, STORE_HINT, 0, 10), 0);
    since = mark();
    assert_true(holds(since));
    assert_int_equal(rig_erase(&rig, STORE_HINT, 0), 0);
    assert_true(holds(since));
    since = mark();
    assert_int_equal(rig_put(&rig, STORE_OWN, 0, 10), 0);
    assert_false(holds(since));
    store_note_in_transit(rig.store, 0);
    assert_true(holds(since));
}

/* Returns how many buffers the writer has afterwards. */
static unsigned write_chunks(unsigned chunks_per_sync)
{
    const struct store_writer *writer = &rig.store->writer;
    unsigned buffers = 0;

    for (unsigned i = 1; i <= 200; i++) {
        rig_put_versions(&rig, STORE_OWN, i, 1, 1,
                         &(struct version){.value = bytes_of((uint8_t[8000]){0}, 8000)});
        rig_turn(&rig);
        if (i % chunks_per_sync == 0)
            rig_sync(&rig);
    }
    for (unsigned i = 0; i < writer->capacity; i++)
        buffers += writer->queue[i].bytes.capacity > 0;
    return buffers;
}

static void test_the_buffers_of_a_slow_sync_do_not_stay(void **)
{
    assert_true(write_chunks(200) >= 200);
    rest(NOW_MS);
    assert_in_range(write_chunks(5), 5, 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_index_knows_what_waits, start, finish),
        cmocka_unit_test_setup_teardown(test_erased_keys_leave_memory_and_disk, start, finish),
        cmocka_unit_test_setup_teardown(test_cold_data_does_not_keep_removals_for_ever, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_hints_and_dropped_keys_count_as_held, start, finish),
        cmocka_unit_test_setup_teardown(test_the_buffers_of_a_slow_sync_do_not_stay, start, finish),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
