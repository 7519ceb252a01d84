/* SPDX-License-Identifier: Apache-2.0
 *
 * load: stores each row of a file.
 *
 * Concurrent writes of one key would leave siblings. So the file is read in batches, only the last
 * row of each key in a batch is written, and a batch is finished before the next one begins.
 * Puts that may succeed later are repeated at the end of their batch. */
#include "proto/base/memory.h"
#include "proto/base/utf8.h"
#include "proto/base/value_limit.h"
#include "proto/tool/cli/audit.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/cli/request_stats.h"
#include "proto/tool/cli/retry.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/commands/key_set.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/wait.h"
#include "proto/tool/load/rows.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    DEPTH_DEFAULT = 512,
    ERRORS_SHOWN = 3,
    ERRORS_TEXT_SIZE = 512,
    BATCH_ROWS_MAX = 1 << 17,
    BATCH_SIZE_MAX = 16 << 20,
    /* A batch from a slow pipe is written after this time, even if it is not full. */
    BATCH_PIPE_US = 1000 * 1000,
};

struct entry {
    struct bytes key, value; /* views into `data` */
    uint64_t line, consumed, failing_us;
    unsigned index; /* the entry's index in the batch */
    /* Counts this row and the earlier rows that it replaces. It is 0 once the row has been replaced
     * or counted. */
    unsigned rows;
    bool may_apply; /* an attempt under `request_id` may have been stored */
    uint8_t request_id[SHOAL_REQUEST_ID_SIZE];
    uint8_t data[];
};

/* Counts rows that are stored, but perhaps not as the user meant. */
struct warning {
    uint64_t count, first_line;
};

struct load {
    struct tool *tool;
    struct audit audit;
    struct rows rows;
    struct entry **batch;
    size_t batch_count;
    struct progress progress;
    struct request_stats stats;
    struct patience patience;
    struct key_set keys;                        /* the keys that were stored */
    uint64_t stored, replaced, failed, skipped; /* Each row is counted in one of these. */
    struct warning repeated, uncertain, undivided, unreadable, totals, siblings;
    struct warning short_rows;
    uint64_t failing_us; /* Since when all puts have failed, or 0 if the last one succeeded. */
    bool impatient;      /* a put was repeated in vain, so no more are repeated */
    bool repeats, stopped;
};

static void warn(struct warning *warning, uint64_t line)
{
    if (warning->count++ == 0 || line < warning->first_line)
        warning->first_line = line;
}

static uint64_t rows_done(const struct load *load)
{
    return load->stored + load->replaced + load->failed;
}

static void print_key_source(const struct rows *rows, const struct row *first)
{
    const struct dialect *dialect = &rows->dialect;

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
    if (dialect->as_json)
        documents_print_names(&rows->documents);
}

static void print_titles(const struct rows *rows)
{
    const char *what = "they are left out";

    if (rows->titles.count == 0 || !(rows->dialect.header || rows->titles.certain))
        return;
    if (!rows->dialect.header)
        what = "--header would leave out them and the header";
    else if (!rows->titles.certain)
        what = "if that line is the header, it is stored: remove the titles, or give --key NAME";
    (void)fprintf(stderr, "shoal: the rows above line %" PRIu64 " look like titles; %s\n",
                  rows->table_line, what);
}

static struct entry *entry_new(struct load *load, const struct row *row)
{
    const size_t value_at = row->key.size + 1; /* The key is followed by a NUL. */
    struct entry *entry = mem_alloc(sizeof(*entry) + value_at + row->value.size);

    entry->key = bytes_of(memcpy(entry->data, row->key.data, row->key.size), row->key.size);
    entry->value =
        bytes_of(memcpy(entry->data + value_at, row->value.data, row->value.size), row->value.size);
    entry->line = row->line;
    entry->consumed = MIN(load->rows.lines.consumed, load->progress.total);
    entry->index = (unsigned)load->batch_count;
    entry->rows = 1;
    if (row->columns == 1 && load->rows.dialect.delimiter != '\n')
        warn(&load->undivided, row->line);
    if (row->cells.count < load->rows.documents.named)
        warn(&load->short_rows, row->line);
    if (row->columns > 1 && titles_is_total(entry->key))
        warn(&load->totals, row->line);
    if (!text_is_readable((const char *)entry->data))
        warn(&load->unreadable, row->line);
    return entry;
}

