/* SPDX-License-Identifier: Apache-2.0
 *
 * The command `export`. It prints the registers first, because the header must say whether there
 * are any, and then the plain keys.
 *
 * A walk reads each register at its own moment, and so can tear a transaction. Where that can
 * happen, the registers come from a temporary backup instead (README.md in the folder above). */
#include "proto/base/memory.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/files/scratch.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/backup/restore/records.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/backup/transactions.h"
#include "proto/tool/commands/walk.h"
#include "proto/tool/io/terminal.h"

#include <inttypes.h>

enum { REGISTER_OPTIONS = SHOAL_OPTION_REGISTERS | SHOAL_OPTION_DELETED };

struct exporter {
    struct walk walk;
    struct key_limits limits;
    struct route layout;
    bool limited; /* the token is for some buckets only */
    struct export_totals totals;
    uint64_t unsettled; /* the exported registers whose state is not certain */
    bool may_be_torn;
};

static void write_header(const struct exporter *exporter, bool registers)
{
    export_write_header(stdout, &exporter->limits, registers, &exporter->layout.groups,
                        shoal_text(exporter->walk.tool->arguments.positional[0]));
}

static void print_key(struct walk *walk, const struct listed *listed)
{
    struct exporter *exporter = CONTAINER_OF(walk, struct exporter, walk);

    if (shoal_entry_is_unsettled(&listed->entry)) {
        import_complain_of(listed->entry.bucket, listed->entry.key, "unsettled",
                           "the owners of this register cannot decide its state now");
        exporter->unsettled++;
    }
    export_write_key(stdout, &exporter->totals, listed->entry, listed->typed, listed->key_ttl_ms);
}

/* --- registers --- */

/* Deleted registers count too, because a commit may have deleted them. */
static enum exit_code look_for_registers(struct exporter *exporter, bool *ret_found)
{
    struct walk *walk = &exporter->walk;
    enum exit_code code;

    walk->take = NULL;
    code = walk_ring(walk, 1);
    *ret_found = walk->count > 0;
    walk->count = 0;
    walk->take = print_key;
    return code;
}

/* The backup may have further keys: those that transactions have changed meanwhile, and all that
 * nodes of 0.15 have sent. */
static enum exit_code print_saved(struct exporter *exporter, struct backup_dir *dir,
                                  struct backup_reader *reader)
{
    struct walk *walk = &exporter->walk;
    const struct selection selection = {.prefix = shoal_text(walk->tool->arguments.prefix)};
    struct backup_record record;

    while (!ferror(stdout) && backup_read(reader, &record)) {
        struct backup_entry entry;
        const bool decoded = backup_entry_next(&record.entry, &entry);

        assert(decoded && !record.damaged);
        if (record.key->version > 0 && selection_has_key(&selection, record.key)) {
            print_key(walk, &(struct listed){entry.listed, entry.typed, entry.key_ttl_ms});
            walk->count++;
        }
        mem_free(record.key);
        progress_show(&walk->progress, record.position / (UINT64_MAX / walk->progress.total),
                      walk->count, shoal_now_us());
    }
    if (backup_dir_error(dir)[0])
        tool_complain("%s", backup_dir_error(dir));
    walk->uncounted = fflush(stdout) != 0 || ferror(stdout);
    return backup_dir_error(dir)[0] || walk->uncounted ? walk_stop(walk) : TOOL_OK;
}

/* If it cannot have the registers as of one moment, it prints none, and sets `may_be_torn`. */
static enum exit_code print_from_backup(struct exporter *exporter)
{
    char error[BACKUP_ERROR_SIZE];
    struct backup_reader *reader;
    struct backup_dir *dir;
    enum exit_code code = TOOL_OK;

    dir = scratch_open(error);
    reader = dir ? backup_take_registers(exporter->walk.tool, dir) : NULL;
    if (terminal_is(stderr))
        terminal_erase_line();
    if (reader) {
        code = print_saved(exporter, dir, reader);
    } else {
        tool_complain("warning: the registers are read one by one, because %s",
                      dir ? scratch_error(dir, error) : error);
        (void)fflush(stderr);
        exporter->may_be_torn = true;
    }
    backup_reader_free(reader);
    scratch_remove(dir);
    return code;
}

