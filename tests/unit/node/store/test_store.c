/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/hints.h"
#include "node/store/index/index.h"
#include "node/store/private.h"
#include "node/store/recovery/scan.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096 };

static void assert_fine(struct rig *rig)
{
    const char *complaint = rig_check(rig);

    if (complaint)
        fail_msg("%s", complaint);
}

static void reopen(struct rig *rig, enum rig_crash crash)
{
    const char *complaint;

    rig_end(rig, crash);
    rig_open(rig);
    complaint = rig_check_opened(rig);
    if (complaint)
        fail_msg("%s", complaint);
}

static void assert_version(struct rig *rig, enum store_space space, unsigned key, uint32_t version)
{
    uint32_t found = 0;
    int r = rig_get(rig, space, key, &found);

    assert_int_equal(r, version ? 0 : STORE_E_ABSENT);
    assert_int_equal(found, version);
}

static void assert_put(struct rig *rig, enum store_space space, unsigned key, size_t size)
{
    assert_int_equal(rig_put(rig, space, key, size), 0);
}

static void test_reads_what_was_put_before_and_after_it_is_written(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_version(&rig, STORE_OWN, 1, 0);
    assert_put(&rig, STORE_OWN, 1, 100);
    assert_version(&rig, STORE_OWN, 1, 1);
    rig_turn(&rig);
    assert_version(&rig, STORE_OWN, 1, 1);
    rig_sync(&rig);
    assert_int_equal(rig.reads, 0);
    assert_version(&rig, STORE_OWN, 1, 1);
    assert_int_equal(rig.reads, 1);
    assert_version(&rig, STORE_HINT, 1, 0);
    rig_fini(&rig);
}

static void test_a_turn_is_one_write(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    for (unsigned key = 0; key < 8; key++)
        assert_put(&rig, STORE_OWN, key, 20);
    rig_turn(&rig);
    assert_int_equal(rig.writes, 1);
    assert_int_equal(rig.written, 1);
    rig_turn(&rig);
    assert_int_equal(rig.writes, 1);
    rig_fini(&rig);
}

static void test_everything_written_survives_a_kill(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    for (unsigned i = 0; i < 200; i++) {
        assert_put(&rig, i % 2 ? STORE_HINT : STORE_OWN, i % 50, 30 + i);
        if (i % 7 == 0)
            assert_int_equal(rig_erase(&rig, STORE_OWN, i % 50), 0);
        if (i % 3 == 0)
            rig_turn(&rig);
    }
    rig_turn(&rig);
    reopen(&rig, RIG_KILL);
    rig_fini(&rig);
}

static void test_what_was_not_written_is_gone_whole(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_turn(&rig);
    assert_put(&rig, STORE_OWN, 1, 100);
    reopen(&rig, RIG_KILL);
    assert_version(&rig, STORE_OWN, 1, 1);
    rig_fini(&rig);
}

static uint64_t same_position(unsigned)
{
    return UINT64_C(0x1234567812345678);
}

static void test_keys_that_share_a_position_stay_apart(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.position = same_position;
    rig_open(&rig);
    for (unsigned key = 0; key < RIG_KEYS; key++)
        assert_put(&rig, STORE_OWN, key, 40);
    rig_turn(&rig);
    for (unsigned key = 0; key < RIG_KEYS; key += 3)
        assert_int_equal(rig_erase(&rig, STORE_OWN, key), 0);
    for (unsigned key = 1; key < RIG_KEYS; key += 3)
        assert_put(&rig, STORE_OWN, key, 50);
    assert_fine(&rig);
    rig_settle(&rig, 10);
    assert_fine(&rig);
    reopen(&rig, RIG_KILL);
    rig_fini(&rig);
}

