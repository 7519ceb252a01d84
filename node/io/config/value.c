/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/config/value.h"

#include "node/env/settings.h"
#include "proto/base/units.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* From small to large. */
static const struct unit duration_units[] = {
    {"ms", 1}, {"s", 1000}, {"min", 60000}, {"h", 3600000}, {"d", 86400000}};

bool value_number(const char *text, uint64_t *ret_number)
{
    uint64_t number;

    if (!units_take_number(&text, &number) || *text != '\0')
        return false;
    *ret_number = number;
    return true;
}

bool value_size(const char *text, uint64_t *ret_bytes)
{
    return value_number(text, ret_bytes) ||
           units_parse(text, size_units, ARRAY_SIZE(size_units), ret_bytes);
}

bool value_duration(const char *text, uint64_t *ret_ms)
{
    if (strcmp(text, "0") == 0) /* the same in every unit */
        text = "0 ms";
    return units_parse(text, duration_units, ARRAY_SIZE(duration_units), ret_ms);
}

bool value_percent(const char *text, uint64_t *ret_per_million)
{
    uint64_t whole, part = 0, scale = PER_MILLION / 100;

    if (!units_take_number(&text, &whole) || whole > 100)
        return false;
    whole *= scale;
    if (*text == '.') {
        text++;
        if (strspn(text, "0123456789") == 0)
            return false;
        for (; *text >= '0' && *text <= '9' && scale > 1; text++) {
            scale /= 10;
            part += (uint64_t)(*text - '0') * scale;
        }
    }
    text += strspn(text, " ");
    if (strcmp(text, "%") != 0 || whole + part > PER_MILLION)
        return false;
    *ret_per_million = whole + part;
    return true;
}

bool value_boolean(const char *text, bool *ret_boolean)
{
    bool yes = strcasecmp(text, "true") == 0;

    if (!yes && strcasecmp(text, "false") != 0)
        return false;
    *ret_boolean = yes;
    return true;
}

static void unit_text(uint64_t value, const struct unit *units, unsigned count, char *ret_text)
{
    unsigned largest = 0;

    for (unsigned i = 0; i < count; i++) {
        if (value > 0 && value % units[i].size == 0)
            largest = i;
    }
    (void)snprintf(ret_text, VALUE_TEXT_SIZE, "%" PRIu64 " %s", value / units[largest].size,
                   units[largest].name);
}

void value_size_text(uint64_t bytes, char ret_text[static VALUE_TEXT_SIZE])
{
    unit_text(bytes, size_units, ARRAY_SIZE(size_units), ret_text);
}

void value_duration_text(uint64_t ms, char ret_text[static VALUE_TEXT_SIZE])
{
    /* Not in days, because scripts may read the output of --print-config. */
    unit_text(ms, duration_units, ARRAY_SIZE(duration_units) - 1, ret_text);
}

void value_percent_text(uint64_t per_million, char ret_text[static VALUE_TEXT_SIZE])
{
    const uint64_t scale = PER_MILLION / 100;
    int size = snprintf(ret_text, VALUE_TEXT_SIZE, "%" PRIu64 ".%04" PRIu64, per_million / scale,
                        per_million % scale);

    assert(size > 0 && size < VALUE_TEXT_SIZE - 2);
    while (ret_text[size - 1] == '0')
        size--;
    if (ret_text[size - 1] == '.')
        size--;
    memcpy(ret_text + size, " %", 3);
}
