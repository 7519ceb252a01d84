/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/dialect.h"

#include "proto/tool/backup/export/json_values.h"

#include <stdlib.h>

/* If two delimiters fit a file equally well, the earlier one in this list is chosen. */
#define DELIMITERS ";\t,|"

enum {
    SAMPLE_SIZE = 1 << 16,
    LONG_SAMPLE_SIZE = 1 << 20,
    ROWS_PER_CHANGE = 10, /* a table's width changes at most once in so many rows */
};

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
    return (struct dialect){.format = format};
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

/* How well a delimiter fits the rows of a sample. */
struct fit {
    unsigned rows;       /* all rows that are not blank */
    unsigned containing; /* the rows that have the delimiter */
    unsigned divided;    /* the rows that have it outside quotes */
    unsigned changes;    /* the rows below the titles that are not as wide as the row above */
    unsigned delimiters; /* in the last row */
    unsigned spaced;     /* the rows in which a space always follows it, as in a sentence */
    struct bytes title;  /* the row above the first divided one, if any */
};

static bool is_spaced(struct bytes row, char delimiter)
{
    for (size_t i = 1; i < row.size; i++) {
        if ((char)row.data[i - 1] == delimiter && row.data[i] != ' ')
            return false;
    }
    return true;
}

static void fit_add_row(struct fit *fit, struct bytes row, char delimiter, unsigned delimiters)
{
    if (delimiters == 0 && (line_trim(row).size == 0 || line_is_fence(row)))
        return;
    fit->rows++;
    fit->containing += contains(row, delimiter);
    fit->changes += fit->divided > 0 && delimiters != fit->delimiters;
    fit->divided += delimiters > 0;
    fit->spaced += delimiters > 0 && is_spaced(row, delimiter);
    fit->delimiters = delimiters;
    if (fit->divided == 0)
        fit->title = line_trim(row);
}

/* A truncated last row would break ties wrongly, so it counts only if it is the only row. */
static struct fit measure_fit(struct lines *lines, char delimiter)
{
    const struct bytes sample = dialect_sample(lines);
    bool quoted = false, may_quote = true;
    unsigned found = 0;
    struct fit fit = {0};
    size_t start = 0;

    for (size_t i = 0; i < sample.size; i++) {
        const char character = (char)sample.data[i];

        if (character == '"' && (quoted || may_quote))
            quoted = !quoted;
        may_quote = strchr(DELIMITERS "\"\r\n", character) || (may_quote && character == ' ');
        if (!quoted && character == delimiter) {
            found++;
        } else if (!quoted && (character == '\n' || character == '\r')) {
            fit_add_row(&fit, bytes_of(sample.data + start, i - start), delimiter, found);
            start = i + 1;
            found = 0;
        }
    }
    if (lines->ended || fit.rows == 0)
        fit_add_row(&fit, bytes_of(sample.data + start, sample.size - start), delimiter, found);
    return fit;
}

