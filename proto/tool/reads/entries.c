/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/reads/entries.h"

#include "proto/tool/io/terminal.h"

bool entries_next(struct shoal_page *page, struct shoal_entry *ret_entry, enum shoal_type *ret_type)
{
    struct shoal_page same = *page;
    struct shoal_typed typed;

    if (!shoal_page_next_typed(&same, ret_entry, &typed))
        return false;
    *ret_type = typed.type;
    return shoal_page_next(page, ret_entry);
}

json_t *json_view(struct shoal_bytes view)
{
    return json_bytes(bytes_of(view.data, view.size));
}

json_t *entry_json(struct shoal_entry entry, enum shoal_type type, bool with_values)
{
    const uint64_t version = shoal_entry_version(&entry);
    json_t *values = with_values ? json_array() : NULL;

    for (struct shoal_value value; shoal_entry_next(&entry, &value);)
        (void)json_array_append_new(values, json_view(value.bytes));
    return json_pack("{s:o, s:s*, s:o*, s:o*}", "key", json_view(entry.key), "type",
                     type == SHOAL_TYPE_PLAIN ? NULL : shoal_type_name(type), "version",
                     version ? json_integer((json_int_t)version) : NULL, "values", values);
}

void entry_print_line(struct shoal_entry entry, bool escapes_key)
{
    if (escapes_key)
        tool_print_escaped(entry.key, "\t\n\\");
    else
        terminal_print_cell(entry.key.data, entry.key.size);
    entry_print_values(entry);
}

void entry_print_values(struct shoal_entry entry)
{
    for (struct shoal_value value; shoal_entry_next(&entry, &value);) {
        (void)fputc('\t', stdout);
        tool_print_escaped(value.bytes, "\t\n\\");
    }
    (void)fputc('\n', stdout);
}
