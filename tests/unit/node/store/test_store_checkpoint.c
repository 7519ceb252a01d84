/* SPDX-License-Identifier: Apache-2.0
 *
 * A store that opens from a checkpoint shows what reading its whole log would show, and a
 * checkpoint that cannot be believed is none. Ends at every moment of a round: test_store_crash. */
#include "node/store/private.h"
#include "node/store/recovery/checkpoint.h"
#include "tests/unit/support/store_rig.h"
#include "tests/unit/support/twin_bucket.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096, KEYS = 12 };

static void assert_fine(const char *complaint, uint64_t at)
{
    if (complaint)
        fail_msg("at %llu: %s", (unsigned long long)at, complaint);
}

/* The newest. */
static struct disk_file *checkpoint_file(struct rig *rig)
{
    struct disk_file *found = NULL;

    for (unsigned i = 0; i < rig->disk.file_count; i++) {
        struct disk_file *file = &rig->disk.files[i];

        if (file->id >= STORE_CHECKPOINT && (!found || found->id < file->id))
            found = file;
    }
    assert_non_null(found);
    return found;
}

/* Puts, removals and hints in several segments, and a clean stop. */
static void init(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig->key_count = KEYS;
    rig_open(rig);
    for (unsigned i = 0; i < 50; i++) {
        assert_int_equal(rig_put(rig, i % 4 == 3 ? STORE_HINT : STORE_OWN, i % KEYS, 200), 0);
        if (i % 5 == 4)
            assert_int_equal(rig_erase(rig, STORE_OWN, (i - 1) % KEYS), 0);
        rig_turn(rig);
    }
    rig_settle(rig, 30);
    rig_stop(rig);
}

static void reopen(struct rig *rig)
{
    rig_end(rig, RIG_KILL);
    rig_open(rig);
}

static uint64_t log_bytes(const struct rig *rig)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < rig->disk.file_count; i++)
        bytes += rig->disk.files[i].id < STORE_CHECKPOINT ? rig->disk.files[i].seen.size : 0;
    return bytes;
}

static void test_a_clean_start_reads_no_log(void **)
{
    struct rig rig;
    struct store_status before;

    init(&rig);
    before = rig_status(&rig);
    assert_true(before.checkpoints > 0);
    rig_end(&rig, RIG_KILL);
    rig.log_bytes_read = 0;
    rig_open(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    assert_true(rig.log_bytes_read < log_bytes(&rig) / 20);
    assert_int_equal(rig_status(&rig).keys, before.keys);
    assert_int_equal(rig_status(&rig).hints, before.hints);
    assert_int_equal(rig_status(&rig).live_bytes, before.live_bytes);
    assert_int_equal(store_hints_count(rig.store, 102), 1);
    assert_fine(rig_check_opened(&rig), 0);
    rig_fini(&rig);
}

static void test_a_start_after_a_kill_reads_the_log_behind_the_checkpoint(void **)
{
    struct rig rig;

    init(&rig);
    reopen(&rig);
    for (unsigned key = 0; key < KEYS; key++)
        assert_int_equal(rig_put(&rig, STORE_OWN, key, 1000), 0);
    rig_stop(&rig);
    reopen(&rig);
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, i % KEYS, 200), 0);
        assert_int_equal(rig_erase(&rig, STORE_HINT, 3 + 4 * (i % 2)), 0);
        rig_turn(&rig);
    }
    rig_end(&rig, RIG_KILL);
    rig.log_bytes_read = 0;
    rig_open(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    assert_true(rig.log_bytes_read > 0 && rig.log_bytes_read < log_bytes(&rig) / 2);
    assert_fine(rig_check_opened(&rig), 0);
    rig_fini(&rig);
}

