/* SPDX-License-Identifier: Apache-2.0
 *
 * The store finds the records and hints that have expired values, as fast as its room allows. */
#include "node/store/private.h"
#include "tests/unit/node/store/versions_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 1 << 16, NOW_MS = 1000000, HOUR_MS = 3600000, DISK = 100 * SEGMENT };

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

struct found {
    unsigned count, hints;
    uint32_t first_segment, last_segment;
    struct store_key key; /* the last */
};

static struct found one_pass(struct purge_cut cut)
{
    struct found found = {.first_segment = UINT32_MAX};

    rig_pass(&rig, 1000);
    store_expire(rig.store, cut.wall_ms);
    do {
        struct store_record record;
        unsigned work = 3;

        if (!store_next_expired(rig.store, cut, &work, &record))
            continue;
        found.count++;
        found.hints += record.key.space == STORE_HINT;
        found.key = record.key;
        found.first_segment =
            MIN(found.first_segment, store_state_find(rig.store, &found.key)->segment);
        found.last_segment =
            MAX(found.last_segment, store_state_find(rig.store, &found.key)->segment);
    } while (rig.store->candidates.expired.running);
    return found;
}

static struct found expired_by(uint64_t wall_ms)
{
    return one_pass((struct purge_cut){UINT64_MAX, wall_ms});
}

static void reopen(bool clean)
{
    static const uint8_t large[SEGMENT / 8]; /* a short log gets no checkpoint */

    rig_put_versions(&rig, STORE_OWN, 99, 1, 1,
                     &(struct version){.value = bytes_of(large, sizeof(large))});
    rig_settle(&rig, 10);
    if (clean)
        rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    assert_int_equal(rig_status(&rig).from_checkpoint, clean);
}

static void test_the_index_knows_the_expired_records_and_hints(void **)
{
    const struct version expires = {.expires_ms = NOW_MS + 1};
    const struct version last_write = {.expires_ms = NOW_MS + 1, .flags = VERSION_LWW, .stamp = 1};
    const uint64_t before = rig_status(&rig).next_sequence;

    for (unsigned key = 0; key < 20; key += 10) {
        const enum store_space space = key == 0 ? STORE_OWN : STORE_HINT;

        rig_put_versions(&rig, space, key, 1, 1, &(struct version){0});
        rig_put_versions(&rig, space, key + 1, 1, 0, NULL);
        rig_put_versions(&rig, space, key + 2, 1, 1, (struct version[]){expires});
        rig_put_versions(&rig, space, key + 3, 1, 2,
                         (struct version[]){expires, {.expires_ms = 0}});
        rig_put_versions(&rig, space, key + 4, 1, 2,
                         (struct version[]){last_write, {.expires_ms = 0}});
        rig_put_versions(&rig, space, key + 5, 1, 1,
                         &(struct version){.expires_ms = NOW_MS + HOUR_MS});
    }
    for (unsigned run = 0; run < 3; run++) { /* as written, from the log, from a checkpoint */
        assert_int_equal(expired_by(NOW_MS).count, 0);
        assert_int_equal(expired_by(NOW_MS + 1000).count, 6);
        assert_int_equal(expired_by(NOW_MS + HOUR_MS).hints, 4);
        assert_int_equal(rig_status(&rig).dead_keys, 3); /* hints are not purged */
        assert_int_equal(one_pass((struct purge_cut){before, NOW_MS + HOUR_MS}).count, 0);
        reopen(run > 0);
    }
}

static void test_hints_from_an_older_checkpoint_are_read_once(void **)
{
    char name[16];
    const struct store_key key = rig_key(&rig, STORE_HINT, 0, name);
    struct entry *entry;

    rig_put_versions(&rig, STORE_HINT, 0, 1, 1, &(struct version){.expires_ms = NOW_MS + HOUR_MS});
    entry = store_state_find(rig.store, &key);
    entry->flags = ENTRY_HINT;
    entry->due_s = UINT32_MAX;
    reopen(true);
    assert_int_equal(expired_by(NOW_MS).count, 1);
    assert_int_equal(rig_read(&rig, &key), 0);
    store_note_unexpired(rig.store,
                         &(struct store_record){.key = key, .object = buffer_bytes(&rig.read)});
    assert_int_equal(expired_by(NOW_MS).count, 0);
    assert_int_equal(expired_by(NOW_MS + HOUR_MS).count, 1);
}

