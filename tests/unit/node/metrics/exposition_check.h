/* SPDX-License-Identifier: Apache-2.0
 *
 * A strict reader of the Prometheus text format, version 0.0.4, and of the naming conventions that
 * Shoal's metrics keep: stricter than the format, which leaves out much of what it allows. It
 * shares nothing with what writes the text. */
#pragma once

#include "proto/base/bytes.h"

enum { EXPOSITION_FAULT_SIZE = 256 };

struct exposition_found {
    unsigned families, series;
};

/* False: `ret_fault` says which line is wrong, and how. Checked: HELP, TYPE and the samples of a
 * family follow each other and come once; names; labels and their escapes; no series twice; values;
 * counters end in _total and nothing else does; times are seconds; buckets are in order, grow, end
 * in +Inf and agree with _count. */
bool exposition_check(struct bytes text, struct exposition_found *ret_found,
                      char ret_fault[static EXPOSITION_FAULT_SIZE]);

/* The value of a series, spelled as in the text; -1: there is none. */
double exposition_value(struct bytes text, const char *series);
