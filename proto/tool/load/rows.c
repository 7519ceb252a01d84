/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/rows.h"

#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/text_file.h"
#include "proto/base/value_limit.h"

#include <csv.h>
#include <ctype.h>
#include <inttypes.h>
#include <limits.h>

static void fail(struct rows *rows, const char *why)
{
    (void)snprintf(rows->error, sizeof(rows->error), "line %" PRIu64 ": %.*s", rows->row.line,
                   (int)sizeof(rows->documents.why), why);
}

static void set_problem(struct row *row, const char *problem)
{
    if (!row->problem[0])
        (void)snprintf(row->problem, sizeof(row->problem), "%s", problem);
}

/* Notes the column if its name is the one that --key gives. Case is ignored, unless another column
 * matches exactly. */
static void match_column(struct dialect *dialect, struct bytes name, unsigned long column)
{
    const struct bytes wanted = bytes_of_string(dialect->key_name);

    if (bytes_equal(name, wanted) || (!dialect->column && text_is(name, dialect->key_name)))
        dialect->column = column;
}

static void take_field(struct rows *rows, struct bytes field)
{
    struct dialect *dialect = &rows->dialect;
    struct row *row = &rows->row;
    const uint8_t *line_end = field.size > 0 ? memchr(field.data, '\n', field.size) : NULL;

    if (line_end && memchr(line_end, '\t', field.size - (size_t)(line_end - field.data)))
        row->tab_below = true;
    row->columns++;
    if (line_trim(field).size > 0) {
        row->empty = false;
        row->used = row->columns;
    }
    if (rows->in_header)
        row_shape_add(&row->shape, row->columns, line_trim(field));
    if (rows->in_header && dialect->key_name)
        match_column(dialect, line_trim(field), row->columns);
    if (row->columns <= dialect->column && field.size > 0 && field.data[field.size - 1] == '\\')
        row->may_escape = true;
    if (row->columns == dialect->column)
        buffer_append(&row->key, field.data, field.size);
    if (dialect->as_json)
        cells_add(&row->cells, field);
}

/* Returns the cell that begins at `*at`, if quotes are text, and moves `*at` behind its delimiter.
 * It drops the spaces around the cell, as the CSV parser does where there are no quotes. */
static struct bytes next_plain_cell(struct bytes line, char delimiter, size_t *at)
{
    const uint8_t *found = memchr(line.data + *at, delimiter, line.size - *at);
    size_t start = *at, end = found ? (size_t)(found - line.data) : line.size;

    *at = end + 1;
    while (start < end && isblank(line.data[end - 1]))
        end--;
    while (start < end && isblank(line.data[start]))
        start++;
    return bytes_of(line.data + start, end - start);
}

static void split_plain(struct rows *rows, struct bytes line)
{
    for (size_t at = 0; at <= line.size;) {
        const struct bytes cell = next_plain_cell(line, rows->dialect.delimiter, &at);

        take_field(rows, cell);
        rows->row.opens_quote |= bytes_begin_with_text(cell, "\"");
    }
}

/* Counts the cells that the line has if its quotes are text. */
static unsigned long count_plain_cells(struct bytes line, char delimiter)
{
    unsigned long count = 1;

    for (size_t i = 0; i < line.size; i++)
        count += line.data[i] == (uint8_t)delimiter;
    return count;
}

/* --- quotes that are read as text --- */

/* Returns how many quotations are open behind the cell, if `open` were before it. A quote behind a
 * backslash is escaped, and an inch mark opens nothing. */
static size_t count_open_quotes(struct bytes cell, size_t open)
{
    for (size_t i = 0; i < cell.size; i++) {
        const uint8_t before = i > 0 ? cell.data[i - 1] : 0;
        const bool is_last = i + 1 == cell.size;

        if (cell.data[i] != '"' || before == '\\')
            continue;
        if (open == 0)
            open = i == 0 || !(isdigit(before) || is_last);
        else if (isblank(before) && !is_last && !isblank(cell.data[i + 1]))
            open++;
        else
            open--;
    }
    return open;
}

/* Whether the row would have another key, or further lines, if its writer meant its quotes to
 * enclose text. That is so if they may enclose the key's cell, a delimiter up to the one behind the
 * cell `key`, or the line's end. With a `key` of 0, only the last counts.
 * It also corrects the row's `used`, so that it does not count what quotes enclose. */
