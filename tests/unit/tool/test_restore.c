/* SPDX-License-Identifier: Apache-2.0
 *
 * The parts of `shoal restore` that need no cluster. */
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "proto/tool/backup/files/manifest.h"
#include "proto/tool/backup/restore/positions.h"
#include "proto/tool/io/moment.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { RANGE = 20000 };

static void ask_each(struct positions *set, const bool *added, unsigned step)
{
    positions_rewind(set);
    for (uint64_t position = 0; position < RANGE; position += step) {
        assert_int_equal(positions_lack(set, position << 49), !added[position]);
        assert_int_equal(positions_lack(set, position << 49), !added[position]);
    }
}

static void test_positions_are_found_in_memory_and_in_every_run(void **)
{
    static const size_t run_sizes[] = {RANGE, 1500, 1024, 7};

    for (unsigned i = 0; i < ARRAY_SIZE(run_sizes); i++) {
        CLEANUP(positions_fini) struct positions set = {.run_size = run_sizes[i]};
        struct prng prng = {i};
        bool added[RANGE] = {0};

        for (unsigned count = 0; count < 4096; count++) {
            const uint64_t position = prng_next(&prng) % RANGE;

            added[position] = true;
            positions_add(&set, position << 49);
        }
        for (unsigned step = 1; step < 2000; step *= 11)
            ask_each(&set, added, step);
        assert_int_equal(set.error, 0);
        assert_int_equal(set.file != NULL, i > 0);
    }
}

static void test_no_position_is_lacking_after_an_error(void **)
{
    CLEANUP(positions_fini) struct positions unsorted = {.run_size = 8};
    CLEANUP(positions_fini) struct positions unwritten = {.run_size = 1};

    positions_add(&unsorted, 1);
    positions_rewind(&unsorted);
    assert_true(positions_lack(&unsorted, 2));
    assert_false(positions_lack(&unsorted, 1));
    assert_int_equal(unsorted.error, EINVAL);

    assert_int_equal(setenv("TMPDIR", "/dev/null", 1), 0);
    positions_add(&unwritten, 1);
    assert_int_equal(unsetenv("TMPDIR"), 0);
    positions_rewind(&unwritten);
    assert_false(positions_lack(&unwritten, 1));
    assert_int_equal(unwritten.error, ENOTDIR);
}

static void test_times_are_read_as_people_write_them(void **)
{
    const uint64_t noon_ms = UINT64_C(1772366400000); /* of 1 March 2026, in UTC */
    static const struct {
        const char *text;
        int64_t after_noon_ms;
    } good[] = {{"2026-03-01T12:00:00Z", 999},
                {"2026-03-01T12:00:30.5Z", 30999},
                {"2026-03-01 12:01 UTC", 60999},
                {"2026-03-01T13:00+01:00", 999},
                {"2026-03-01 07:00:00 -0500", 999},
                {"2026-03-01 14:00", 999},
                {"1772366400", 999},
                {"1772366400001", 1},
                {"90s", -90000},
                {"2h", -7200000},
                {"1d", -86400000}};
    static const char *const bad[] = {
        "",    "h",  "12:00",       "2026-03-01",         "2026-02-30 12:00", "2h ago",
        "-2h", "2y", "17723664000", "2026-03-01T12:00Zx", "2026-03-01T25:00"};
    uint64_t unix_ms;

    assert_int_equal(setenv("TZ", "EET-2", 1), 0);
    for (unsigned i = 0; i < ARRAY_SIZE(good); i++) {
        assert_true(moment_parse(good[i].text, noon_ms, &unix_ms));
        assert_int_equal(unix_ms, noon_ms + (uint64_t)good[i].after_noon_ms);
    }
    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(moment_parse(bad[i], noon_ms, &unix_ms));
}

static void check_round_trip(const struct manifest *manifest, enum stream_version version)
{
    CLEANUP(mem_freep) struct manifest *decoded = mem_alloc(sizeof(*decoded));
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    assert_int_equal(backup_version(&manifest->info), version);
    manifest_encode(manifest, &bytes);
    assert_true(bytes.size < MANIFEST_SIZE_MAX);
    assert_true(manifest_decode(buffer_bytes(&bytes), decoded));
    assert_int_equal(decoded->info.index_count, manifest->info.index_count);
    assert_memory_equal(decoded->info.indexes, manifest->info.indexes,
                        sizeof(manifest->info.indexes));
    assert_false(manifest_decode(bytes_of(bytes.data, bytes.size - 1), decoded));
}

static void test_a_manifest_keeps_the_most_indexes(void **)
{
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct backup_info *info = &manifest->info;
    uint8_t name[BUCKET_SIZE_MAX];

    info->partitions = PARTS;
    check_round_trip(manifest, STREAM_VERSION_FIRST);
    for (int i = 0; i < INDEX_FIELDS_MAX; i++) {
        memset(name, 'a' + i, sizeof(name));
        assert_null(index_fields_add(&fields, bytes_of(name, INDEX_PATH_SIZE_MAX)));
    }
    while (info->index_count < INDEXES_MAX) {
        name[0] = (uint8_t)info->index_count;
        info->indexes[info->index_count++] =
            declared_index_of(bytes_of(name, sizeof(name)), buffer_bytes(&fields));
    }
    for (unsigned i = 0; i < PARTS; i++)
        manifest->parts[i].layer_count = LAYERS_MAX;
    check_round_trip(manifest, STREAM_VERSION_INDEXES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_positions_are_found_in_memory_and_in_every_run),
        cmocka_unit_test(test_no_position_is_lacking_after_an_error),
        cmocka_unit_test(test_times_are_read_as_people_write_them),
        cmocka_unit_test(test_a_manifest_keeps_the_most_indexes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
