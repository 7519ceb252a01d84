/* SPDX-License-Identifier: Apache-2.0
 *
 * restore: chooses a backup, and stores its keys as an import does (import/jobs.h). With --exact it
 * then deletes the newer keys (sweep.h). It keeps no state, so a second run simply begins again. */
#include "deploy/tool/backup/restore/sweep.h"
#include "deploy/tool/cli/progress.h"
#include "deploy/tool/io/interrupt.h"
#include "deploy/tool/io/moment.h"
#include "deploy/tool/io/terminal.h"
#include "deploy/tool/io/utc.h"
#include "deploy/tool/io/wait.h"
#include "proto/base/memory.h"

#include <inttypes.h>
#include <stdlib.h>

enum { NUMBER_DIGITS_MAX = 9, DAMAGED_SHOWN = 10, PROGRESS_BITS = 20 };

struct restore {
    struct tool *tool;
    struct backup_dir *dir;
    struct backup_info backup;
    struct selection selection;
    struct import import;
    struct sweep sweep;  /* only for --exact */
    uint64_t in_buckets; /* keys of the chosen buckets, also beside the prefix */
    uint64_t selected, damaged;
    unsigned unreadable; /* parts of the backup */
};

/* --- choosing --- */

/* An unset shell variable must not stand for all buckets, or for all keys. */
static enum exit_code check_arguments(const struct arguments *arguments)
{
    const struct {
        const char *flag, *text;
        size_t size_max;
    } names[] = {{"bucket", arguments->bucket, SHOAL_BUCKET_SIZE_MAX},
                 {"as", arguments->as, SHOAL_BUCKET_SIZE_MAX},
                 {"prefix", arguments->prefix, SHOAL_KEY_SIZE_MAX}};

    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        if (names[i].text && (!names[i].text[0] || strlen(names[i].text) > names[i].size_max))
            return tool_complain("--%s must have 1 to %zu bytes", names[i].flag, names[i].size_max);
        if (names[i].text && !arguments->bucket)
            return tool_complain("--%s needs --bucket", names[i].flag);
    }
    return TOOL_OK;
}

static enum exit_code choose_by_number(struct restore *restore, uint64_t number)
{
    const size_t index = backup_index(restore->dir, number);

    if (index == backup_count(restore->dir))
        return tool_complain("there is no backup %" PRIu64 "; 'shoal backups' lists them", number);
    if (!backup_info(restore->dir, index, &restore->backup))
        return tool_complain("%s", backup_dir_error(restore->dir));
    return TOOL_OK;
}

static enum exit_code choose(struct restore *restore)
{
    const char *at = restore->tool->arguments.at;
    const size_t digits = at ? strspn(at, "0123456789") : 0;
    uint64_t at_ms = UINT64_MAX;

    if (digits > 0 && digits <= NUMBER_DIGITS_MAX && at[digits] == '\0')
        return choose_by_number(restore, strtoull(at, NULL, 10));
    if (at && !moment_parse(at, unix_now_ms(), &at_ms)) {
        return tool_complain("--at takes a time such as 2026-03-01T12:00Z, an age such as 2h, or "
                             "the number of a backup, not '%s'",
                             at);
    }
    if (!backup_choose(restore->dir, at_ms, restore->selection.bucket, &restore->backup))
        return tool_complain("%s", backup_dir_error(restore->dir));
    return TOOL_OK;
}

/* --- storing --- */

static bool has_prefix(struct shoal_bytes name, struct shoal_bytes prefix)
{
    return bytes_equal(bytes_of(name.data, MIN(name.size, prefix.size)),
                       bytes_of(prefix.data, prefix.size));
}

static void take_damaged(struct restore *restore, const struct backup_record *record)
{
    const struct export_key *key = record->key;

    if (restore->import.mode == IMPORT_EXACT)
        sweep_note_damage(&restore->sweep, record->position);
    if (restore->damaged++ < DAMAGED_SHOWN) {
        import_complain_of(key->bucket, key->key, "damaged",
                           key->key.size > 0 ? "the backup could not read this key"
                                             : "the backup could not read a key, nor its name");
    }
}