static bool quotes_leave_doubt(struct rows *rows, struct bytes line, unsigned long key)
{
    bool quoted = false; /* the field has begun with a quote */
    bool may_go_on = false, doubt = false;
    unsigned long fields = 0;
    size_t open = 0;

    for (size_t at = 0, column = 1; at <= line.size; column++) {
        const struct bytes cell = next_plain_cell(line, rows->dialect.delimiter, &at);

        if (open == 0) {
            quoted = bytes_begin_with_text(cell, "\"");
            fields++;
        }
        if (cell.size == 0)
            continue;
        rows->row.used = fields;
        doubt |= may_go_on && !quoted && memchr(cell.data, '"', cell.size);
        open = count_open_quotes(cell, open);
        if (column <= key) {
            doubt |= quoted && (open > 0 || (column == key && cell.data[cell.size - 1] == '"'));
            may_go_on |= quoted || open > 0;
        }
    }
    return doubt || (quoted && open > 0);
}

/* If nobody has named the format, nobody has said that quotes are text. */
static void split_lines(struct rows *rows, struct bytes line)
{
    split_plain(rows, line);
    if (rows->dialect.assumed && memchr(line.data, '"', line.size) &&
        quotes_leave_doubt(rows, line, rows->dialect.column)) {
        set_problem(&rows->row, "it seems to have a quoted field, so name the format: --format csv "
                                "if quotes enclose fields, or --format lines if they are text");
    }
}

/* --- CSV and TSV --- */

struct csv_row {
    struct rows *rows;
    struct csv_parser parser;
    bool ended;
};

static void on_field(void *data, size_t size, void *context)
{
    take_field(((struct csv_row *)context)->rows, bytes_of(data, size));
}

static void on_row_end(int, void *context)
{
    ((struct csv_row *)context)->ended = true;
}

/* Passes one line to the CSV parser. Returns false if a quote is misplaced. */
static bool feed(struct csv_row *csv, struct bytes line)
{
    /* The parser's buffer grows in steps of this size, so one step is enough for the row so far. */
    csv_set_blk_size(&csv->parser, csv->rows->row.text.size + 1);
    if (csv_parse(&csv->parser, line.data, line.size, on_field, on_row_end, csv) != line.size)
        return false;
    if (csv->ended)
        fail(csv->rows, "a lone CR ends this row, but LF ends others; convert the line ends");
    return csv_parse(&csv->parser, "\n", 1, on_field, on_row_end, csv) == 1;
}

struct quote_problem {
    char text[DIALECT_ERROR_SIZE / 2];
};

/* The advice names the delimiter, because that of `--format lines` is ';' for any file. */
static struct quote_problem explain_quote(const struct dialect *dialect, const char *what)
{
    struct quote_problem problem;
    char flags[sizeof("keys --header without --key")];

    if (dialect->plain_delimiter == '\n') {
        (void)snprintf(flags, sizeof(flags), "keys%s without --key",
                       dialect->header ? " --header" : "");
    } else {
        (void)snprintf(flags, sizeof(flags), "lines --delimiter '%s'",
                       dialect_delimiter_name(dialect->plain_delimiter).text);
    }
    (void)snprintf(problem.text, sizeof(problem.text),
                   "%s; correct it, or if all quotes in the file are text, use --format %s", what,
                   flags);
    return problem;
}

/* Forgets the cells that the CSV parser has found, and reads the line's quotes as text. */
static void split_again(struct rows *rows, struct bytes line)
{
    struct row *row = &rows->row;

    row->used = row->columns = 0;
    row->shape = (struct row_shape){0};
    buffer_clear(&row->key);
    cells_clear(&row->cells);
    split_plain(rows, line);
}

/* A misplaced quote, as in `nail,5" long`, comes from a program that does not quote its fields. So
 * it is treated as ordinary text. The key stands if the CSV parser has found it before that quote.
 */
static void take_unquoted(struct rows *rows, struct bytes line)
{
    struct row *row = &rows->row;
    const bool has_key = row->columns >= MAX(rows->dialect.column, 1) && !row->may_escape;

    row->empty = false;
    if (has_key)
        row->columns = count_plain_cells(line, rows->dialect.delimiter);
    else
        split_again(rows, line);
    if (quotes_leave_doubt(rows, line, has_key ? 0 : rows->dialect.column)) {
        set_problem(
            row,
            explain_quote(&rows->dialect, "a misplaced quote hides the key or the row's end").text);
    }
}

