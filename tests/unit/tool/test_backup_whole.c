/* SPDX-License-Identifier: Apache-2.0
 *
 * How a backup sorts the former states of registers, and lays them over its pass. */
#include "proto/base/memory.h"
#include "proto/tool/backup/whole/reports.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct backup_info info = {.partitions = PARTS};

static int open_dir(void **state)
{
    char path[] = "/tmp/shoal-whole-XXXXXX", error[BACKUP_ERROR_SIZE];

    *state = mkdtemp(path) ? backup_dir_open(path, NULL, BACKUP_WRITE, error) : NULL;
    return *state ? 0 : -1;
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static int remove_dir(void **state)
{
    struct backup_dir *dir = *state;
    const int r = nftw(dir->path, remove_one, 8, FTW_DEPTH | FTW_PHYS);

    backup_dir_close(dir);
    return r;
}

static unsigned files_found;

static int count_file(const char *, const struct stat *, int kind, struct FTW *)
{
    files_found += kind == FTW_F;
    return 0;
}

static unsigned unfinished_files(const struct backup_dir *dir)
{
    struct path path;

    files_found = 0;
    assert_int_equal(nftw(dir_path(dir, DIR_UNFINISHED, NULL, &path), count_file, 8, FTW_PHYS), 0);
    return files_found;
}

static bool go_on(void *)
{
    return true;
}

/* --- piles --- */

enum { PILE_RECORDS = 200000, RECORD_SIZE = 100, HOT_POSITION = 777 };

struct seen {
    uint64_t count, run_bytes, run_lowest, run_highest, floor, last_hot;
};

static bool see_record(void *context, uint64_t position, struct bytes record)
{
    struct seen *seen = context;

    assert_int_equal(record.size, RECORD_SIZE);
    assert_int_equal(bytes_load64(record.data), position);
    assert_true(position >= seen->floor);
    if (position == HOT_POSITION) {
        assert_true(bytes_load64(record.data + 8) > seen->last_hot);
        seen->last_hot = bytes_load64(record.data + 8);
    }
    seen->run_lowest = seen->run_bytes == 0 ? position : MIN(seen->run_lowest, position);
    seen->run_highest = MAX(seen->run_highest, position);
    seen->run_bytes += record.size + PILE_RECORD_BYTES;
    seen->count++;
    return true;
}

static bool see_end_of_run(void *context)
{
    struct seen *seen = context;

    assert_true(seen->run_bytes <= PILE_RUN_BYTES || seen->run_lowest == seen->run_highest);
    seen->floor = seen->run_highest + 1;
    seen->run_bytes = 0;
    return true;
}

/* A tenth of the records share one position, and another tenth crowd around it. */
static void test_a_large_pile_comes_back_in_small_ascending_runs(void **state)
{
    struct backup_dir *dir = *state;
    struct pile pile = {0};
    struct seen seen = {0};

    for (uint64_t i = 1; i <= PILE_RECORDS; i++) {
        const uint64_t spread = digest64(bytes_of(&i, sizeof(i))) >> 1;
        const uint64_t position = i % 10 == 0 ? HOT_POSITION : i % 10 == 1 ? spread % 999 : spread;
        uint8_t record[RECORD_SIZE] = {0};

        bytes_store64(record, position);
        bytes_store64(record + 8, i);
        assert_true(pile_add(dir, &pile, position, bytes_of(record, sizeof(record))));
        assert_true(pile.stream.frame.size <= STREAM_FRAME_SIZE);
    }
    assert_int_equal(unfinished_files(dir), 1);
    assert_true(
        pile_visit(dir, &pile, &(struct pile_visitor){see_record, see_end_of_run, go_on, &seen}));
    assert_int_equal(seen.count, PILE_RECORDS);
    assert_int_equal(unfinished_files(dir), 0);
}

/* --- the register "ann", in a part that the pass has read --- */

static struct bytes ann(void)
{
    static uint8_t room[REGISTER_NAME_SIZE_MAX];

    return register_name(bytes_of_string("bank"), bytes_of_string("ann"), room);
}

static uint64_t position_of_ann(void)
{
    return backup_position(&info, shoal_text("bank"), shoal_text("ann"), true);
}

/* The value NULL stands for an absent register. */
static void pack(const char *key, const char *value, uint64_t version, struct buffer *to)
{
    const struct backup_entry names = {
        .listed = {.bucket = shoal_text("bank"), .key = shoal_text(key)}};
    const struct shoal_register found = {
        .exists = value, .value = shoal_text(value ? value : ""), .version = version};

    backup_entry_pack_register(&names, found, version, to);
}

static void add_item(struct layer_writer *writer, uint64_t position, uint8_t keys,
                     struct bytes data)
{
    assert_true(layer_add(
        writer,
        &(struct layer_item){.position = position, .size = (uint32_t)data.size, .keys = keys}));
    stream_write(&writer->data, data);
}

struct scene {
    struct reports reports;
    struct part part;
    unsigned asked;
};

/* The pass has read "ann", behind several frames of other data. With `shared`, it has read another
 * key at the same position. */
static void begin_scene(struct backup_dir *dir, bool shared, struct scene *scene)
{
    enum { BEFORE = 3 * STREAM_FRAME_SIZE + 5 };
    CLEANUP(layer_writer_fini) struct layer_writer writer = {.dir = dir};
    CLEANUP(mem_freep) uint8_t *before = mem_alloc(BEFORE);
    CLEANUP(buffer_fini) struct buffer entries = {0};

    *scene = (struct scene){.reports = {.dir = dir, .info = &info, .enough = 2},
                            .part.keys = 2U + shared};
    if (shared)
        pack("other", "1", 1, &entries);
    pack("ann", "of the pass", 99, &entries);
    add_item(&writer, position_of_ann() - 1, 1, bytes_of(before, BEFORE));
    add_item(&writer, position_of_ann(), 1 + shared, buffer_bytes(&entries));
    assert_true(layer_finish(&writer));
    part_replace(&scene->part, 0, 0, &writer.layer);
}

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

static void append_state(struct buffer *buffer, const char *value, uint64_t version)
{
    buffer_append_u8(buffer, value != nullptr);
    buffer_append_u64(buffer, version);
    buffer_append_u64(buffer, 0);
    append_sized(buffer, bytes_of_string(value ? value : ""));
}

/* The version is also the stamp. */
static void append_head(struct buffer *former, uint8_t flags, uint64_t member, struct bytes name,
                        uint64_t version)
{
    buffer_append_u8(former, flags);
    buffer_append_u64(former, member);
    for (unsigned i = 0; i < 4; i++)
        buffer_append_u64(former, version);
    append_sized(former, name);
}

static void report(struct scene *scene, uint64_t member, const char *value, uint64_t version)
{
    CLEANUP(buffer_fini) struct buffer former = {0};

    append_head(&former, 0, member, ann(), version);
    append_state(&former, value, version);
    assert_true(reports_add(&scene->reports, buffer_bytes(&former)));
}

static bool note_question(void *context, struct bytes name)
{
    ((struct scene *)context)->asked += bytes_equal(name, ann());
    return true;
}

static void apply(struct scene *scene, typeof(reports_patch_open) *fill)
{
    CLEANUP(mem_freep) struct patch *patch = mem_alloc(sizeof(*patch));

    patch->dir = scene->reports.dir;
    patch->number = (unsigned)(position_of_ann() >> (64 - PART_BITS));
    patch->part = scene->part;
    assert_true(
        fill(&scene->reports, patch, &(struct reports_helper){note_question, go_on, scene}));
    assert_true(patch_finish(patch));
    scene->part = patch->part;
    patch_fini(patch);
}

/* The version 0 stands for no entry at all. */
static void end_scene(struct scene *scene, bool shared, const char *value, uint64_t version)
{
    const unsigned number = (unsigned)(position_of_ann() >> (64 - PART_BITS));
    const struct layer_span span = {number, scene->part.layer_count, scene->part.layers};
    CLEANUP(buffer_fini) struct buffer wanted = {0};
    CLEANUP(stack_close) struct stack stack = {0};
    const unsigned keys = (unsigned)shared + (version > 0);

    if (shared)
        pack("other", "1", 1, &wanted);
    if (version > 0)
        pack("ann", value, version, &wanted);
    assert_int_equal(scene->part.keys, 1 + keys);
    assert_true(stack_open(&stack, scene->reports.dir, span, true) && stack_next(&stack));
    assert_int_equal(stack_next(&stack)->keys, keys);
    assert_true(bytes_equal(stack_entries(&stack), buffer_bytes(&wanted)));
    reports_fini(&scene->reports);
}

static void test_a_former_state_replaces_only_its_own_register(void **state)
{
    static const struct {
        const char *value;
        uint64_t version;
    } cases[] = {{"former", 5}, {nullptr, 5}, {nullptr, 0}};
    struct scene scene;

    for (unsigned i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        begin_scene(*state, i % 2, &scene);
        report(&scene, 1, nullptr, 0);
        report(&scene, 2, cases[i / 2].value, cases[i / 2].version);
        report(&scene, 1, "reported again", 7);
        reports_close(&scene.reports);
        apply(&scene, reports_patch_open);
        assert_int_equal(scene.asked, 0);
        end_scene(&scene, i % 2, cases[i / 2].value, cases[i / 2].version);
    }
}

static void test_a_register_with_too_few_reports_is_asked_for(void **state)
{
    struct scene scene;

    for (uint64_t late = 3; late <= 5; late += 2) {
        begin_scene(*state, false, &scene);
        report(&scene, 1, "former", 4);
        reports_close(&scene.reports);
        report(&scene, 2, "former", late);
        apply(&scene, reports_patch_open);
        assert_int_equal(scene.asked, 1);
        report(&scene, 1, "present", 8);
        report(&scene, 2, "present", 8);
        apply(&scene, reports_patch_asked);
        end_scene(&scene, false, "former", MAX(late, UINT64_C(4)));
    }
}

static void test_an_unsettled_register_needs_an_answer(void **state)
{
    struct scene scene;

    for (unsigned answers = 0; answers <= 1; answers++) {
        begin_scene(*state, false, &scene);
        assert_true(reports_add_name(&scene.reports, ann()));
        reports_close(&scene.reports);
        apply(&scene, reports_patch_open);
        assert_int_equal(scene.asked, 1);
        if (answers)
            report(&scene, 1, "former", 4);
        apply(&scene, reports_patch_asked);
        assert_int_equal(scene.reports.lacks_answer, !answers);
        end_scene(&scene, false, answers ? "former" : "of the pass", answers ? 4 : 99);
    }
}

/* One owner's report may be out of date, and nobody has asked the others. */
static void test_a_late_report_opens_no_register(void **state)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct scene scene;
    uint64_t key = 0;

    begin_scene(*state, false, &scene);
    while ((backup_position(&info, shoal_text("bank"), shoal_view(&key, 8), true) ^
            position_of_ann()) >>
           (64 - PART_BITS))
        key++;
    assert_true(reports_add_name(&scene.reports,
                                 register_name(bytes_of_string("bank"), bytes_of(&key, 8), room)));
    reports_close(&scene.reports);
    report(&scene, 1, "out of date", 4);
    apply(&scene, reports_patch_open);
    apply(&scene, reports_patch_asked);
    end_scene(&scene, false, "of the pass", 99);
}