static void clear_batch(struct load *load)
{
    while (load->batch_count > 0)
        mem_free(load->batch[--load->batch_count]);
}

/* Returns false if no row is left, if the file cannot be read, or after an interrupt. */
static bool read_batch(struct load *load)
{
    const uint64_t end_us = shoal_now_us() + BATCH_PIPE_US;
    const struct row *row;
    size_t size = 0;

    clear_batch(load);
    while (load->batch_count < BATCH_ROWS_MAX && size < BATCH_SIZE_MAX && !interrupted() &&
           (row = rows_next(&load->rows))) {
        if (row->problem[0]) {
            if (++load->skipped <= ERRORS_SHOWN)
                (void)fprintf(stderr, "shoal: line %" PRIu64 " is skipped: %s\n", row->line,
                              row->problem);
            continue;
        }
        if (rows_done(load) + load->batch_count == 0 && !load->tool->arguments.json)
            print_key_source(&load->rows, row);
        load->batch[load->batch_count] = entry_new(load, row);
        load->batch_count++;
        size += row->key.size + row->value.size;
        if (!load->progress.total && shoal_now_us() > end_us)
            break;
    }
    /* An interrupt also ends the program that feeds a pipe, perhaps in the middle of a row. */
    return load->batch_count > 0 && !rows_error(&load->rows) && !interrupted();
}

static int by_key_and_index(const void *left, const void *right)
{
    const struct entry *a = *(struct entry *const *)left, *b = *(struct entry *const *)right;
    const int order = bytes_compare(a->key, b->key);

    return order ? order : (a->index > b->index) - (a->index < b->index);
}

static void keep_last_rows(struct load *load)
{
    struct entry **sorted = mem_copy(load->batch, load->batch_count * sizeof(struct entry *));

    qsort(sorted, load->batch_count, sizeof(struct entry *), by_key_and_index);
    for (size_t i = 1; i < load->batch_count; i++) {
        if (bytes_equal(sorted[i - 1]->key, sorted[i]->key)) {
            sorted[i]->rows += sorted[i - 1]->rows;
            sorted[i - 1]->rows = 0;
            warn(&load->repeated, sorted[i]->line);
        }
    }
    mem_free(sorted);
}

static void count_stored(struct load *load, struct entry *entry, const struct shoal_reply *reply)
{
    const struct arguments *arguments = &load->tool->arguments;

    if (key_set_add(&load->keys, shoal_text(arguments->positional[0]),
                    shoal_view(entry->key.data, entry->key.size)) ||
        arguments->sibling) {
        load->stored++;
        entry->rows--;
    } else {
        warn(&load->repeated, entry->line);
    }
    load->replaced += entry->rows;
    entry->rows = 0;
    if (reply->siblings > 1 && !arguments->sibling)
        warn(&load->siblings, entry->line);
}

static void count_failed(struct load *load, struct entry *entry)
{
    if (entry->may_apply)
        warn(&load->uncertain, entry->line);
    load->failed += entry->rows;
    entry->rows = 0;
}

/* Some keys may be unavailable while others are stored. If all fail, the load stops. */
static void watch_cluster(struct load *load, const struct shoal_reply *reply, bool first_attempt)
{
    const uint64_t now_us = shoal_now_us();

    if (!reply->failed || !retry_is_worth_waiting(reply)) {
        load->failing_us = 0;
    } else if (first_attempt) {
        load->failing_us = load->failing_us ? load->failing_us : now_us;
        load->stopped |= !load->patience.reached ||
                         now_us >= load->failing_us + load->tool->arguments.retry_seconds * 1000000;
    }
}

