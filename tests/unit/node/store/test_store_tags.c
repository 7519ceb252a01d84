/* SPDX-License-Identifier: Apache-2.0
 *
 * A search for a bucket finds all its records, and few of any other, whatever their names are. */
#include "node/store/private.h"
#include "proto/base/prng.h"
#include "tests/unit/support/store_rig.h"
#include "tests/unit/support/twin_bucket.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { SEGMENT = 1 << 20, HUGE_KEYS = 5000, FOUND_MAX = 256 };

struct named_key {
    struct store_key key;
    char text[16];
    struct buffer register_name;
};

static void name_key(struct named_key *named, const char *bucket, bool registers, unsigned number)
{
    const uint64_t position =
        prng_mix(store_bucket_id(bytes_of_string(bucket), registers) * 1000003 + number);

    (void)snprintf(named->text, sizeof(named->text), "k%u", number);
    named->register_name = (struct buffer){0};
    named->key =
        (struct store_key){.partition = (unsigned)((position >> 32) * RIG_PARTITIONS >> 32),
                           .position = position,
                           .bucket = bytes_of_string(bucket),
                           .key = bytes_of_string(named->text)};
    if (!registers)
        return;
    buffer_append_sized_text(&named->register_name, bucket);
    buffer_append(&named->register_name, named->text, strlen(named->text));
    named->key.bucket = bytes_of(NULL, 0);
    named->key.key = buffer_bytes(&named->register_name);
}

static void fill(struct rig *rig, const char *bucket, bool registers, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct named_key named;
        uint64_t write;

        name_key(&named, bucket, registers, i);
        assert_int_equal(
            store_put(rig->store,
                      &(struct store_record){.key = named.key, .object = bytes_of_string("x")},
                      &write),
            0);
        buffer_fini(&named.register_name);
    }
}

static void empty(struct rig *rig, const char *bucket, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct named_key named;
        uint64_t write;

        name_key(&named, bucket, false, i);
        assert_int_equal(store_erase(rig->store, &named.key, &write), 0);
    }
}

/* How many records a listing of the bucket would read. */
static unsigned cost_of(struct rig *rig, const char *bucket, bool registers)
{
    struct store_selection selection = {.bucket = bytes_of_string(bucket), .registers = registers};
    struct merkle_item items[FOUND_MAX];
    unsigned total = 0;

    do {
        unsigned found;

        selection.last = UINT64_MAX;
        found = store_select(rig->store, &selection, items, FOUND_MAX);
        total += found;
        selection.first = (found == FOUND_MAX ? items[found - 1].position : selection.last) + 1;
    } while (selection.first != 0);
    return total;
}

static void restart(struct rig *rig, bool clean)
{
    rig_settle(rig, 100);
    rig->store->checkpoint.outdated = clean;
    if (clean)
        rig_stop(rig);
    rig_end(rig, RIG_KILL);
    rig_open(rig);
    assert_true(rig_status(rig).from_checkpoint || !clean);
}

static void begin(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig_open(rig);
}

static void fill_tenants(struct rig *rig, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[24];

        (void)snprintf(name, sizeof(name), "tenant-%u", i);
        fill(rig, name, false, 1);
    }
}

static void test_a_bucket_pays_nothing_for_one_with_the_same_shared_tag(void **)
{
    for (unsigned registers = 0; registers < 2; registers++) {
        const struct twin_name before = twin_bucket("huge", registers, 0),
                               after = twin_bucket("huge", registers, 1);
        struct rig rig;

        begin(&rig);
        fill(&rig, before.text, registers, 3);
        fill(&rig, "huge", registers, HUGE_KEYS);
        assert_int_equal(cost_of(&rig, after.text, registers), 0);
        fill(&rig, after.text, registers, 4);
        for (unsigned start = 0; start < 3; start++) {
            assert_int_equal(cost_of(&rig, before.text, registers), 3);
            assert_int_equal(cost_of(&rig, after.text, registers), 4);
            assert_int_equal(cost_of(&rig, "huge", registers), HUGE_KEYS);
            assert_int_equal(cost_of(&rig, "huge", !registers), 0);
            assert_int_equal(cost_of(&rig, "", registers), HUGE_KEYS + 7);
            assert_int_equal(cost_of(&rig, "", !registers), 0);
            restart(&rig, start == 1);
        }
        rig_fini(&rig);
    }
}

static void test_a_late_bucket_among_ten_thousand_gets_its_own_tag_when_it_grows(void **)
{
    const struct twin_name small = twin_bucket("huge", false, 0);
    struct store_tags tags = {0};
    struct rig rig;
    unsigned beside;

    begin(&rig);
    fill_tenants(&rig, 10000);
    beside = cost_of(&rig, "huge", false);
    fill(&rig, "huge", false, HUGE_KEYS);
    fill(&rig, small.text, false, 3);
    assert_in_range(rig.store->tags.taken, STORE_TAGS / 2, STORE_TAGS * 3 / 4);
    assert_in_range(cost_of(&rig, small.text, false), 4, HUGE_KEYS / 50);
    assert_in_range(cost_of(&rig, "huge", false), HUGE_KEYS + beside, HUGE_KEYS + beside + 3);
    store_tags_add(rig.store, &tags, bytes_of_string("huge"));
    for (unsigned i = 0; i < HUGE_KEYS; i++) { /* A backup selects by such a set. */
        struct named_key named;

        name_key(&named, "huge", false, i);
        assert_true(store_tags_have(&tags, entry_tag(store_state_find(rig.store, &named.key))));
    }
    rig_settle(&rig, 100);
    rig_scrub(&rig, SEGMENT);
    assert_in_range(cost_of(&rig, small.text, false), 3, 3 + beside);
    assert_in_range(cost_of(&rig, "huge", false), HUGE_KEYS, HUGE_KEYS + beside + 3);
    rig_fini(&rig);
}

static void test_only_the_tags_of_empty_buckets_become_free(void **)
{
    struct rig rig;

    begin(&rig);
    fill(&rig, "stays", false, 2);
    fill(&rig, "goes", false, 2);
    empty(&rig, "stays", 1);
    empty(&rig, "goes", 2);
    restart(&rig, true);
    assert_int_equal(rig.store->tags.taken, 1);
    fill_tenants(&rig, 1000);
    assert_int_equal(cost_of(&rig, "stays", false), 1);
    assert_int_equal(cost_of(&rig, "goes", false), 0);
    rig_fini(&rig);
}

static void test_a_checkpoint_that_lacks_the_bucket_of_a_tag_is_not_used(void **)
{
    struct rig rig;

    begin(&rig);
    fill(&rig, "b", false, 10);
    rig_settle(&rig, 100);
    memset(rig.store->tags.ids, 0, sizeof(rig.store->tags.ids));
    rig.store->tags.taken = 0;
    rig.store->checkpoint.outdated = true;
    rig_stop(&rig);
    restart(&rig, false);
    assert_false(rig_status(&rig).from_checkpoint);
    assert_int_equal(cost_of(&rig, "b", false), 10);
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_bucket_pays_nothing_for_one_with_the_same_shared_tag),
        cmocka_unit_test(test_a_late_bucket_among_ten_thousand_gets_its_own_tag_when_it_grows),
        cmocka_unit_test(test_only_the_tags_of_empty_buckets_become_free),
        cmocka_unit_test(test_a_checkpoint_that_lacks_the_bucket_of_a_tag_is_not_used),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
