/* SPDX-License-Identifier: Apache-2.0
 *
 * Secondary indexes that a start has loaded, against ones that are rebuilt from the records. The
 * checkpoints are cut into tiny pieces, so that many writes and crashes fall into each. */
#include "node/store/private.h"
#include "proto/model/register_state.h"
#include "proto/model/terms.h"
#include "tests/sim/checkers/loaded_terms.h"
#include "tests/unit/support/store_rig.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { SEGMENT = 8192, KEYS = 36, FIRST_REGISTER = 28, SEEDS = 120, STARTS = 5 };
enum { BY_CITY, BY_TAG, REGISTERS_BY_CITY, SETS };

static struct world {
    struct rig rig;
    struct sorted_sets sets;
    struct sorted_set at[SETS];
    struct buffer fields[2];
    struct prng prng;
    char name[16];
    uint8_t room[REGISTER_NAME_SIZE_MAX];
} world;

static unsigned draw(unsigned below)
{
    return (unsigned)prng_below(&world.prng, below);
}

/* The result is valid until the next call. */
static struct store_key key_of(unsigned number)
{
    struct store_key key = rig_key(&world.rig, STORE_OWN, number, world.name);

    if (number >= FIRST_REGISTER) {
        key.key = register_name(key.bucket, key.key, world.room);
        key.bucket.size = REGISTER_BUCKET_SIZE;
    }
    return key;
}

static void world_init(uint64_t seed)
{
    world = (struct world){.prng.state = seed};
    rig_init(&world.rig, SEGMENT);
    world.rig.options.sorted = &world.sets;
    world.rig.options.compression = world.rig.options.compress_eagerly = seed % 8 == 0;
    assert_null(index_fields_add(&world.fields[0], bytes_of_string("city")));
    assert_null(index_fields_add(&world.fields[1], bytes_of_string("tags[]")));
    assert_null(index_fields_add(&world.fields[1], bytes_of_string("city")));
    for (unsigned i = 0; i < SETS; i++) {
        world.at[i].name = (struct sorted_name){.bucket = key_of(0).bucket,
                                                .registers = i == REGISTERS_BY_CITY,
                                                .fields = buffer_bytes(&world.fields[i == BY_TAG])};
        sorted_sets_add(&world.sets, &world.at[i]);
    }
    rig_open(&world.rig);
    for (unsigned i = 0; i < SETS; i++)
        world.at[i].whole = true; /* The store is empty. */
}

static void world_fini(void)
{
    rig_fini(&world.rig);
    while (world.sets.count > 0)
        sorted_sets_remove(&world.sets, 0);
    sorted_sets_fini(&world.sets);
    buffer_fini(&world.fields[0]);
    buffer_fini(&world.fields[1]);
}

/* --- Writes --- */

static struct bytes draw_value(char room[static 256])
{
    const unsigned city = draw(5), first = draw(6), second = draw(6);

    return bytes_of(room,
                    (size_t)snprintf(room, 256,
                                     "%s\"city\": \"c%u\", \"tags\": [%u, \"t%u\"], \"text\": "
                                     "\"%0120u\"}",
                                     draw(10) ? "{" : "no JSON", city, first, second, 0));
}

/* A tombstone, or up to two siblings. */
static void encode_object(struct buffer *encoded)
{
    CLEANUP(object_fini) struct object object = {0};
    char rooms[2][256];

    version_vector_add(&object.clock, (struct dot){{.run = 9, .e = 1}, 1});
    for (unsigned i = 0, count = (draw(6) + 3) / 4; i < count; i++) {
        const struct version version = {.dot = {{.run = 1 + i, .e = 1}, 1},
                                        .request_id = {{(uint8_t)(1 + i)}},
                                        .value = draw_value(rooms[i])};

        assert_true(object_put(&object, NULL, &version));
    }
    object_encode(&object, encoded);
}

static void encode_register(struct buffer *encoded)
{
    CLEANUP(buffer_fini) struct buffer state = {0};
    struct register_view view = {.has_value = draw(6) > 0, .version = 1};
    char room[256];

    if (view.has_value)
        view.value = draw_value(room);
    register_view_encode(&view, &state);
    register_encode(&(struct register_record){.step = 1, .state = buffer_bytes(&state)}, encoded);
}

