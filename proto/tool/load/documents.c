/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/documents.h"

#include "proto/base/memory.h"
#include "proto/base/shell_word.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/base/words.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>

#include <jansson.h>

/* Each object repeats the names, so without a limit a small file could make huge values. */
enum { HEADER_SIZE_MAX = 256 << 10 };
enum { ADVISED_MAX = 8 };

#define NOT_UNICODE "--as-json needs text, but this is not UTF-8; leave out --encoding bytes"

struct column {
    char *name;     /* NULL if the header's cell is empty */
    char *member;   /* the name as a JSON string; NULL if the column must be empty */
    bool is_number; /* --number names it */
    struct marks marks;
    /* What the cells of a column of strings have looked like so far. */
    bool has_numbers, has_text;
};

void cells_add(struct cells *cells, struct bytes cell)
{
    buffer_append_u32(&cells->encoded, (uint32_t)cell.size);
    buffer_append(&cells->encoded, cell.data, cell.size);
    cells->count++;
    if (line_trim(cell).size > 0)
        cells->used = cells->count;
    cells->size += cell.size + 1;
}

void cells_clear(struct cells *cells)
{
    buffer_clear(&cells->encoded);
    cells->count = cells->used = cells->size = 0;
}

/* Beyond the last cell, it returns empty ones. */
static struct bytes take_cell(struct reader *cells)
{
    return reader_bytes(cells, reader_u32(cells));
}

/* The beginning of a user's text, fit for a message. */
struct excerpt {
    char text[SHELL_WORD_SIZE_MAX + 1];
};

static struct excerpt excerpt_of(struct bytes text)
{
    struct excerpt excerpt = {0};
    const size_t size = MIN(text.size, sizeof(excerpt.text) - 1);

    if (size > 0)
        memcpy(excerpt.text, text.data, size);
    if (size < text.size)
        memset(excerpt.text + size - 3, '.', 3);
    text_make_readable(excerpt.text, size);
    return excerpt;
}

static struct excerpt excerpt_of_name(const char *name)
{
    return excerpt_of(bytes_of_string(name));
}

/* Sets `why`, and returns false. */
__attribute__((format(printf, 2, 3))) static bool refuse(struct documents *documents,
                                                         const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(documents->why, sizeof(documents->why), format, arguments);
    va_end(arguments);
    return false;
}

static int append_dumped(const char *text, size_t size, void *json)
{
    buffer_append(json, text, size);
    return 0;
}

/* Returns false if the text is not UTF-8. */
static bool append_string(struct buffer *json, struct bytes text)
{
    json_auto_t *string = json_stringn((const char *)text.data, text.size);

    return string && json_dump_callback(string, append_dumped, json, JSON_ENCODE_ANY) == 0;
}

/* --- the header --- */

/* `seen` has the number of each earlier column under its name. */
static bool name_column(struct documents *documents, size_t at, struct bytes name, json_t *seen)
{
    struct column *column = &documents->columns[at];
    struct buffer member = {0};
    const json_t *earlier;

    if (memchr(name.data, '\0', name.size) || !append_string(&member, name))
        return refuse(documents, NOT_UNICODE);
    buffer_append_u8(&member, '\0');
    column->member = mem_string((const char *)member.data);
    buffer_fini(&member);
    column->name = memcpy(mem_alloc(name.size + 1), name.data, name.size);
    documents->named = at + 1;
    earlier = json_object_get(seen, column->name);
    if (earlier) {
        return refuse(documents,
                      "columns %lld and %zu are both named '%s'; --as-json needs a header with a "
                      "different name for each column",
                      json_integer_value(earlier), at + 1, excerpt_of(name).text);
    }
    (void)json_object_set_new(seen, column->name, json_integer((json_int_t)at + 1));
    return true;
}

static bool refuse_unknown_column(struct documents *documents, const char *wanted)
{
    char names[sizeof(documents->why) / 2] = "";
    const char *meant = NULL;
    unsigned distance = UINT_MAX;

    for (size_t i = 0; i < documents->named; i++) {
        const char *name = documents->columns[i].name;
        const size_t size = strlen(names);

        if (!name)
            continue;
        if (word_is_closer(excerpt_of_name(wanted).text, name, &distance))
            meant = name;
        if (size + 1 < sizeof(names))
            (void)snprintf(names + size, sizeof(names) - size, "%s'%s'", size ? ", " : "",
                           excerpt_of_name(name).text);
    }
    if (meant && !strchr(wanted, ',')) {
        return refuse(documents, "the header has no column '%s' for --number, but it has '%s'",
                      excerpt_of_name(wanted).text, excerpt_of_name(meant).text);
    }
    return refuse(documents,
                  "the header has no column '%s'; give --number once for each column of numbers, "
                  "with one of the names %s%s",
                  excerpt_of_name(wanted).text, names,
                  strlen(names) + 1 == sizeof(names) ? "..." : "");
}