static void take_reply(struct load *load, const struct shoal_reply *reply)
{
    struct entry *entry = load->batch[reply->tag];
    const bool first_attempt = entry->failing_us == 0;
    const bool repeats = !load->impatient && !load->stopped &&
                         retry_repeats(&load->patience, load->tool, reply, &entry->failing_us);

    watch_cluster(load, reply, first_attempt);
    if (reply->failed && reply->may_apply != 0) {
        entry->may_apply = true;
        memcpy(entry->request_id, reply->request_id, sizeof(entry->request_id));
    }
    load->repeats |= repeats;
    if (repeats)
        return;
    request_stats_add(&load->stats, reply);
    if (!reply->failed) {
        count_stored(load, entry, reply);
    } else {
        count_failed(load, entry);
        load->impatient |= retry_is_worth_waiting(reply);
        if (load->stats.failed <= ERRORS_SHOWN) {
            (void)fprintf(stderr, "line %" PRIu64 ": ", entry->line);
            tool_print_failure(reply);
        }
    }
    progress_show(&load->progress, entry->consumed, rows_done(load), shoal_now_us());
}

static int await_replies(struct load *load)
{
    const int r = shoal_step(load->tool->shoal, shoal_under_way(load->tool->shoal) ? -1 : 0);
    struct shoal_reply reply;

    while (shoal_next(load->tool->shoal, &reply)) {
        take_reply(load, &reply);
        shoal_reply_fini(&reply);
    }
    return r;
}

/* Submits the put of one row. A full pipeline is refilled only when it is half empty. Replacing
 * each reply at once would make the batches ever smaller, and so each row costlier. */
static int submit(struct load *load, size_t index)
{
    const struct arguments *arguments = &load->tool->arguments;
    const uint64_t depth =
        (arguments->depth ? arguments->depth : DEPTH_DEFAULT) * arguments->connections;
    struct shoal *shoal = load->tool->shoal;
    const struct entry *entry = load->batch[index];
    struct shoal_request request = {.method = SHOAL_PUT,
                                    .bucket = shoal_text(arguments->positional[0]),
                                    .key = {entry->key.data, entry->key.size},
                                    .value = {entry->value.data, entry->value.size},
                                    .options = arguments->options,
                                    .tag = index};
    int r = 0;

    if (entry->may_apply) {
        request.options.set |= SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY;
        request.options.retry = true;
        memcpy(request.options.request_id, entry->request_id, sizeof(entry->request_id));
    }
    if (shoal_under_way(shoal) >= depth) {
        while (r == 0 && shoal_under_way(shoal) > depth / 2)
            r = await_replies(load);
    }
    while (r == 0 && (r = shoal_batch_submit(shoal, &request, NULL)) == SHOAL_E_FULL)
        r = await_replies(load);
    return r;
}

/* Puts the rows that are not counted yet, and takes all replies. */
static int write_round(struct load *load)
{
    int r = 0, waited;

    load->repeats = false;
    for (size_t i = 0; r == 0 && !load->stopped && !interrupted() && i < load->batch_count; i++) {
        if (load->batch[i]->rows && !(load->impatient && load->batch[i]->failing_us))
            r = submit(load, i);
    }
    do
        waited = await_replies(load);
    while (waited == 0 && shoal_under_way(load->tool->shoal) > 0);
    return r ? r : waited;
}

static int write_batch(struct load *load)
{
    int r;

    if (!load->tool->arguments.sibling)
        keep_last_rows(load);
    load->stopped = !audit_announce(&load->audit, &load->patience, load->tool,
                                    shoal_text(load->tool->arguments.positional[0]));
    while ((r = write_round(load)) == 0 && load->repeats && !load->stopped)
        wait_readable(-1, RETRY_PAUSE_US);
    for (size_t i = 0; i < load->batch_count; i++) {
        if (load->batch[i]->rows && (load->batch[i]->failing_us || !interrupted()))
            count_failed(load, load->batch[i]);
    }
    return r;
}

static void print_warning(const struct warning *warning, const char *text)
{
    if (warning->count)
        (void)fprintf(stderr, "shoal: %s: %" PRIu64 ", the first at line %" PRIu64 "\n", text,
                      warning->count, warning->first_line);
}