static void put_key(unsigned number, enum store_space space)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct store_record record = {.key = key_of(number), .target_count = space == STORE_HINT};
    uint64_t write;

    if (number >= FIRST_REGISTER)
        encode_register(&encoded);
    else
        encode_object(&encoded);
    record.key.space = space;
    record.targets[0] = 1;
    record.object = buffer_bytes(&encoded);
    assert_int_equal(store_put(world.rig.store, &record, &write), 0);
}

/* Removes the entries of a key, as the sweep does after a purge or a move. */
static void sweep_key(struct sorted_set *set, struct bytes key)
{
    struct bytes entry;

    for (struct names_cursor at = {0};
         names_step(&set->names, &at, false, &entry) && entry.data[0] < TERM_LIMIT;) {
        const size_t size = term_size_in(entry);

        if (!bytes_equal(bytes_of(entry.data + size, entry.size - size), key))
            continue;
        store_terms_forget(world.rig.store, set,
                           bytes_of(memcpy(world.room, entry.data, entry.size), entry.size));
        at = (struct names_cursor){0};
    }
}

static void erase_key(unsigned number, bool swept)
{
    struct store_key key = key_of(number);
    uint64_t write;

    assert_int_equal(rig_remove(&world.rig, &key, &write), 0);
    for (unsigned i = 0; i < SETS && swept; i++)
        sweep_key(&world.at[i], bytes_of_string(world.name));
}

static void change_key(unsigned number)
{
    const unsigned kind = draw(12);

    if (kind < 2)
        erase_key(number, kind == 0);
    else
        put_key(number, kind == 2 && number < FIRST_REGISTER ? STORE_HINT : STORE_OWN);
}

/* Half of the writes go to three keys, so that compaction has work. */
static void work(unsigned turns)
{
    for (; turns > 0 && !world.rig.dead; turns--) {
        change_key(draw(turns % 2 ? 3 : KEYS));
        rig_turn(&world.rig);
        if (draw(5) < 2)
            rig_sync(&world.rig);
        if (turns % 32 == 0 && !world.rig.dead)
            rig_pass(&world.rig, 1000);
    }
}

/* --- Builds and starts --- */

/* Builds the set as node/replica/sorted does, with `turns` of writes between two reads. */
static void build(struct sorted_set *set, unsigned turns)
{
    bool flawed = false;

    sorted_set_clear(&world.sets, set);
    for (set->pass = SORTED_PASS_WANTED; set->pass != SORTED_PASS_DONE; work(turns)) {
        (void)store_sorted_read_log(world.rig.store, 4096, &world.rig.effects);
        rig_pass(&world.rig, 1);
    }
    for (unsigned number = 0; number < KEYS; number++) {
        const struct store_key key = key_of(number);
        struct store_selection missed = {.bucket = set->name.bucket,
                                         .registers = set->name.registers,
                                         .known = &set->known,
                                         .first = key.position,
                                         .last = key.position};
        struct merkle_item item;

        if (store_select(world.rig.store, &missed, &item, 1) == 0)
            continue;
        if (rig_read(&world.rig, &key) != 0) {
            flawed = true;
            continue;
        }
        world.rig.record.key = key;
        world.rig.record.object = buffer_bytes(&world.rig.read);
        store_sorted_take(world.rig.store, set, &world.rig.record);
    }
    set->pass = SORTED_PASS_NONE;
    set->whole = !flawed;
    store_sorted_built(world.rig.store, set);
}

/* Returns how many sets are whole. */
static unsigned check(void)
{
    unsigned whole = 0;
    const char *fault = loaded_terms_check(world.rig.store, &world.rig.disk, &whole);

    if (fault)
        fail_msg("%s", fault);
    return whole;
}

/* Returns how many sets were loaded. The others must be empty. */
static unsigned open_again(void)
{
    rig_open(&world.rig);
    for (unsigned i = 0; i < SETS; i++)
        assert_true(world.at[i].whole || world.at[i].names.count == 0);
    return check();
}

static unsigned restart(enum rig_crash crash)
{
    rig_end(&world.rig, crash);
    return open_again();
}

