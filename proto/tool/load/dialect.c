/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/dialect.h"

#include "proto/base/text.h"
#include "proto/tool/backup/export/json_values.h"
#include "proto/tool/load/titles.h"

#include <stdlib.h>

/* If two delimiters fit a file equally well, the earlier one in this list is chosen. */
#define DELIMITERS ";\t,|"

enum { SAMPLE_SIZE = 1 << 16, LONG_SAMPLE_SIZE = 1 << 20 };

static const char *const format_names[] = {
    [FORMAT_LINES] = "lines", [FORMAT_KEYS] = "keys",   [FORMAT_CSV] = "csv",
    [FORMAT_TSV] = "tsv",     [FORMAT_JSONL] = "jsonl",
};

const char *dialect_format_name(enum format format)
{
    return format_names[format];
}

struct delimiter_name dialect_delimiter_name(char delimiter)
{
    return delimiter == '\t' ? (struct delimiter_name){"\\t"}
                             : (struct delimiter_name){{delimiter}};
}

static bool find_format(const char *name, enum format *ret_format)
{
    if (strcasecmp(name, "ndjson") == 0 || strcasecmp(name, "json") == 0)
        name = "jsonl";
    for (unsigned i = 0; i < ARRAY_SIZE(format_names); i++) {
        if (strcasecmp(name, format_names[i]) == 0) {
            *ret_format = (enum format)i;
            return true;
        }
    }
    return false;
}

static struct dialect dialect_of_name(const struct arguments *arguments)
{
    const char *dot = strrchr(arguments->positional[1], '.');
    enum format format;

    if (!dot || !find_format(dot + 1, &format) || format == FORMAT_KEYS ||
        (format == FORMAT_JSONL && arguments->delimiter))
        return (struct dialect){.format = FORMAT_LINES, .assumed = !arguments->format};
    return (struct dialect){.format = format,
                            .named_lines = format == FORMAT_JSONL && strcasecmp(dot, ".json") != 0};
}

/* Returns what is wrong with the flags, or NULL. */
static const char *read_flags(const struct arguments *arguments, struct dialect *dialect)
{
    const char *delimiter = arguments->delimiter, *key = arguments->key;

    if (arguments->format && !find_format(arguments->format, &dialect->format))
        return "--format takes csv, tsv, jsonl, lines or keys";
    if (dialect->format == FORMAT_JSONL) {
        dialect->key_name = key;
        return delimiter || arguments->header ? "JSON Lines have no --delimiter or --header" : NULL;
    }
    if (dialect->format == FORMAT_KEYS && (delimiter || key))
        return "--format keys has no --delimiter or --key";
    if (delimiter && (strcmp(delimiter, "\\t") == 0 || strcasecmp(delimiter, "tab") == 0))
        delimiter = "\t";
    if (delimiter && strlen(delimiter) != 1)
        return "--delimiter takes one ASCII character, or '\\t' for a tab";
    if (delimiter)
        dialect->delimiter = *delimiter;
    if (key && key[strspn(key, "0123456789")])
        dialect->key_name = key;
    else
        dialect->column = key ? strtoul(key, NULL, 10) : 1;
    dialect->header = arguments->header || dialect->key_name;
    return dialect->column || dialect->key_name
               ? NULL
               : "--key takes a column's name, or its number from 1";
}

/* Applies --as-json, and returns what is wrong with it, or NULL. The flag says that the file is a
 * table with a header, so that its format need not be asked for. */
static const char *read_json_flags(const struct arguments *arguments, struct dialect *dialect)
{
    if (dialect->format == FORMAT_JSONL)
        return arguments->number_count ? "--number is for tables; JSON is stored as it is" : NULL;
    if (!arguments->as_json)
        return arguments->number_count ? "--number needs --as-json, or rows are stored as text"
                                       : NULL;
    if (dialect->format == FORMAT_KEYS)
        return "--format keys has no columns for --as-json";
    dialect->as_json = dialect->header = true;
    if (dialect->assumed)
        dialect->format = FORMAT_CSV;
    return NULL;
}

