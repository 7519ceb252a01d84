/* SPDX-License-Identifier: Apache-2.0
 *
 * load: stores each row of a file.
 *
 * Concurrent writes of one key would leave siblings. So the file is read in batches, only the last
 * row of each key in a batch is written, and a batch is finished before the next one begins. */
#include "proto/client/tool/progress.h"
#include "proto/client/tool/rows.h"
#include "proto/client/tool/tally.h"
#include "proto/client/tool/tool.h"
#include "proto/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

enum {
    ERRORS_SHOWN = 3,
    ERRORS_TEXT_SIZE = 512,
    BATCH_ROWS_MAX = 1 << 17,
    BATCH_SIZE_MAX = 16 << 20,
    BATCH_PIPE_US = 1000 * 1000, /* a slow pipe need not fill the batch */
};

struct entry {
    struct bytes key, value; /* views into `data` */
    uint64_t line, consumed;
    unsigned rows; /* this row and those that it replaces; 0: a later row replaces it */
    uint8_t data[];
};

/* Rows that are stored, but perhaps not as the user meant. */
struct warning {
    uint64_t count, first_line;
};

struct load {
    struct tool *tool;
    struct rows rows;
    struct entry **batch;
    size_t batch_count;
    struct progress progress;
    struct tally tally;
    uint64_t stored, failed, skipped; /* rows; a replaced row counts like its replacement */
    struct warning replaced, undivided, unreadable, siblings;
};

static void warn(struct warning *warning, uint64_t line)
{
    if (warning->count++ == 0 || line < warning->first_line)
        warning->first_line = line;
}

static void print_key_source(const struct dialect *dialect, const struct row *first)
{
    (void)fprintf(stderr, "format %s; the key is ", dialect_format_name(dialect->format));
    if (dialect->format == FORMAT_JSONL) {
        (void)fprintf(stderr, "the member '%s'", dialect->key_name);
    } else if (dialect->delimiter == '\n') {
        (void)fputs("the whole row", stderr);
    } else {
        (void)fprintf(stderr, "column %lu, delimited by '%s'", dialect->column,
                      dialect_delimiter_name(dialect->delimiter).text);
    }
    (void)fprintf(
        stderr, "; the first key is '%.*s'%s\n", (int)first->key.size,
        (const char *)first->key.data,
        dialect->header || dialect->format == FORMAT_JSONL ? "" : " (--header skips that row)");
}

static struct entry *entry_new(struct load *load, const struct row *row)
{
    const size_t value_at = row->key.size + 1; /* the key is terminated */
    struct entry *entry = mem_alloc(sizeof(*entry) + value_at + row->text.size);

    entry->key = bytes_of(memcpy(entry->data, row->key.data, row->key.size), row->key.size);
    entry->value =
        bytes_of(memcpy(entry->data + value_at, row->text.data, row->text.size), row->text.size);
    entry->line = row->line;
    entry->consumed = MIN(load->rows.lines.consumed, load->progress.total);
    entry->rows = 1;
    if (row->columns == 1 && load->rows.dialect.delimiter != '\n')
        warn(&load->undivided, row->line);
    if (!text_is_readable((const char *)entry->data))
        warn(&load->unreadable, row->line);
    return entry;
}

static void clear_batch(struct load *load)
{
    while (load->batch_count > 0)
        mem_free(load->batch[--load->batch_count]);
}

/* False: no row is left, or the file cannot be read. */
static bool read_batch(struct load *load)
{
    const uint64_t end_us = shoal_now_us() + BATCH_PIPE_US;
    const struct row *row;
    size_t size = 0;

    clear_batch(load);
    while (load->batch_count < BATCH_ROWS_MAX && size < BATCH_SIZE_MAX &&
           (row = rows_next(&load->rows))) {
        if (row->problem[0]) {
            if (++load->skipped <= ERRORS_SHOWN)
                (void)fprintf(stderr, "shoal: line %" PRIu64 " is skipped: %s\n", row->line,
                              row->problem);
            continue;
        }
        if (load->stored + load->failed + load->batch_count == 0 && !load->tool->arguments.json)
            print_key_source(&load->rows.dialect, row);
        load->batch[load->batch_count++] = entry_new(load, row);
        size += row->key.size + row->text.size;
        if (!load->progress.total && shoal_now_us() > end_us)
            break;
    }
    return load->batch_count > 0 && !rows_error(&load->rows);
}

static int by_key_and_line(const void *left, const void *right)
{
    const struct entry *a = *(struct entry *const *)left, *b = *(struct entry *const *)right;
    const int order = bytes_compare(a->key, b->key);

    return order ? order : (a->line > b->line) - (a->line < b->line);
}

static void keep_last_rows(struct load *load)
{
    struct entry **sorted = mem_copy(load->batch, load->batch_count * sizeof(struct entry *));

    qsort(sorted, load->batch_count, sizeof(struct entry *), by_key_and_line);
    for (size_t i = 1; i < load->batch_count; i++) {
        if (bytes_equal(sorted[i - 1]->key, sorted[i]->key)) {
            sorted[i]->rows += sorted[i - 1]->rows;
            sorted[i - 1]->rows = 0;
            warn(&load->replaced, sorted[i - 1]->line);
        }
    }
    mem_free(sorted);
}