static void save(void)
{
    world.rig.store->checkpoint.outdated = true;
    rig_settle(&world.rig, 1000);
    world.rig.store->checkpoint.outdated = true; /* The first round may have begun earlier. */
    rig_settle(&world.rig, 1000);
}

/* Begins a checkpoint, and returns when it has a part of the set. */
static void begin_saving(const struct sorted_set *set)
{
    world.rig.store->checkpoint.outdated = true;
    for (unsigned turns = 0; set->saved_key.size == 0; turns++) {
        assert_in_range(turns, 0, 1000);
        rig_turn(&world.rig);
        rig_sync(&world.rig);
    }
}

static void finish_saving(void)
{
    while (world.rig.store->checkpoint.state != CHECKPOINT_IDLE) {
        rig_turn(&world.rig);
        rig_sync(&world.rig);
    }
}

static unsigned count_compressed(void)
{
    struct index_cursor cursor = {0};
    unsigned count = 0;

    for (const struct entry *entry; (entry = store_index_next(&world.rig.store->index, &cursor));)
        count += entry_is_compressed(entry);
    return count;
}

/* --- Tests --- */

static void test_a_loaded_index_equals_a_rebuilt_one_after_any_crash(void **)
{
    unsigned loaded = 0, compressed = 0, compactions = 0;

    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        world_init(seed);
        for (unsigned start = 0; start < STARTS; start++) {
            work(draw(100));
            /* Sometimes an index is dropped and built again, perhaps while it is being saved. */
            for (unsigned i = 0; i < SETS; i++) {
                if (!world.at[i].whole || draw(8) == 0)
                    build(&world.at[i], draw(3));
            }
            assert_int_equal(check(), SETS);
            world.rig.fail_sync = draw(4) == 0 ? world.rig.syncs + 1 + draw(50) : 0;
            world.rig.dies_at = world.rig.steps + 1 + draw(700);
            work(300);
            world.rig.fail_sync = 0;
            compactions += (unsigned)rig_status(&world.rig).compactions;
            loaded += restart((enum rig_crash)draw(RIG_CRASHES));
            compressed += count_compressed();
        }
        world_fini();
    }
    assert_in_range(loaded, SEEDS * STARTS * SETS / 2, SEEDS * STARTS * SETS);
    assert_true(compressed > 0 && compactions > SEEDS);
}

static void test_damage_leaves_an_index_right_or_empty(void **)
{
    unsigned loaded = 0;

    for (unsigned seed = 1; seed <= 2 * SEEDS; seed++) {
        world_init(seed);
        work(60);
        save();
        work(seed % 60);
        rig_sync(&world.rig);
        rig_end(&world.rig, RIG_KILL);
        for (unsigned i = 0; i < 2; i++) {
            const struct disk_file *file = &world.rig.disk.files[draw(world.rig.disk.file_count)];

            rig_flip_two(&world.rig, file->id, draw((unsigned)file->seen.size - 2));
        }
        loaded += open_again();
        world_fini();
    }
    assert_in_range(loaded, 1, 2 * SEEDS * SETS - 1);
}

/* The checkpoint has the key's old terms, and the replay cannot correct them. */
static void test_damage_to_a_write_during_the_checkpoint_keeps_it_from_loading(void **)
{
    struct store_key key;
    struct entry entry;

    world_init(1);
    work(100);
    save();
    begin_saving(&world.at[BY_TAG]);
    put_key(5, STORE_OWN);
    finish_saving();
    key = key_of(5);
    entry = *store_state_find(world.rig.store, &key);
    rig_end(&world.rig, RIG_KILL);
    rig_flip_two(&world.rig, entry.segment, entry.offset + entry_disk_size(&entry) - 16);
    (void)open_again();
    assert_false(world.at[BY_CITY].whole);
    world_fini();
}