/* The same for --as-json, which needs all cells. If one of them begins with a quote, the program
 * does quote its fields, and the row has no clear meaning. */
static void take_unquoted_cells(struct rows *rows, struct bytes line)
{
    split_again(rows, line);
    if (rows->row.opens_quote || quotes_leave_doubt(rows, line, ULONG_MAX))
        set_problem(&rows->row, explain_quote(&rows->dialect, "a quote is misplaced").text);
}

static bool read_more_lines(struct csv_row *csv)
{
    struct buffer *text = &csv->rows->row.text;
    struct bytes line;

    while (!csv->ended) {
        if (text->size > LINE_SIZE_MAX || !lines_next(&csv->rows->lines, &line))
            return false;
        buffer_append_u8(text, '\n');
        buffer_append(text, line.data, line.size);
        if (!feed(csv, line))
            return false;
    }
    return true;
}

static void split_csv(struct rows *rows, struct bytes line)
{
    struct csv_row csv = {.rows = rows};

    (void)csv_init(&csv.parser, CSV_STRICT);
    csv_set_delim(&csv.parser,
                  rows->dialect.delimiter == '\n' ? 0 : (uint8_t)rows->dialect.delimiter);
    if (!feed(&csv, line))
        (rows->dialect.as_json ? take_unquoted_cells : take_unquoted)(rows, line);
    else if (!read_more_lines(&csv))
        fail(rows, explain_quote(&rows->dialect, "a quoted field is not closed properly").text);
    csv_free(&csv.parser);
}

/* Whether the row's first quote follows a delimiter and a space, as in `1, "big`. */
static bool has_spaced_cells(struct bytes text, char delimiter)
{
    const uint8_t *quote = memchr(text.data, '"', text.size);

    return quote && quote - text.data >= 2 && quote[-1] == ' ' && quote[-2] == (uint8_t)delimiter;
}

/* Counts the cells that the line seems to have if its quotes are text. A comma or the like is
 * punctuation if it ends a line that has no other cells, or if a space follows it, unless the cells
 * are `spaced`. */
static unsigned long count_likely_cells(struct bytes line, char delimiter, bool spaced)
{
    unsigned long count = 1;

    if (delimiter == '\t')
        return count_plain_cells(line, delimiter);
    for (size_t i = 0; i < line.size; i++) {
        if (line.data[i] == (uint8_t)delimiter)
            count += i + 1 < line.size ? spaced || line.data[i + 1] != ' ' : count > 1;
    }
    return count;
}

/* Whether a row of several lines looks like as many rows, between two quotes that are only text.
 * Such quotes make valid CSV too, so only the lines between them can tell. Prose has no tabs, so in
 * TSV one is enough. Otherwise most further lines must have the cells of a whole row. A single one
 * proves little, so then the first line must be whole too. */
static bool swallows_rows(const struct rows *rows)
{
    const char delimiter = rows->dialect.delimiter;
    struct bytes rest = buffer_bytes(&rows->row.text);
    const bool spaced = has_spaced_cells(rest, delimiter);
    const struct bytes line = text_file_next_line(&rest);
    unsigned long first, width = rows->width, further = 0, whole = 0;

    if (rest.size == 0)
        return false;
    if (delimiter == '\t' && rows->row.tab_below)
        return true;
    first = count_likely_cells(line, delimiter, spaced);
    if (!width)
        width = first > 1 && !rows->in_header ? first : rows->row.columns;
    while (rest.size > 0) {
        const struct bytes next = text_file_next_line(&rest);
        const unsigned long cells = count_likely_cells(next, delimiter, spaced);

        if (line_trim(next).size == 0)
            continue;
        further++;
        whole += cells == width || (cells == first && first > width);
    }
    return 2 * whole > further && (whole > 1 || first >= width);
}

static bool check_quotes(struct rows *rows)
{
    char why[DIALECT_ERROR_SIZE];

    if (rows->multiline || !swallows_rows(rows))
        return true;
    (void)snprintf(why, sizeof(why),
                   "quotes join the rows from here to line %" PRIu64
                   " into one; add --multiline if a field spans these lines. %s",
                   rows->lines.number,
                   explain_quote(&rows->dialect, "Otherwise a quote is misplaced").text);
    fail(rows, why);
    return false;
}