/* Two keys that agree in all that the index holds of a key. */
static void test_a_read_compares_the_whole_key(void **)
{
    struct rig rig;
    struct store_record record = {.object = bytes_of_string("object")}, found;
    struct store_key other;
    char name[16];
    uint64_t write;

    rig_init(&rig, SEGMENT);
    rig.position = same_position;
    rig_open(&rig);
    record.key = rig_key(&rig, STORE_OWN, 0, name);
    other = record.key;
    record.key.key = bytes_of_string("key-59019");
    other.key = bytes_of_string("key-82574");
    assert_int_equal(
        store_index_fingerprint(rig.options.store_id, other.bucket, other.key),
        store_index_fingerprint(rig.options.store_id, record.key.bucket, record.key.key));
    assert_int_equal(store_put(rig.store, &record, &write), 0);
    assert_int_equal(store_read(rig.store, &record.key, 1, &rig.effects, &found), 0);
    assert_int_equal(store_read(rig.store, &other, 1, &rig.effects, &found), STORE_E_ABSENT);
    rig_settle(&rig, 5);
    assert_int_equal(rig_read(&rig, &record.key), 0);
    assert_int_equal(rig_read(&rig, &other), STORE_E_ABSENT);
    rig_fini(&rig);
}

/* A read that finds one entry at its position does not compare fingerprints, so the state of that
 * entry must not decide the result for another key. */
static void test_the_state_of_a_sole_entry_is_not_that_of_another_key(void **)
{
    struct rig rig;
    struct store_key stored, other;
    char names[2][16];
    struct entry *entry;

    rig_init(&rig, SEGMENT);
    rig.position = same_position;
    rig_open(&rig);
    stored = rig_key(&rig, STORE_OWN, 0, names[0]);
    other = rig_key(&rig, STORE_OWN, 1, names[1]);
    assert_put(&rig, STORE_OWN, 0, 40);
    rig_settle(&rig, 5);
    entry = store_state_find(rig.store, &stored);
    entry->flags |= ENTRY_UNCONFIRMED;
    assert_int_equal(rig_read(&rig, &stored), STORE_E_REFUSED);
    assert_int_equal(rig_read(&rig, &other), STORE_E_ABSENT);
    entry->flags ^= ENTRY_UNCONFIRMED;
    rig_fini(&rig);
}

static void test_kept_copies_are_found_by_target(void **)
{
    struct rig rig;
    struct store_record record;
    uint64_t cursor = 0;
    const struct store_target target = {102, 0, 1};
    unsigned seen = 0;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    for (unsigned key = 0; key < 30; key++)
        assert_put(&rig, STORE_HINT, key, 40); /* key % 3 == 2 is also for 102 */
    assert_int_equal(store_hints_count(rig.store, 0), 30);
    assert_int_equal(store_hints_count(rig.store, 102), 10);
    rig_settle(&rig, 10);
    reopen(&rig, RIG_POWER_LOSS);
    assert_int_equal(rig_erase(&rig, STORE_HINT, 2), 0);
    assert_int_equal(store_hints_count(rig.store, 100), 29);
    assert_int_equal(store_hints_count(rig.store, 102), 9);
    assert_int_equal(store_hints_count(rig.store, 999), 0);
    while (store_hints_next(rig.store, &target, &cursor, &record)) {
        assert_int_equal(record.key.space, STORE_HINT);
        assert_int_equal(record.target_count, 3);
        seen++;
    }
    assert_int_equal(seen, 9);
    rig_fini(&rig);
}