/* A byte order mark overrules any encoding that the user might name. */
static const char *advise_encoding(const struct rows *rows)
{
    if (!rows->lines.marked)
        return "; if it has another encoding, name that, as in --encoding WINDOWS-1252";
    if (strcmp(rows->lines.encoding, "UTF-8") == 0 && !rows->dialect.as_json)
        return "; correct that line, or store the rows unconverted with --encoding bytes";
    return "; its byte order mark names that encoding, so correct the file";
}

static void print_file_error(const struct tool *tool, const struct rows *rows)
{
    const char *advice = "";

    if (rows->lines.undecodable)
        advice = advise_encoding(rows);
    else if (rows->lines.text.size > LINE_SIZE_MAX)
        advice = "; " VALUE_LIMIT_TEXT;
    tool_complain("%s: %s%s", tool->arguments.positional[1], rows_error(rows), advice);
}

/* GeoJSON and the answers of many services have their rows inside one object. */
static void print_wrapped_rows(const struct load *load)
{
    const struct rows *rows = &load->rows;
    const bool too_long = rows->dialect.format == FORMAT_JSONL && rows->objects == 0 &&
                          rows_error(rows) && rows->lines.text.size > LINE_SIZE_MAX;

    if (too_long) {
        tool_complain("if the file is one object around an array, load the array's elements:");
    } else if (rows->objects == 1 && rows->inner_count > 0 &&
               (rows->member || rows_error(rows) || load->skipped > 0)) {
        tool_complain("the file has only one object; to give a key to each of the %zu rows in it:",
                      rows->inner_count);
    } else {
        return;
    }
    (void)fprintf(stderr, "jq -c '%s%s[]' FILE | shoal load BUCKET - --key MEMBER\n",
                  rows->in_array ? ".[]" : "", too_long ? ".ARRAY" : rows->inner_path);
}

/* Whether rows may have replaced each other, although no flag has asked for that. A set of keys
 * that has overflowed can no longer rule it out. */
static bool may_have_lost_rows(const struct load *load)
{
    const struct arguments *arguments = &load->tool->arguments;

    return !arguments->keep_last && !arguments->sibling &&
           (load->repeated.count > 0 || load->keys.overflowed);
}

/* Without this, the first sign that a table cannot be queried would be an empty result. */
static void print_query_advice(const struct load *load)
{
    const struct dialect *dialect = &load->rows.dialect;
    const bool is_table =
        dialect->header || dialect->format == FORMAT_CSV || dialect->format == FORMAT_TSV;

    if (load->stored == 0)
        return;
    if (dialect->as_json) {
        documents_print_advice(&load->rows.documents, dialect->column);
    } else if (is_table && dialect->delimiter != '\n') {
        tool_complain(
            "the rows are stored as text, but indexes read only JSON objects; to query "
            "the columns, load the file with --as-json, which needs a header with their names");
    }
}

static void report_json(const struct load *load, double seconds, bool complete)
{
    const struct dialect *dialect = &load->rows.dialect;
    json_t *key = dialect->key_name ? json_text(bytes_of_string(dialect->key_name))
                                    : json_integer((json_int_t)dialect->column);

    json_print(json_pack("{s:I, s:I, s:I, s:I, s:I, s:b, s:f, s:s, s:o}", "stored",
                         (json_int_t)load->stored, "replaced", (json_int_t)load->replaced, "failed",
                         (json_int_t)load->failed, "uncertain", (json_int_t)load->uncertain.count,
                         "skipped", (json_int_t)load->skipped, "complete", complete, "seconds",
                         seconds, "format", dialect_format_name(dialect->format), "key", key));
}