/* Finds swallowed rows, a last row that was cut off, and cells that may have moved away from their
 * names. Returns false if the load must stop. */
static bool check_table_row(struct rows *rows)
{
    struct row *row = &rows->row;

    if (!check_quotes(rows))
        return false;
    if (rows->lines.unended && row->columns < rows->width) {
        (void)snprintf(row->problem, sizeof(row->problem),
                       "the file seems cut off, because its last row has %lu of %lu cells and no "
                       "line end; if the row is whole, end it with one",
                       row->columns, rows->width);
    }
    if (rows->dialect.key_name && rows->dialect.column > 1 && !rows->dialect.as_json &&
        row->used > rows->header_columns) {
        set_problem(row, "it has more cells than the header, so its key may have moved; quote "
                         "cells that contain the delimiter, or if they all lie behind the key, "
                         "give --header and the number of its column");
    }
    if (!rows->dialect.header && row->line >= rows->table_line)
        rows->width = rows->width ? MIN(rows->width, row->columns) : row->columns;
    return true;
}

/* --- JSON Lines --- */

static void take_member(struct row *row, json_t *object, const char *name)
{
    json_t *key = json_key_find(object, name);
    void *inner = json_object_iter(key);

    if (json_key_append(key, &row->key))
        return;
    if (inner) {
        (void)snprintf(row->problem, sizeof(row->problem),
                       "the member '%s' is an object; name a member of it, as in --key '%s.%s'",
                       name, name, json_object_iter_key(inner));
    } else {
        (void)snprintf(row->problem, sizeof(row->problem),
                       "the member '%s' is %s; --key names another", name,
                       key ? "neither a string nor an exact integer" : "missing");
    }
}

static void examine_first_object(struct rows *rows, json_t *object)
{
    rows->in_array = rows->values.in_array;
    rows->inner_count = json_key_find_rows(object, rows->inner_path);
    rows->may_wrap = rows->inner_count > 0 || json_key_may_be_wrapper(object);
}

static void split_json(struct rows *rows, struct bytes text)
{
    struct row *row = &rows->row;
    json_error_t error;
    json_auto_t *object = json_values_parse(text, &error);

    row->empty = false;
    if (!rows->dialect.key_name && json_object_get(object, "shoal_export")) {
        fail(rows, "this file is an export; use 'shoal import'");
    } else if (json_is_object(object)) {
        rows->object_line = row->line;
        if (rows->objects++ == 0)
            examine_first_object(rows, object);
        if (!rows->dialect.key_name)
            rows->dialect.key_name = rows->member = mem_string(json_key_default_name(object));
        take_member(row, object, rows->dialect.key_name);
    } else {
        (void)snprintf(row->problem, sizeof(row->problem), "not a JSON object: %s",
                       object ? "an array, or a single value" : error.text);
    }
}

/* Call it at the end of the file. A lone object is a row if --key finds its member, or if it is an
 * element of an array or a line of JSON Lines. */
static void check_wrapped_rows(struct rows *rows)
{
    const bool is_row =
        !rows->member || rows->in_array || (rows->dialect.named_lines && !rows->dialect.spread);

    if (!rows_error(rows) && rows->objects == 1 && rows->may_wrap && !is_row) {
        rows->row.line = rows->object_line;
        fail(rows, "the file is one object that may contain the rows; pick those out with jq, or "
                   "if it is itself a row, name the member with its key in --key");
    }
}

/* --- any format --- */

static void clear_row(struct row *row)
{
    *row = (struct row){.text = row->text, .key = row->key, .cells = row->cells, .empty = true};
    cells_clear(&row->cells);
    buffer_clear(&row->text);
    buffer_clear(&row->key);
}

static bool read_spread_json(struct rows *rows)
{
    struct row *row = &rows->row;

    if (rows_error(rows))
        return false;
    clear_row(row);
    if (json_values_next(&rows->values, &rows->lines, &row->text, &row->line))
        split_json(rows, buffer_bytes(&row->text));
    else if (rows->values.error)
        fail(rows, rows->values.error);
    return !row->empty && !rows_error(rows);
}