/* The first owner had missed the large value, and has forgotten its first report. */
static void test_a_large_state_is_spilled_once_and_counts_for_each_owner(void **state)
{
    char large[2000] = "";
    struct scene scene;

    memset(large, 'x', sizeof(large) - 1);
    for (uint64_t reports = 1; reports <= 3; reports++) {
        begin_scene(*state, false, &scene);
        if (reports > 1)
            report(&scene, 1, "missed", 3);
        report(&scene, 1, large, 4);
        if (reports > 2)
            report(&scene, 1, large + 1, 5);
        report(&scene, 2, large, 4);
        assert_true(scene.reports.open[position_of_ann() >> (64 - PART_BITS)].size <
                    (2 + (reports > 2)) * sizeof(large));
        reports_close(&scene.reports);
        apply(&scene, reports_patch_open);
        apply(&scene, reports_patch_asked);
        assert_int_equal(scene.reports.lacks_answer, reports > 2);
        end_scene(&scene, false, reports > 2 ? "of the pass" : large, reports > 2 ? 99 : 4);
    }
}

enum { IS_PENDING = 1, IS_HOME = 2, HOME = 7, TOKEN = 8 };

static void append_pending(struct buffer *formers)
{
    for (uint64_t member = 1; member <= 2; member++) {
        append_head(formers, IS_PENDING, member, ann(), 4);
        append_state(formers, "before", 4);
        buffer_append_u64(formers, HOME);
        buffer_append_u64(formers, TOKEN);
        append_state(formers, "after", 5);
    }
}