static void test_an_index_that_is_dropped_while_it_is_saved_is_not_loaded(void **)
{
    world_init(1);
    work(100);
    save();
    begin_saving(&world.at[BY_TAG]);
    sorted_set_clear(&world.sets, &world.at[BY_TAG]);
    rig_settle(&world.rig, 1000);
    assert_int_equal(restart(RIG_KILL), SETS - 1);
    /* Nor is an index that a checkpoint meets half built. */
    put_key(0, STORE_OWN);
    save();
    assert_int_equal(restart(RIG_KILL), SETS - 1);
    /* A clean stop saves what was built since the last checkpoint. */
    build(&world.at[BY_TAG], 0);
    rig_stop(&world.rig);
    assert_int_equal(restart(RIG_POWER_LOSS), SETS);
    world_fini();
}

static void test_an_index_that_is_declared_again_has_the_writes_in_between(void **)
{
    world_init(1);
    work(100);
    save();
    sorted_sets_remove(&world.sets, BY_CITY);
    for (unsigned number = 0; number < 8; number++)
        put_key(number, STORE_OWN);
    rig_settle(&world.rig, 10);
    sorted_sets_add(&world.sets, &world.at[BY_CITY]);
    assert_int_equal(restart(RIG_KILL), SETS);
    world_fini();
}

static void test_a_damage_marker_in_the_log_keeps_its_buckets_indexes_from_loading(void **)
{
    struct store_key key;
    uint64_t write;

    world_init(1);
    work(100);
    erase_key(5, true);
    save();
    key = key_of(5);
    assert_int_equal(store_put_marker(world.rig.store, &key, &write), 0);
    rig_settle(&world.rig, 10);
    assert_int_equal(restart(RIG_KILL), 1);
    assert_true(world.at[REGISTERS_BY_CITY].whole);
    world_fini();
}

/* The checkpoint knows the record as damaged, but the disk has only misread it once. */
static void test_a_record_that_can_be_read_again_has_its_terms(void **)
{
    world_init(1);
    work(100);
    save();
    begin_saving(&world.at[BY_TAG]);
    for (unsigned number = 0; number < 8; number++) {
        const struct store_key key = key_of(number);

        put_key(number, STORE_OWN);
        store_state_mark_unreadable(world.rig.store, store_state_find(world.rig.store, &key));
    }
    finish_saving();
    assert_int_equal(restart(RIG_KILL), SETS);
    world_fini();
}

static void test_a_start_without_a_checkpoint_leaves_the_build_to_the_background(void **)
{
    world_init(1);
    work(10);
    rig_sync(&world.rig);
    assert_int_equal(restart(RIG_KILL), 0);
    assert_false(rig_status(&world.rig).from_checkpoint);
    world_fini();
}

static bool loads_into(unsigned set, struct bytes entry)
{
    CLEANUP(buffer_fini) struct buffer object = {0};

    buffer_append_u8(&object, true);
    sorted_name_encode(world.at[set].name, &object);
    buffer_append_u8(&object, 0);
    buffer_append_u8(&object, (uint8_t)(2 * entry.size));
    buffer_append(&object, entry.data, entry.size);
    store_sorted_reset(world.rig.store, true);
    return store_sorted_load(world.rig.store, buffer_bytes(&object));
}

static bool loads(struct bytes entry)
{
    return loads_into(BY_CITY, entry);
}

static void test_an_index_whose_long_arrays_lack_their_other_fields_is_built_again(void **)
{
    world_init(1);
    assert_true(loads_into(BY_TAG, bytes_of("\xF1\0k", 3))); /* as 0.15 has saved it */
    assert_false(world.at[BY_TAG].whole);
    assert_true(loads_into(BY_TAG, bytes_of("\xF1\5ab\0\0k", 7)));
    assert_true(world.at[BY_TAG].whole);
    assert_true(loads(bytes_of("\xF1\0k", 3))); /* an index of one field has no others */
    assert_true(world.at[BY_CITY].whole);
    world_fini();
}

static void test_a_malformed_entry_is_refused(void **)
{
    world_init(1);
    assert_true(loads(bytes_of("\5ab\0\0k", 6)));
    assert_false(loads(bytes_of("\5ab\0\0", 5)));
    assert_false(loads(bytes_of("\5ab", 3)));
    assert_false(loads(bytes_of("\4ab\0k", 5)));
    assert_false(loads(bytes_of("\xFF\0k", 3)));
    world_fini();
}