static void test_a_short_disk_is_searched_segment_by_segment(void **)
{
    enum { KEYS = 300 };
    static const uint8_t value[1000];
    unsigned total = 0;

    for (unsigned key = 0; key < KEYS; key++) {
        rig_put_versions(
            &rig, STORE_OWN, key, 1, 1,
            &(struct version){.expires_ms = NOW_MS, .value = bytes_of(value, sizeof(value))});
        rig_settle(&rig, 10);
    }
    store_set_space(rig.store, DISK, DISK);
    assert_int_equal(expired_by(NOW_MS).count, KEYS);
    store_set_space(rig.store, 0, DISK);
    assert_int_equal(expired_by(NOW_MS).count, 0);
    store_set_space(rig.store, SEGMENT / 2, DISK);
    for (uint32_t former = 0; total < KEYS;) {
        const struct found found = expired_by(NOW_MS);

        assert_true(found.count > 0 && found.first_segment > former);
        assert_int_equal(found.first_segment, found.last_segment);
        former = found.last_segment;
        total += found.count;
    }
    assert_int_equal(total, KEYS);
}

/* Follows all buckets, and returns how many entries a follower finds from this number on. */
static unsigned noticed_by(uint64_t wall_ms, uint64_t since)
{
    struct index_cursor cursor;
    unsigned count = 0;

    for (unsigned tag = 0; tag < STORE_TAGS; tag++)
        store_follow_bucket(rig.store, tag);
    rig_pass(&rig, 1000);
    store_expire(rig.store, wall_ms);
    cursor = store_index_from(&rig.store->index, 0);
    for (const struct entry *entry; (entry = store_index_next(&rig.store->index, &cursor));)
        count += notices_sequence(rig.store, entry) >= since;
    return count;
}

static void test_a_clock_that_is_set_back_brings_new_notices(void **)
{
    rig_put_versions(&rig, STORE_OWN, 1, 1, 1, &(struct version){.expires_ms = NOW_MS + 1});
    rig_put_versions(&rig, STORE_HINT, 2, 1, 1, &(struct version){.expires_ms = NOW_MS + 1});
    assert_int_equal(noticed_by(NOW_MS, store_next_sequence(rig.store)), 0);
    assert_int_equal(noticed_by(NOW_MS + HOUR_MS, store_next_sequence(rig.store)), 1);
    assert_int_equal(noticed_by(NOW_MS + HOUR_MS + 60000, store_next_sequence(rig.store)), 0);
    assert_int_equal(noticed_by(NOW_MS, store_next_sequence(rig.store)), 1);
    assert_int_equal(noticed_by(NOW_MS + 1000, store_next_sequence(rig.store)), 1);
}

static void test_notices_wait_for_memory_and_give_it_back(void **)
{
    enum { KEYS = 5000 };
    uint64_t since;

    for (unsigned key = 0; key < KEYS; key++) {
        rig_put_versions(&rig, STORE_OWN, key, 1, 1, &(struct version){.expires_ms = NOW_MS});
        if (key % 100 == 0)
            rig_settle(&rig, 10);
    }
    since = store_next_sequence(rig.store);
    store_limit_notices(rig.store, store_key_memory(rig.store));
    assert_int_equal(noticed_by(NOW_MS, since), 4096);
    store_limit_notices(rig.store, UINT32_MAX);
    assert_int_equal(noticed_by(NOW_MS + 10000, since), KEYS);
    for (unsigned key = 0; key < KEYS; key++) {
        rig_put_versions(&rig, STORE_OWN, key, 1, 1, &(struct version){0});
        if (key % 100 == 0)
            rig_settle(&rig, 10);
    }
    assert_int_equal(notices_memory(&rig.store->notices), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_clock_that_is_set_back_brings_new_notices, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_notices_wait_for_memory_and_give_it_back, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_the_index_knows_the_expired_records_and_hints, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_hints_from_an_older_checkpoint_are_read_once, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_a_short_disk_is_searched_segment_by_segment, start,
                                        finish),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