/* Millions may be kept for who is down, while others get theirs; and none when it is back. */
static void test_copies_for_others_take_little_time_and_no_memory_when_they_are_gone(void **)
{
    enum { COPIES = 100000 };
    static const struct store_target down = {1, 0, 2}, its_other_loop = {1, 1, 2},
                                     other = {2, 0, 1};
    struct store_record record = {.key.space = STORE_HINT, .target_count = 1, .targets = {1}};
    struct store_hints kept = {0};
    uint64_t cursor = 0, memory = 0;

    for (uint64_t i = 1; i <= COPIES; i++) {
        record.key.position = i * (UINT64_MAX / COPIES);
        record.targets[0] = i == 1 ? 2 : 1;
        store_hints_set(&kept, &record, i, 100);
        memory = i == 10 ? store_hints_memory(&kept) : memory;
    }
    assert_false(store_hints_walk(&kept, &its_other_loop, &cursor, &record));
    assert_true(cursor != 0);
    cursor = 0;
    assert_false(store_hints_walk(&kept, &other, &cursor, &record));
    while (!store_hints_walk(&kept, &other, &cursor, &record))
        assert_true(cursor != 0);
    assert_false(store_hints_walk(&kept, &other, &cursor, &record));
    assert_true(cursor == 0);
    while (store_hints_walk(&kept, &down, &cursor, &record))
        store_hints_remove_sequence(&kept, record.key.position,
                                    store_hints_find(&kept, &record.key)->sequence);
    assert_int_equal(store_hints_for(&kept, 0), 1);
    assert_true(store_hints_memory(&kept) < memory + COPIES * sizeof(uint64_t));
    store_hints_fini(&kept);
}

static void test_limits_refuse(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.hint_bytes_max = 2000;
    rig.options.unsynced_bytes_max = 10000;
    rig_open(&rig);
    assert_put(&rig, STORE_HINT, 1, 1000);
    assert_int_equal(rig_put(&rig, STORE_HINT, 2, 1000), STORE_E_FULL);
    assert_put(&rig, STORE_HINT, 1, 900);
    assert_int_equal(rig_erase(&rig, STORE_HINT, 1), 0);
    assert_put(&rig, STORE_HINT, 2, 1000);
    assert_put(&rig, STORE_OWN, 1, 5000);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 5000), STORE_E_FULL);
    rig_settle(&rig, 10);
    assert_put(&rig, STORE_OWN, 2, 5000);
    assert_fine(&rig);
    rig_fini(&rig);
}

static void test_alone_a_record_may_pass_the_limit(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.unsynced_bytes_max = 1000;
    rig_open(&rig);
    rig_settle(&rig, 10);
    assert_put(&rig, STORE_OWN, 1, 5000);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 10), STORE_E_FULL);
    rig_settle(&rig, 10);
    assert_put(&rig, STORE_OWN, 2, 5000);
    assert_fine(&rig);
    rig_fini(&rig);
}

/* Reports this much free space, and returns how much of it the store then lends. */
static uint64_t borrow_all(struct rig *rig, uint64_t free_bytes)
{
    uint64_t lent = 0;

    store_set_space(rig->store, free_bytes, 1000000);
    store_set_allocated(rig->store, 0);
    while (lent <= free_bytes && store_borrow_reserve(rig->store, 10))
        lent += 10;
    return lent;
}

static void test_deletes_leave_room_for_compaction(void **)
{
    struct rig rig;
    uint64_t lent;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    rig_settle(&rig, 10);
    lent = borrow_all(&rig, SEGMENT);
    assert_in_range(lent, SEGMENT / 3, SEGMENT / 2);
    assert_int_equal(borrow_all(&rig, SEGMENT - lent), 0);
    assert_int_equal(borrow_all(&rig, SEGMENT), lent); /* compaction has given it back */
    assert_in_range(borrow_all(&rig, 3 * SEGMENT), 2 * SEGMENT - 10, 2 * SEGMENT);
    rig_fini(&rig);
}

/* Leaves a closed segment that is too full to be compacted while the disk has room. */
static void open_with_some_waste(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig_open(rig);
    for (unsigned key = 0; key < 30; key++)
        assert_put(rig, STORE_OWN, key, 200);
    for (unsigned key = 0; key < 2; key++)
        assert_put(rig, STORE_OWN, key, 200);
    rig_settle(rig, 100);
}

static bool begins_compaction(struct rig *rig)
{
    for (unsigned i = 0; i < 10 && rig->store->compaction.state == COMPACTION_IDLE; i++)
        rig_turn(rig);
    return rig->store->compaction.state != COMPACTION_IDLE;
}