static void guess_delimiter(struct lines *lines, struct dialect *dialect)
{
    unsigned most = 0;

    dialect->delimiter = '\n';
    for (const char *candidate = DELIMITERS; *candidate; candidate++) {
        const unsigned count = measure_fit(lines, *candidate).divided;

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
        "no line%s contains the delimiter '%s'; try %s--delimiter '%s', another --format, "
        "or --format keys if each whole line is a key",
        lines->ended ? "" : " in the first 9 MiB", dialect_delimiter_name(dialect->delimiter).text,
        dialect->assumed && guess.delimiter != '\n' ? "--format csv " : "",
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

/* Whether most rows have another delimiter, and not ';'. If so, `ret_guess` gets it. */
static bool find_other_delimiter(struct lines *lines, struct dialect *ret_guess)
{
    const struct fit usual = measure_fit(lines, ';');

    guess_delimiter(lines, ret_guess);
    return 2 * usual.containing <= usual.rows && ret_guess->delimiter != '\n' &&
           2 * measure_fit(lines, ret_guess->delimiter).divided > usual.rows;
}

static bool fits_most_rows_evenly(struct fit fit)
{
    return 2 * fit.divided > fit.rows && fit.changes * ROWS_PER_CHANGE <= fit.rows;
}

/* A comma in a title must not decide between two delimiters that both fit the rows below it. A tab
 * is the likelier one, because fields seldom contain tabs. */
static void find_close_rival(struct lines *lines, struct dialect *guess)
{
    for (const char *other = "\t,|"; *other && !guess->rival && guess->delimiter != '\t'; other++) {
        if (*other != guess->delimiter && fits_most_rows_evenly(measure_fit(lines, *other)))
            guess->rival = *other;
    }
    if (guess->rival == '\t') {
        guess->rival = guess->delimiter;
        guess->delimiter = '\t';
    }
}

/* Whether what seems a title may be the header of a single column. */
static bool may_head_list(struct bytes title, const struct dialect *given)
{
    if (title.size == 0)
        return false;
    return !given->key_name ||
           (title.size == strlen(given->key_name) &&
            strncasecmp((const char *)title.data, given->key_name, title.size) == 0);
}

/* Sentences, JSON, and keys such as `Doe, Jane` or `user|7` contain delimiters too. */
static bool is_surely_table(struct lines *lines, const struct dialect *guess,
                            const struct dialect *given)
{
    const struct fit fit = measure_fit(lines, guess->delimiter);
    const struct bytes sample = line_trim(dialect_sample(lines));

    if (guess->rival || fit.rows < 2 || !fits_most_rows_evenly(fit) || begins_with(sample, "[") ||
        begins_with(sample, "{"))
        return false;
    if (given->header && !may_head_list(fit.title, given))
        return true;
    return !given->key_name && 2 * fit.spaced < fit.divided && guess->delimiter != '|';
}

/* Where a strict reader of CSV is within a field. */
enum place { AT_START, IN_TEXT, IN_QUOTES, AT_QUOTE, AFTER_QUOTES, MALFORMED };

static enum place place_after(enum place place, char character, char delimiter)
{
    if (place == IN_QUOTES)
        return character == '"' ? AT_QUOTE : IN_QUOTES;
    if (character == delimiter || character == '\n' || character == '\r')
        return AT_START;
    if (character == '"')
        return place == AT_START || place == AT_QUOTE ? IN_QUOTES : MALFORMED;
    if (character == ' ')
        return place == AT_QUOTE ? AFTER_QUOTES : place;
    return place == AT_START || place == IN_TEXT ? IN_TEXT : MALFORMED;
}

/* Whether a quote is misplaced or never closed. Two stray quotes can also form a valid field. Then
 * nearly all lines that they join are as wide as a row. */
static bool has_stray_quotes(struct lines *lines, char delimiter)
{
    const struct bytes sample = dialect_sample(lines);
    unsigned width = measure_fit(lines, delimiter).delimiters;
    unsigned all = 0, unquoted = 0, joined = 0, like_rows = 0;
    enum place place = AT_START;
    bool continues = false;
    size_t start = 0;

    for (size_t i = 0; i < sample.size + lines->ended && place != MALFORMED; i++) {
        const char character = (char)(i < sample.size ? sample.data[i] : '\n');

        place = place_after(place, character, delimiter);
        all += character == delimiter;
        unquoted += character == delimiter && place != IN_QUOTES;
        if (character != '\n' && character != '\r')
            continue;
        if (continues || place == IN_QUOTES) {
            joined += i > start;
            like_rows += all > 0 && all == width;
        } else if (unquoted > 0) {
            width = unquoted;
        }
        continues = place == IN_QUOTES;
        all = unquoted = 0;
        start = i + 1;
    }
    return place == MALFORMED || (continues && lines->ended) || 10 * like_rows > 9 * joined;
}

static bool check_quotes(struct lines *lines, enum format format, char delimiter, char *ret_error)
{
    if (!has_stray_quotes(lines, delimiter))
        return true;
    (void)snprintf(ret_error, DIALECT_ERROR_SIZE,
                   "most rows contain '%s', but some quotes are misplaced or would join rows; try "
                   "--format %s if quotes enclose fields, or --format lines with your --delimiter "
                   "if they are ordinary text",
                   dialect_delimiter_name(delimiter).text, format_names[format]);
    return false;
}

/* Changes the format to CSV or TSV if the content calls for it. Returns false if that is in doubt.
 */
static bool recognise_table(struct lines *lines, struct dialect *dialect, char *ret_error)
{
    struct dialect guess = {0};
    char rival[64] = "";

    if (!find_other_delimiter(lines, &guess))
        return true;
    (void)lines_peek(lines, LONG_SAMPLE_SIZE); /* the first rows may be a long preamble */
    if (!find_other_delimiter(lines, &guess))
        return true;
    find_close_rival(lines, &guess);
    dialect->format = guess.delimiter == '\t' ? FORMAT_TSV : FORMAT_CSV;
    dialect->assumed = false;
    if (begins_with(line_trim(dialect_sample(lines)), "sep="))
        return true;
    if (is_surely_table(lines, &guess, dialect))
        return check_quotes(lines, dialect->format, guess.delimiter, ret_error);
    if (guess.rival)
        (void)snprintf(rival, sizeof(rival), " (with --delimiter '%s' if that divides the fields)",
                       dialect_delimiter_name(guess.rival).text);
    (void)snprintf(
        ret_error, DIALECT_ERROR_SIZE,
        "most rows contain '%s', but the format is not certain; try --format %s%s, "
        "--format keys if each whole line is a key, or --format lines if fields end at ';'",
        dialect_delimiter_name(guess.delimiter).text, format_names[dialect->format], rival);
    return false;
}

bool dialect_choose(const struct arguments *arguments, struct lines *lines,
                    struct dialect *ret_dialect, char ret_error[static DIALECT_ERROR_SIZE])
{
    static const char defaults[] = {
        [FORMAT_LINES] = ';', [FORMAT_KEYS] = '\n', [FORMAT_TSV] = '\t', [FORMAT_JSONL] = '\n'};
    struct dialect dialect = dialect_of_name(arguments);
    const char *error;

    if (dialect.format == FORMAT_LINES && !arguments->format && !arguments->delimiter &&
        !arguments->header && json_values_recognise(dialect_sample(lines)))
        dialect = (struct dialect){.format = FORMAT_JSONL};
    error = read_flags(arguments, &dialect);
    if (!error && !arguments->format)
        error = check_text(dialect_sample(lines));
    if (error) {
        (void)snprintf(ret_error, DIALECT_ERROR_SIZE, "%s", error);
        return false;
    }
    if (dialect.assumed && !dialect.delimiter && !recognise_table(lines, &dialect, ret_error))
        return false;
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
