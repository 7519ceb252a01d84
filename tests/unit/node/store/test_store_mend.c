/* SPDX-License-Identifier: Apache-2.0
 *
 * Damage ends, for good and at no cost to whole records. The tests play the node and its peers. */
#include "node/store/private.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096, KEYS = 12, SIZE = 600, HIT = 1 };
enum harm { HARM_VALUE, HARM_HEADER, HARM_CHUNK, HARM_CUT, HARM_MISSING, HARMS };

static struct rig rig;
static unsigned lost_count;
static uint64_t lost_position, hit_offset;

static void assert_fine(const char *complaint)
{
    if (complaint)
        fail_msg("%s", complaint);
}

static struct entry *entry_of(unsigned number)
{
    char name[16];
    const struct store_key key = rig_key(&rig, STORE_OWN, number, name);

    return store_state_find(rig.store, &key);
}

/* Segment 1 is all live: one chunk with keys 0 to 5. */
static void init(bool checkpoints)
{
    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig.options.checkpoint_bytes = checkpoints ? 100 * SEGMENT : UINT64_MAX;
    lost_count = 0;
    rig_open(&rig);
    for (unsigned key = 0; key < KEYS; key++)
        assert_int_equal(rig_put(&rig, STORE_OWN, key, SIZE), 0);
    rig_settle(&rig, 30);
    hit_offset = entry_of(HIT)->offset;
}

static void do_harm(enum harm harm)
{
    const uint64_t bytes[] = {hit_offset + SIZE, hit_offset + 20, 100};

    rig.lies = true;
    if (harm == HARM_MISSING)
        disk_unlink(&rig.disk, 1);
    else if (harm == HARM_CUT)
        rig.disk.files[0].seen.size = rig.disk.files[0].safe.size = hit_offset;
    else
        rig_flip_two(&rig, 1, bytes[harm]);
}

static void open_harmed(bool checkpoints, enum harm harm)
{
    init(checkpoints);
    rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    do_harm(harm);
    rig_open(&rig);
    assert_int_equal(rig_status(&rig).from_checkpoint, checkpoints);
}

static void note_lost(void *, uint64_t position)
{
    lost_count++;
    lost_position = position;
}

static void let_work(void)
{
    for (unsigned i = 0; i < 3 && !rig.dead; i++) {
        rig_pass(&rig, 50);
        store_drop_lost(rig.store, note_lost, NULL);
        rig_settle(&rig, 30);
    }
}

static void forgive(void)
{
    store_forgive(rig.store);
    let_work();
}

/* From here on every key must show its newest state. */
static void fetch_from_peers(void)
{
    uint32_t version;

    for (unsigned key = 0; key < KEYS; key++) {
        if (rig_get(&rig, STORE_OWN, key, &version) != 0)
            assert_int_equal(rig_put(&rig, STORE_OWN, key, SIZE), 0);
    }
    rig_turn_again(&rig);
    rig_sync(&rig);
    rig.lies = false;
}

/* Now, at a check, and at the next start. Ends the rig. */
static void assert_whole(void)
{
    rig.lies = rig.holes = false;
    for (unsigned i = 0; i < 3; i++) {
        assert_fine(rig_check(&rig));
        assert_int_equal(rig_status(&rig).corrupt_bytes, 0);
        rig_end(&rig, RIG_POWER_LOSS);
        rig.options.read_only = i == 0;
        rig_open(&rig);
    }
    rig_fini(&rig);
}

/* False: the store was whole before this step. */
static bool crash_while_forgiving(bool checkpoints, enum harm harm, unsigned step,
                                  enum rig_crash crash)
{
    bool died;

    open_harmed(checkpoints, harm);
    rig_scrub(&rig, SEGMENT);
    fetch_from_peers();
    rig.dies_at = rig.steps + step;
    rig.dies_with = step % 2 * 60;
    forgive();
    died = rig.dead;
    if (died) {
        rig_end(&rig, crash);
        rig_open(&rig);
        rig.holes = true; /* it may ask for another comparison */
        assert_fine(rig_check(&rig));
        assert_int_equal(rig_status(&rig).unreadable, 0);
        rig_scrub(&rig, SEGMENT);
        fetch_from_peers();
        forgive();
    } else {
    }
    assert_int_equal(lost_count, 0);
    assert_whole();
    return died;
}

static void test_forgiven_damage_ends_wherever_the_node_crashes(void **)
{
    for (unsigned i = 0; i < 4 * HARMS; i++) {
        unsigned step = 1;

        while (crash_while_forgiving(i & 1, (enum harm)(i / 4), step,
                                     i & 2 ? RIG_KILL : RIG_POWER_LOSS))
            step++;
        assert_true(step > 2);
    }
}