static void test_deletes_take_no_room_that_compaction_counts_on(void **)
{
    struct rig rig;

    open_with_some_waste(&rig);
    store_set_space(rig.store, SEGMENT, 1000000);
    assert_true(begins_compaction(&rig));
    assert_in_range(borrow_all(&rig, SEGMENT), 1, SEGMENT - rig.store->compaction.victims.live);
    rig_fini(&rig);
}

static void test_compaction_counts_on_no_room_that_deletes_have_taken(void **)
{
    struct rig rig;

    open_with_some_waste(&rig);
    assert_true(borrow_all(&rig, SEGMENT) > SEGMENT / 3);
    assert_false(begins_compaction(&rig));
    rig_fini(&rig);
}

static void test_free_space_limits(void **)
{
    struct rig rig;
    struct store_record tombstone = {.object = bytes_of_string("t"), .essential = true};
    char name[16];
    uint64_t write;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    store_set_space(rig.store, 100000, 1000000);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    store_set_space(rig.store, 99999, 1000000);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_CLIENT);
    store_set_space(rig.store, 49999, 1000000);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_REPLICA);
    assert_put(&rig, STORE_OWN, 1, 100);
    store_set_space(rig.store, 4 * SEGMENT - 1, 1000000);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_RESERVE);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), STORE_E_FULL);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 1), 0);
    tombstone.key = rig_key(&rig, STORE_OWN, 1, name);
    assert_int_equal(store_put(rig.store, &tombstone, &write), 0);
    rig_fini(&rig);
}

static void test_objects_larger_than_a_read_and_a_segment(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_put(&rig, STORE_OWN, 1, 3 << 20);
    assert_put(&rig, STORE_OWN, 2, 100);
    assert_put(&rig, STORE_OWN, 1, 4 << 20);
    rig_settle(&rig, 40);
    assert_fine(&rig);
    reopen(&rig, RIG_KILL);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_settle(&rig, 100);
    reopen(&rig, RIG_POWER_LOSS);
    rig_fini(&rig);
}

/* Compaction moves the record and removes its file while a read is under way. */
static void test_a_read_follows_a_record_that_moves(void **)
{
    struct event gone = {.kind = EVENT_DISK_READ, .from = 7, .error = 2};
    struct store_result result;
    struct store_record record;
    struct rig rig;
    char name[16];
    struct store_key key;
    struct bytes bytes;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    key = rig_key(&rig, STORE_OWN, 1, name);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_settle(&rig, 10);
    assert_int_equal(store_read(rig.store, &key, 7, &rig.effects, &record), STORE_E_PENDING);
    effects_clear(&rig.effects);
    for (unsigned i = 0; i < 6; i++) {
        assert_put(&rig, STORE_OWN, 2, 1500);
        rig_settle(&rig, 20);
    }
    assert_false(disk_read(&rig.disk, 1, 0, 1, &bytes));
    assert_false(store_step(rig.store, &gone, &rig.effects, &result));
    assert_int_equal(rig.effects.count, 1);
    assert_int_equal(rig.effects.at[0].kind, EFFECT_DISK_READ);
    assert_int_equal(rig.effects.at[0].to, 7);
    assert_int_not_equal(rig.effects.at[0].file, 1);
    assert_true(disk_read(&rig.disk, rig.effects.at[0].file, rig.effects.at[0].offset,
                          rig.effects.at[0].size, &gone.bytes));
    gone.error = 0;
    assert_true(store_step(rig.store, &gone, &rig.effects, &result));
    assert_int_equal(result.outcome, 0);
    assert_int_equal(result.record.object.size, 100);
    assert_false(store_step(rig.store, &gone, &rig.effects, &result));
    effects_clear(&rig.effects);
    assert_fine(&rig);
    rig_fini(&rig);
}