/* The version of the rules is the first byte of the fields. */
static void test_terms_that_were_found_by_other_rules_are_not_loaded(void **)
{
    world_init(1);
    work(100);
    world.fields[1].data[0]++;
    save();
    world.fields[1].data[0]--;
    (void)restart(RIG_KILL);
    assert_false(world.at[BY_TAG].whole);
    world_fini();
}

/* --- Costs --- */

enum { TICKETS = 20000, ENTRY_BYTES_MAX = 120 };

static void put_ticket(unsigned number, uint64_t updated)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct version version = {.dot = {{.run = 1, .e = 1}, 1}, .request_id = {{1}}};
    struct store_record record = {.key = key_of(number % FIRST_REGISTER)};
    char name[32], value[96];
    uint64_t write;

    record.key.position = number * UINT64_C(0x9e3779b97f4a7c15);
    record.key.key = bytes_of(name, (size_t)snprintf(name, sizeof(name), "ord-%012u", number));
    version.value =
        bytes_of(value, (size_t)snprintf(value, sizeof(value),
                                         "{\"tags\": \"open\", \"city\": %" PRIu64 "}", updated));
    assert_true(object_put(&object, NULL, &version));
    object_encode(&object, &encoded);
    record.object = buffer_bytes(&encoded);
    assert_int_equal(store_put(world.rig.store, &record, &write), 0);
}

/* Writes that many tickets, and returns the most memory that an entry has taken on the way. */
static uint64_t churn(unsigned count, bool ascending)
{
    static uint64_t clock;
    const struct sorted_set *set = &world.at[BY_TAG];
    uint64_t most = 0;

    for (unsigned i = 1; i <= count; i++) {
        put_ticket(set->counts.entries < TICKETS ? i : 1 + draw(TICKETS),
                   ascending ? ++clock : draw(1000000));
        if (i > TICKETS / 4 || set->counts.entries == TICKETS)
            most = MAX(most, names_memory(&set->names) / set->counts.entries);
    }
    rig_settle(&world.rig, 100);
    return most;
}

static void test_an_entry_is_small_and_a_start_reads_no_record_for_it(void **)
{
    for (unsigned ascending = 0; ascending < 2; ascending++) {
        world_init(1);
        rig_end(&world.rig, RIG_KILL);
        sorted_sets_remove(&world.sets, BY_CITY);
        world.rig.options.segment_bytes = 1 << 20;
        world.rig.options.checkpoint_bytes = 0;
        rig_open(&world.rig);
        world.at[BY_TAG].whole = true;
        assert_in_range(churn(2 * TICKETS, ascending), 1, ENTRY_BYTES_MAX);
        rig_stop(&world.rig);
        world.rig.log_bytes_read = 0;
        assert_int_equal(restart(RIG_KILL), 1);
        assert_int_equal(world.at[BY_TAG].counts.entries, TICKETS);
        assert_in_range(world.rig.log_bytes_read, 0, rig_status(&world.rig).live_bytes / 20);
        assert_in_range(churn(2 * TICKETS, ascending), 1, ENTRY_BYTES_MAX);
        world_fini();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_loaded_index_equals_a_rebuilt_one_after_any_crash),
        cmocka_unit_test(test_damage_leaves_an_index_right_or_empty),
        cmocka_unit_test(test_damage_to_a_write_during_the_checkpoint_keeps_it_from_loading),
        cmocka_unit_test(test_an_index_that_is_dropped_while_it_is_saved_is_not_loaded),
        cmocka_unit_test(test_an_index_that_is_declared_again_has_the_writes_in_between),
        cmocka_unit_test(test_a_damage_marker_in_the_log_keeps_its_buckets_indexes_from_loading),
        cmocka_unit_test(test_a_record_that_can_be_read_again_has_its_terms),
        cmocka_unit_test(test_a_start_without_a_checkpoint_leaves_the_build_to_the_background),
        cmocka_unit_test(test_an_index_whose_long_arrays_lack_their_other_fields_is_built_again),
        cmocka_unit_test(test_a_malformed_entry_is_refused),
        cmocka_unit_test(test_terms_that_were_found_by_other_rules_are_not_loaded),
        cmocka_unit_test(test_an_entry_is_small_and_a_start_reads_no_record_for_it),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