/* What one start found out by reading everything, the next one must not forget. */
static void test_what_is_lost_or_unreadable_stays_so(void **)
{
    struct rig rig;
    uint32_t version;

    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    for (unsigned key = 0; key < 4; key++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, key, 300), 0);
        rig_turn(&rig);
    }
    rig_settle(&rig, 10);
    rig_flip(&rig, 1, UINT64_C(8) * 250); /* an object */
    rig_flip_two(&rig, 1, 970);           /* a header */
    reopen(&rig);
    assert_true(rig_status(&rig).lost_keys);
    assert_int_equal(rig_status(&rig).unreadable, 1);
    rig.options.checkpoint_bytes = SEGMENT;
    reopen(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 9, 300), 0);
    rig_stop(&rig);
    for (unsigned i = 0; i < 3; i++) {
        reopen(&rig);
        assert_true(rig_status(&rig).from_checkpoint);
        assert_true(rig_status(&rig).lost_keys);
        assert_true(rig_status(&rig).corrupt_bytes > 0);
        assert_int_equal(rig_status(&rig).unreadable, 1);
        assert_int_equal(rig_get(&rig, STORE_OWN, 0, &version), STORE_E_UNREADABLE);
        assert_int_equal(rig_put(&rig, STORE_OWN, 8, 600), 0);
        rig_stop(&rig);
    }
    rig_fini(&rig);
}

/* What the disk holds of the checkpoint, to be put back: one that is not believed is removed. */
struct saved {
    uint64_t id;
    struct buffer bytes;
};

static void save(struct rig *rig, struct saved *saved)
{
    const struct disk_file *file = checkpoint_file(rig);

    saved->id = file->id;
    buffer_clear(&saved->bytes);
    buffer_append(&saved->bytes, file->seen.data, file->seen.size);
}

static void restore(struct rig *rig, const struct saved *saved, size_t size)
{
    disk_unlink(&rig->disk, saved->id);
    disk_write(&rig->disk, saved->id, 0, bytes_of(saved->bytes.data, size));
}

/* True: it opened from the checkpoint. */
static bool opens_whole(struct rig *rig, uint64_t at)
{
    bool from_checkpoint;

    rig_open(rig);
    from_checkpoint = rig_status(rig).from_checkpoint;
    assert_fine(rig_check(rig), at);
    rig_end(rig, RIG_KILL);
    return from_checkpoint;
}

/* The next bit worth a try: what lies between the root and the first slice is not read, and entries
 * are alike. */
static uint64_t next_bit(uint64_t bit, uint64_t bits)
{
    if (++bit == UINT64_C(8) * 104)
        return UINT64_C(8) * CHECKPOINT_ROOT_SIZE;
    if (bit > UINT64_C(8) * (CHECKPOINT_ROOT_SIZE + 400) && bit < bits - UINT64_C(8) * 500)
        return bit + 612;
    return bit;
}

static void test_every_flipped_bit_of_a_checkpoint_costs_no_key(void **)
{
    struct rig rig;
    struct saved saved = {0};
    uint64_t bits;
    unsigned scans = 0, loads = 0;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    save(&rig, &saved);
    bits = saved.bytes.size * 8;
    for (uint64_t bit = 0; bit < bits; bit = next_bit(bit, bits)) {
        saved.bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        restore(&rig, &saved, saved.bytes.size);
        saved.bytes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        if (opens_whole(&rig, bit))
            loads++;
        else
            scans++;
    }
    assert_true(scans > 3000);
    assert_true(loads < 200); /* padding */
    restore(&rig, &saved, saved.bytes.size);
    assert_true(opens_whole(&rig, 0));
    buffer_fini(&saved.bytes);
    rig_fini(&rig);
}

static void test_a_checkpoint_that_is_cut_or_unreadable_costs_no_key(void **)
{
    struct rig rig;
    struct saved saved = {0};

    init(&rig);
    rig_end(&rig, RIG_KILL);
    save(&rig, &saved);
    for (size_t size = 0; size < saved.bytes.size; size += size < 200 ? 8 : 1000) {
        restore(&rig, &saved, size);
        assert_false(opens_whole(&rig, size));
    }
    for (unsigned k = 1; k <= 3; k++) {
        restore(&rig, &saved, saved.bytes.size);
        rig.reads = 0;
        rig.fail_read = k;
        rig.fail_count = 2;
        rig_open(&rig);
        rig.fail_read = 0;
        assert_false(rig_status(&rig).lost_keys);
        assert_fine(rig_check(&rig), k);
        rig_end(&rig, RIG_KILL);
    }
    buffer_fini(&saved.bytes);
    rig_fini(&rig);
}