/* As for --key, case is ignored unless a column matches exactly. */
static bool declare_number(struct documents *documents, const char *wanted)
{
    struct column *found = NULL;

    for (size_t i = 0; i < documents->named; i++) {
        const char *name = documents->columns[i].name;

        if (name && (found ? strcmp(name, wanted) : strcasecmp(name, wanted)) == 0)
            found = &documents->columns[i];
    }
    if (!found)
        return refuse_unknown_column(documents, wanted);
    found->is_number = true;
    return true;
}

bool documents_begin(struct documents *documents, const struct cells *header,
                     const struct arguments *arguments)
{
    struct reader cells = {.rest = buffer_bytes(&header->encoded)};
    json_auto_t *seen = json_object();

    if (header->size > HEADER_SIZE_MAX)
        return refuse(documents, "the header is longer than 256 KiB, which --as-json allows");
    documents->columns = mem_alloc(header->count * sizeof(struct column));
    documents->count = header->count;
    for (size_t i = 0; i < header->count; i++) {
        const struct bytes name = line_trim(take_cell(&cells));

        if (name.size > 0 && !name_column(documents, i, name, seen))
            return false;
    }
    /* pandas and R put the rows' labels there, which may be more than their numbers. */
    if (!documents->columns[0].member)
        documents->columns[0].member = mem_string("\"\"");
    for (unsigned i = 0; i < arguments->number_count; i++) {
        if (!declare_number(documents, arguments->numbers[i]))
            return false;
    }
    return true;
}

void documents_fini(struct documents *documents)
{
    for (size_t i = 0; i < documents->count; i++) {
        mem_free(documents->columns[i].name);
        mem_free(documents->columns[i].member);
    }
    mem_free(documents->columns);
}

/* --- numbers --- */

static void keep_first(uint64_t *first, uint64_t line)
{
    if (!*first)
        *first = line;
}

static void note_mark(struct documents *documents, struct column *column,
                      const struct cell_number *number, uint64_t line)
{
    if (number->mark == MARK_NONE || number->doubtful)
        return;
    keep_first(&column->marks.sure_line[number->mark], line);
    keep_first(&documents->marks.sure_line[number->mark], line);
}

static enum decimal_mark other_mark(enum decimal_mark mark)
{
    return mark == MARK_POINT ? MARK_COMMA : MARK_POINT;
}

/* Returns a line that speaks against a decimal mark in 1.234 or 1,234, or 0. Other columns never
 * decide what a number means. But their decimal commas cast doubt on 1.234, unless its own column
 * has decimal points. */
static uint64_t contrary_line(const struct documents *documents, const struct column *column,
                              enum decimal_mark mark)
{
    if (mark == MARK_POINT && !column->marks.sure_line[MARK_POINT])
        return documents->marks.sure_line[MARK_COMMA];
    return column->marks.sure_line[other_mark(mark)];
}

/* Whether the mark in 1.234 or 1,234 is the decimal mark. The comma needs proof in its column. */
static bool is_decimal_mark(const struct documents *documents, const struct column *column,
                            enum decimal_mark mark)
{
    return !contrary_line(documents, column, mark) &&
           (mark == MARK_POINT || column->marks.sure_line[MARK_COMMA]);
}

/* Returns a line with a number that would have been refused if this sure mark had been known, or 0.
 * Only the file's first decimal comma can say something new about the other columns. */
static uint64_t misread_line(const struct documents *documents, const struct column *column,
                             enum decimal_mark mark)
{
    const bool first_comma = mark == MARK_COMMA && !documents->marks.sure_line[MARK_COMMA];

    for (size_t i = 0; first_comma && i < documents->named; i++) {
        const struct marks *marks = &documents->columns[i].marks;

        if (marks->doubtful_line[MARK_POINT] && !marks->sure_line[MARK_POINT])
            return marks->doubtful_line[MARK_POINT];
    }
    return column->marks.doubtful_line[other_mark(mark)];
}