static int await_replies(struct load *load)
{
    const struct arguments *arguments = &load->tool->arguments;
    const int r = shoal_step(load->tool->shoal, shoal_under_way(load->tool->shoal) ? -1 : 0);
    struct shoal_reply reply;

    while (shoal_next(load->tool->shoal, &reply)) {
        const struct entry *entry = load->batch[reply.tag];

        tally_add(&load->tally, &reply);
        *(reply.failed ? &load->failed : &load->stored) += entry->rows;
        if (reply.failed && load->tally.failed <= ERRORS_SHOWN && !arguments->json) {
            (void)fprintf(stderr, "line %" PRIu64 ": ", entry->line);
            (void)tool_failed(load->tool, &reply);
        }
        if (!reply.failed && reply.siblings > 1 && !arguments->sibling)
            warn(&load->siblings, entry->line);
        progress_show(&load->progress, entry->consumed, load->stored + load->failed,
                      shoal_now_us());
        shoal_reply_fini(&reply);
    }
    return r;
}

/* Waits until the pipeline has room. */
static int submit(struct load *load, size_t index)
{
    const struct arguments *arguments = &load->tool->arguments;
    const struct entry *entry = load->batch[index];
    const struct shoal_request request = {.method = SHOAL_PUT,
                                          .bucket = shoal_text(arguments->positional[0]),
                                          .key = {entry->key.data, entry->key.size},
                                          .value = {entry->value.data, entry->value.size},
                                          .options = arguments->options,
                                          .tag = index};
    int r;

    do {
        const bool room =
            shoal_under_way(load->tool->shoal) < arguments->depth * arguments->connections;

        r = room ? shoal_submit(load->tool->shoal, &request, NULL) : SHOAL_E_FULL;
    } while (r == SHOAL_E_FULL && (r = await_replies(load)) == 0);
    return r;
}

static int write_batch(struct load *load)
{
    const uint64_t rows_at_end = load->stored + load->failed + load->batch_count;
    int r = 0;

    if (!load->tool->arguments.sibling)
        keep_last_rows(load);
    for (size_t i = 0; r == 0 && i < load->batch_count; i++)
        r = load->batch[i]->rows ? submit(load, i) : 0;
    while (r == 0 && load->stored + load->failed < rows_at_end)
        r = await_replies(load);
    return r;
}

static void print_warning(const struct warning *warning, const char *text)
{
    if (warning->count)
        (void)fprintf(stderr, "shoal: %s: %" PRIu64 ", the first at line %" PRIu64 "\n", text,
                      warning->count, warning->first_line);
}

static void report(const struct load *load)
{
    const struct dialect *dialect = &load->rows.dialect;
    const double seconds = (double)(shoal_now_us() - load->progress.begun_us) / 1e6;
    char errors[ERRORS_TEXT_SIZE];

    if (dialect->rival)
        (void)fprintf(stderr, "shoal: --delimiter '%s' fits this file equally well\n",
                      dialect_delimiter_name(dialect->rival).text);
    print_warning(&load->replaced, "rows left out for a later row with the same key");
    print_warning(&load->undivided, "rows without the delimiter, each its own key");
    print_warning(&load->unreadable, "keys that are not printable UTF-8, stored unconverted");
    print_warning(&load->siblings, "keys that have siblings now");
    if (load->tool->arguments.json) {
        json_t *key = dialect->key_name ? json_text(bytes_of_string(dialect->key_name))
                                        : json_integer((json_int_t)dialect->column);

        json_print(json_pack("{s:I, s:I, s:I, s:f, s:s, s:o}", "stored", (json_int_t)load->stored,
                             "failed", (json_int_t)load->failed, "skipped",
                             (json_int_t)load->skipped, "seconds", seconds, "format",
                             dialect_format_name(dialect->format), "key", key));
        return;
    }
    printf("%" PRIu64 " stored, %" PRIu64 " failed, %" PRIu64 " skipped in %.1f s; errors: %s\n",
           load->stored, load->failed, load->skipped, seconds,
           rows_error(&load->rows) ? "stopped early"
                                   : tally_errors(&load->tally, errors, sizeof(errors)));
}

static enum exit_code load_file(struct tool *tool, FILE *file)
{
    struct load load = {.tool = tool,
                        .batch = mem_resize(NULL, BATCH_ROWS_MAX, sizeof(struct entry *))};
    enum exit_code code = TOOL_OK;
    int r = 0;

    progress_begin(&load.progress, "loading", file == stdin ? 0 : lines_file_size(file),
                   shoal_now_us());
    load.progress.quiet = tool->arguments.json;
    rows_init(&load.rows, file, &tool->arguments);
    while (r == 0 && read_batch(&load))
        r = write_batch(&load);
    if (load.stored + load.failed > 0)
        progress_end(&load.progress, load.stored + load.failed, shoal_now_us());
    if (r)
        code = tool_refused(r);
    if (rows_error(&load.rows)) {
        (void)fprintf(stderr, "shoal: %s: %s\n", tool->arguments.positional[1],
                      rows_error(&load.rows));
        code = TOOL_ERROR;
    }
    report(&load);
    clear_batch(&load);
    mem_free(load.batch);
    rows_fini(&load.rows);
    return load.failed || load.skipped ? TOOL_ERROR : code;
}

enum exit_code tool_load(struct tool *tool)
{
    struct arguments *arguments = &tool->arguments;
    const char *name = arguments->positional[1];
    enum exit_code code;
    FILE *file;

    if (!arguments->sibling) {
        arguments->options.overwrite = true;
        arguments->options.set |= SHOAL_OPTION_OVERWRITE;
    }
    file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
    if (!file) {
        (void)fprintf(stderr, "shoal: cannot open %s: %s\n", name, strerror(errno));
        return TOOL_ERROR;
    }
    code = load_file(tool, file);
    if (file != stdin && fclose(file))
        code = TOOL_ERROR;
    return code;
}