static bool contains(struct bytes text, char character)
{
    return memchr(text.data, character, text.size) != NULL;
}

struct bytes dialect_sample(struct lines *lines)
{
    struct bytes text = lines_peek(lines, SAMPLE_SIZE);

    line_drop_marks(&text);
    return text;
}

/* How well a delimiter fits the rows of a sample. */
struct fit {
    unsigned rows;       /* all rows that are not blank */
    unsigned containing; /* the rows that have the delimiter */
    unsigned divided;    /* the rows that have it outside quotes */
};

static void fit_add_row(struct fit *fit, struct bytes row, char delimiter, bool divided)
{
    if (!divided && (line_trim(row).size == 0 || line_is_fence(row)))
        return;
    fit->rows++;
    fit->containing += contains(row, delimiter);
    fit->divided += divided;
}

/* A truncated last row would break ties wrongly, so it counts only if it is the only row. */
static struct fit measure_fit(struct lines *lines, char delimiter, bool has_quoting)
{
    const struct bytes sample = dialect_sample(lines);
    bool quoted = false, may_quote = true, found = false;
    struct fit fit = {0};
    size_t start = 0;

    for (size_t i = 0; i < sample.size; i++) {
        const char character = (char)sample.data[i];

        if (has_quoting && character == '"' && (quoted || may_quote))
            quoted = !quoted;
        may_quote = strchr(DELIMITERS "\"\r\n", character) || (may_quote && character == ' ');
        if (!quoted && character == delimiter) {
            found = true;
        } else if (!quoted && (character == '\n' || character == '\r')) {
            fit_add_row(&fit, bytes_of(sample.data + start, i - start), delimiter, found);
            start = i + 1;
            found = false;
        }
    }
    if (lines->ended || fit.rows == 0)
        fit_add_row(&fit, bytes_of(sample.data + start, sample.size - start), delimiter, found);
    return fit;
}

/* Returns the text before the first of the characters `ends`, and removes both from `rest`. */
static struct bytes take_until(struct bytes *rest, const char *ends)
{
    const struct bytes text = *rest;
    size_t size = 0, taken;

    while (size < text.size && !contains(bytes_of_string(ends), (char)text.data[size]))
        size++;
    taken = MIN(size + 1, text.size);
    *rest = bytes_of(text.data + taken, text.size - taken);
    return bytes_of(text.data, size);
}

/* Returns the next line that is not blank, without the blanks around it. */
static struct bytes take_line(struct bytes *rest)
{
    struct bytes line;

    do
        line = line_trim(take_until(rest, "\r\n"));
    while (line.size == 0 && rest->size > 0);
    return line;
}

static bool is_key_name(const struct dialect *dialect, struct bytes cell)
{
    if (dialect->format == FORMAT_CSV && cell.size > 1 && cell.data[0] == '"' &&
        cell.data[cell.size - 1] == '"')
        cell = bytes_of(cell.data + 1, cell.size - 2);
    return text_is(cell, dialect->key_name);
}

/* Returns the first row in which the delimiter makes a column of the name that --key gives. The
 * result is empty if none of the first rows has that column. */
static struct bytes find_key_row(struct bytes sample, const struct dialect *dialect, char delimiter)
{
    for (unsigned i = 0; i < TITLES_ROWS; i++) {
        const struct bytes row = take_line(&sample);

        for (struct bytes rest = row; rest.size > 0;) {
            if (is_key_name(dialect, line_trim(take_until(&rest, (char[]){delimiter, '\0'}))))
                return row;
        }
    }
    return (struct bytes){0};
}

/* Whether the delimiter may only divide a list within a field, as in `1,sms;email`. That is so if
 * the row has another delimiter too, or continues a quoted field. */