static void refuse_doubtful(struct documents *documents, const struct column *column,
                            struct bytes cell, const struct cell_number *number)
{
    const uint64_t contrary = contrary_line(documents, column, number->mark);
    const struct excerpt whole = excerpt_of(number->whole), fraction = excerpt_of(number->fraction);
    const char *sign = number->negative ? "-" : "";
    char evidence[sizeof(", as line 18446744073709551615 suggests")] = "";

    if (contrary)
        (void)snprintf(evidence, sizeof(evidence), ", as line %" PRIu64 " suggests", contrary);
    (void)refuse(documents,
                 "'%s' in the column '%s' is either %s%s.%s or %s%s%s%s; write all numbers with a "
                 "decimal point, and without thousands separators",
                 excerpt_of(cell).text, excerpt_of_name(column->name).text, sign, whole.text,
                 fraction.text, sign, whole.text, fraction.text, evidence);
}

static enum document_result append_number(struct documents *documents, struct column *column,
                                          struct bytes cell, uint64_t line, struct buffer *json)
{
    const struct cell_number number = cell_number_read(cell);
    const char *fault = number.grouped ? "has thousands separators; save the file without them"
                                       : "is no plain number such as -1234.5; correct or empty it";
    const uint64_t misread = number.mark != MARK_NONE && !number.doubtful
                                 ? misread_line(documents, column, number.mark)
                                 : 0;

    note_mark(documents, column, &number, line);
    if (misread) {
        (void)refuse(documents,
                     "'%s' shows that the file mixes decimal commas and points, so numbers from "
                     "line %" PRIu64 " on may be misread by a factor of 1000; write all with a "
                     "decimal point and without thousands separators, and load the file again",
                     excerpt_of(cell).text, misread);
        return DOCUMENT_FAULTY_FILE;
    }
    if (number.doubtful && !is_decimal_mark(documents, column, number.mark)) {
        refuse_doubtful(documents, column, cell, &number);
        return DOCUMENT_FAULTY_ROW;
    }
    if (number.doubtful) {
        keep_first(&column->marks.doubtful_line[number.mark], line);
        keep_first(&documents->marks.doubtful_line[number.mark], line);
    }
    if (number.valid && cell_number_append(&number, json))
        return DOCUMENT_MADE;
    (void)refuse(documents, "'%s' in the column '%s' %s", excerpt_of(cell).text,
                 excerpt_of_name(column->name).text,
                 number.valid ? "is too large for a number" : fault);
    return DOCUMENT_FAULTY_ROW;
}

/* --- rows --- */

/* Some programs leave out the empty cells at the end of a row, and others add some to every row.
 * But a single cell is more likely a note below the table. And a row that is wider than the others
 * may have an unquoted delimiter, so nobody can tell which cell belongs to which column. */
static bool fits_header(const struct documents *documents, const struct cells *cells)
{
    return cells->count >= MIN(documents->named, 2) && cells->used <= documents->count &&
           cells->count <= MAX(documents->count, documents->agreed);
}

void documents_preview(struct documents *documents, const struct cells *cells, uint64_t line)
{
    struct reader reader = {.rest = buffer_bytes(&cells->encoded)};

    for (size_t i = 0; fits_header(documents, cells) && i < cells->used; i++) {
        const struct cell_number number = cell_number_read(line_trim(take_cell(&reader)));

        if (documents->columns[i].is_number)
            note_mark(documents, &documents->columns[i], &number, line);
    }
}

/* A leading zero, as in a postal code, is a sign that the digits are meant as text. Where commas
 * divide the cells, "2,3" is more likely a list than a number. */
static void note_look(const struct documents *documents, struct column *column, struct bytes cell)
{
    const struct cell_number number = cell_number_read(cell);
    const bool padded = number.whole.size > 1 && number.whole.data[0] == '0';
    const bool listed = documents->commas_divide && memchr(cell.data, ',', cell.size);

    if ((number.valid || number.grouped) && !padded && !listed)
        column->has_numbers = true;
    else
        column->has_text = true;
}

static enum document_result append_value(struct documents *documents, struct column *column,
                                         struct bytes cell, uint64_t line, struct buffer *json)
{
    if (column->is_number)
        cell = line_trim(cell);
    if (cell.size == 0) {
        text_append(json, "null");
        return DOCUMENT_MADE;
    }
    if (column->is_number)
        return append_number(documents, column, cell, line, json);
    note_look(documents, column, cell);
    if (append_string(json, cell))
        return DOCUMENT_MADE;
    (void)refuse(documents, NOT_UNICODE);
    return DOCUMENT_FAULTY_FILE;
}