/* Of a round that did not end, or one that is over, nothing stays. */
static void test_only_the_newest_whole_checkpoint_counts(void **)
{
    struct rig rig;
    struct saved former = {0};

    init(&rig);
    save(&rig, &former);
    reopen(&rig);
    for (unsigned i = 0; i < 40; i++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, i % KEYS, 200), 0);
        rig_turn(&rig);
    }
    rig_settle(&rig, 30);
    rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    assert_true(checkpoint_file(&rig)->id > former.id);
    assert_false(rig_has_file(&rig, former.id));
    /* Older, and of another round than the root's that would follow. */
    disk_write(&rig.disk, former.id, 0, buffer_bytes(&former.bytes));
    disk_write(&rig.disk, former.id + 100, 0, buffer_bytes(&former.bytes));
    rig_open(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    assert_fine(rig_check(&rig), 0);
    for (unsigned i = 0; i < 40; i++)
        assert_int_equal(rig_put(&rig, STORE_OWN, i % KEYS, 200), 0);
    rig_stop(&rig);
    assert_true(checkpoint_file(&rig)->id > former.id + 100);
    assert_false(rig_has_file(&rig, former.id));
    assert_false(rig_has_file(&rig, former.id + 100));
    reopen(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    buffer_fini(&former.bytes);
    rig_fini(&rig);
}

static unsigned selected(struct rig *rig, const char *bucket)
{
    struct store_selection selection = {.bucket = bytes_of_string(bucket), .last = UINT64_MAX};
    struct merkle_item items[KEYS];

    return store_select(rig->store, &selection, items, KEYS);
}

/* Stops the store as an earlier release did, whose entries all have this tag. */
static void stop_as_before(struct rig *rig, uint64_t format, unsigned tag)
{
    CLEANUP(buffer_fini) struct buffer root = {0};
    struct log_location location = {.store_id = rig->options.store_id, .offset = LOG_CHUNK_SIZE};
    struct index_cursor cursor = {0};
    uint8_t object[2 * sizeof(uint64_t)];
    struct log_record record;
    struct bytes bytes;

    for (struct entry *entry; (entry = store_index_next(&rig->store->index, &cursor));)
        entry_set_tag(entry, tag);
    memset(&rig->store->tags, 0, sizeof(rig->store->tags));
    rig->store->checkpoint.outdated = true;
    rig_stop(rig);
    rig_end(rig, RIG_KILL);
    location.segment = checkpoint_file(rig)->id;
    assert_true(disk_read(&rig->disk, location.segment, location.offset,
                          LOG_RECORD_SIZE + sizeof(object), &bytes));
    assert_int_equal(log_decode_record(location, bytes, &record), 0);
    memcpy(object, record.record.object.data, sizeof(object));
    bytes_store64(object, format);
    record.record.object = bytes_of(object, sizeof(object));
    log_append_record(&root, location, &record);
    disk_write(&rig->disk, location.segment, location.offset, buffer_bytes(&root));
}

static void check_older_tags(uint64_t format, unsigned tag, const char *other)
{
    struct rig rig;
    unsigned keys;

    init(&rig);
    reopen(&rig);
    keys = (unsigned)rig_status(&rig).keys;
    assert_in_range(keys, 1, KEYS);
    assert_int_equal(selected(&rig, "b"), keys);
    assert_int_equal(selected(&rig, other), 0);
    stop_as_before(&rig, format, tag);
    rig_open(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    assert_fine(rig_check(&rig), 0);
    assert_int_equal(selected(&rig, "b"), keys);
    assert_int_equal(selected(&rig, other), keys);
    rig_scrub(&rig, SEGMENT);
    assert_int_equal(selected(&rig, "b"), keys);
    rig_stop(&rig);
    reopen(&rig);
    assert_int_equal(selected(&rig, "b"), keys);
    assert_int_equal(selected(&rig, other), 0);
    rig_fini(&rig);
}

static void test_an_older_checkpoint_loads_and_the_scrub_adds_its_tags(void **)
{
    const unsigned shared = bucket_id_shared_tag(store_bucket_id(bytes_of_string("b"), false));

    check_older_tags(UINT64_MAX - 1, 0, "other");
    check_older_tags(UINT64_MAX - 2, shared, twin_bucket("b", false, 0).text);
}

/* A round that was under way counts for nothing, and the next one for all. */
static void test_a_failed_sync_spoils_no_checkpoint(void **)
{
    unsigned syncs;

    for (unsigned k = 1;; k++) {
        struct rig rig;

        rig_init(&rig, SEGMENT);
        rig.key_count = KEYS;
        rig_open(&rig);
        rig.fail_sync = k;
        for (unsigned i = 0; i < 30; i++) {
            assert_int_equal(rig_put(&rig, STORE_OWN, i % KEYS, 200), 0);
            rig_turn(&rig);
        }
        rig_settle(&rig, 30);
        rig_stop(&rig);
        syncs = rig.syncs;
        rig_stop(&rig);
        /* All is synced; but what a failed sync covered is lost unless it was written again. */
        rig_end(&rig, RIG_POWER_LOSS);
        rig_open(&rig);
        assert_true(rig_status(&rig).from_checkpoint);
        assert_fine(rig_check_opened(&rig), k);
        rig_fini(&rig);
        if (k > syncs)
            break;
    }
    assert_true(syncs > 4);
}

static bool rooted(const struct disk_file *file)
{
    static const uint8_t blank[8];

    return memcmp(file->seen.data, blank, sizeof(blank)) != 0;
}

static void test_a_round_ends_with_a_failed_sync(void **)
{
    struct rig rig;
    uint64_t former, broken;

    init(&rig);
    reopen(&rig);
    former = checkpoint_file(&rig)->id;
    while (checkpoint_file(&rig)->id == former) {
        rig_sync(&rig);
        assert_int_equal(rig_put(&rig, STORE_OWN, 1, 200), 0);
        rig_turn(&rig);
    }
    broken = checkpoint_file(&rig)->id;
    rig.fail_sync = rig.syncs + 1;
    for (unsigned i = 0; i < 4; i++) {
        rig_sync(&rig);
        rig_turn(&rig);
    }
    assert_false(rig_has_file(&rig, broken));
    rig_settle(&rig, 100);
    rig_end(&rig, RIG_POWER_LOSS);
    rig_open(&rig);
    assert_true(rig_status(&rig).from_checkpoint);
    assert_fine(rig_check_opened(&rig), 0);
    rig_fini(&rig);
}

/* Slices speak of records that a power loss could take until they are synced, and the
 * former checkpoint is needed until the root is. */
static void test_a_checkpoint_counts_once_it_and_its_log_are_synced(void **)
{
    struct rig rig;
    uint64_t former;

    init(&rig);
    reopen(&rig);
    former = checkpoint_file(&rig)->id;
    while (checkpoint_file(&rig)->id == former) {
        rig_sync(&rig);
        assert_int_equal(rig_put(&rig, STORE_OWN, 1, 200), 0);
        rig_turn(&rig);
    }
    for (unsigned i = 0; i < 100; i++)
        rig_turn(&rig);
    assert_false(rooted(checkpoint_file(&rig)));
    rig_sync(&rig);
    rig_turn(&rig);
    assert_true(rooted(checkpoint_file(&rig)));
    rig_turn(&rig);
    assert_true(rig_has_file(&rig, former));
    assert_int_equal(rig_status(&rig).checkpoints, 0);
    rig_sync(&rig);
    rig_turn(&rig);
    assert_false(rig_has_file(&rig, former));
    assert_int_equal(rig_status(&rig).checkpoints, 1);
    rig_fini(&rig);
}

/* A slice cut between a copy and the end of what was copied would not know that the key is
 * on disk twice, and its removal would go while one of the two is left. */
static void test_no_round_begins_while_a_compaction_is_under_way(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig.options.checkpoint_bytes = 2 * SEGMENT;
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), 0);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 2500), 0);
    rig_turn(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 3, 2500), 0); /* keeps the second segment */
    rig_turn(&rig);
    rig_sync(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
    rig_turn(&rig);
    rig_turn(&rig);                                         /* the first key is copied */
    assert_int_equal(rig_put(&rig, STORE_OWN, 4, 3500), 0); /* a checkpoint is due */
    rig_turn(&rig);
    for (unsigned i = 0; i < 3; i++) {
        rig_sync(&rig);
        rig_turn_again(&rig);
    }
    assert_int_equal(rig_status(&rig).compactions, 0);
    rig.options.checkpoint_bytes = UINT64_MAX;
    reopen(&rig);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 1), 0);
    for (unsigned i = 0; i < 12; i++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, 5 + i % 2, 1500), 0);
        rig_settle(&rig, 20);
    }
    assert_true(!rig_has_file(&rig, 1) && rig_has_file(&rig, 2));
    rig.options.read_only = true; /* reads the whole log */
    reopen(&rig);
    assert_fine(rig_check_opened(&rig), 0);
    rig_fini(&rig);
}