static void test_a_pending_change_counts_if_its_home_has_the_decision(void **state)
{
    struct scene scene;

    for (uint64_t decided = TOKEN; decided <= TOKEN + 1; decided++) {
        CLEANUP(buffer_fini) struct buffer formers = {0};

        begin_scene(*state, false, &scene);
        append_pending(&formers);
        append_head(&formers, IS_HOME, 1, bytes_of(nullptr, 0), 1);
        append_state(&formers, nullptr, 0);
        buffer_append_u64(&formers, HOME);
        buffer_append_u32(&formers, sizeof(decided));
        buffer_append_u64(&formers, decided);
        assert_true(reports_add(&scene.reports, buffer_bytes(&formers)));
        reports_close(&scene.reports);
        apply(&scene, reports_patch_open);
        assert_false(scene.reports.lacks_answer);
        end_scene(&scene, false, decided == TOKEN ? "after" : "before", decided == TOKEN ? 5 : 4);
    }
}

static void test_a_pending_change_needs_a_report_of_its_home(void **state)
{
    CLEANUP(buffer_fini) struct buffer formers = {0};
    struct scene scene;

    begin_scene(*state, false, &scene);
    append_pending(&formers);
    assert_true(reports_add(&scene.reports, buffer_bytes(&formers)));
    reports_close(&scene.reports);
    apply(&scene, reports_patch_open);
    assert_true(scene.reports.lacks_answer);
    end_scene(&scene, false, "before", 4);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_dir, remove_dir)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_large_pile_comes_back_in_small_ascending_runs),
        TEST(test_a_former_state_replaces_only_its_own_register),
        TEST(test_a_register_with_too_few_reports_is_asked_for),
        TEST(test_an_unsettled_register_needs_an_answer),
        TEST(test_a_late_report_opens_no_register),
        TEST(test_a_large_state_is_spilled_once_and_counts_for_each_owner),
        TEST(test_a_pending_change_counts_if_its_home_has_the_decision),
        TEST(test_a_pending_change_needs_a_report_of_its_home),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
