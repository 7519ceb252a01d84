/* SPDX-License-Identifier: Apache-2.0
 *
 * A store of several parts on real files, and starts that change their number. */
#pragma once

#include "node/io/clock.h"
#include "node/io/disk/reshard.h"
#include "node/io/disk/store_parts.h"
#include "node/io/disk/store_reader.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"
#include "tests/unit/node/io/disk/failing_calls.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

enum {
    KEYS = 24,
    PARTITIONS = 8,
    SEGMENT_BYTES = 1 << 16,
    OBJECT_SIZE = 6000,
    STORE_ID = 77,
    INCARNATION = 500,
    STEPS_MAX = 400,
};

/* --- what the store holds -------------------------------------------------------------------- */

struct fixture {
    char path[64];
    struct data_dir data;
    char error[NODE_ERROR_SIZE];
    uint8_t object[OBJECT_SIZE];
};

/* What a key was set to last, by its number: `version` 0 is absent, and damaged a fault. */
struct expected {
    uint8_t own, kept;
    bool damaged;
};

static struct expected expected_of(unsigned number)
{
    static const struct expected all[] = {
        {.own = 1},           {.own = 2}, {.own = 0}, {.kept = 1}, {.own = 1, .damaged = true},
        {.own = 2, .kept = 3}};

    return all[number % ARRAY_SIZE(all)];
}

static struct store_key key_of(unsigned number, enum store_space space, char name[static 16])
{
    (void)snprintf(name, 16, "key%u", number);
    return (struct store_key){.space = space,
                              .partition = number % PARTITIONS,
                              .position = number * UINT64_C(0x9e3779b97f4a7c15),
                              .bucket = bytes_of_string("b"),
                              .key = bytes_of_string(name)};
}

struct writer {
    struct store *store;
    struct segments segments;
    struct effects effects;
};

static void flush(struct writer *writer)
{
    struct effects effects;
    struct store_result result;
    struct segment *segment;
    bool created;

    store_turn_end(writer->store, false, &writer->effects);
    effects = writer->effects;
    writer->effects = (struct effects){0};
    for (unsigned i = 0; i < effects.count; i++) {
        const struct effect *effect = &effects.at[i];
        struct event done = {.kind = EVENT_WRITTEN, .write = effect->write};

        if (effect->kind != EFFECT_DISK_WRITE)
            continue;
        assert_int_equal(segments_open(&writer->segments, effect->file, true, &segment, &created),
                         0);
        assert_int_equal(segment_write(segment, effect->offset, effect_bytes(&effects, effect)), 0);
        (void)store_step(writer->store, &done, &writer->effects, &result);
        done.kind = EVENT_SYNCED;
        (void)store_step(writer->store, &done, &writer->effects, &result);
    }
    effects_fini(&effects);
}

static void put(struct fixture *fixture, struct writer *writer, unsigned number,
                enum store_space space, uint8_t version)
{
    char name[16];
    struct store_record record = {.key = key_of(number, space, name),
                                  .object = bytes_of(fixture->object, OBJECT_SIZE)};
    uint64_t write;

    if (space == STORE_HINT) {
        record.target_count = 2;
        record.targets[0] = 1000 + number;
        record.targets[1] = 5;
    }
    memset(fixture->object, version, OBJECT_SIZE);
    assert_int_equal(store_put(writer->store, &record, &write), 0);
}

static void set(struct fixture *fixture, struct writer *writer, unsigned number)
{
    struct expected expected = expected_of(number);
    char name[16];
    struct store_record record = {.key = key_of(number, STORE_OWN, name)};
    uint64_t write;

    put(fixture, writer, number, STORE_OWN, 9);
    flush(writer);
    if (expected.kept)
        put(fixture, writer, number, STORE_HINT, expected.kept);
    if (expected.damaged)
        assert_int_equal(store_put_unreadable(writer->store, &record, &write), 0);
    else if (expected.own)
        put(fixture, writer, number, STORE_OWN, expected.own);
    else
        assert_int_equal(store_erase(writer->store, &record.key, &write), 0);
}