/* What the log's files hold of records up to this sequence: how many, and how often one lies before
 * its predecessor in the ring; and the most segments that were given up at once. */
struct found {
    unsigned count, breaks;
    size_t voided;
    uint64_t position;
};

static void look_at(struct found *found, const struct scan_item *item, uint64_t sequence_max)
{
    const struct log_record *record = &item->record;

    if (item->kind == SCAN_RECORD && record->kind == LOG_VOID)
        found->voided = MAX(found->voided, record->record.object.size / 8);
    if (item->kind != SCAN_RECORD || record->kind != LOG_PUT || record->sequence > sequence_max)
        return;
    found->breaks += record->record.key.position < found->position;
    found->position = record->record.key.position;
    found->count++;
}

static struct found look_into_log(const struct rig *rig, uint64_t sequence_max)
{
    struct found found = {0};
    struct store_scan scan = {0};

    for (uint64_t id = 1; id < 100; id++) {
        struct scan_item item = {0};
        struct bytes bytes;

        if (!disk_read(&rig->disk, id, 0, UINT64_MAX, &bytes))
            continue;
        store_scan_start(&scan, rig->options.store_id, id, bytes.size, bytes.size);
        store_scan_feed(&scan, bytes, 0);
        while (item.kind != SCAN_END) {
            store_scan_next(&scan, &item);
            assert_true(item.kind != SCAN_MORE);
            look_at(&found, &item, sequence_max);
        }
    }
    store_scan_fini(&scan);
    return found;
}

/* So that who reads a partition reads the disk in its order. */
static void test_compaction_writes_in_ring_order_what_several_segments_held(void **)
{
    struct rig rig;
    struct found before, after;

    rig_init(&rig, 8 * SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    for (unsigned key = 0; key < RIG_KEYS; key++)
        assert_put(&rig, STORE_OWN, key, 900); /* nearly two segments */
    rig_turn(&rig);
    before = look_into_log(&rig, RIG_KEYS);
    assert_int_equal(before.count, RIG_KEYS);
    assert_true(before.breaks > 10);
    for (unsigned key = 0; key < RIG_KEYS; key++) {
        if (key % 5 != 0)
            assert_put(&rig, STORE_OWN, key, 900);
    }
    rig_settle(&rig, 100);
    assert_fine(&rig);
    after = look_into_log(&rig, RIG_KEYS);
    assert_true(after.count >= RIG_KEYS / 5);
    assert_true(after.breaks <= 1);
    assert_true(after.voided > 1);
    reopen(&rig, RIG_POWER_LOSS);
    rig_fini(&rig);
}

/* What clients wait for goes on within a turn, compaction does not. */
static void test_compaction_takes_one_step_a_turn(void **)
{
    struct rig rig;
    struct store_status status;
    unsigned reads;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    for (unsigned i = 0; i < 100; i++) {
        assert_put(&rig, STORE_OWN, 1, 900);
        rig_turn_again(&rig);
        rig_sync(&rig);
    }
    reads = rig.reads;
    for (unsigned i = 0; i < 100; i++)
        rig_turn_again(&rig);
    store_status(rig.store, &status);
    assert_int_equal(status.compactions, 0);
    assert_int_equal(rig.reads, reads);
    rig_turn(&rig);
    assert_int_equal(rig.reads, reads + 1);
    assert_true(store_has_work(rig.store));
    rig_settle(&rig, 100);
    assert_false(store_has_work(rig.store));
    store_status(rig.store, &status);
    assert_true(status.compactions > 0);
    assert_fine(&rig);
    rig_fini(&rig);
}

static void test_a_failed_write_is_repeated_elsewhere(void **)
{
    struct rig rig;
    struct store_status status;

    rig_init(&rig, SEGMENT);
    rig.fail_write = 3;
    rig_open(&rig);
    for (unsigned i = 0; i < 5; i++) {
        assert_put(&rig, STORE_OWN, i, 100);
        rig_turn(&rig);
        if (i == 0)
            rig_sync(&rig);
    }
    assert_fine(&rig);
    assert_int_equal(rig.written, 5);
    store_status(rig.store, &status);
    assert_true(status.failed_once);
    rig_sync(&rig);
    store_status(rig.store, &status);
    assert_false(status.failed_once);
    reopen(&rig, RIG_POWER_LOSS);
    store_status(rig.store, &status);
    assert_false(status.lost_keys);
    rig_fini(&rig);
}

static void test_a_second_failure_is_final(void **)
{
    struct event again = {.kind = EVENT_SYNC_FAILED, .write = 1, .error = 5};
    struct store_result result;
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.fail_sync = 1;
    rig.fail_write = 2;
    rig_open(&rig);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_turn(&rig);
    rig_sync(&rig);
    assert_int_equal(rig.gave_up, 1);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), STORE_E_FAILED);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 1), STORE_E_FAILED);
    assert_version(&rig, STORE_OWN, 1, 1);
    rig_turn(&rig);
    assert_false(store_step(rig.store, &again, &rig.effects, &result));
    assert_int_equal(rig.effects.count, 0);
    assert_int_equal(rig.gave_up, 1);
    rig_fini(&rig);
}