static bool may_be_list(struct bytes sample, struct bytes row, char delimiter)
{
    bool quoted = false;

    for (const char *other = DELIMITERS; *other; other++) {
        if (*other != delimiter && contains(row, *other))
            return true;
    }
    for (const uint8_t *at = sample.data; at < row.data; at++)
        quoted ^= *at == '"';
    return quoted;
}

/* Returns the only delimiter that finds the name which --key gives, or 0. That is better evidence
 * than a count of rows, in which the titles of a short table may outnumber the rest. */
static char delimiter_of_header(struct lines *lines, const struct dialect *dialect)
{
    const struct bytes sample = dialect_sample(lines);
    char found = 0;

    for (const char *candidate = DELIMITERS; dialect->key_name && *candidate; candidate++) {
        const struct bytes row = find_key_row(sample, dialect, *candidate);

        if (row.size == 0)
            continue;
        if (found || may_be_list(sample, row, *candidate))
            return 0;
        found = *candidate;
    }
    return found;
}

static void guess_delimiter(struct lines *lines, struct dialect *dialect)
{
    unsigned most = 0;

    dialect->delimiter = delimiter_of_header(lines, dialect);
    if (dialect->delimiter)
        return;
    dialect->delimiter = '\n';
    for (const char *candidate = DELIMITERS; *candidate; candidate++) {
        const unsigned count =
            measure_fit(lines, *candidate, dialect->format == FORMAT_CSV).divided;

        if (count > most) {
            most = count;
            dialect->delimiter = *candidate;
            dialect->rival = 0;
        } else if (count == most && count > 0) {
            dialect->rival = *candidate;
        }
    }
}

/* With the format `lines`, it counts only if it agrees with --delimiter. */
static void read_sep_line(struct lines *lines, struct dialect *dialect)
{
    struct bytes line = dialect_sample(lines);

    if (dialect->format == FORMAT_LINES &&
        (!dialect->delimiter || line.size <= 4 || line.data[4] != (uint8_t)dialect->delimiter))
        return;
    if (line.size > 5 && memcmp(line.data, "sep=", 4) == 0 && !strchr("\r\n", line.data[4]) &&
        strchr("\r\n", line.data[5]) && lines_next(lines, &line) && !dialect->delimiter)
        dialect->delimiter = (char)line.data[4];
}

/* A file without the delimiter would store each whole line as a key. That is right only for a list
 * of single words. */
static bool check_delimiter(struct lines *lines, const struct dialect *dialect, bool given,
                            char *ret_error)
{
    const struct bytes sample = dialect_sample(lines);
    const bool spaces = contains(sample, ' ');
    struct dialect guess = {.format = FORMAT_CSV};

    if (dialect->delimiter == '\n' || line_trim(sample).size == 0 ||
        contains(sample, dialect->delimiter))
        return true;
    guess_delimiter(lines, &guess);
    if ((!given && !spaces && guess.delimiter == '\n' && sample.data[0] != '{') ||
        contains(lines_peek(lines, LINE_SIZE_MAX), dialect->delimiter))
        return true;
    (void)snprintf(
        ret_error, DIALECT_ERROR_SIZE,
        "no line%s contains the delimiter '%s'; try %s--delimiter '%s', another --format, "
        "or --format keys%s if each whole line is a key",
        lines->ended ? "" : " in the first 9 MiB", dialect_delimiter_name(dialect->delimiter).text,
        dialect->assumed && guess.delimiter != '\n' ? "--format csv " : "",
        guess.delimiter == '\n' ? " " : dialect_delimiter_name(guess.delimiter).text,
        given ? " in place of --delimiter" : "");
    return false;
}

/* An append-only file of Redis may have no binary bytes, so it is recognised by its first command,
 * SELECT, or by the timestamp that aof-timestamp-enabled puts before that. */