/* Takes over the record's key. */
static void take_record(struct restore *restore, const struct backup_record *record)
{
    const struct selection *selection = &restore->selection;
    const bool exact = restore->import.mode == IMPORT_EXACT;
    CLEANUP(mem_freep) struct export_key *key = record->key;
    const bool in_bucket =
        selection->bucket.size == 0 ||
        (key->bucket.size == selection->bucket.size && has_prefix(key->bucket, selection->bucket));
    const bool selected = in_bucket && has_prefix(key->key, selection->prefix);
    const bool existed = key->value_count + key->item_count > 0; /* not a deleted register */

    if (record->damaged && (selected || key->key.size == 0))
        take_damaged(restore, record);
    if (record->damaged || !in_bucket)
        return;
    if (selection->target.size > 0)
        key->bucket = selection->target;
    restore->in_buckets += existed;
    if (exact && existed)
        sweep_note_bucket(&restore->sweep, key->bucket);
    if (!selected)
        return;
    restore->selected++;
    if (exact && existed)
        sweep_note_key(&restore->sweep, key);
    import_key(&restore->import, TAKE(key));
}

/* A damaged file costs only its part of the ring. False: the end. */
static bool next_record(struct restore *restore, struct backup_reader *reader,
                        struct backup_record *ret_record)
{
    while (!backup_read(reader, ret_record)) {
        if (!backup_dir_error(restore->dir)[0])
            return false;
        if (terminal_is(stderr))
            terminal_erase_line();
        tool_complain("%s", backup_dir_error(restore->dir));
        restore->unreadable++;
        backup_skip_damage(reader);
    }
    return true;
}

/* False: the cause was printed. */
static bool store_keys(struct restore *restore)
{
    const struct arguments *arguments = &restore->tool->arguments;
    struct backup_reader *reader = backup_reader_new(restore->dir, &restore->backup);
    struct import *import = &restore->import;
    struct backup_record record;
    struct progress progress;

    if (!reader) {
        tool_complain("%s", backup_dir_error(restore->dir));
        return false;
    }
    progress_begin(&progress, arguments->plan ? "planning" : "restoring", 1 << PROGRESS_BITS,
                   shoal_now_us());
    progress.quiet = arguments->json;
    while (!import->stopped && !interrupted() && next_record(restore, reader, &record)) {
        const uint64_t now_us = shoal_now_us();

        take_record(restore, &record);
        import_keep_up(import, now_us);
        progress_show(&progress, record.position >> (64 - PROGRESS_BITS), restore->selected,
                      now_us);
    }
    import_finish(import);
    backup_reader_free(reader);
    if (import->stopped || interrupted())
        return false;
    progress_end(&progress, restore->selected, shoal_now_us());
    if (restore->unreadable > 0) {
        tool_complain(
            "the keys in those files are not restored%s; 'shoal backups --verify' finds an "
            "intact backup",
            arguments->exact ? ", and newer keys stay" : "");
    }
    return restore->unreadable == 0;
}

static bool run(struct restore *restore)
{
    const struct arguments *arguments = &restore->tool->arguments;

    if (arguments->exact &&
        !sweep_init(&restore->sweep, restore->tool, &restore->backup, restore->selection))
        return false;
    if (!store_keys(restore))
        return false;
    if (arguments->bucket && restore->in_buckets == 0) {
        tool_complain("backup %" PRIu64
                      " has no keys in the bucket '%s'; if it was dropped before, "
                      "choose an earlier backup with --at",
                      restore->backup.number, arguments->bucket);
        return false;
    }
    return !arguments->exact || sweep_run(&restore->sweep, &restore->import);
}

/* --- the result --- */

static void print_note(uint64_t count, const char *what)
{
    if (count > 0)
        (void)fprintf(stderr, "shoal: %s: %" PRIu64 "\n", what, count);
}