/* The log it speaks of may be gone: a checkpoint hides no missing segment. */
static void test_a_segment_that_a_checkpoint_knows_is_missed(void **)
{
    struct rig rig;

    init(&rig);
    rig_end(&rig, RIG_KILL);
    rig.lies = true;
    disk_unlink(&rig.disk, rig.disk.files[0].id);
    for (unsigned i = 0; i < 3; i++) {
        rig_open(&rig);
        assert_true(rig_status(&rig).from_checkpoint);
        assert_true(rig_status(&rig).lost_keys);
        assert_fine(rig_check(&rig), i);
        assert_int_equal(rig_put(&rig, STORE_OWN, 8, 900), 0);
        rig_stop(&rig);
        rig_end(&rig, RIG_KILL);
    }
    rig_fini(&rig);
}

static void test_no_checkpoint_begins_without_room_for_it(void **)
{
    struct rig rig;
    uint64_t before;

    init(&rig);
    before = rig_status(&rig).checkpoints;
    reopen(&rig);
    store_set_space(rig.store, SEGMENT - 1, 1000000);
    for (unsigned i = 0; i < 100; i++) {
        assert_int_equal(rig_erase(&rig, STORE_OWN, i % KEYS), 0);
        store_set_space(rig.store, 4 * SEGMENT, 1000000);
        assert_int_equal(rig_put(&rig, STORE_OWN, i % KEYS, 200), 0);
        store_set_space(rig.store, SEGMENT - 1, 1000000);
        rig_turn(&rig);
        rig_sync(&rig);
    }
    assert_int_equal(rig_status(&rig).checkpoints, 0);
    assert_true(before > 0);
    store_set_space(rig.store, 500000, 1000000);
    rig_stop(&rig);
    assert_int_equal(rig_status(&rig).checkpoints, 1);
    rig_fini(&rig);
}