static void write_store(struct fixture *fixture, int directory, uint64_t store_id,
                        unsigned of_loops, unsigned loop)
{
    const struct store_options options = {.segment_bytes = SEGMENT_BYTES,
                                          .partitions = PARTITIONS,
                                          .store_id = store_id,
                                          .checkpoint_bytes = UINT64_MAX / 2};
    struct writer writer = {0};

    segments_init(&writer.segments, directory, SEGMENT_BYTES);
    writer.store = store_new(&options, NULL, 0, &writer.effects);
    for (unsigned i = 0; i < KEYS; i++)
        if (i % PARTITIONS % of_loops == loop)
            set(fixture, &writer, i);
    flush(&writer);
    effects_fini(&writer.effects);
    store_free(writer.store);
    segments_fini(&writer.segments);
}

static void write_files(struct data_dir *data, struct state_file state)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    state.layout = bytes_of_string("layout");
    state_file_encode(&state, &bytes);
    small_file_end(&bytes);
    assert_int_equal(data_dir_replace(data, NODE_FILE_STATE, buffer_bytes(&bytes)), 0);
    assert_int_equal(
        data_dir_replace(data, NODE_FILE_FORMAT, bytes_of_string("x\npartitions 8\ny\n")), 0);
}

static const struct state_file plain = {
    .store_id = STORE_ID, .incarnation = INCARNATION, .boot_id = "boot"};

/* Makes a store of so many parts; the state of the last one is `state`. */
static void write_parts(struct fixture *fixture, unsigned loops, const struct state_file *state)
{
    for (unsigned i = 0; i < loops; i++) {
        const struct state_file *its = i + 1 == loops ? state : &plain;
        struct data_dir part;

        assert_int_equal(data_dir_open_loop(&fixture->data, i, loops, &part, fixture->error), 0);
        write_store(fixture, part.store, its->store_id, loops, i);
        write_files(&part, *its);
        data_dir_close(&part);
    }
}

/* --- what it shows --------------------------------------------------------------------------- */

/* The end of a read that the store asked the disk for: its outcome. */
static int finish_read(struct store_reader *reader, struct effects *effects, uint8_t *ret_version,
                       unsigned *ret_targets)
{
    const struct effect *ask = &effects->at[0];
    struct event event = {.kind = EVENT_DISK_READ, .from = ask->to};
    CLEANUP(mem_freep) uint8_t *data = mem_resize(NULL, ask->size, 1);
    ssize_t got = store_reader_read(reader, ask->file, ask->offset, ask->size, data);
    struct store_result result = {0};

    assert_true(got >= 0);
    event.bytes = bytes_of(data, (size_t)got);
    assert_true(store_step(reader->store, &event, effects, &result));
    if (result.outcome == 0) {
        assert_int_equal(result.record.object.size, OBJECT_SIZE);
        *ret_version = result.record.object.data[OBJECT_SIZE - 1];
        *ret_targets = result.record.target_count;
    }
    return result.outcome;
}

/* The version that is shown; 0 is absent, -1 a fault. */
static int read_key(struct store_reader *reader, const struct store_key *key)
{
    CLEANUP(effects_fini) struct effects effects = {0};
    struct store_record record;
    unsigned targets = 0;
    uint8_t version = 0;
    int r = store_read(reader->store, key, 1, &effects, &record);

    if (r == STORE_E_PENDING)
        r = finish_read(reader, &effects, &version, &targets);
    assert_true(r == STORE_E_ABSENT || r == STORE_E_UNREADABLE || version > 0);
    assert_int_equal(targets, version > 0 && key->space == STORE_HINT ? 2 : 0);
    return r == STORE_E_UNREADABLE ? -1 : version;
}

