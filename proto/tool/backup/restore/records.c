/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/records.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/io/terminal.h"

#include <inttypes.h>

enum { NAMED_MAX = 1000 }; /* The JSON names this many missing keys. Standard error names all. */

static bool has_prefix(struct shoal_bytes name, struct shoal_bytes prefix)
{
    return bytes_begin_with(bytes_of(name.data, name.size), bytes_of(prefix.data, prefix.size));
}

bool selection_has_bucket(const struct selection *selection, const struct export_key *key)
{
    return selection->bucket.size == 0 || (key->bucket.size == selection->bucket.size &&
                                           has_prefix(key->bucket, selection->bucket));
}

bool selection_has_key(const struct selection *selection, const struct export_key *key)
{
    return selection_has_bucket(selection, key) && has_prefix(key->key, selection->prefix);
}

bool record_has_content(const struct backup_record *record)
{
    return !record->damaged && record->key->value_count + record->key->item_count > 0;
}

static void take_missing(struct records *records, const struct export_key *key)
{
    if (records->is_preview || (key && !selection_has_key(&records->selection, key)))
        return;
    records->missing++;
    records->nameless += !key;
    if (!key)
        return;
    import_complain_of(key->bucket, key->key, "missing",
                       "its value is in a damaged file; an earlier backup has an older one");
    if (!records->named)
        records->named = json_array();
    if (json_array_size(records->named) < NAMED_MAX) {
        (void)json_array_append_new(
            records->named, json_pack("{s:o, s:o}", "bucket",
                                      json_bytes(bytes_of(key->bucket.data, key->bucket.size)),
                                      "key", json_bytes(bytes_of(key->key.data, key->key.size))));
    }
}

static void print_error(const struct records *records)
{
    if (terminal_is(stderr))
        terminal_erase_line();
    tool_complain("%s", backup_dir_error(records->dir));
}

/* Prints the error, and skips the damage. Returns false if reading cannot go on. */
static bool go_past_error(struct records *records)
{
    CLEANUP(mem_freep) char *first = mem_string(backup_dir_error(records->dir));

    if (!records->is_preview)
        print_error(records);
    records->stopped = !backup_skip_damage(records->reader);
    records->met_damage |= !records->stopped;
    if (records->stopped &&
        (records->is_preview || strcmp(first, backup_dir_error(records->dir)) != 0))
        print_error(records);
    return !records->stopped;
}

bool records_open_preview(struct records *records, struct backup_dir *dir,
                          const struct backup_info *info)
{
    *records =
        (struct records){.dir = dir, .reader = backup_reader_new(dir, info), .is_preview = true};
    if (!records->reader)
        print_error(records);
    return records->reader != NULL;
}

void records_warn_if_incomplete(struct records *records)
{
    const unsigned marks = backup_marks(records->reader);

    records->may_lack_registers = marks & BACKUP_MAY_LACK_REGISTERS;
    records->may_be_torn = marks & BACKUP_MAY_BE_TORN;
    if (records->may_be_torn)
        tool_complain("warning: this backup may have a part of a transaction");
    if (records->may_lack_registers)
        tool_complain("warning: this backup may lack registers, or have outdated or deleted ones; "
                      "an earlier one may be complete");
}

bool records_next(struct records *records, struct backup_record *ret_record)
{
    for (;;) {
        if (!backup_read(records->reader, ret_record)) {
            if (!backup_dir_error(records->dir)[0] || !go_past_error(records))
                return false;
        } else if (ret_record->fault == BACKUP_KEY_LOST ||
                   (ret_record->fault == BACKUP_KEY_IN_DOUBT && records->omits_doubtful)) {
            take_missing(records, ret_record->key);
            mem_free(ret_record->key);
        } else {
            return true;
        }
    }
}

void records_print_damage(const struct records *records)
{
    const struct backup_doubts doubts = backup_doubts(records->reader);

    if (!records->met_damage)
        return;
    tool_complain("keys that are missing because of damaged files: %" PRIu64, records->missing);
    if (records->nameless > 0)
        tool_complain("of these, keys whose names are lost too: %" PRIu64, records->nameless);
    if (doubts.deletions > 0) {
        tool_complain("a damaged index hid up to %" PRIu64 " deletions, so those keys appear as in "
                      "an earlier backup",
                      doubts.deletions);
    }
    if (doubts.unknown_layers > 0) {
        tool_complain("both an index and its data are lost, so further keys may be missing%s",
                      records->omits_doubtful ? "" : ", or appear as in an earlier backup");
    }
    tool_complain("'shoal backups --verify' tells which backups are intact");
}

void records_fini(struct records *records)
{
    backup_reader_free(records->reader);
    json_decref(records->named);
}