static void test_lost_keys_wait_for_forgiveness(void **)
{
    for (enum harm harm = HARM_HEADER; harm < HARMS; harm++) {
        open_harmed(false, harm);
        fetch_from_peers();
        let_work();
        assert_true(rig_status(&rig).lost_keys);
        rig_fini(&rig);
    }
}

static void test_a_damaged_value_needs_no_forgiveness(void **)
{
    open_harmed(false, HARM_VALUE);
    assert_true(rig_status(&rig).corrupt_bytes > 0);
    fetch_from_peers();
    let_work();
    assert_whole();
}

static void test_one_wrong_byte_in_a_header_costs_only_its_record(void **)
{
    for (unsigned i = 0; i < 2 * (LOG_RECORD_SIZE + 4); i++) {
        init(i % 2);
        rig_stop(&rig);
        rig_end(&rig, RIG_KILL);
        rig.lies = true;
        rig_flip(&rig, 1, 8 * (hit_offset + i / 2) + i % 7);
        rig_flip(&rig, 1, 8 * (hit_offset + i / 2) + 7);
        rig_open(&rig);
        rig_scrub(&rig, 100);
        let_work();
        assert_null(store_segments_find(&rig.store->segments, 1));
        assert_false(rig_status(&rig).lost_keys);
        assert_int_equal(rig_status(&rig).keys, KEYS);
        assert_int_equal(rig_status(&rig).unreadable, 1);
        assert_true(entry_of(HIT)->flags & ENTRY_UNREADABLE);
        rig_fini(&rig);
    }
}

static void test_records_of_a_missing_file_differ_before_any_read(void **)
{
    for (enum harm harm = HARM_CUT; harm <= HARM_MISSING; harm++) {
        open_harmed(true, harm);
        assert_int_equal(rig_status(&rig).unreadable, harm == HARM_CUT ? 5 : 6);
        rig_fini(&rig);
    }
}

static void test_a_key_that_no_peer_has_is_reported_before_its_segment_goes(void **)
{
    uint64_t position;

    open_harmed(true, HARM_HEADER);
    position = entry_of(HIT)->position;
    assert_fine(rig_check(&rig));
    let_work();
    assert_int_equal(rig_status(&rig).unreadable, 1); /* the rest of its chunk was saved */
    assert_int_equal(lost_count, 0);
    forgive();
    assert_int_equal(lost_count, 1);
    assert_int_equal(lost_position, position);
    assert_int_equal(rig_put(&rig, STORE_OWN, 0, SIZE), 0);
    let_work();
    assert_non_null(store_segments_find(&rig.store->segments, 1));
    rig_stop(&rig);
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    assert_true(rig_status(&rig).lost_keys);
    assert_fine(rig_check_opened(&rig));
    forgive();
    assert_int_equal(rig_status(&rig).keys, KEYS - 1);
    assert_whole();
}

/* Segment 1 is mostly live, and holds the record that the removal hid. */
static void test_a_damaged_removal_brings_nothing_back(void **)
{
    for (unsigned run = 0; run < 4; run++) {
        uint64_t segment, offset;

        init(false);
        store_writer_end(&rig.store->writer, &segment, &offset);
        assert_int_equal(rig_erase(&rig, STORE_OWN, run % 2), 0);
        rig_settle(&rig, 30);
        rig_flip(&rig, segment, 8 * (offset + LOG_CHUNK_SIZE + LOG_RECORD_SIZE));
        if (run < 2)
            rig_scrub(&rig, SEGMENT);
        for (unsigned key = 6; run >= 2 && key < KEYS; key++) /* compaction finds it */
            assert_int_equal(rig_put(&rig, STORE_OWN, key, 4), 0);
        store_writer_close_segment(&rig.store->writer);
        let_work();
        assert_whole();
    }
}

static void test_the_scrub_finds_damage_that_nobody_reads(void **)
{
    static const unsigned unreadable[] = {[HARM_VALUE] = 1, [HARM_HEADER] = 1, [HARM_CUT] = 5};

    for (enum harm harm = HARM_VALUE; harm <= HARM_CUT; harm++) {
        init(true);
        rig_scrub(&rig, 100);
        do_harm(harm);
        rig_scrub(&rig, 100);
        assert_int_equal(rig_status(&rig).unreadable, harm == HARM_VALUE);
        let_work();
        assert_int_equal(rig_status(&rig).unreadable, unreadable[harm]);
        fetch_from_peers();
        let_work();
        assert_whole();
    }
}

static void test_damage_in_the_open_segment_costs_one_key_at_most(void **)
{
    for (uint64_t byte = 0; byte < 400; byte += 7) {
        init(true);
        assert_int_equal(rig_put(&rig, STORE_OWN, 0, SEGMENT / 2), 0);
        assert_int_equal(rig_put(&rig, STORE_OWN, 1, SIZE), 0);
        rig_settle(&rig, 30);
        rig_flip(&rig, rig.store->writer.segment, 8 * byte);
        rig_scrub(&rig, 333);
        let_work();
        assert_in_range(rig_status(&rig).unreadable, 0, 1);
        fetch_from_peers();
        let_work();
        assert_whole();
    }
}