static void check_part(struct data_dir *part, uint64_t store_id, unsigned loops, unsigned loop)
{
    const struct store_options options = {
        .segment_bytes = SEGMENT_BYTES, .partitions = PARTITIONS, .store_id = store_id};
    CLEANUP(store_reader_fini) struct store_reader reader = {0};
    struct store_status status;
    uint64_t keys = 0, kept = 0;

    assert_int_equal(store_reader_open(&reader, part->store, &options), 0);
    store_status(reader.store, &status);
    for (unsigned i = 0; i < KEYS; i++) {
        struct expected expected = expected_of(i);
        char name[16];
        struct store_key own = key_of(i, STORE_OWN, name), copy = own;

        copy.space = STORE_HINT;
        if (own.partition % loops != loop)
            continue;
        assert_int_equal(read_key(&reader, &own), expected.damaged ? -1 : expected.own);
        assert_int_equal(read_key(&reader, &copy), expected.kept);
        keys += expected.own > 0;
        kept += expected.kept > 0;
    }
    assert_int_equal(status.keys, keys);
    assert_int_equal(status.hints, kept);
    assert_false(status.lost_keys);
}

static void state_of(struct data_dir *part, struct state_file *ret_file)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    char error[NODE_ERROR_SIZE];
    bool exists;

    assert_int_equal(data_dir_read(part, NODE_FILE_STATE, &bytes, &exists, error), 0);
    assert_true(exists);
    assert_int_equal(state_file_decode(buffer_bytes(&bytes), ret_file), 0);
    assert_true(bytes_equal(ret_file->layout, bytes_of_string("layout")));
}

/* Every record once, in its loop's part; all states alike. */
static void check(struct fixture *fixture, unsigned loops, struct state_file *ret_state)
{
    unsigned found = 0;

    assert_int_equal(store_parts_count(&fixture->data, &found, fixture->error), 0);
    assert_int_equal(found, loops);
    assert_int_equal(faccessat(fixture->data.store, "copy.partial", F_OK, 0), -1);
    assert_int_equal(faccessat(fixture->data.store, "copy.complete", F_OK, 0), -1);
    assert_int_equal(faccessat(fixture->data.store, "copy.moving", F_OK, 0), -1);
    for (unsigned i = 0; i < loops; i++) {
        struct data_dir part;

        assert_int_equal(data_dir_open_loop(&fixture->data, i, loops, &part, fixture->error), 0);
        state_of(&part, ret_state);
        check_part(&part, ret_state->store_id, loops, i);
        data_dir_close(&part);
    }
}

/* --- starts ---------------------------------------------------------------------------------- */

static void reopen(struct fixture *fixture)
{
    data_dir_close(&fixture->data);
    assert_int_equal(data_dir_open(&fixture->data, fixture->path, true, fixture->error), 0);
}

static int deal(struct fixture *fixture, unsigned to)
{
    char boot_id[BOOT_ID_SIZE];
    struct reshard_options options = {.to = to,
                                      .boot_id = boot_id,
                                      .segment_bytes = SEGMENT_BYTES,
                                      .partitions = PARTITIONS,
                                      .kept_incarnation = INCARNATION};
    int r = store_parts_count(&fixture->data, &options.from, fixture->error);

    boot_id_read(boot_id);
    if (r != 0 || options.from == to)
        return r;
    return reshard(&fixture->data, &options, fixture->error);
}

/* True: it died. What it left is there for the next start. */
static bool start_dying(struct fixture *fixture, unsigned to, unsigned at)
{
    bool ended;

    data_dir_close(&fixture->data);
    steps = 0;
    dies_at = at;
    ended = data_dir_open(&fixture->data, fixture->path, true, fixture->error) == 0 &&
            deal(fixture, to) == 0;
    dies_at = 0;
    if (steps < at)
        assert_true(ended);
    return steps >= at;
}

static int setup(void **state)
{
    static struct fixture fixture;

    fixture = (struct fixture){0};
    steps = dies_at = reads = fails_from = 0;
    (void)snprintf(fixture.path, sizeof(fixture.path), "/tmp/shoal-test-reshard-XXXXXX");
    assert_non_null(mkdtemp(fixture.path));
    *state = &fixture;
    return data_dir_open(&fixture.data, fixture.path, true, fixture.error);
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    char command[96];

    data_dir_close(&fixture->data);
    (void)snprintf(command, sizeof(command), "rm -r %s", fixture->path);
    return system(command); /* NOLINT(cert-env33-c): a name that this test drew */
}