static void report(const struct load *load, bool complete)
{
    const struct dialect *dialect = &load->rows.dialect;
    const double seconds = (double)(shoal_now_us() - load->progress.begun_us) / 1e6;
    char errors[ERRORS_TEXT_SIZE];

    if (dialect->rival)
        tool_complain("--delimiter '%s' fits this file equally well",
                      dialect_delimiter_name(dialect->rival).text);
    if (dialect->overlooked && load->undivided.count > 0) {
        tool_complain("warning: most rows lack ';', so whole rows are the keys; --delimiter '%s' "
                      "would divide them",
                      dialect_delimiter_name(dialect->overlooked).text);
    }
    print_warning(&load->repeated, "rows that replace an earlier row with the same key");
    key_set_warn(&load->keys);
    if (may_have_lost_rows(load)) {
        tool_complain("only the last row of each key is stored; choose a --key that is unique, "
                      "accept this with --keep-last, or keep up to siblings_max rows of each key "
                      "(100 by default) with --sibling%s",
                      load->tool->arguments.options.lww ? " in place of --lww" : "");
    }
    print_warning(&load->undivided, "rows without the delimiter, each its own key");
    print_warning(&load->short_rows,
                  "warning: rows with fewer cells than the header, whose last columns are null");
    print_warning(&load->unreadable, "keys that are not printable UTF-8, stored unconverted");
    print_warning(&load->totals, "rows that look like totals, stored like the others");
    print_warning(&load->siblings, "keys that have siblings now");
    print_warning(&load->uncertain, "failed rows that may be stored all the same");
    if (load->rows.header_repeats > 0)
        (void)fprintf(stderr, "shoal: rows that repeat the header, left out: %" PRIu64 "\n",
                      load->rows.header_repeats);
    print_wrapped_rows(load);
    print_query_advice(load);
    if (load->tool->arguments.json) {
        report_json(load, seconds, complete);
        return;
    }
    printf("%" PRIu64 " stored, %" PRIu64 " failed, %" PRIu64 " skipped in %.1f s; errors: %s\n",
           load->stored, load->failed, load->skipped, seconds,
           complete ? request_stats_errors(&load->stats, errors, sizeof(errors)) : "stopped early");
}

static enum exit_code load_file(struct tool *tool, FILE *file)
{
    struct load load = {
        .tool = tool,
        .audit = {.job = tool->arguments.sibling ? "load sibling" : "load overwrite"},
        .batch = mem_resize(NULL, BATCH_ROWS_MAX, sizeof(struct entry *)),
        .keys = {.bytes_max = KEY_SET_BYTES_MAX}};
    bool complete, whole;
    int r = 0;

    interrupt_defer();
    progress_begin(&load.progress, "loading", file == stdin ? 0 : lines_file_size(file),
                   shoal_now_us());
    load.progress.quiet = tool->arguments.json;
    rows_init(&load.rows, file, &tool->arguments);
    print_titles(&load.rows);
    while (r == 0 && !load.stopped && read_batch(&load))
        r = write_batch(&load);
    complete = r == 0 && !load.stopped && !interrupted() && !rows_error(&load.rows);
    if (rows_done(&load) > 0 && complete)
        progress_end(&load.progress, rows_done(&load), shoal_now_us());
    else if (load.progress.shown_us)
        (void)fputc('\n', stderr);
    if (r)
        (void)tool_refused(r);
    if (rows_error(&load.rows) && !interrupted())
        print_file_error(tool, &load.rows);
    report(&load, complete);
    whole = complete && load.failed + load.skipped == 0 && !may_have_lost_rows(&load);
    clear_batch(&load);
    mem_free(load.batch);
    key_set_fini(&load.keys);
    audit_fini(&load.audit);
    rows_fini(&load.rows);
    return whole ? TOOL_OK : TOOL_ERROR;
}

enum exit_code tool_load(struct tool *tool)
{
    struct arguments *arguments = &tool->arguments;
    FILE *file = tool_open_input(arguments->positional[1]);
    enum exit_code code;

    if (!file)
        return TOOL_ERROR;
    if (!arguments->sibling) {
        arguments->options.overwrite = true;
        arguments->options.set |= SHOAL_OPTION_OVERWRITE;
    }
    code = load_file(tool, file);
    if (file != stdin && fclose(file))
        code = TOOL_ERROR;
    return code;
}
