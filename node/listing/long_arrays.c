/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/long_arrays.h"

#include "proto/model/terms.h"

/* The remarks of a query's range sort as its entries do, because they differ only in how they
 * begin: with `of_remarks` instead of `of_entries`. */
struct beginnings {
    struct bytes of_entries, of_remarks;
};

/* Steps to the first remark that stands for an entry behind `last`, or else for one at the
 * beginning of the range. */
static bool next_remark(const struct names *names, const struct scan_query *query,
                        struct beginnings beginnings, struct bytes last, struct bytes *ret_remark)
{
    const struct bytes first = query->reverse ? query->high : query->low;
    const struct bytes from = last.size > 0 ? last : first;
    const size_t shared = beginnings.of_entries.size;
    CLEANUP(buffer_fini) struct buffer sought = {0};
    struct names_cursor cursor;

    buffer_append(&sought, beginnings.of_remarks.data, beginnings.of_remarks.size);
    buffer_append(&sought, from.data + shared, from.size - shared);
    if (last.size > 0 && !query->reverse)
        buffer_append_u8(&sought, 0);
    cursor = names_seek(names, buffer_bytes(&sought));
    return names_step(names, &cursor, query->reverse, ret_remark) &&
           bytes_begin_with(*ret_remark, beginnings.of_remarks);
}

bool long_arrays_propose(const struct sorted_set *set, const struct scan_query *query,
                         struct bytes last, struct buffer *ret_entry)
{
    struct bytes element, equalities, remark;
    struct term head;

    if (set->counts.too_many_terms == 0)
        return false;
    element = term_element_in(query->fields, query->low);
    if (element.size == 0)
        return false;
    equalities = bytes_of(query->low.data, (size_t)(element.data - query->low.data) + element.size);
    head = (struct term){.size = 1, .data = {TERM_REMARK_TOO_MANY}};
    term_add_bytes(&head, bytes_of(equalities.data, equalities.size - element.size));
    if (!bytes_begin_with(query->high, equalities) ||
        !next_remark(&set->names, query, (struct beginnings){equalities, term_bytes(&head)}, last,
                     &remark))
        return false;
    buffer_clear(ret_entry);
    buffer_append(ret_entry, equalities.data, equalities.size);
    buffer_append(ret_entry, remark.data + head.size, remark.size - head.size);
    return scan_covers(query, buffer_bytes(ret_entry)) &&
           term_entry_is_valid(buffer_bytes(ret_entry));
}

bool long_arrays_confirm(struct bytes fields, struct bytes term, struct bytes record,
                         struct object *scratch)
{
    CLEANUP(buffer_fini) struct buffer terms = {0};

    terms_of_record_with(fields, term_element_in(fields, term), record, scratch, &terms);
    for (size_t at = 0; at < terms.size; at += sizeof(struct term)) {
        if (bytes_equal(term_bytes((const struct term *)(terms.data + at)), term))
            return true;
    }
    return false;
}