static bool is_from_redis(struct bytes sample, bool binary)
{
    const uint8_t *end =
        bytes_begin_with_text(sample, "#TS:") ? memchr(sample.data, '\n', sample.size) : NULL;
    const size_t start = end ? (size_t)(end + 1 - sample.data) : 0;

    return bytes_begin_with_text(end ? bytes_of(end + 1, sample.size - start) : sample,
                                 "*2\r\n$6\r\nSELECT") ||
           (binary &&
            (bytes_begin_with_text(sample, "REDIS0") || bytes_begin_with_text(sample, "VALKEY0")));
}

/* Other encodings, such as WINDOWS-1252, would convert UTF-16 without a fault, but to nonsense. */
static bool allows_nul(const char *encoding)
{
    return encoding && (strncasecmp(encoding, "UTF", 3) == 0 || strcasecmp(encoding, "bytes") == 0);
}

/* Returns why the file cannot be loaded as text, or NULL. UTF-16 without a byte order mark can pass
 * for UTF-8, but for its NUL bytes. */
static const char *check_text(const struct arguments *arguments, struct lines *lines)
{
    const struct bytes sample = dialect_sample(lines);
    const bool has_nul = contains(sample, '\0');

    if (!arguments->format && is_from_redis(sample, has_nul || lines->undecodable)) {
        lines->error =
            "this file is from Redis; the manual's use/moving-in.md says how to bring its keys";
    } else if (has_nul && !allows_nul(arguments->encoding) &&
               (!lines->error || lines->undecodable)) {
        lines->error = "the file has NUL bytes, so it is not plain text; name its encoding, as in "
                       "--encoding UTF-16LE or UTF-16BE, or give --encoding UTF-8 or bytes if its "
                       "rows really contain them";
    } else {
        return NULL;
    }
    lines->undecodable = false; /* This cause explains an invalid byte too. */
    return lines->error;
}

/* Returns the delimiter that divides most rows. Returns 0 if none does, or if most rows have ';'.
 */
static char find_other_delimiter(struct lines *lines)
{
    const struct fit usual = measure_fit(lines, ';', true);
    struct dialect guess = {.format = FORMAT_CSV};

    if (2 * usual.containing > usual.rows)
        return 0;
    /* Fields often contain commas, but seldom tabs. */
    if (2 * measure_fit(lines, '\t', true).divided > usual.rows)
        return '\t';
    guess_delimiter(lines, &guess);
    if (guess.delimiter == '\n' ||
        2 * measure_fit(lines, guess.delimiter, true).divided <= usual.rows)
        return 0;
    return guess.delimiter;
}

/* Refuses input that may be CSV or TSV. Its content cannot settle that, because keys such as
 * `59.9,10.7` look the same, and after a wrong guess the rows would replace each other. */
static bool check_assumed_format(struct lines *lines, char *ret_error)
{
    char other;

    if (!find_other_delimiter(lines))
        return true;
    (void)lines_peek(lines, LONG_SAMPLE_SIZE); /* the first rows may be a long preamble */
    other = find_other_delimiter(lines);
    if (!other)
        return true;
    (void)snprintf(ret_error, DIALECT_ERROR_SIZE,
                   "most rows contain '%s', so name the format: --format %s if that divides "
                   "fields that may be quoted, --format keys if each whole line is a key, or "
                   "--format lines --delimiter '%s' if quotes are text (your --delimiter may also "
                   "be another, such as ';')",
                   dialect_delimiter_name(other).text, other == '\t' ? "tsv" : "csv",
                   dialect_delimiter_name(other).text);
    return false;
}

/* Returns the text behind the comments and code fences at its beginning. */
static struct bytes behind_comments(struct bytes text)
{
    for (;;) {
        struct bytes rest = text;
        const struct bytes line = take_line(&rest);
        const uint8_t *end = text.data + text.size;
        const uint8_t *close = bytes_begin_with_text(line, "/*")
                                   ? memmem(line.data, (size_t)(end - line.data), "*/", 2)
                                   : NULL;

        if (close)
            text = bytes_of(close + 2, (size_t)(end - close) - 2);
        else if (rest.size > 0 && (bytes_begin_with_text(line, "#") ||
                                   bytes_begin_with_text(line, "//") || line_is_fence(line)))
            text = rest;
        else
            return text;
    }
}

