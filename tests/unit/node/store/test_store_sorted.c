/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys of a sorted index, against the store's records: after crashes around the checkpoints
 * that save them, and after a pass over the log. */
#include "node/store/private.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096, KEYS = 40, RUNS = 1500 };

struct world {
    struct rig rig;
    struct sorted_sets sets;
    struct sorted_set set;
    struct prng prng;
};

static void world_init(struct world *world, uint64_t seed)
{
    char name[16];

    *world = (struct world){.prng.state = seed};
    rig_init(&world->rig, SEGMENT);
    world->set.name.bucket = rig_key(&world->rig, STORE_OWN, 0, name).bucket;
    sorted_sets_add(&world->sets, &world->set);
    world->rig.options.sorted = &world->sets;
    rig_open(&world->rig);
}

static void world_fini(struct world *world)
{
    rig_fini(&world->rig);
    sorted_sets_remove(&world->sets, 0);
    sorted_sets_fini(&world->sets);
}

static void put_key(struct world *world, unsigned number, bool deleted)
{
    static const uint8_t value[150];
    const struct version version = {
        .dot = {{.run = 1, .e = 1}, 1}, .request_id = {{1}}, .value = {value, sizeof(value)}};
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    char name[16];
    struct store_record record = {.key = rig_key(&world->rig, STORE_OWN, number, name)};
    uint64_t write;

    if (deleted)
        version_vector_add(&object.clock, version.dot);
    else
        assert_true(object_put(&object, NULL, &version));
    object_encode(&object, &encoded);
    record.object = buffer_bytes(&encoded);
    assert_int_equal(store_put(world->rig.store, &record, &write), 0);
}

/* As a purge and the sweep behind it. */
static void purge_key(struct world *world, unsigned number)
{
    char name[16];
    struct store_key key = rig_key(&world->rig, STORE_OWN, number, name);
    uint64_t write;

    assert_int_equal(rig_remove(&world->rig, &key, &write), 0);
    sorted_set_forget(&world->sets, &world->set, key.key);
}

/* Most writes go to three keys, so that compaction has work. The others change seldom. */
static void work(struct world *world, unsigned turns)
{
    for (; turns > 0 && !world->rig.dead; turns--) {
        const unsigned number = (unsigned)prng_below(&world->prng, turns % 3 ? 3 : KEYS);
        const uint64_t draw = prng_below(&world->prng, 10);

        if (draw < 2)
            purge_key(world, number);
        else
            put_key(world, number, draw < 5);
        rig_turn(&world->rig);
        if (prng_chance(&world->prng, 400000))
            rig_sync(&world->rig);
    }
}

/* `known`: only those records count that a pass over the log claims. Returns how many count. */
static unsigned check_set(struct world *world, const struct sorted_known *known)
{
    unsigned count = 0;

    for (unsigned number = 0; number < KEYS; number++) {
        char name[16];
        const struct store_key key = rig_key(&world->rig, STORE_OWN, number, name);
        const struct entry *entry = store_state_find(world->rig.store, &key);
        struct store_selection selection = {
            .bucket = key.bucket, .known = known, .first = key.position, .last = key.position};
        struct names_cursor cursor = names_seek(&world->set.names, key.key);
        struct merkle_item item;
        struct bytes found;

        if (!entry || (known && store_select(world->rig.store, &selection, &item, 1) > 0))
            continue;
        assert_true(names_step(&world->set.names, &cursor, false, &found));
        assert_true(bytes_equal(found, key.key));
        if (!(entry->flags & ENTRY_UNREADABLE)) {
            assert_int_equal(names_passed_deleted(&world->set.names, cursor),
                             (entry->flags & ENTRY_DELETED) != 0);
        }
        count++;
    }
    return count;
}

static void flip_some_bytes(struct world *world)
{
    const struct disk *disk = &world->rig.disk;
    const struct disk_file *file = &disk->files[prng_below(&world->prng, disk->file_count)];

    if (file->seen.size > 2)
        rig_flip_two(&world->rig, file->id, prng_below(&world->prng, file->seen.size - 2));
}

