/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a number as a spreadsheet or a person writes it, and writes it as JSON. */
#pragma once

#include "proto/base/bytes.h"

enum decimal_mark { MARK_NONE, MARK_POINT, MARK_COMMA, MARK_COUNT };

struct cell_number {
    bool valid;
    bool grouped; /* it is not valid because of thousands separators, as in 1,234.5 */
    /* The mark may as well be a thousands separator, as in 1,234 or 1.234. */
    bool doubtful;
    /* The decimal mark that the writer uses. Thousands separators show it too. */
    enum decimal_mark mark;
    bool negative;
    struct bytes whole, fraction, exponent; /* views into the cell; the exponent has its 'e' */
};

/* The cell must have no blanks around it. */
struct cell_number cell_number_read(struct bytes cell);

/* Appends a valid number with all its digits, so that nothing is rounded. Returns false if it is
 * too large for a double, and so for an index and for most readers of JSON. */
MUST_CHECK bool cell_number_append(const struct cell_number *number, struct buffer *json);