static void test_the_scrub_corrects_a_hash(void **)
{
    for (unsigned in_sum = 0; in_sum < 2; in_sum++) {
        init(true);
        entry_of(HIT)->hash ^= 4;
        if (in_sum)
            store_merkle_recount(rig.store, entry_of(HIT)->position);
        assert_non_null(rig_check(&rig));
        rig_scrub(&rig, SEGMENT);
        assert_whole();
    }
}

static void test_the_scrub_reads_a_whole_log_once_and_rests(void **)
{
    init(false);
    rig.log_bytes_read = 0;
    rig_scrub(&rig, 50);
    assert_int_equal(rig.log_bytes_read, rig_status(&rig).log_bytes);
    assert_int_equal(rig_status(&rig).scrub_pending_bytes, 0);
    assert_false(rig.store->mending);
    rig_pass(&rig, 50000);
    assert_int_equal(rig_scrub_step(&rig, 50), 0);
    rig_pass(&rig, 10000);
    assert_int_equal(rig_scrub_step(&rig, 50), 50);
    assert_int_equal(rig_status(&rig).scrub_pending_bytes, rig_status(&rig).log_bytes - 50);
    assert_whole();
}

static void test_refusals_writes_and_compaction_are_no_damage_to_the_scrub(void **)
{
    init(true);
    rig.fail_read = rig.reads + 2;
    rig_scrub(&rig, 100);
    assert_false(rig.store->mending);
    for (unsigned i = 0; i < 200; i++) {
        for (unsigned n = 0; n <= i % 7; n++) /* some fill a segment that is not written yet */
            assert_int_equal(rig_put(&rig, STORE_OWN, (i + n) % KEYS, SIZE), 0);
        for (unsigned pass = 0; pass < 2 && i % 10 == 6; pass++)
            rig_scrub(&rig, SEGMENT);
        if (rig_scrub_step(&rig, 500) == 0)
            rig_pass(&rig, 60000);
        rig_settle(&rig, 3);
        assert_false(rig.store->mending);
    }
    assert_true(rig_status(&rig).compactions > 10);
    rig_settle(&rig, 30);
    assert_whole();
}

/* The lost record may be a tombstone, which the owners then purge. */
static void test_a_lost_record_brings_no_older_one_back(void **)
{
    for (unsigned run = 0; run < 2; run++) {
        const enum store_space space = run ? STORE_HINT : STORE_OWN;
        char name[16];
        struct store_key key;
        struct entry lost;

        init(false);
        key = rig_key(&rig, space, 0, name);
        assert_int_equal(rig_put(&rig, space, 0, 10), 0);
        for (unsigned other = 1; other < KEYS; other++) /* they keep its segment alive */
            assert_int_equal(rig_put(&rig, STORE_OWN, other, SIZE), 0);
        assert_int_equal(rig_put(&rig, space, 0, SIZE), 0);
        rig_settle(&rig, 30);
        lost = *store_state_find(rig.store, &key);
        rig.lies = true;
        rig_flip_two(&rig, lost.segment, lost.offset + UINT64_C(20));
        rig_scrub(&rig, SEGMENT);
        let_work();
        forgive();
        assert_int_equal(lost_count, 1);
        forgive();
        rig_end(&rig, RIG_KILL);
        rig_open(&rig);
        assert_false(rig_status(&rig).lost_keys);
        assert_null(store_state_find(rig.store, &key));
        rig_fini(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forgiven_damage_ends_wherever_the_node_crashes),
        cmocka_unit_test(test_lost_keys_wait_for_forgiveness),
        cmocka_unit_test(test_a_damaged_value_needs_no_forgiveness),
        cmocka_unit_test(test_one_wrong_byte_in_a_header_costs_only_its_record),
        cmocka_unit_test(test_records_of_a_missing_file_differ_before_any_read),
        cmocka_unit_test(test_a_key_that_no_peer_has_is_reported_before_its_segment_goes),
        cmocka_unit_test(test_a_damaged_removal_brings_nothing_back),
        cmocka_unit_test(test_a_lost_record_brings_no_older_one_back),
        cmocka_unit_test(test_the_scrub_finds_damage_that_nobody_reads),
        cmocka_unit_test(test_damage_in_the_open_segment_costs_one_key_at_most),
        cmocka_unit_test(test_the_scrub_corrects_a_hash),
        cmocka_unit_test(test_the_scrub_reads_a_whole_log_once_and_rests),
        cmocka_unit_test(test_refusals_writes_and_compaction_are_no_damage_to_the_scrub),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