/* Without a whole backup it still prints what a walk finds, because an export may be the only way
 * to rescue the data from a cluster in trouble. */
static enum exit_code print_registers(struct exporter *exporter)
{
    struct walk *walk = &exporter->walk;

    if (may_use_transactions(&walk->patience, walk->tool)) {
        const enum exit_code code = print_from_backup(exporter);

        if (!exporter->may_be_torn)
            return code;
    }
    if (walk_ring(walk, UINT64_MAX) != TOOL_OK)
        return TOOL_ERROR;
    if (!exporter->may_be_torn && may_use_transactions(&walk->patience, walk->tool)) {
        tool_complain("warning: the cluster's first transactions may have come during the export");
        exporter->may_be_torn = true;
    }
    return TOOL_OK;
}

/* --- the command --- */

static bool ask_cluster(struct exporter *exporter)
{
    struct walk *walk = &exporter->walk;
    json_auto_t *hello = retry_ask_hello(&walk->patience, walk->tool);

    if (!hello)
        return false;
    exporter->limits = key_limits_of_json(json_object_get(hello, "limits"));
    exporter->limited =
        json_array_size(json_object_get(json_object_get(hello, "client"), "buckets")) > 0;
    return retry_ask_layout(&walk->patience, walk->tool, &exporter->layout);
}

static enum exit_code print_all(struct exporter *exporter)
{
    struct walk *walk = &exporter->walk;
    struct shoal_options *options = &walk->tool->arguments.options;
    bool has_registers;

    options->set |= SHOAL_OPTION_RETURN_BODY | REGISTER_OPTIONS;
    options->return_body = true;
    walk_begin(walk);
    if (look_for_registers(exporter, &has_registers) != TOOL_OK)
        return TOOL_ERROR;
    write_header(exporter, has_registers);
    if (has_registers && print_registers(exporter) != TOOL_OK)
        return TOOL_ERROR;
    options->set &= ~(uint32_t)REGISTER_OPTIONS;
    if (walk_ring(walk, UINT64_MAX) != TOOL_OK)
        return TOOL_ERROR;
    walk_end(walk);
    export_write_end(stdout, &exporter->totals);
    return TOOL_OK;
}

static enum exit_code report_unsettled(uint64_t count, bool incomplete)
{
    return tool_complain("the export %s be wrong about the %" PRIu64
                         " %s named above; export again when 'shoal register get' can read %s",
                         incomplete ? "may also" : "has all keys, but may", count,
                         count == 1 ? "register" : "registers", count == 1 ? "it" : "them");
}

/* Says what is wrong with a file that is complete. */
static enum exit_code judge(const struct exporter *exporter)
{
    const struct arguments *arguments = &exporter->walk.tool->arguments;
    const bool lacks_buckets = exporter->limited && arguments->positional_count == 0;
    const bool incomplete = exporter->walk.patience.incomplete;

    if (lacks_buckets) {
        tool_complain("this is NOT an export of everything, because the token is only for some "
                      "buckets; use a token for all, or name a bucket");
    }
    if (exporter->may_be_torn)
        tool_complain("the export may have a part of a transaction; the warning above says why");
    if (incomplete) {
        tool_complain("the export may lack registers; export again when their owners vote");
    } else if (exporter->walk.count == 0 && arguments->positional_count > 0) {
        tool_complain("found no keys in the bucket '%s'; 'shoal export >FILE' exports all buckets",
                      arguments->positional[0]);
    }
    if (exporter->unsettled > 0)
        return report_unsettled(exporter->unsettled, incomplete);
    if (incomplete)
        return TOOL_ERROR;
    return lacks_buckets || exporter->may_be_torn ? TOOL_INCOMPLETE : TOOL_OK;
}

enum exit_code tool_export(struct tool *tool)
{
    struct exporter exporter = {
        .walk = {.tool = tool, .method = SHOAL_LIST, .doing = "exporting", .take = print_key}};
    enum exit_code code = TOOL_ERROR;

    /* Standard output is the export, so errors must not be printed there as JSON. */
    tool->arguments.json = false;
    if (walk_check_names(&tool->arguments) == TOOL_OK && ask_cluster(&exporter) &&
        print_all(&exporter) == TOOL_OK)
        code = judge(&exporter);
    route_fini(&exporter.layout);
    return code;
}
