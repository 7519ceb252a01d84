/* SPDX-License-Identifier: Apache-2.0
 *
 * import: checks the file of an export, and then stores its keys (jobs.h). */
#include "proto/base/memory.h"
#include "proto/tool/backup/import/jobs.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/io/interrupt.h"

enum { PIPE_KEY_SET_BYTES = 4 << 20 };

/* Declares the groups of the headers that were read since the last call. */
static void declare_groups(struct import *import, struct export_reader *reader)
{
    CLEANUP(route_fini) struct route layout = {0};

    if (reader->groups.count == 0 || reader->error[0])
        return;
    import_finish(import);
    import->stopped =
        import->stopped || !retry_ask_layout(&import->patience, import->tool, &layout);
    for (unsigned i = 0; i < reader->groups.count && !import->stopped; i++)
        import->stopped = !import_declare_groups(import, &layout.groups, &reader->groups.at[i]);
    groups_fini(&reader->groups);
}

/* Reads the file once, and stores its keys if `stores` is set. Otherwise it only checks them. On
 * failure, it prints the cause and returns false. */
static bool read_file(struct import *import, FILE *file, uint64_t size, bool stores)
{
    const struct arguments *arguments = &import->tool->arguments;
    CLEANUP(export_reader_fini) struct export_reader reader;
    struct progress progress;
    uint64_t count = 0;

    export_reader_init(&reader, file);
    progress_begin(&progress, stores ? "importing" : "checking", size, shoal_now_us());
    progress.quiet = arguments->json;
    for (struct export_key *key;
         !import->stopped && !interrupted() && (key = export_read(&reader));) {
        if (stores)
            declare_groups(import, &reader);
        if (stores && !import->stopped)
            import_key(import, key);
        else
            mem_free(key);
        /* Requests in progress would time out while the pipe is silent. */
        if (size == 0 && !lines_ready(&reader.lines))
            import_finish(import);
        progress_show(&progress, MIN(reader.lines.consumed, size), ++count, shoal_now_us());
    }
    if (stores) /* An export without keys can have groups too. */
        declare_groups(import, &reader);
    import_finish(import);
    import->stopped |= interrupted();
    if (reader.error[0] && !interrupted())
        (void)fprintf(stderr, "%sshoal: %s: %s\n", progress.shown_us ? "\n" : "",
                      arguments->positional[0], reader.error);
    if (!stores)
        import->stored.bytes_max = reader.may_repeat ? KEY_SET_BYTES_MAX : 0;
    else if (reader.may_repeat)
        key_set_warn(&import->stored);
    if (reader.error[0] || import->stopped)
        return false;
    progress_end(&progress, count, shoal_now_us());
    return true;
}

enum exit_code tool_import(struct tool *tool)
{
    FILE *file = tool_open_input(tool->arguments.positional[0]);
    const bool overwrites = tool->arguments.options.overwrite;
    struct import import = {.tool = tool,
                            .mode = overwrites ? IMPORT_OVERWRITE : IMPORT_MERGE,
                            .audit = {.job = overwrites ? "import overwrite" : "import merge"},
                            .stored = {.bytes_max = PIPE_KEY_SET_BYTES}};
    bool complete;
    uint64_t size;

    if (!file)
        return TOOL_ERROR;
    interrupt_defer();
    size = file == stdin ? 0 : lines_file_size(file);
    complete =
        size == 0 || (read_file(&import, file, size, false) && fseek(file, 0, SEEK_SET) == 0);
    if (complete)
        import_learn_time(tool);
    complete = complete && read_file(&import, file, size, true);
    if (complete)
        import_warn_of_fencing_tokens(&import);
    import_report(&import.counts, complete, tool->arguments.json);
    import_fini(&import);
    if (file != stdin)
        (void)fclose(file);
    return complete && import.counts.fates[FATE_REFUSED] + import.counts.fates[FATE_UNCERTAIN] == 0
               ? TOOL_OK
               : TOOL_ERROR;
}