static void test_a_start_has_every_key_and_every_mark_after_any_crash(void **)
{
    static struct world world;
    unsigned loaded = 0;

    for (unsigned seed = 1; seed <= RUNS / 4; seed++) {
        world_init(&world, seed);
        for (unsigned start = 0; start < 4; start++) {
            world.rig.dies_at = 1 + (unsigned)prng_below(&world.prng, 300);
            work(&world, 200);
            rig_end(&world.rig, (enum rig_crash)prng_below(&world.prng, RIG_CRASHES));
            rig_open(&world.rig);
            assert_true(world.set.whole);
            (void)check_set(&world, NULL);
            loaded += rig_status(&world.rig).from_checkpoint;
        }
        world_fini(&world);
    }
    assert_in_range(loaded, RUNS / 2, RUNS);
}

static void test_damage_leaves_the_set_right_or_empty(void **)
{
    static struct world world;
    unsigned whole = 0;

    for (unsigned seed = 1; seed <= RUNS; seed++) {
        world_init(&world, seed);
        work(&world, 60 + seed % 60);
        rig_sync(&world.rig);
        rig_end(&world.rig, RIG_KILL);
        for (unsigned i = 0; i < 3; i++)
            flip_some_bytes(&world);
        rig_open(&world.rig);
        if (world.set.whole)
            (void)check_set(&world, NULL);
        else
            assert_int_equal(world.set.names.count, 0);
        whole += world.set.whole;
        world_fini(&world);
    }
    assert_in_range(whole, 1, RUNS - 1);
}

static void test_a_set_that_the_checkpoint_lacks_is_not_whole_until_it_is_saved(void **)
{
    static struct world world;

    world_init(&world, 1);
    world.set.whole = false;
    work(&world, 100);
    rig_stop(&world.rig);
    rig_end(&world.rig, RIG_KILL);
    rig_open(&world.rig);
    assert_false(world.set.whole);
    for (unsigned number = 0; number < KEYS; number++)
        put_key(&world, number, false);
    rig_settle(&world.rig, 100);
    world.set.whole = true;
    store_sorted_built(world.rig.store, &world.set);
    rig_stop(&world.rig);
    rig_end(&world.rig, RIG_KILL);
    rig_open(&world.rig);
    assert_true(rig_status(&world.rig).from_checkpoint && world.set.whole);
    assert_int_equal(check_set(&world, NULL), KEYS);
    world_fini(&world);
}

static void test_a_pass_over_the_log_has_all_that_it_claims(void **)
{
    static struct world world;
    unsigned claimed = 0;

    for (unsigned seed = 1; seed <= RUNS / 4; seed++) {
        world_init(&world, seed);
        work(&world, 150);
        if (seed % 4 == 1)
            flip_some_bytes(&world);
        sorted_set_clear(&world.sets, &world.set);
        for (world.set.pass = SORTED_PASS_WANTED; world.set.pass != SORTED_PASS_DONE;) {
            world.rig.fail_read = prng_chance(&world.prng, 20000) ? world.rig.reads + 1 : 0;
            (void)store_sorted_read_log(world.rig.store, 700, &world.rig.effects);
            rig_pass(&world.rig, 1);
            work(&world, seed % 4 == 1 ? 0 : 3);
        }
        claimed += check_set(&world, &world.set.known);
        world_fini(&world);
    }
    assert_true(claimed > RUNS / 4 * KEYS / 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_start_has_every_key_and_every_mark_after_any_crash),
        cmocka_unit_test(test_damage_leaves_the_set_right_or_empty),
        cmocka_unit_test(test_a_set_that_the_checkpoint_lacks_is_not_whole_until_it_is_saved),
        cmocka_unit_test(test_a_pass_over_the_log_has_all_that_it_claims),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