enum document_result documents_convert(struct documents *documents, const struct cells *cells,
                                       uint64_t line, struct buffer *json)
{
    struct reader reader = {.rest = buffer_bytes(&cells->encoded)};
    enum document_result result = DOCUMENT_MADE;
    uint8_t separator = '{';

    if (!fits_header(documents, cells)) {
        (void)refuse(documents, "the header has %zu columns, but this row has %zu; %s",
                     documents->count, cells->count,
                     cells->count < documents->named
                         ? "remove it if it is a note, or check its delimiter"
                         : "name each column, and quote cells that contain the delimiter");
        return DOCUMENT_FAULTY_ROW;
    }
    for (size_t i = 0; result == DOCUMENT_MADE && i < documents->count; i++) {
        struct column *column = &documents->columns[i];
        const struct bytes cell = take_cell(&reader);

        if (!column->name && line_trim(cell).size == 0) /* Spreadsheets often save empty columns. */
            continue;
        if (column->member) {
            buffer_append_u8(json, separator);
            text_append(json, column->member);
            buffer_append_u8(json, ':');
            separator = ',';
            result = append_value(documents, column, cell, line, json);
        } else {
            (void)refuse(documents,
                         "column %zu has '%s', but no name in the header; --as-json needs a name "
                         "for each column",
                         i + 1, excerpt_of(cell).text);
            result = DOCUMENT_FAULTY_FILE;
        }
    }
    buffer_append_u8(json, '}');
    return result;
}

/* --- advice --- */

void documents_print_names(const struct documents *documents)
{
    (void)fputs("the header names the columns", stderr);
    for (size_t i = 0; i < MIN(documents->named, ADVISED_MAX); i++) {
        const char *name = documents->columns[i].name;

        (void)fprintf(stderr, " '%s'", name ? excerpt_of_name(name).text : "");
    }
    (void)fputs(documents->named > ADVISED_MAX ? " and so on\n" : "\n", stderr);
}

/* Whether a command can show the whole name. */
static bool is_printable(const char *name)
{
    return name && strlen(name) <= SHELL_WORD_SIZE_MAX && text_is_readable(name);
}

static void advise_numbers(const struct documents *documents, size_t key_column)
{
    unsigned count = 0;

    for (size_t i = 0; i < documents->named; i++) {
        const struct column *column = &documents->columns[i];

        if (!column->has_numbers || column->has_text || i + 1 == key_column ||
            !is_printable(column->name))
            continue;
        if (count++ == 0) {
            (void)fputs("shoal: some columns of digits are stored as strings; to query them as "
                        "numbers, load the file again and add",
                        stderr);
        }
        if (count <= ADVISED_MAX)
            (void)fprintf(stderr, " --number%c%s", column->name[0] == '-' ? '=' : ' ',
                          shell_word(column->name).text);
    }
    if (count > 0)
        (void)fputs(count > ADVISED_MAX ? " and so on\n" : "\n", stderr);
}

/* An index on Sepal.Length would look for the member Length of an object Sepal. */
static void advise_escapes(const struct documents *documents)
{
    for (size_t i = 0; i < documents->named; i++) {
        const char *name = documents->columns[i].name;

        if (name && strpbrk(name, ".[]\\")) {
            (void)fprintf(stderr,
                          "shoal: to index or query a column such as '%s', write a backslash "
                          "before each . [ ] or \\ of its name, and two in the JSON of --where\n",
                          excerpt_of_name(name).text);
            return;
        }
    }
}

/* A German table writes twelve thousand as 12.000, and may have no fraction that shows it. */
static void warn_of_doubtful_points(const struct documents *documents)
{
    if (!documents->marks.doubtful_line[MARK_POINT] || documents->marks.sure_line[MARK_POINT])
        return;
    (void)fprintf(stderr,
                  "shoal: warning: numbers like 1.234 were read with a decimal point, the first at "
                  "line %" PRIu64
                  "; if their points separate thousands, remove those and load the file again\n",
                  documents->marks.doubtful_line[MARK_POINT]);
}

void documents_print_advice(const struct documents *documents, size_t key_column)
{
    warn_of_doubtful_points(documents);
    advise_numbers(documents, key_column);
    advise_escapes(documents);
}
