/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/titles.h"

#include "proto/base/text.h"

#include <ctype.h>

/* Amounts, dates and times count as numbers too. */
static bool is_number(struct bytes cell)
{
    bool has_digit = false;

    for (size_t i = 0; i < cell.size; i++) {
        if (isalpha(cell.data[i]) || (cell.data[i] >= 0x80 && !has_digit))
            return false;
        has_digit |= isdigit(cell.data[i]) != 0;
    }
    return has_digit;
}

static bool is_among(struct bytes cell, const char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (text_is(cell, words[i]))
            return true;
    }
    return false;
}

static bool is_usual_name(struct bytes cell)
{
    static const char *const names[] = {"id", "_id", "key", "name", "email", "code", "sku"};

    return is_among(cell, names, ARRAY_SIZE(names));
}

bool titles_is_total(struct bytes cell)
{
    static const char *const names[] = {"total",       "total:",   "totals",
                                        "grand total", "subtotal", "sum"};

    return is_among(cell, names, ARRAY_SIZE(names));
}

void row_shape_add(struct row_shape *shape, unsigned long column, struct bytes cell)
{
    shape->filled += cell.size > 0;
    shape->first_is_empty |= column == 1 && cell.size == 0;
    shape->has_usual_name |= is_usual_name(cell);
    if (column <= 64 && is_number(cell))
        shape->numbers |= UINT64_C(1) << (column - 1);
}

/* Whether the row has too few cells to be a header. A header may leave some columns unnamed, as
 * pandas does with the first. */
static bool is_sparse(const struct row_shape *row, unsigned long width)
{
    return row->filled <= (width + 1) / 2 && row->filled < width && !row->has_usual_name &&
           !(row->first_is_empty && row->filled + 1 == width);
}

struct titles titles_find(const struct row_shape *rows, unsigned count, bool named)
{
    unsigned long width = 0;
    unsigned at = 0;

    for (unsigned i = 0; i < count; i++)
        width = MAX(width, rows[i].filled);
    for (unsigned i = 0; named && i < count; i++) {
        if (rows[i].has_key_name && (i == 0 || rows[i].filled > 1 || width == 1))
            return (struct titles){i, true};
        if (rows[i].filled == width && width > 1 && (i > 0 || rows[i].has_usual_name))
            break;
    }
    while (at < count && is_sparse(&rows[at], width))
        at++;
    /* A title that contains the delimiter can be as wide as the table. */
    if (at == 0 && count > 2 && !rows[0].has_usual_name && rows[1].has_usual_name &&
        !rows[1].numbers)
        return (struct titles){1, false};
    if (at == 0 || at == count)
        return (struct titles){0};
    return (struct titles){at, rows[at].has_usual_name ||
                                   (!rows[at].numbers && at + 1 < count && rows[at + 1].numbers)};
}
