/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/dialect.h"

#include "proto/tool/backup/export/json_values.h"

#include <stdlib.h>

/* If two delimiters fit a file equally well, the earlier one in this list is chosen. */
#define DELIMITERS ";\t,|"

enum { SAMPLE_SIZE = 1 << 16 };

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

static enum format format_of_file(const struct arguments *arguments)
{
    const char *dot = strrchr(arguments->positional[1], '.');
    enum format format;

    if (!dot || !find_format(dot + 1, &format) || format == FORMAT_KEYS ||
        (format == FORMAT_JSONL && arguments->delimiter))
        return FORMAT_LINES;
    return format;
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

/* Counts the rows that have the delimiter outside quotes. A truncated last row would break ties
 * wrongly, so it counts only if it is the only row. */
static unsigned count_rows(struct bytes sample, bool truncated, char delimiter)
{
    bool quoted = false, may_quote = true, found = false;
    unsigned count = 0, rows = 0;

    for (size_t i = 0; i < sample.size; i++) {
        const char character = (char)sample.data[i];

        if (character == '"' && (quoted || may_quote))
            quoted = !quoted;
        may_quote = strchr(DELIMITERS "\"\r\n", character) || (may_quote && character == ' ');
        found |= !quoted && character == delimiter;
        if (!quoted && (character == '\n' || character == '\r')) {
            count += found;
            rows++;
            found = false;
        }
    }
    return count + (found && (!truncated || rows == 0));
}

static void guess_delimiter(struct lines *lines, struct dialect *dialect)
{
    const struct bytes sample = dialect_sample(lines);
    unsigned most = 0;

    dialect->delimiter = '\n';
    for (const char *candidate = DELIMITERS; *candidate; candidate++) {
        const unsigned count = count_rows(sample, !lines->ended, *candidate);

        if (count > most) {
            most = count;
            dialect->delimiter = *candidate;
            dialect->rival = 0;
        } else if (count == most && count > 0) {
            dialect->rival = *candidate;
        }
    }
}

static void read_sep_line(struct lines *lines, struct dialect *dialect)
{
    struct bytes line = dialect_sample(lines);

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
    struct dialect guess = {0};

    if (dialect->delimiter == '\n' || line_trim(sample).size == 0 ||
        contains(sample, dialect->delimiter))
        return true;
    guess_delimiter(lines, &guess);
    if ((!given && !spaces && guess.delimiter == '\n' && sample.data[0] != '{') ||
        contains(lines_peek(lines, LINE_SIZE_MAX), dialect->delimiter))
        return true;
    (void)snprintf(
        ret_error, DIALECT_ERROR_SIZE,
        "no line%s contains the delimiter '%s'; try --delimiter '%s', --format csv, tsv or "
        "jsonl, or --format keys if each whole line is a key",
        lines->ended ? "" : " in the first 9 MiB", dialect_delimiter_name(dialect->delimiter).text,
        guess.delimiter == '\n' ? " " : dialect_delimiter_name(guess.delimiter).text);
    return false;
}

static bool begins_with(struct bytes text, const char *prefix)
{
    return text.size >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

/* Returns why the file cannot be loaded as text, or NULL. An append-only file of Redis may have no
 * binary bytes, so it is recognised by its first command, SELECT, or by the
 * timestamp that aof-timestamp-enabled puts before that. */
static const char *check_text(struct bytes sample)
{
    const bool binary = contains(sample, '\0');
    const uint8_t *end =
        begins_with(sample, "#TS:") ? memchr(sample.data, '\n', sample.size) : NULL;
    const size_t start = end ? (size_t)(end + 1 - sample.data) : 0;

    if (begins_with(end ? bytes_of(end + 1, sample.size - start) : sample, "*2\r\n$6\r\nSELECT") ||
        (binary && (begins_with(sample, "REDIS") || begins_with(sample, "VALKEY"))))
        return "this file is from Redis; the manual's use/moving-in.md says how to bring its keys";
    return binary ? "the file has NUL bytes, so it is not text; if its rows really contain them, "
                    "name its --format"
                  : NULL;
}

bool dialect_choose(const struct arguments *arguments, struct lines *lines,
                    struct dialect *ret_dialect, char ret_error[static DIALECT_ERROR_SIZE])
{
    static const char defaults[] = {
        [FORMAT_LINES] = ';', [FORMAT_KEYS] = '\n', [FORMAT_TSV] = '\t', [FORMAT_JSONL] = '\n'};
    struct dialect dialect = {.format = format_of_file(arguments)};
    const char *error;

    if (dialect.format == FORMAT_LINES && !arguments->format && !arguments->delimiter &&
        !arguments->header && json_values_recognise(dialect_sample(lines)))
        dialect.format = FORMAT_JSONL;
    error = read_flags(arguments, &dialect);
    if (!error && !arguments->format)
        error = check_text(dialect_sample(lines));
    if (error) {
        (void)snprintf(ret_error, DIALECT_ERROR_SIZE, "%s", error);
        return false;
    }
    if (dialect.format == FORMAT_CSV || dialect.format == FORMAT_TSV)
        read_sep_line(lines, &dialect);
    dialect.spread =
        dialect.format == FORMAT_JSONL && json_values_span_lines(dialect_sample(lines));
    if (!dialect.delimiter)
        dialect.delimiter = defaults[dialect.format];
    if (!dialect.delimiter)
        guess_delimiter(lines, &dialect);
    *ret_dialect = dialect;
    return check_delimiter(lines, &dialect, arguments->delimiter != NULL, ret_error);
}
