/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/look.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/backup/restore/choose.h"
#include "proto/tool/backup/restore/records.h"
#include "proto/tool/io/wait.h"

#include <inttypes.h>

struct look {
    const struct arguments *arguments;
    struct chosen chosen;
    struct records records;
    struct export_totals exported;
    uint64_t damaged; /* keys that the cluster could not read for the backup */
};

/* Reads the next selected key, which the caller frees. */
static bool next_key(struct look *look, struct backup_record *ret_record)
{
    while (!ferror(stdout) && records_next(&look->records, ret_record)) {
        const struct export_key *key = ret_record->key;

        if (selection_has_key(&look->records.selection, key) && !ret_record->damaged)
            return true;
        if (selection_has_key(&look->records.selection, key)) {
            import_complain_of(key->bucket, key->key, "damaged",
                               "the backup could not read this key");
            look->damaged++;
        }
        mem_free(ret_record->key);
    }
    return false;
}

static struct backup_entry entry_of(const struct backup_record *record)
{
    struct shoal_bytes rest = record->entry;
    struct backup_entry entry;
    const bool decoded = backup_entry_next(&rest, &entry);

    assert(decoded); /* backup_read has decoded the same entry before */
    return entry;
}

static void print_line(struct look *look, const struct backup_record *record)
{
    const struct backup_entry entry = entry_of(record);

    export_write_key(stdout, &look->exported, entry.listed, entry.typed, entry.key_ttl_ms);
}

static bool has_content(const struct export_key *key)
{
    return key->value_count + key->item_count > 0;
}

static enum exit_code print_export(struct look *look)
{
    const struct groups groups = backup_groups(&look->chosen.info);

    export_write_header(stdout, &look->chosen.info.limits, true, &groups,
                        look->records.selection.bucket);
    for (struct backup_record record; next_key(look, &record); mem_free(record.key)) {
        /* An expired key is left out, because an import would begin its lifetime anew, and so bring
         * it back. */
        if (record.key->key_expires_ms == 0 || record.key->key_expires_ms > unix_now_ms())
            print_line(look, &record);
    }
    /* An incomplete export gets no end line, so that an import refuses it. */
    if (!look->records.stopped)
        export_write_end(stdout, &look->exported);
    return TOOL_OK;
}

static enum exit_code print_list(struct look *look)
{
    const struct arguments *arguments = look->arguments;
    uint64_t count = 0;

    for (struct backup_record record; next_key(look, &record); mem_free(record.key)) {
        const struct backup_entry entry = entry_of(&record);

        if (!has_content(record.key) || (record.key->version > 0) != arguments->registers)
            continue;
        count++;
        if (!arguments->count)
            tool_print_listed(arguments, &entry.listed, entry.typed.type);
    }
    if (arguments->count)
        tool_print_count(arguments, count,
                         arguments->registers && look->records.may_lack_registers);
    return TOOL_OK;
}

/* One plain value is printed as it is, and anything else as its line in an export. */
static enum exit_code print_key(struct look *look, bool is_register)
{
    const struct selection *selection = &look->records.selection;
    const uint64_t position =
        backup_position(&look->chosen.info, selection->bucket, selection->prefix, is_register);
    enum exit_code code = TOOL_NOT_FOUND;

    backup_reader_limit(look->records.reader, position);
    for (struct backup_record record; code == TOOL_NOT_FOUND && next_key(look, &record);
         mem_free(record.key)) {
        const struct export_key *key = record.key;

        if (record.position != position || key->key.size != selection->prefix.size ||
            !has_content(key))
            continue;
        if (key->value_count == 1 && key->item_count == 0 && !look->arguments->json)
            tool_print_value(key->values[0].bytes);
        else
            print_line(look, &record);
        code = key->value_count > 1 ? TOOL_SIBLINGS : TOOL_OK;
    }
    return code;
}

static enum exit_code print_get(struct look *look)
{
    enum exit_code code = print_key(look, false);

    if (code == TOOL_NOT_FOUND && !look->records.stopped)
        code = print_key(look, true);
    if (code == TOOL_NOT_FOUND && look->damaged > 0)
        return TOOL_ERROR;
    if (code == TOOL_NOT_FOUND && !look->records.stopped && !look->records.met_damage) {
        tool_complain("not found: %s %s", look->arguments->positional[0],
                      look->arguments->positional[1]);
    }
    return code;
}

static enum exit_code print_chosen(struct look *look)
{
    const enum command command = look->arguments->command;
    enum exit_code code;

    backup_describe("reading", &look->chosen.info);
    records_warn_if_incomplete(&look->records);
    if (command == COMMAND_GET)
        code = print_get(look);
    else
        code = command == COMMAND_LIST ? print_list(look) : print_export(look);
    records_print_damage(&look->records);
    if (look->records.stopped || look->records.met_damage)
        return TOOL_ERROR;
    if (code != TOOL_OK || command == COMMAND_GET)
        return code;
    return look->damaged > 0 || look->records.may_lack_registers || look->records.may_be_torn
               ? TOOL_INCOMPLETE
               : TOOL_OK;
}

enum exit_code look_into_backup(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    const char *name = arguments->command == COMMAND_GET ? arguments->positional[1] : NULL;
    CLEANUP(mem_freep) struct look *look = mem_alloc(sizeof(*look));
    struct records *records = &look->records;
    enum exit_code code = TOOL_ERROR;
    char error[BACKUP_ERROR_SIZE];

    for (unsigned i = 0; i < arguments->positional_count; i++) {
        const size_t size = strlen(arguments->positional[i]);

        if (size == 0 || size > (i == 0 ? SHOAL_BUCKET_SIZE_MAX : SHOAL_KEY_SIZE_MAX))
            return tool_complain("a bucket has 1 to %d bytes, and a key 1 to %d",
                                 SHOAL_BUCKET_SIZE_MAX, SHOAL_KEY_SIZE_MAX);
    }
    look->arguments = arguments;
    records->selection.bucket = shoal_text(arguments->positional[0]);
    records->selection.prefix = shoal_text(name ? name : arguments->prefix);
    records->dir =
        backup_dir_open(arguments->backup, arguments->encryption_key_file, BACKUP_READ, error);
    if (!records->dir)
        return tool_complain("%s", error);
    if (backup_choose(records->dir, arguments->at, records->selection.bucket, &look->chosen)) {
        records->reader = backup_reader_new(records->dir, &look->chosen.info);
        code = records->reader ? print_chosen(look)
                               : tool_complain("%s", backup_dir_error(records->dir));
    }
    records_fini(records);
    backup_dir_close(records->dir);
    return code;
}