static bool read_row(struct rows *rows)
{
    const enum format format = rows->dialect.format;
    struct row *row = &rows->row;
    struct bytes line;

    if (rows->dialect.spread)
        return read_spread_json(rows);
    do {
        if (rows_error(rows) || !lines_next(&rows->lines, &line))
            return false;
        clear_row(row);
        row->line = rows->lines.number;
        buffer_append(&row->text, line.data, line.size);
        if (line_trim(line).size == 0 || (format != FORMAT_KEYS && line_is_fence(line)))
            continue;
        if (format == FORMAT_JSONL)
            split_json(rows, line);
        else if (format == FORMAT_CSV || format == FORMAT_TSV)
            split_csv(rows, line);
        else
            split_lines(rows, line);
    } while (row->empty);
    return !rows_error(rows);
}

/* Returns a reader of a copy of the next rows, so that those rows are not consumed. */
static struct rows look_ahead(struct rows *rows)
{
    const struct bytes sample = dialect_sample(&rows->lines);
    struct rows ahead = {.lines = {.number = rows->lines.number, .ended = true},
                         .dialect = rows->dialect,
                         .in_header = rows->in_header};

    buffer_append(&ahead.lines.text, sample.data, sample.size);
    return ahead;
}

/* Reads the next row of that copy. The sample's last row is left out if it may be cut short. */
static bool read_ahead(const struct rows *rows, struct rows *ahead)
{
    return ahead->lines.text.size > 0 && read_row(ahead) &&
           (rows->lines.ended || lines_ready(&ahead->lines));
}

static void find_titles(struct rows *rows)
{
    struct rows ahead = look_ahead(rows);
    struct row_shape shapes[TITLES_ROWS];
    uint64_t lines[TITLES_ROWS] = {0};
    unsigned count = 0;

    for (; ahead.lines.text.size > 0 && count < TITLES_ROWS && read_row(&ahead); count++) {
        shapes[count] = ahead.row.shape;
        shapes[count].has_key_name = ahead.dialect.key_name && ahead.dialect.column;
        lines[count] = ahead.row.line;
        ahead.dialect.column = rows->dialect.column;
    }
    rows->titles = titles_find(shapes, count, rows->dialect.key_name != NULL);
    rows->table_line = lines[rows->titles.count];
    rows_fini(&ahead);
}

static bool read_header(struct rows *rows)
{
    const unsigned long column = rows->dialect.column;

    for (unsigned i = 0; i <= (rows->titles.certain ? rows->titles.count : 0); i++) {
        rows->dialect.column = column;
        if (!read_row(rows))
            return false;
    }
    if (!check_quotes(rows))
        return false;
    rows->width = rows->row.used;
    rows->header_columns = rows->row.columns;
    if (rows->row.columns > 1)
        buffer_append(&rows->header, rows->row.text.data, rows->row.text.size);
    return true;
}

/* Compares the first rows with the header, for a load that relies on its names. Returns false if
 * those may belong to other columns. Notes with a single cell, faulty rows and repeated headers
 * prove nothing. */
static bool check_width(struct rows *rows)
{
    const unsigned long wider = rows->row.columns + 1;
    struct rows ahead = look_ahead(rows);
    const struct row *row = &ahead.row;
    unsigned long narrowest = 0;
    bool has_unnamed = false;

    ahead.width = rows->width;
    while (read_ahead(rows, &ahead)) {
        if (row->columns == 1 || row->problem[0] || (!rows->multiline && swallows_rows(&ahead)) ||
            bytes_equal(buffer_bytes(&row->text), buffer_bytes(&rows->header)))
            continue;
        narrowest = narrowest ? MIN(narrowest, row->columns) : row->columns;
        has_unnamed |= row->columns == wider && row->used == wider;
    }
    rows_fini(&ahead);
    rows->documents.agreed = narrowest;
    if (narrowest != wider || !has_unnamed)
        return true;
    fail(rows, "the rows have one cell more than this header; if their first column has no name, "
               "as with R's write.table, begin the header with a delimiter. Otherwise name the "
               "last column, or quote cells that contain the delimiter");
    return false;
}

/* --- rows as JSON objects --- */

static void preview_numbers(struct rows *rows)
{
    struct rows ahead = look_ahead(rows);

    while (read_ahead(rows, &ahead))
        documents_preview(&rows->documents, &ahead.row.cells, ahead.row.line);
    rows_fini(&ahead);
}

/* Numbers can be names, such as years. So they count against a header only if nothing speaks for
 * it. */