static void test_a_checkpoint_that_does_not_fit_the_log_costs_no_key(void **)
{
    struct index_cursor cursor = {0};
    struct rig rig;

    init(&rig);
    reopen(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 8, 900), 0);
    rig_settle(&rig, 30);
    store_index_next(&rig.store->index, &cursor)->segment = 9999;
    rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    assert_false(opens_whole(&rig, 0));
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_clean_start_reads_no_log),
        cmocka_unit_test(test_a_checkpoint_that_does_not_fit_the_log_costs_no_key),
        cmocka_unit_test(test_a_start_after_a_kill_reads_the_log_behind_the_checkpoint),
        cmocka_unit_test(test_what_is_lost_or_unreadable_stays_so),
        cmocka_unit_test(test_every_flipped_bit_of_a_checkpoint_costs_no_key),
        cmocka_unit_test(test_a_checkpoint_that_is_cut_or_unreadable_costs_no_key),
        cmocka_unit_test(test_only_the_newest_whole_checkpoint_counts),
        cmocka_unit_test(test_an_older_checkpoint_loads_and_the_scrub_adds_its_tags),
        cmocka_unit_test(test_a_failed_sync_spoils_no_checkpoint),
        cmocka_unit_test(test_a_round_ends_with_a_failed_sync),
        cmocka_unit_test(test_a_checkpoint_counts_once_it_and_its_log_are_synced),
        cmocka_unit_test(test_no_round_begins_while_a_compaction_is_under_way),
        cmocka_unit_test(test_a_segment_that_a_checkpoint_knows_is_missed),
        cmocka_unit_test(test_no_checkpoint_begins_without_room_for_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