static void skip_comments(struct lines *lines)
{
    const struct bytes rest = behind_comments(dialect_sample(lines));

    lines_skip(lines, lines_peek(lines, SAMPLE_SIZE).size - rest.size);
}

/* Refuses JSON below a comment or a title, whose commas would otherwise suggest a table. */
static bool check_hidden_json(struct lines *lines, char *ret_error)
{
    struct bytes rest = behind_comments(dialect_sample(lines));
    unsigned titles = 0;

    for (; !json_values_recognise(rest); titles++) {
        if (titles == TITLES_ROWS || contains(take_line(&rest), ';'))
            return true;
    }
    (void)snprintf(ret_error, DIALECT_ERROR_SIZE,
                   "this looks like JSON, so name the format: --format jsonl. Only comments may "
                   "stand above the first object%s",
                   titles ? ". Use --format keys if each whole line is a key" : "");
    return false;
}

/* Checks the format `lines` with its default delimiter. If the user has named that format, another
 * delimiter is not refused, but noted in `overlooked` for a warning. */
static bool check_lines(struct lines *lines, struct dialect *dialect, char *ret_error)
{
    if (dialect->as_json && dialect->assumed) {
        dialect->assumed = false;
        return dialect->delimiter || check_hidden_json(lines, ret_error);
    }
    if (dialect->format != FORMAT_LINES || dialect->delimiter ||
        delimiter_of_header(lines, dialect) == ';')
        return true;
    if (dialect->assumed)
        return check_hidden_json(lines, ret_error) && check_assumed_format(lines, ret_error);
    dialect->overlooked = find_other_delimiter(lines);
    return true;
}

static void choose_delimiter(struct lines *lines, struct dialect *dialect)
{
    static const char defaults[] = {
        [FORMAT_LINES] = ';', [FORMAT_KEYS] = '\n', [FORMAT_TSV] = '\t', [FORMAT_JSONL] = '\n'};
    struct dialect plain = {.format = FORMAT_LINES, .key_name = dialect->key_name};

    if (dialect->format != FORMAT_KEYS && dialect->format != FORMAT_JSONL)
        read_sep_line(lines, dialect);
    if (!dialect->delimiter)
        dialect->delimiter = defaults[dialect->format];
    plain.delimiter = dialect->delimiter;
    if (!dialect->delimiter) {
        guess_delimiter(lines, dialect);
        guess_delimiter(lines, &plain);
    }
    dialect->plain_delimiter = plain.delimiter;
}

bool dialect_choose(const struct arguments *arguments, struct lines *lines,
                    struct dialect *ret_dialect, char ret_error[static DIALECT_ERROR_SIZE])
{
    struct dialect dialect = dialect_of_name(arguments);
    const char *error;

    if (dialect.format == FORMAT_LINES && !arguments->format && !arguments->delimiter &&
        !arguments->header && json_values_recognise(dialect_sample(lines)))
        dialect = (struct dialect){.format = FORMAT_JSONL};
    error = read_flags(arguments, &dialect);
    if (!error)
        error = read_json_flags(arguments, &dialect);
    if (!error)
        error = check_text(arguments, lines);
    if (error) {
        (void)snprintf(ret_error, DIALECT_ERROR_SIZE, "%s", error);
        return false;
    }
    if (!check_lines(lines, &dialect, ret_error))
        return false;
    if (dialect.format == FORMAT_JSONL) {
        skip_comments(lines);
        dialect.spread = json_values_span_lines(dialect_sample(lines));
    }
    choose_delimiter(lines, &dialect);
    *ret_dialect = dialect;
    return check_delimiter(lines, &dialect, arguments->delimiter != NULL, ret_error);
}