static void test_an_unreadable_key_is_never_absent_until_put_again(void **)
{
    struct rig rig;
    uint32_t version;
    struct store_status status;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_settle(&rig, 10);
    rig_flip(&rig, 1, UINT64_C(8) * 280); /* in the object */
    assert_int_equal(rig_get(&rig, STORE_OWN, 1, &version), STORE_E_UNREADABLE);
    assert_int_equal(rig_get(&rig, STORE_OWN, 1, &version), STORE_E_UNREADABLE);
    reopen(&rig, RIG_KILL);
    assert_int_equal(rig_get(&rig, STORE_OWN, 1, &version), STORE_E_UNREADABLE);
    store_status(rig.store, &status);
    assert_int_equal(status.unreadable, 1);
    assert_false(status.lost_keys);
    assert_put(&rig, STORE_OWN, 1, 100);
    rig_settle(&rig, 10);
    assert_version(&rig, STORE_OWN, 1, 2);
    store_status(rig.store, &status);
    assert_int_equal(status.unreadable, 0);
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_what_was_put_before_and_after_it_is_written),
        cmocka_unit_test(test_a_turn_is_one_write),
        cmocka_unit_test(test_everything_written_survives_a_kill),
        cmocka_unit_test(test_what_was_not_written_is_gone_whole),
        cmocka_unit_test(test_keys_that_share_a_position_stay_apart),
        cmocka_unit_test(test_a_read_compares_the_whole_key),
        cmocka_unit_test(test_the_state_of_a_sole_entry_is_not_that_of_another_key),
        cmocka_unit_test(test_kept_copies_are_found_by_target),
        cmocka_unit_test(test_copies_for_others_take_little_time_and_no_memory_when_they_are_gone),
        cmocka_unit_test(test_limits_refuse),
        cmocka_unit_test(test_alone_a_record_may_pass_the_limit),
        cmocka_unit_test(test_deletes_take_no_room_that_compaction_counts_on),
        cmocka_unit_test(test_compaction_counts_on_no_room_that_deletes_have_taken),
        cmocka_unit_test(test_free_space_limits),
        cmocka_unit_test(test_deletes_leave_room_for_compaction),
        cmocka_unit_test(test_objects_larger_than_a_read_and_a_segment),
        cmocka_unit_test(test_a_read_follows_a_record_that_moves),
        cmocka_unit_test(test_compaction_writes_in_ring_order_what_several_segments_held),
        cmocka_unit_test(test_compaction_takes_one_step_a_turn),
        cmocka_unit_test(test_a_failed_write_is_repeated_elsewhere),
        cmocka_unit_test(test_a_second_failure_is_final),
        cmocka_unit_test(test_an_unreadable_key_is_never_absent_until_put_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