static bool seems_data(const struct row *header, const struct arguments *arguments)
{
    return header->shape.numbers && !header->shape.has_usual_name && !arguments->header;
}

static void begin_documents(struct rows *rows, const struct arguments *arguments)
{
    const struct row *header = &rows->row;

    rows->documents.commas_divide = rows->dialect.delimiter == ',';
    if (header->problem[0]) {
        fail(rows, header->problem);
    } else if (seems_data(header, arguments) && !rows->dialect.key_name) {
        fail(rows, "this row has numbers, so it looks like data, but --as-json needs a header with "
                   "the names of the columns; add one, or give --header if this is it");
    } else if (!documents_begin(&rows->documents, &header->cells, arguments)) {
        fail(rows, rows->documents.why);
    } else if (check_width(rows) && arguments->number_count > 0) {
        preview_numbers(rows);
    }
}

/* Returns false if the rest of the file cannot be read. */
static bool make_document(struct rows *rows)
{
    struct row *row = &rows->row;
    enum document_result result;

    buffer_clear(&rows->document);
    result = documents_convert(&rows->documents, &row->cells, row->line, &rows->document);
    row->value = buffer_bytes(&rows->document);
    if (result == DOCUMENT_FAULTY_ROW)
        set_problem(row, rows->documents.why);
    if (result == DOCUMENT_FAULTY_FILE)
        fail(rows, rows->documents.why);
    return result != DOCUMENT_FAULTY_FILE;
}

/* Returns NULL if the bytes are to be stored as they are. */
static const char *encoding_of(const struct arguments *arguments)
{
    if (!arguments->encoding)
        return "UTF-8";
    return strcasecmp(arguments->encoding, "bytes") == 0 ? NULL : arguments->encoding;
}

void rows_init(struct rows *rows, FILE *file, const struct arguments *arguments)
{
    const struct row *header = &rows->row;

    *rows = (struct rows){.lines = {.file = file, .encoding = encoding_of(arguments)},
                          .in_header = true,
                          .multiline = arguments->multiline};
    if (!dialect_choose(arguments, &rows->lines, &rows->dialect, rows->error))
        return;
    if (rows->dialect.format != FORMAT_JSONL)
        find_titles(rows);
    if (!rows->dialect.header || !read_header(rows))
        return;
    rows->in_header = false;
    if (rows->dialect.column) {
        if (rows->dialect.as_json)
            begin_documents(rows, arguments);
        else if (rows->dialect.key_name)
            (void)check_width(rows);
        return;
    }
    (void)snprintf(rows->error, sizeof(rows->error),
                   "line %" PRIu64 ": the header has no column '%s': %.*s", header->line,
                   arguments->key, (int)header->text.size, (const char *)header->text.data);
}

const struct row *rows_next(struct rows *rows)
{
    struct row *row = &rows->row;

    rows->in_header = false;
    for (;; rows->header_repeats++) {
        if (!read_row(rows)) {
            check_wrapped_rows(rows);
            return NULL;
        }
        if (!bytes_equal(buffer_bytes(&row->text), buffer_bytes(&rows->header)))
            break;
    }
    if (rows->dialect.format != FORMAT_JSONL && !check_table_row(rows))
        return NULL;
    row->value = buffer_bytes(&row->text);
    if (rows->dialect.as_json && !row->problem[0] && !make_document(rows))
        return NULL;
    if (row->key.size == 0)
        set_problem(row, rows->dialect.column == 1 ? "the first field, its key, is empty"
                                                   : "its key is missing or empty");
    if (row->key.size > SHOAL_KEY_SIZE_MAX)
        set_problem(row, "its key is longer than 1024 bytes");
    if (row->value.size > SHOAL_VALUE_SIZE_MAX)
        set_problem(row, "it is too long: " VALUE_LIMIT_TEXT);
    return row;
}

const char *rows_error(const struct rows *rows)
{
    return rows->lines.error ? rows->lines.error : rows->error[0] ? rows->error : NULL;
}

void rows_fini(struct rows *rows)
{
    lines_fini(&rows->lines);
    buffer_fini(&rows->row.text);
    buffer_fini(&rows->row.key);
    buffer_fini(&rows->row.cells.encoded);
    buffer_fini(&rows->header);
    buffer_fini(&rows->document);
    documents_fini(&rows->documents);
    mem_free(rows->member);
}