static void print_notes(const struct restore *restore, bool complete)
{
    const struct arguments *arguments = &restore->tool->arguments;
    const struct import_counts *counts = &restore->import.counts;
    const struct backup_scope *scope = &restore->backup.scope;

    if (!restore->selection.bucket.size && scope->bucket_count + scope->prefix_count > 0)
        tool_complain("this backup was taken of some buckets only; --bucket finds the others");
    if (complete && arguments->prefix && restore->selected == 0)
        tool_complain("this backup has no key with the prefix '%s'", arguments->prefix);
    if (complete && !arguments->at && backup_count(restore->dir) > 1 &&
        counts->fates[FATE_STORED] + counts->deleted == 0)
        tool_complain(
            "this is the newest backup; to undo an earlier mistake, choose one with --at");
    print_note(counts->fates[FATE_KEPT], "keys that keep other content, which --exact replaces");
    print_note(counts->lower_versions,
               "of these, registers whose versions and fencing tokens are below the backup's");
    print_note(restore->sweep.foreign, "keys that stay, because the backup lacks their bucket");
    print_note(restore->damaged, "damaged keys that the backup lacks, and that stay as they are");
    print_note(counts->fates[FATE_REFUSED], "keys that were refused");
    print_note(counts->fates[FATE_UNCERTAIN], "keys that failed, but may be stored");
}

static void report(const struct restore *restore, bool complete)
{
    const struct import_counts *counts = &restore->import.counts;
    const struct arguments *arguments = &restore->tool->arguments;
    const uint64_t *fates = counts->fates;
    const struct {
        const char *name;
        uint64_t count;
    } rows[] = {{"added", fates[FATE_STORED] - counts->replaced},
                {"replaced", counts->replaced},
                {"deleted", counts->deleted},
                {"unchanged", fates[FATE_PRESENT]},
                {"kept", fates[FATE_KEPT]},
                {"expired", fates[FATE_EXPIRED] - counts->deleted},
                {"refused", fates[FATE_REFUSED]}, /* this and the rest are notes for people */
                {"uncertain", fates[FATE_UNCERTAIN]},
                {"damaged", restore->damaged},
                {"foreign", restore->sweep.foreign},
                {"lower_versions", counts->lower_versions},
                {"backup", restore->backup.number},
                {"ended_ms", restore->backup.ended_ms}};
    char time[UTC_TEXT_SIZE];

    if (arguments->json) {
        json_t *json = json_pack("{s:b, s:b}", "complete", complete, "plan", arguments->plan);

        for (unsigned i = 0; i < ARRAY_SIZE(rows); i++)
            (void)json_object_set_new(json, rows[i].name, json_integer((json_int_t)rows[i].count));
        json_print(json);
        return;
    }
    print_notes(restore, complete);
    printf("%sbackup %" PRIu64 " of %s:", arguments->plan ? "plan for " : "",
           restore->backup.number, utc_text(restore->backup.ended_ms, time));
    for (unsigned i = 0; strcmp(rows[i].name, "refused") != 0; i++)
        printf("%s %" PRIu64 " %s", i > 0 ? "," : "", rows[i].count, rows[i].name);
    printf("%s%s\n", complete ? "" : "; stopped early",
           arguments->plan ? "; nothing was changed" : "");
}

static enum exit_code restore_chosen(struct restore *restore)
{
    const uint64_t *fates = restore->import.counts.fates;
    bool complete;

    interrupt_defer();
    complete = run(restore);
    report(restore, complete);
    if (!complete || fates[FATE_REFUSED] + fates[FATE_UNCERTAIN] > 0)
        return TOOL_ERROR;
    return restore->damaged > 0 ? TOOL_INCOMPLETE : TOOL_OK;
}

enum exit_code tool_restore(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    CLEANUP(mem_freep) struct restore *restore = mem_alloc(sizeof(*restore));
    char error[BACKUP_ERROR_SIZE];
    enum exit_code code = check_arguments(arguments);

    if (code != TOOL_OK)
        return code;
    restore->tool = restore->import.tool = tool;
    restore->import.mode = arguments->exact ? IMPORT_EXACT : IMPORT_ABSENT;
    restore->import.plans = arguments->plan;
    restore->selection =
        (struct selection){shoal_text(arguments->bucket), shoal_text(arguments->prefix),
                           shoal_text(arguments->as ? arguments->as : arguments->bucket)};
    restore->dir = backup_dir_open(arguments->positional[0], arguments->encryption_key_file,
                                   BACKUP_READ, error);
    if (!restore->dir)
        return tool_complain("%s", error);
    import_learn_time(tool);
    code = choose(restore);
    if (code == TOOL_OK)
        code = restore_chosen(restore);
    sweep_fini(&restore->sweep);
    import_fini(&restore->import);
    backup_dir_close(restore->dir);
    return code;
}
